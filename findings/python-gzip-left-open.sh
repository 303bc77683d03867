#!/bin/sh
# In Python 3.12, a gzip file that is still open at exit loses its content if the script also defines a function. The function puts
# the globals into a cycle. The garbage collector clears weak references before it runs finalizers, and the write buffer of GzipFile
# reaches its file through one. The exit status is 0, and stderr stays empty. A bz2 file in the same place is written.
#
# Seen with Python 3.12.15 from conda-forge. Needs micromamba. Prints:
#   gzip, no function: whole / gzip, function: damaged / bz2, function: whole
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
micromamba create -q -y -p "$work/python" -c conda-forge python=3.12.15
python=$work/python/bin/python
cd "$work"

try() { # MODULE FIRST-LINE
    "$python" -c "$2
import $1
file = $1.open('file', 'wb')
file.write(b'content')" 2>>errors
    if "$python" -c "import $1; assert $1.open('file').read() == b'content'" 2>/dev/null; then echo whole; else echo damaged; fi
}
seen="gzip, no function: $(try gzip '') / gzip, function: $(try gzip 'def f(): pass') / bz2, function: $(try bz2 'def f(): pass')"
echo "$seen"
test "$seen" = "gzip, no function: whole / gzip, function: damaged / bz2, function: whole"
test ! -s errors
