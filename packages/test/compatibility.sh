#!/usr/bin/env bash
# compatibility.sh PROGRAMS [--write]: reads the cluster, the backup and the bucket of each release in golden/releases.
# With --write, it first adds those of these programs. Needs root: namespaces take all processes and mounts with them.
set -euo pipefail
[ "$EUID" = 0 ] || { echo 'skipped: the data of releases needs root' && exit; }
if [ $$ != 1 ]; then
    WORK=$(mktemp -d)
    trap 'rm -rf "$WORK"' EXIT
    WORK=$WORK setpriv --pdeathsig=KILL unshare --net --mount --pid --fork --kill-child --mount-proc "$0" "$@"
    exit
fi

PATH=$(realpath "$1"):$PATH
root=$(realpath "$(dirname "$0")/../..")
releases=$root/golden/releases
unset "${!AWS_@}" "${!EGGS_@}"
export LC_ALL=C TZ=UTC XDG_CONFIG_HOME=$WORK/config EGGS_SECRET_FILE=cluster/secret/client EGGS_CLUSTER_SECRET_FILE=cluster/secret/cluster
export AWS_ENDPOINT_URL=http://127.0.0.1:9000 AWS_REGION=us-east-1 AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=only-within-this-test
ip link set lo up

start_cluster() {
    eggsrun --dir cluster --daemon --meta-replicas 1 --failure-domains 3 --flash-per-domain 0 >/dev/null
    (umask 077 && printf '[[key]]\nid = "test"\nsecret = "%s"\n' "$AWS_SECRET_ACCESS_KEY" >"$WORK/keys")
    eggss3 --keys "$WORK/keys" 2>"$WORK/s3.log" &
    gateway=$!
    curl -s -o /dev/null --retry 7 --retry-connrefused "$AWS_ENDPOINT_URL"
}

stop_cluster() {
    kill "$gateway"
    wait "$gateway"
    eggsrun --dir cluster stop >/dev/null
}

# Prints all that programs see of a tree, without help from ours.
describe_tree() (
    cd "cluster/mnt/$1"
    find . -mindepth 1 -printf '%p %y %m %U:%G %T@' \( -type d -printf '\n' -o -printf ' %s %n %l\n' \) | sort
    find . -type f -exec sha256sum {} + | sort
    find . -mindepth 1 | sort | xargs -d '\n' getfattr -h -d -e hex -m '^(user|system)\.' | sort
)

# Prints what scripts rely on: fields of JSON with their types, metrics and health codes. Other tests keep the two pages true.
list_interfaces() {
    local words
    for words in status fsck 'disk list' 'meta status' 'meta upgrade status' 'quota list' 'access identity list' 'history /data/inline' \
        {ls,find,du,'policy get','snapshot list'}' /data' 'stat /data/shared' 'mirror list s3://bucket/plain'; do
        # shellcheck disable=SC2086 # several words
        { eggscli $words --json || [ $? = 4 ]; } | jq -r --arg words "$words" 'paths(type | IN("string", "number", "boolean")) as $path |
            "\($words): \($path | map(strings) | join(".")) is a \(getpath($path) | type)"'
    done
    grep -o '^| `eggs_[^|]*|[^|]*' "$root/docs/operate/metrics.md"
    grep -E '^#+ [A-Z_]+$' "$root/docs/operate/health.md"
}

fill_tree() (
    cd cluster/mnt/data
    mkdir -p deep/er empty
    : >nothing
    echo 'first version' >inline
    seq 5000 >packed
    seq 30000 >deep/er/coded
    seq 20000 >edited
    echo changed | dd of=edited bs=4096 seek=3 conv=notrunc status=none
    for line in one two three; do echo $line >>log; done
    truncate -s 100M sparse
    echo end >>sparse
    echo bytes >$'not-utf8-\xff'
    ln packed deep/link
    ln -s deep/er symlink
    mkfifo pipe
    chown 1000:2000 packed
    setfattr -n user.origin -v release packed
    setfacl -m u:1001:r,d:g:2001:rwx deep
)

