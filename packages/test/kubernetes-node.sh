#!/bin/bash
# Runs one real Kubernetes node without an image registry and without cgroups: kubernetes-node.sh DIR CNI-PLUGINS.
# It writes DIR/kubeconfig and its logs, and runs until it is killed. kubernetes_node.py gives it namespaces of its own.
set -eu

# kubelet admits everybody here, and the mounts below would wreck a host.
if [ -n "$(ip -o link show up)" ] || [ "$(readlink /proc/1/ns/mnt)" != "$(readlink /proc/self/ns/mnt)" ]; then
    echo "kubernetes-node.sh: this is no new namespace: run \`make test STAGES=kubernetes-test\`" >&2
    exit 1
fi
cd "$1"
hostname node1

# A copy of a FUSE mount in this namespace would keep its daemon running after the real umount.
for place in $(awk '$3 ~ /^fuse(\.|$)/ { print $2 }' /proc/mounts); do umount -lc "$place" || true; done

# The node, Services and pods each have one of the three networks that RFC 5737 reserves.
ip link set lo up
ip address add 192.0.2.1/32 dev lo
ip route add 198.51.100.0/24 dev lo src 192.0.2.1

# kubelet would set these for the whole machine. It finds the values that it wants in plain files.
mount --bind /proc/sys /proc/sys
mount -o remount,bind,ro /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
for setting in kernel/panic=10 kernel/panic_on_oops=1 vm/overcommit_memory=1 vm/panic_on_oom=0 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$(mktemp -p .)
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
done

# A cgroup would outlive the namespaces. A rootless runc does without one that it cannot make.
for place in $(awk '$2 ~ /^\/sys(\/fs\/cgroup.*)?$/ { print $2 }' /proc/mounts); do mount -o remount,bind,ro "$place"; done
printf '#!/bin/sh\nexec %s --rootless=true "$@"\n' "$(command -v runc)" >runc
chmod +x runc
for place in /run /var/log /opt; do mount -t tmpfs tmpfs $place; done
# Images are too large for memory.
mkdir lib
mount --bind lib /var/lib
mount --make-rshared /

mkdir -p /var/lib/kubelet net.d pki
cat >net.d/10.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [
    {"type": "ptp", "ipam": {"type": "host-local", "subnet": "203.0.113.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
cat >containerd.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "busybox:1"
restrict_oom_score_adj = true
disable_apparmor = true
disable_cgroup = true
disable_hugetlb_controller = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "$2"
conf_dir = "$PWD/net.d"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options = { BinaryName = "$PWD/runc" }
END
containerd -c containerd.toml >containerd.log 2>&1 &
etcd --data-dir /run/etcd >etcd.log 2>&1 &

openssl genrsa -out accounts.key 2048 2>/dev/null
token=$(openssl rand -hex 16)
echo "$token,admin,1,system:masters" >tokens.csv
kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir pki --advertise-address 192.0.2.1 \
    --token-auth-file tokens.csv --authorization-mode RBAC --allow-privileged --service-cluster-ip-range 198.51.100.0/24 \
    --service-account-key-file accounts.key --service-account-signing-key-file accounts.key --service-account-issuer https://node1 \
    --kubelet-preferred-address-types InternalIP >apiserver.log 2>&1 &
export KUBECONFIG=$PWD/kubeconfig
install -m 600 /dev/stdin kubeconfig <<END
{"apiVersion": "v1", "kind": "Config", "current-context": "test",
 "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
 "clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1:6443", "insecure-skip-tls-verify": true}}],
 "users": [{"name": "admin", "user": {"token": "$token"}}]}
END

# An image of busybox alone, which also holds the namespaces of each pod.
mkdir -p busybox/bin
cp "$(command -v busybox)" busybox/bin
for name in $(busybox --list | grep -vx busybox); do ln -s busybox "busybox/bin/$name"; done
tar -C busybox -cf layer.tar .
cat >config.json <<END
{"architecture": "$(dpkg --print-architecture)", "os": "linux", "config": {"Env": ["PATH=/bin"], "Cmd": ["sleep", "1000000"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <layer.tar | cut -d' ' -f1)"]}}
END
echo '[{"Config": "config.json", "RepoTags": ["busybox:1"], "Layers": ["layer.tar"]}]' >manifest.json
tar -cf busybox.tar config.json manifest.json layer.tar

until kubectl get --raw /readyz >/dev/null 2>&1; do sleep 1; done
ctr -n k8s.io images import busybox.tar >/dev/null
kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --service-account-private-key-file accounts.key \
    --root-ca-file pki/apiserver.crt --flex-volume-plugin-dir "$PWD/flex" >controller-manager.log 2>&1 &
kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0 >scheduler.log 2>&1 &
# The size of the table of connections is also a setting of the whole machine.
kube-proxy --kubeconfig kubeconfig --proxy-mode nftables --cluster-cidr 203.0.113.0/24 --conntrack-max-per-core 0 \
    --oom-score-adj 0 >proxy.log 2>&1 &
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
failCgroupV1: false
makeIPTablesUtilChains: false
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 1Mi}
oomScoreAdj: 0
volumePluginDir: $PWD/flex
volumeStatsAggPeriod: 10s
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
END
kubelet --config kubelet.yaml --kubeconfig kubeconfig --node-ip 192.0.2.1 -v 2 >kubelet.log 2>&1 &
wait
