#!/bin/sh
# With `--delete`, rsync spares what a pattern excludes. But if the source has a file where the target has an excluded directory, it
# removes that directory with its content, and exits with 0. The pattern `cache/` matches only directories, so it lets the file through.
#
# Seen with rsync 3.4.3 from conda-forge. Needs micromamba. Prints:
#   without the file: kept / with the file: removed
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
micromamba create -q -y -p "$work/tools" -c conda-forge rsync=3.4.3 >/dev/null
cd "$work"
mkdir -p source target/cache
echo text >target/cache/entry

try() {
    tools/bin/rsync -a --delete --exclude cache/ source/ target/ || return
    if [ -e target/cache/entry ]; then echo kept; else echo removed; fi
}
before=$(try)
touch source/cache
seen="without the file: $before / with the file: $(try)"
echo "$seen"
test "$seen" = "without the file: kept / with the file: removed"
