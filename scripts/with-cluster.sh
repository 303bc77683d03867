#!/usr/bin/env bash
# with-cluster.sh COMMAND...: `eggsrun exec` with an S3 server, and with a folder $WORK for the command. The programs must be in the PATH.
# Needs root: namespaces take all processes and mounts with them at the end, also those that the command has started.
set -euo pipefail
if [ $$ = 1 ]; then
    ip link set lo up
    eggsrun exec --dir "$WORK/cluster" -- "$0" "$@"
    exit
elif [ "${EGGS_RUN_DIR:-}" != "${WORK:-}/cluster" ]; then
    WORK=$(mktemp -d)
    trap 'rm -rf "$WORK"' EXIT
    WORK=$WORK unshare --net --mount --pid --fork --kill-child --mount-proc "$0" "$@"
    exit
fi

unset "${!AWS_@}"
AWS_SECRET_ACCESS_KEY=$(openssl rand -hex 16)
export AWS_ENDPOINT_URL=http://127.0.0.1:9000 AWS_REGION=us-east-1 AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY
export XDG_CONFIG_HOME=$WORK/config # clients such as rclone must not read the user's settings
(umask 077 && printf 'public-buckets = ["public"]\n[[key]]\nid = "test"\nsecret = "%s"\n' "$AWS_SECRET_ACCESS_KEY" >"$WORK/keys.toml")
eggss3 --keys "$WORK/keys.toml" 2>"$WORK/s3.log" &
curl -s -o /dev/null --retry 6 --retry-connrefused "$AWS_ENDPOINT_URL" || { cat "$WORK/s3.log" && exit 1; }
"$@"
