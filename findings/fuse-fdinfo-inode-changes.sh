#!/bin/sh
# /proc/PID/fdinfo does not identify an open file of a FUSE file system. Its line `ino` has the inode number of the last answer to
# GETATTR. So one descriptor shows another number after any process has called stat, if the file system has changed st_ino.
#
# Seen with Linux 7.3, libfuse 3.14.0 and mfusepy 3.1.1: 111 after open, still 111 after the change, and 222 after an fstat.
# Needs /dev/fuse, and the Debian packages fuse3 and python3-venv.
set -eu
work=$(mktemp -d)
trap 'fusermount3 -uq "$work/mount" || true; rm -rf "$work"' EXIT
mkdir "$work/mount"
python3 -m venv "$work/venv"
"$work/venv/bin/pip" -q --disable-pip-version-check install mfusepy==3.1.1

cat > "$work/numbers_fs.py" <<'PYTHON'
import pathlib, stat, sys
import mfusepy

class OneFile(mfusepy.Operations):
    use_ns = True

    def getattr(self, path, fh=None):
        if path == '/':
            return {'st_mode': stat.S_IFDIR | 0o755, 'st_nlink': 2, 'st_ino': 1}
        number = int(pathlib.Path(sys.argv[2]).read_text())
        return {'st_mode': stat.S_IFREG | 0o666, 'st_nlink': 1, 'st_ino': number}

    def open(self, path, flags):
        return 0

mfusepy.FUSE(OneFile(), sys.argv[1], foreground=True, use_ino=True, attr_timeout=0)
PYTHON

echo 111 > "$work/number"
"$work/venv/bin/python" "$work/numbers_fs.py" "$work/mount" "$work/number" &
server=$!
until mountpoint -q "$work/mount"; do kill -0 "$server"; sleep 0.1; done

seen=$("$work/venv/bin/python" - "$work/mount/file" "$work/number" <<'PYTHON'
import os, pathlib, sys
descriptor = os.open(sys.argv[1], os.O_RDONLY)

def shown():
    lines = pathlib.Path(f'/proc/self/fdinfo/{descriptor}').read_text().splitlines()
    return next(line.split()[1] for line in lines if line.startswith('ino:'))

opened = shown()
pathlib.Path(sys.argv[2]).write_text('222')
changed = shown()
os.fstat(descriptor)
print(opened, changed, shown())
PYTHON
)
fusermount3 -u "$work/mount"
wait "$server"
echo "after open, after the change, after fstat: $seen"
test "$seen" = '111 111 222'
