#!/usr/bin/env bash
# `make bench WHAT=s3`: run.sh [OPTION...], inside scripts/with-cluster.sh, whose namespaces take all processes with them.
set -euo pipefail
weed=$EGGSFS_CACHE/weed/bin/weed minio=$EGGSFS_CACHE/minio/bin/minio

# Three copies, each synced. SeaweedFS has erasure codes only for volumes that no longer take writes.
start_seaweedfs() {
    local dir=$WORK/seaweedfs number
    mkdir -p "$dir"/{master,filer,1,2,3}
    "$weed" master -ip=127.0.0.1 -mdir="$dir/master" -defaultReplication=002 -volumeSizeLimitMB=1000 &
    for number in 1 2 3; do
        "$weed" volume -ip=127.0.0.1 -port=808$number -dir="$dir/$number" -max=32 -master=127.0.0.1:9333 &
    done
    "$weed" filer -ip=127.0.0.1 -defaultStoreDir="$dir/filer" -master=127.0.0.1:9333 -s3 &
    curl -s -o /dev/null --retry 7 --retry-connrefused http://127.0.0.1:8333
    echo 'fs.configure -locationPrefix=/buckets/ -fsync -apply' | "$weed" shell -master=127.0.0.1:9333
}

# A code of 4+2 on six drives of one process, which syncs by default.
start_minio() {
    MINIO_ROOT_USER=$AWS_ACCESS_KEY_ID MINIO_ROOT_PASSWORD=$AWS_SECRET_ACCESS_KEY MINIO_STORAGE_CLASS_STANDARD=EC:2 \
        MINIO_CI_CD=1 MINIO_UPDATE=off MINIO_BROWSER=off "$minio" server --address 127.0.0.1:9100 "$WORK/minio/{1...6}" &
    curl -s -o /dev/null --retry 7 --retry-connrefused http://127.0.0.1:9100
}

for peer in seaweedfs minio; do
    "start_$peer" >"$WORK/$peer.log" 2>&1 || { cat "$WORK/$peer.log" >&2 && exit 1; }
done
python3 -B "$(dirname "$0")/jobs.py" eggs="$AWS_ENDPOINT_URL" seaweedfs=http://127.0.0.1:8333 minio=http://127.0.0.1:9100 "$@"
