#!/usr/bin/env bash
# `make bench WHAT=interfaces`: interfaces.sh PYTHON WEED, inside scripts/with-cluster.sh. SeaweedFS is the other S3 server.
set -euo pipefail
python=$1 weed_program=$2

"$weed_program" server -dir="$(mktemp -d "$WORK/weed.XXXX")" -ip=127.0.0.1 -master.volumeSizeLimitMB=1000 -s3 >>"$WORK/weed.log" 2>&1 &
weed=$!
curl -s -o /dev/null --retry 7 --retry-connrefused http://127.0.0.1:8333
"$python" "$(dirname "$0")/read_many.py" --sample-bytes 102400 --mount "$EGGS_MOUNT" \
    --s3 "eggss3=$AWS_ENDPOINT_URL" --s3 SeaweedFS=http://127.0.0.1:8333
kill -KILL $weed
wait $weed 2>/dev/null || true

# Hundredths of a second of all programs of EggsFS: those that run, and the children of this shell that have ended.
cpu() {
    awk -v shell=$$ '$2 ~ /^.eggs/ { running += $14 + $15 } $1 == shell { ended = $16 + $17 } END { print running, ended }' /proc/[0-9]*/stat
}
head -c 1000000000 /dev/urandom >"$EGGS_MOUNT/samples/large"
url=$("$python" -c 'import boto3, botocore.config as c
print(boto3.client("s3", config=c.Config(signature_version="s3v4")).generate_presigned_url("get_object", {"Bucket": "samples", "Key": "large"}))')
for _ in 0 1 2 3 4 5; do
    cpu
    eggscli cat /samples/large >/dev/null
    cpu
    curl -sf -o /dev/null "$url"
    cpu
done >"$WORK/cpu"
paste - - - <"$WORK/cpu" | awk 'NR > 1 { library += $3 - $1 + $4 - $2; s3 += $5 - $3 } END {
    printf "CPU for 1 GB, block servers included: library %.2f s, eggss3 %.2f s, ratio %.2f\n", library / 500, s3 / 500, s3 / library }'
