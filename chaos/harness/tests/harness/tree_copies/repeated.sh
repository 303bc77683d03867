# shellcheck shell=bash
# For run_bash in mirror_fixture.rs.

# put_counts 'FILES DIRECTORIES UNCHANGED': copies the tree, and compares the report.
put_counts() {
    eggscli put -r tree /tree --json >report
    test "$(for key in files directories unchanged; do grep -oP "\"$key\": ?\K\d+" report; done | xargs)" = "$1"
}

mkdir -p tree/one/two/empty
for number in {1..300}; do echo "file $number" >"tree/one/$number"; done
head -c 3000000 /dev/urandom >tree/one/two/large
ln -s ../one/7 tree/one/link
put_counts '302 4 0'
put_counts '0 0 302'
echo 'another text' >tree/one/7
put_counts '1 0 301'
eggscli get -r /tree back
same tree back
