#!/usr/bin/env bash
# `make bench WHAT=jobs`: run.sh PACKAGES [OPTION...], inside scripts/with-cluster.sh, whose namespaces take all processes with them.
# PACKAGES is a folder with numpy. $PEERS has any of `moosefs`, `ceph` and `local`.
# With $DELAYED, the mounts are 2 ms away from their servers. With $CACHED, that of EggsFS has a cache on the local disk.
set -euo pipefail
packages=$1
shift
client=()
if [ -n "${DELAYED:-}" ]; then
    python3 -B "$(dirname "$0")/delay_mounts.py" 4242 >&2
    client=(setpriv --regid 4242 --clear-groups)
fi

# Three copies, and fsync of the change log and of each chunk: the nearest that it comes to the promises of EggsFS.
start_moosefs() {
    local dir=$WORK/moosefs address=198.18.0.1 number # its chunk servers refuse 127.0.0.1
    ip address add $address/32 dev lo
    mkdir -p "$dir"/{mnt,master}
    printf 'MFSM NEW' >"$dir/master/metadata.mfs"
    echo "$address / rw,alldirs,admin,maproot=0" >"$dir/exports"
    printf '%s\n' WORKING_USER=root WORKING_GROUP=root "DATA_PATH=$dir/master" "EXPORTS_FILENAME=$dir/exports" \
        TOPOLOGY_FILENAME=/dev/null CHANGELOG_SAVE_MODE=2 >"$dir/master.cfg"
    mfsmaster -c "$dir/master.cfg" start
    for number in 1 2 3; do
        mkdir -p "$dir/$number"/{state,chunks}
        echo "$dir/$number/chunks" >"$dir/$number/disks"
        printf '%s\n' WORKING_USER=root WORKING_GROUP=root "DATA_PATH=$dir/$number/state" "HDD_CONF_FILENAME=$dir/$number/disks" \
            HDD_FSYNC_BEFORE_CLOSE=1 MASTER_HOST=$address CSSERV_LISTEN_PORT=943$number >"$dir/$number/server.cfg"
        mfschunkserver -c "$dir/$number/server.cfg" start
    done
    "${client[@]}" mfsmount -H $address "$dir/mnt"
    mfssetgoal -r 3 "$dir/mnt"
    timeout 120 sh -c "until dd if=/dev/zero of='$dir/mnt/ready' count=1 conv=fsync; do sleep 1; done"
}

# Three copies on BlueStore, without authentication or encryption.
start_ceph() {
    local dir=$WORK/ceph cluster number disk pool
    cluster=$(</proc/sys/kernel/random/uuid)
    mkdir -p "$dir"/{mnt,mgr.a,mds.a,osd.{0,1,2}}
    export CEPH_CONF=$dir/ceph.conf
    printf '%s\n' '[global]' "fsid=$cluster" mon_host=v2:127.0.0.1:3300 {public,cluster}_addr=127.0.0.1 \
        auth_{cluster,service,client}_required=none "run_dir=$dir" "log_file=$dir/\$name.log" mon_cluster_log_to_file=false \
        {mon,mgr,mds,osd}_data="$dir/\$name" osd_crush_chooseleaf_type=0 osd_pool_default_pg_autoscale_mode=off \
        osd_memory_target=1G bluestore_block_size=20G mon_data_avail_crit=1 >"$CEPH_CONF"
    monmaptool --create --fsid "$cluster" --addv a '[v2:127.0.0.1:3300]' "$dir/monitors"
    ceph-mon -i a --mkfs --monmap "$dir/monitors"
    ceph-mon -i a
    ceph-mgr -i a
    for number in 0 1 2; do
        disk=$(</proc/sys/kernel/random/uuid)
        ceph osd new "$disk" $number
        ceph-osd -i $number --mkfs --osd-uuid "$disk"
        ceph-osd -i $number
    done
    ceph-mds -i a
    for pool in names content; do ceph osd pool create $pool 32; done
    ceph fs new jobs names content
    timeout 180 sh -c 'until ceph mds stat | grep up:active; do sleep 1; done'
    "${client[@]}" ceph-fuse "$dir/mnt" && timeout 120 dd if=/dev/zero of="$dir/mnt/ready" count=1 conv=fsync
}

start_local() { mkdir -p "$WORK/local/mnt"; }

mounts=()
for peer in $PEERS; do
    "start_$peer" >"$WORK/$peer.log" 2>&1 || { cat "$WORK/$peer.log" >&2 && exit 1; }
    mounts+=("${peer/moosefs/mfs}=$WORK/$peer/mnt")
done
mkdir "$WORK/counted"
"${client[@]}" eggsfuse --mount "$WORK/counted" --http 127.0.0.1:9100 ${CACHED:+--cache "$WORK/cache"} 2>"$WORK/counted.log" &
"${client[@]}" timeout 60 sh -c "until mountpoint -q '$WORK/counted'; do sleep 0.1; done"
export EGGS_COUNTERS="${EGGS_DASHBOARD#http://} 127.0.0.1:9100"
"${client[@]}" python3 -B "$(dirname "$0")/jobs.py" --packages "$packages" "$@" "eggs=$WORK/counted" "${mounts[@]}"
