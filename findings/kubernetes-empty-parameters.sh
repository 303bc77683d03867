#!/bin/sh
# The API server refuses a second server-side apply of the very same StorageClass if it has `parameters: {}`, as a forbidden update.
# Without the empty map, both succeed. Helm 4 applies on the server, so a chart that renders empty values there installs, but never upgrades.
#
# Seen with Kubernetes 1.34.3 and etcd 3.4.16 from conda-forge. Needs micromamba, openssl, and root for a network namespace. Prints:
#   no parameters: applied / empty parameters: updates to parameters are forbidden
set -eu
if [ $# = 0 ]; then
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    micromamba create -q -y -p "$work/tools" -c conda-forge kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16
    HOME=$work PATH=$work/tools/bin:$PATH unshare --net --pid --fork --kill-child sh "$0" "$work"
    exit
fi
cd "$1"
ip link set lo up
openssl genrsa -out key 2048 2>/dev/null
echo 'token,admin,1,system:masters' >tokens
etcd >etcd.log 2>&1 &
kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir pki --advertise-address 192.0.2.1 --token-auth-file tokens \
    --service-account-key-file key --service-account-signing-key-file key --service-account-issuer https://local >server.log 2>&1 &
ask() { kubectl --server https://127.0.0.1:6443 --insecure-skip-tls-verify --token token "$@"; }
for _ in $(seq 120); do ask get --raw /readyz >/dev/null 2>&1 && break || sleep 1; done

try() { # NAME LAST-LINE
    printf 'apiVersion: storage.k8s.io/v1\nkind: StorageClass\nmetadata: {name: %s}\nprovisioner: example\n%s\n' "$1" "$2" >class.yaml
    ask apply --server-side -f class.yaml >/dev/null || return
    ask apply --server-side -f class.yaml 2>&1 | grep -oE 'applied|updates to parameters are forbidden'
}
seen="no parameters: $(try plain '') / empty parameters: $(try empty 'parameters: {}')"
echo "$seen"
test "$seen" = "no parameters: applied / empty parameters: updates to parameters are forbidden"
