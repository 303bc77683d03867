# shellcheck shell=bash
# The steps of release_upgrade.rs, for run_bash in mirror_fixture.rs. The mount is that of the last release.

INDEXED='indexed the files of a shard'

describe() ( # DIRECTORY
    cd "$M/$1"
    find . -printf '%p %i %y %m %U:%G %T@ %l\n' | sort
    find . -type f -exec cksum {} + | sort
)

has_versions() { # COUNT
    eggscli history --entries /churn --json >history.json && test "$(grep -c '"name"' history.json)" = "$1"
}
has_layout() { eggscli stat "$1" >stat.txt && grep -q "$2" stat.txt; }
list_scheduled() { ls "$M/scheduled/.snapshots"; }
has_new_scheduled() { list_scheduled | grep -vxFf scheduled.txt >/dev/null; }

fill_site() {
    # New directories of the root go to different shards.
    for number in {1..40}; do
        mkdir -p "small/$number"
        head -c 1500000 /dev/urandom | split -b 60000 - "small/$number/"
        eggscli put -r "small/$number" "/small$number"
    done
    head -c 45000000 /dev/urandom >large
    eggscli mkdir /kept /churn /full /scheduled
    eggscli put large /kept/large
    cp -a "$M/data/odd" "$M/kept/"
    echo first >"$M/kept/replaced"
    echo second >"$M/kept/replaced"

    # A directory gets its queues if it has more than 128 old versions.
    mkdir churn
    for number in {1..600}; do echo "$number" >"churn/$number"; done
    eggscli put -r churn /churn
    rm "$M"/churn/*

    operator quota set /data --bytes 1G
    operator quota set /full --bytes 1M
    head -c 1000000 /dev/urandom >"$M/full/filler"
    eggscli policy set /scheduled snapshots --every 5s --keep 2
    eggscli snapshot create /data before
    eggscli snapshot digest /data before >digest.txt
    describe kept >kept.txt
    describe data/.snapshots/before >before.txt
    echo 600 >versions.txt
}

is_quota_full() { exits 1 quota eggscli put large /full/more; }

check_site() {
    list_scheduled >scheduled.txt
    describe kept | diff kept.txt -
    describe data/.snapshots/before | diff before.txt -
    eggscli snapshot digest /data before | diff digest.txt -
    eggscli cat /kept/large | cmp large
    for number in 1 20 40; do diff -r "small/$number" "$M/small$number"; done
    test "$(eggscli history /kept/replaced --json | grep -c '"removed')" -ge 2
    has_versions "$(cat versions.txt)"
    is_quota_full
    soon has_new_scheduled
}

change_and_snapshot() { # NAME
    head -c 700000 /dev/urandom >"$M/data/$1"
    echo "$1" >>"$M/data/log"
    mv "$M/data/bulk/0" "$M/data/bulk/moved"
    mv "$M/data/bulk/1" "$M/data/bulk/0"
    mv "$M/data/bulk/moved" "$M/data/bulk/1"
    eggscli snapshot create /data "$1"
}

# Kills the collector and one host's shards, and starts them again.
kill_workers() {
    for name in gc0 shard1; do eggsrun --dir "$CLUSTER" kill $name; done
    for name in shard1 gc0; do eggsrun --dir "$CLUSTER" start $name; done
    soon operator meta status >/dev/null
}

are_on_hdd() {
    for number in {1..40}; do has_layout "/small$number/ay" 'on HDD' || return; done
}

# The first policy `hdd` makes each shard index its files.
index_flash() {
    has_layout /small1/ay 'on FLASH'
    operator gc pause balance
    for number in {1..40}; do eggscli policy set "/small$number" hdd --after 1s; done
    operator gc resume balance
    timeout 180 grep -qm1 "$INDEXED" <(tail -n +1 -f -s 0.01 --pid=$$ "$CLUSTER/log/gc0.log")
    eggsrun --dir "$CLUSTER" pause gc0
    indexed=$(grep -c "$INDEXED" "$CLUSTER/log/gc0.log")
    kill_workers
    soon are_on_hdd
    test "$(grep -c "$INDEXED" "$CLUSTER/log/gc0.log")" -gt "$indexed" # the kill has met unfinished work
    has_layout /kept/large 'on FLASH'
}

index_versions() {
    operator policy set /churn retention --keep 1s
    soon eval '! has_versions 600'
    kill_workers
    soon has_versions 0
    echo 0 >versions.txt
}

is_converted() { operator gc convert "$1" --dry-run --json >preview.json && grep -qE '"files": ?0\b' preview.json; }

convert_files() {
    has_layout /kept/large '2+1 on'
    eggscli policy set / redundancy
    eggscli policy set / class 1M
    soon eval '! is_converted /kept'
    for tree in /kept /data; do operator gc convert $tree; done
    for tree in /kept /data; do soon is_converted $tree; done
    eggscli stat /kept/large >stat.txt
    if grep '2+1 on' stat.txt; then false; fi
}

check_storage() {
    for number in {1..40}; do diff -r "small/$number" "$M/small$number"; done
    operator gc scrub /
    operator meta verify
    soon eggscli status
}
