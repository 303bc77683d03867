#!/usr/bin/env bash
# with-cluster.sh COMMAND...: runs a command beside a new cluster with a mount and an S3 server. The programs must be in the PATH.
# Needs root: namespaces take all processes and mounts with them at the end. The command finds the cluster in its environment.
set -euo pipefail
if [ $$ != 1 ]; then
    WORK=$(mktemp -d)
    trap 'rm -rf "$WORK"' EXIT
    WORK=$WORK unshare --net --mount --pid --fork --kill-child --mount-proc "$0" "$@"
    exit
fi

unset "${!AWS_@}"
export XDG_CONFIG_HOME=$WORK/config EGGS_REGISTRY=127.0.0.1:10001 EGGS_MOUNT=$WORK/cluster/mnt
export EGGS_SECRET_FILE=$WORK/cluster/secret/client EGGS_SPOOL_DIR=$WORK
AWS_SECRET_ACCESS_KEY=$(openssl rand -hex 16)
export AWS_ENDPOINT_URL=http://127.0.0.1:9000 AWS_REGION=us-east-1 AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY

ip link set lo up
eggsrun --dir "$WORK/cluster" --daemon >"$WORK/start.log" 2>&1 || { cat "$WORK/start.log" && exit 1; }
(umask 077 && printf 'public-buckets = ["public"]\n[[key]]\nid = "test"\nsecret = "%s"\n' "$AWS_SECRET_ACCESS_KEY" >"$WORK/keys.toml")
eggss3 --keys "$WORK/keys.toml" 2>"$WORK/s3.log" &
curl -s -o /dev/null --retry 6 --retry-connrefused "$AWS_ENDPOINT_URL" || { cat "$WORK/s3.log" && exit 1; }
"$@"
