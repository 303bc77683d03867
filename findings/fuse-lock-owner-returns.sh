#!/bin/sh
# The `lock_owner` of a FUSE request does not identify a process over time. Linux derives it from the address of the process's table
# of descriptors, and gives that memory to later processes. So unrelated processes that run one after the other often have one owner.
#
# Seen with Linux 7.3, libfuse 3.14.0 and mfusepy 3.1.1: 200 processes flushed with 65 different owners.
# Needs /dev/fuse, and the Debian packages fuse3 and python3-venv.
set -eu
work=$(mktemp -d)
trap 'fusermount3 -uq "$work/mount" || true; rm -rf "$work"' EXIT
mkdir "$work/mount"
python3 -m venv "$work/venv"
"$work/venv/bin/pip" -q --disable-pip-version-check install mfusepy==3.1.1

cat > "$work/owners.py" <<'PYTHON'
import stat, sys
import mfusepy

class OneFile(mfusepy.Operations):
    use_ns = True

    def getattr(self, path, fh=None):
        kind = stat.S_IFDIR | 0o755 if path == '/' else stat.S_IFREG | 0o666
        return {'st_mode': kind, 'st_nlink': 1, 'st_size': 0}

    def open(self, path, info):
        return 0

    def flush(self, path, info):
        print(mfusepy.fuse_get_context()[2], info.lock_owner, flush=True)
        return 0

mfusepy.FUSE(OneFile(), sys.argv[1], foreground=True, raw_fi=True)
PYTHON

"$work/venv/bin/python" "$work/owners.py" "$work/mount" > "$work/log" &
server=$!
until mountpoint -q "$work/mount"; do kill -0 "$server"; sleep 0.1; done
for _ in $(seq 200); do (: < "$work/mount/file"); done
fusermount3 -u "$work/mount"
wait "$server"

processes=$(cut -d' ' -f1 "$work/log" | sort -u | wc -l)
owners=$(cut -d' ' -f2 "$work/log" | sort -u | wc -l)
echo "$processes processes, $owners owners"
test "$processes" = 200 && test "$owners" -gt 1 && test "$owners" -lt 190
