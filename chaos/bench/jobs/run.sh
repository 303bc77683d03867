#!/usr/bin/env bash
# `make bench-jobs`: run.sh PACKAGES [OPTION...], inside scripts/with-cluster.sh, whose namespaces take all processes with them.
# PACKAGES is a folder with numpy.
set -euo pipefail
packages=$1
shift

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
    mfsmount -H $address "$dir/mnt"
    mfssetgoal -r 3 "$dir/mnt"
    timeout 120 sh -c "until dd if=/dev/zero of='$dir/mnt/ready' count=1 conv=fsync; do sleep 1; done"
}

start_moosefs >"$WORK/moosefs.log" 2>&1 || { cat "$WORK/moosefs.log" >&2 && exit 1; }
python3 -B "$(dirname "$0")/jobs.py" --packages "$packages" "$@" "eggs=$EGGS_MOUNT" "mfs=$WORK/moosefs/mnt"
