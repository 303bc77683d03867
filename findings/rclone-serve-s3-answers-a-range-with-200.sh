#!/bin/sh
# `rclone serve s3` answers a ranged GET with only the range, but with the status 200 instead of 206.
# By RFC 9110 that means "this is the whole object", so a client that trusts the status misreads the reply or refuses it.
#
# Seen with rclone 1.73.3 from conda-forge. Needs micromamba, curl, and root for a network namespace. Prints:
#   234 200
set -eu
if [ $# = 0 ]; then
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    micromamba create -q -y -p "$work/tools" -c conda-forge rclone=1.73.3
    HOME=$work PATH=$work/tools/bin:$PATH unshare --net --pid --fork --kill-child sh "$0" "$work"
    exit
fi
cd "$1"
ip link set lo up
mkdir -p store/bucket
printf 0123456789 >store/bucket/digits
rclone serve s3 --addr 127.0.0.1:9000 store 2>log &
seen=$(curl -s --noproxy '*' --retry 9 --retry-connrefused -r 2-4 -w ' %{http_code}' http://127.0.0.1:9000/bucket/digits)
echo "$seen"
test "$seen" = "234 200"
