# shellcheck shell=bash disable=SC2086 # several words
# For run_bash in mirror_fixture.rs.
eggscli mkdir -p /tree/deep
eggscli write /tree/deep/small text
head -c 3000000 /dev/zero | eggscli put - /tree/large

for words in 'ls /tree' 'ls -l /tree' transient-files transient_files; do
    eggscli $words
    eggscli $words --json | python3 -m json.tool
done
eggscli stat /tree/large --json | grep -E '"size": ?3000000\b'
test "$(eggscli find /tree --size-min 1M --type f)" = /tree/large
eggscli ls --tree /tree/deep | diff - <(printf '%s\n' /tree/deep '└── small  (4B)' '0 directories, 1 files, 4B')

exits 1 '' eggscli cat /tree/nothing
exits 2 '' eggscli no-such-verb
exits 5 '' eggscli --registry 127.0.0.1:1 --secret-file "$CLUSTER/secret/client" --timeout 1s ls /
