#!/bin/sh
# fsspec's generic `mv(source, target, recursive=True, maxdepth=1)` deletes the files that it does not move. It copies down to
# `maxdepth`, and then removes the whole source, without that limit and without an error. Each file system that inherits `mv` does
# this; here it is the one in memory.
#
# Seen with fsspec 2026.9.0 and Python 3.11. Prints: left: ['/target/top']
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
python3 -m pip install --quiet --disable-pip-version-check --target "$work" fsspec==2026.9.0
PYTHONPATH=$work python3 - <<'PYTHON'
import fsspec

fs = fsspec.filesystem("memory")
fs.pipe({"/source/top": b"1", "/source/below/deep": b"2"})
fs.mv("/source", "/target/", recursive=True, maxdepth=1)
print("left:", fs.find("/"))
assert fs.find("/") == ["/target/top"]
PYTHON
