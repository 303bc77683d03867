#!/bin/sh
# rclone does not see an object whose key has the segment `.`, as programs make them by joining "./name" to a prefix.
# `rclone sync` between two buckets leaves it out and succeeds, and `rclone check --download` then finds no difference.
#
# Seen with rclone 1.73.3 from conda-forge and moto 5.2.7. Needs micromamba, python3-venv, and root for a network namespace. Prints:
#   {'old': ['plain', 'run/./loss'], 'new': ['plain']}
set -eu
if [ $# = 0 ]; then
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    micromamba create -q -y -p "$work/tools" -c conda-forge rclone=1.73.3
    python3 -m venv "$work/python"
    "$work/python/bin/pip" install -q --no-compile 'moto[s3]==5.2.7' flask-cors==6.1.0
    env -i HOME="$work" PATH="$work/python/bin:$work/tools/bin:$PATH" unshare --net sh "$0" inside
    exit
fi
ip link set lo up
AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test python - <<'PYTHON'
import logging, subprocess
import boto3
from moto.server import ThreadedMotoServer

logging.disable()
ThreadedMotoServer("127.0.0.1", 9000, verbose=False).start()
url = "http://127.0.0.1:9000"
s3 = boto3.client("s3", endpoint_url=url)
s3.create_bucket(Bucket="old")
for key in "plain", "run/./loss":
    s3.put_object(Bucket="old", Key=key, Body=b"1")
for verb in "sync", "check --download":
    subprocess.run(f"rclone -q --s3-provider=Other --s3-env-auth --s3-endpoint={url} {verb} :s3:old :s3:new".split(), check=True)
seen = {name: [it["Key"] for it in s3.list_objects_v2(Bucket=name)["Contents"]] for name in ("old", "new")}
print(seen)
assert seen == {"old": ["plain", "run/./loss"], "new": ["plain"]}
PYTHON
