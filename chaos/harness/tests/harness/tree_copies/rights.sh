# shellcheck shell=bash
# For run_bash in mirror_fixture.rs.
has_mode() { test "$(stat -c %a "$1")" = "$2"; }

mkdir -m 700 own
echo a >own/file
echo b >own/program
chmod 755 own/program
if [ "$(id -u)" = 0 ]; then
    chown 1000:1000 own/program
    chmod 6755 own/program
fi

# The copy of a single file gets a new owner, so it must lose the set-id bits.
eggscli put own/program /program
has_mode "$M/program" 755
eggscli put -r own /own
eggscli get -r /own/program single
cmp single own/program
has_mode single 755

eggscli get -r /own back
has_mode back 700
eggscli cp -r /own /again
chmod 600 "$M/own/file"
eggscli cp -r /own /again
has_mode "$M/again/file" 600

# Those who have filled the cluster must not decide where files of this machine go.
mkdir -p nested/dir elsewhere
echo c >nested/dir/file
eggscli put -r nested /nested
mkdir fetched
ln -s ../elsewhere fetched/dir
exits 3 '' eggscli get -r /nested fetched
test ! -e elsewhere/file
