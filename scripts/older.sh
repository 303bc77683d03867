#!/usr/bin/env bash
# older.sh REVISION: builds the programs of another revision, usually the last release.
# Prints a folder that has them in `release`, and their source in `source`.
set -euo pipefail

if ! commit=$(git rev-parse --verify --quiet "${1:-}^{commit}"); then
    echo "older.sh: this clone lacks ${1:-the commit of a release}: run \`git fetch --unshallow\`, or give OLD=REVISION" >&2
    exit 2
fi
older=${CARGO_TARGET_DIR:?}/upgrade/$commit

echo "the older programs are those of $(git log -1 --format='%h (%s)' "$commit")" >&2
mkdir -p "$older/source"
git archive "$commit" | tar -x -C "$older/source" # the files get the time of the commit, so cargo compiles them only once
cd "$older/source"
scripts/rocksdb.sh >&2
# This shares the compiled dependencies that have not changed, but leaves the programs of `make run` as they are.
CARGO_BUILD_BUILD_DIR=$CARGO_TARGET_DIR cargo build --release --locked --workspace \
    --bin=eggs{shuckle,shard,cdc,blocks,gc,cli,fuse} --target-dir "$older"
echo "$older"