# What feature level 2 has added: chosen schemes, records of use, thinned schedules, and the collector's indexes.
fill_newer_formats() {
    eggscli mkdir /data/chosen /churn
    eggscli policy set /data/chosen redundancy
    eggscli policy set /data/chosen hdd --after 3650d
    eggscli policy set /data/chosen last-use
    eggscli policy set /churn snapshots --every 3650d --keep 2 --keep-monthly 3
    eggscli policy set /churn retention --keep 3650d
    head -c 2M <(yes "$(seq 100)") | eggscli put - /data/chosen/large # repeats, so that the archive stays small
    eggscli cat /data/chosen/large >/dev/null
    for number in {1..140}; do eggscli write /churn/file "$number"; done
    timeout 120 sh -c 'until grep -q "indexed the files of a shard" cluster/log/gc0.log; do sleep 1; done'
}

write_release() {
    local archive
    archive=$releases/$(eggscli --version | cut -d' ' -f2).tar.xz
    [ ! -e "$archive" ] || { echo "$archive exists, and the data of a release never changes" >&2 && exit 1; }
    mkdir -p "$releases" "$WORK/new"
    cd "$WORK/new"
    EGGS_BALANCE_EVERY=1s start_cluster
    eggscli --version >written-by
    eggscli policy set / extent 32K=1+1,20M=2+1 --yes
    eggscli policy set / class 0
    eggscli policy set / retention --keep forever
    eggscli mkdir /data /bucket
    eggscli policy set /data edit on
    eggscli quota set /data --bytes 1G
    eggscli access identity issue reader reader.secret --root /data:ro --valid-for 3650d
    fill_tree
    eggscli cp /data/deep/er/coded /data/shared
    eggscli snapshot create /data first
    eggscli snapshot digest /data first >digest.txt
    describe_tree data/.snapshots/first >snapshot.txt
    eggscli mirror keygen mirror.key
    eggscli mirror /data s3://bucket/plain
    eggscli mirror /data s3://bucket/encrypted --key-file mirror.key
    fill_newer_formats # after the mirror, because an encrypted copy of its large file would not compress
    rm cluster/mnt/data/inline
    describe_tree data >tree.txt
    list_interfaces | sort -u >interfaces.txt
    eggscli meta backup backup
    stop_cluster
    rm -r cluster/log* cluster/run
    find cluster -name 'LOG*' -delete
    tar --sort=name --sparse -cf - . | xz -9 >"$archive"
}

restore_backup() {
    rm -rf cluster/data/{shuckle,shard,cdc}* cluster/crew.json
    eggsrun --dir cluster --daemon --no-mount --force-new-registry >/dev/null
    eggscli meta restore backup
    eggsrun --dir cluster stop >/dev/null
    start_cluster
    describe_tree data | diff -a tree.txt -
    describe_tree data/.snapshots/first | diff -a snapshot.txt -
    stop_cluster
}

read_release() { # ARCHIVE
    cd "$(mktemp -d -p "$WORK")"
    tar -xf "$1"
    start_cluster
    describe_tree data | diff -a tree.txt -
    local end=$((SECONDS + 120)) # some fields wait for the first report of a process
    until list_interfaces | sort -u | comm -12 interfaces.txt - | diff interfaces.txt -; do
        ((SECONDS < end))
        sleep 3
    done
    describe_tree data/.snapshots/first | diff -a snapshot.txt -
    eggscli snapshot digest /data first | diff digest.txt -
    eggscli snapshot digest --local cluster/mnt/data/.snapshots/first | diff digest.txt -
    eggscli mirror s3://bucket/plain /plain
    eggscli mirror s3://bucket/encrypted /encrypted --key-file mirror.key
    for restored in plain encrypted; do describe_tree $restored | diff -a snapshot.txt -; done
    eggscli undelete /data/inline
    [ "$(eggscli --secret-file reader.secret cat /inline)" = 'first version' ]
    echo four >>cluster/mnt/data/log
    eggscli meta verify backup
    eggscli gc scrub /
    eggscli fsck
    for number in 0 1 2; do # two of these reads need the parity
        eggsrun --dir cluster kill blocks$number
        eggscli cat /data/shared | cmp - <(seq 30000)
        eggsrun --dir cluster start blocks$number
    done
    stop_cluster
    restore_backup
    echo "this build reads all that $(cat written-by) has written"
}

[ "${2:-}" != --write ] || write_release
for archive in "$releases"/*.tar.xz; do read_release "$archive"; done
