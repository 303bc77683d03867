#!/bin/sh
# A rule such as `meta length > 1450 drop` looks like a path with a small MTU, but it is none. Linux hands many segments of TCP to a
# veth as one packet, and nftables at the other end sees that packet. So the rule also matches a connection whose segments have only
# 1,200 bytes, and packets that are larger than the MTU of both ends. With `gso_max_segs 1`, it sees what a wire would carry.
#
# Seen with Linux 6.18.44 and nftables 1.0.6: of 1 MiB with an MSS of 1,200, dozens of packets had more than 1,500 bytes by default,
# and none with that setting. Needs root, python3, iproute2, and the libraries of a Debian 12.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get -qq -o APT::Sandbox::User=root download 'nftables=1.0.6-*' 'libnftables1=1.0.6-*' libnftnl11 libjansson4 libedit2 libxtables12
for package in ./*.deb; do dpkg -x "$package" root; done

cat >count.py <<'PYTHON'
import ctypes, os, re, socket, subprocess, sys, threading

def shell(text):
    return subprocess.check_output(['sh', '-ec', text], text=True)

holder = subprocess.Popen(['unshare', '-n', 'sh', '-c', 'echo; exec cat'], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
holder.stdout.readline()
shell(f'''ip link add near up type veth peer name far netns {holder.pid}; ip address add 10.0.0.1/30 dev near
    nsenter -n -t {holder.pid} sh -ec 'ip address add 10.0.0.2/30 dev far; ip link set far up gso_max_segs {sys.argv[1]}'
    root/usr/sbin/nft 'table ip t {{ chain c {{ type filter hook input priority 0; meta length > 1500 counter; }}; }}' ''')
server = socket.create_server(('10.0.0.1', 9))

def send():
    assert ctypes.CDLL(None).setns(os.open(f'/proc/{holder.pid}/ns/net', os.O_RDONLY), 0) == 0
    with socket.socket() as client:
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1200)
        client.connect(('10.0.0.1', 9))
        client.sendall(bytes(1 << 20))

threading.Thread(target=send).start()
assert len(server.accept()[0].makefile('rb').read()) == 1 << 20
print(re.search(r'packets (\d+)', shell('root/usr/sbin/nft list ruleset'))[1])
PYTHON
LD_LIBRARY_PATH=$(echo "$work"/root/usr/lib/*-gnu)
export LD_LIBRARY_PATH
merged=$(unshare -n python3 count.py 65535)
single=$(unshare -n python3 count.py 1)
echo "packets above the MTU: $merged by default, $single with gso_max_segs 1"
[ "$merged" -gt 0 ] && [ "$single" -eq 0 ]
