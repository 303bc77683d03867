# shellcheck shell=bash
# For run_bash in mirror_fixture.rs. The large file has more than one extent.
head -c 25000000 /dev/urandom >large
eggscli mkdir -p /cli/deep/er

eggscli put large /cli/put
cmp large "$M/cli/put"
eggscli copy_into /cli/copied large
eggscli get /cli/copied back
cmp large back
cp large "$M/cli/mounted"
eggscli cat /cli/mounted | cmp large

eggscli write /cli/written 'some text'
eggscli echo_into /cli/echoed 'some text'
printf 'some text' | cmp "$M/cli/echoed"
eggscli mv /cli/written /cli/deep/moved
eggscli cat /cli/deep/moved | cmp "$M/cli/echoed"
eggscli rm -r /cli/deep
exits 1 '' eggscli cat /cli/deep/moved
