#!/bin/sh
# The write verifier of NFS-Ganesha is the second in which it has started. A client repeats its uncommitted writes only if the
# verifier changes (RFC 7530, 16.36.4). Two servers that start together have the same one, so a client whose address moves from
# one to the other takes lost writes for stable. The option -E sets another verifier.
#
# Seen with nfs-ganesha 4.3-2 of Debian 12: two servers answer COMMIT with equal verifiers; with -E they differ.
# Needs root, python3, iproute2, and the libraries of a Debian 12 with Kerberos and D-Bus.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get -qq -o APT::Sandbox::User=root download nfs-ganesha=4.3-2 nfs-ganesha-vfs=4.3-2 libntirpc4.3 liburcu8 libnfsidmap1 libwbclient0
for package in ./*.deb; do dpkg -x "$package" root; done

cat >compare.py <<'PYTHON'
import glob, os, socket, struct, subprocess, time

libraries = glob.glob(os.path.abspath('root/usr/lib/*-gnu'))[0]
os.environ['LD_LIBRARY_PATH'] = f'{libraries}:{libraries}/ganesha:{os.getcwd()}/root/usr/lib/ganesha'

def start(port, options):
    os.makedirs(f'{port}/export')
    open(f'{port}/export/file', 'w').close()
    here = os.path.abspath(str(port))
    with open(f'{here}/conf', 'w') as conf:
        conf.write(f'''NFS_CORE_PARAM {{ Protocols = 4; NFS_Port = {port}; Enable_UDP = false; Enable_RQUOTA = false;
                Plugins_Dir = "{libraries}/ganesha"; }}
            NFSv4 {{ Graceless = true; RecoveryRoot = "{here}"; }}
            EXPORT {{ Export_Id = 1; Path = "{here}/export"; Pseudo = "/data"; Access_Type = RW; Squash = None; FSAL {{ Name = VFS; }} }}''')
    subprocess.Popen(['root/usr/bin/ganesha.nfsd', '-F', '-f', f'{here}/conf', '-L', f'{here}/log', '-p', f'{here}/pid', *options])

def verifier(port):
    for _ in range(600):
        if os.path.exists(f'{port}/log') and 'NFS SERVER INITIALIZED' in open(f'{port}/log').read():
            break
        time.sleep(0.1)
    words = lambda *numbers: struct.pack(f'>{len(numbers)}I', *numbers)
    call = words(1, 0, 2, 100003, 4, 1) + words(1, 20, 0, 0, 0, 0, 0) + words(0, 0)  # COMPOUND, as root
    call += words(0, 0, 4, 24, 15, 4) + b'data' + words(15, 4) + b'file' + words(5, 0, 0, 0)  # PUTROOTFH, LOOKUP, LOOKUP, COMMIT
    with socket.create_connection(('127.0.0.1', port), 60) as server, server.makefile('rb') as replies:
        server.sendall(words(1 << 31 | len(call)) + call)
        reply = replies.read(struct.unpack('>I', replies.read(4))[0] & ~(1 << 31))
    assert reply[-16:-8] == words(5, 0), reply
    return struct.unpack('<Q', reply[-8:])[0]

def pair(port, first, second):
    time.sleep(1 - time.time() % 1)
    start(port, first)
    start(port + 1, second)
    return verifier(port), verifier(port + 1)

default, chosen = pair(3000, [], []), pair(3002, ['-E', '1'], ['-E', '2'])
print(f'by default: {default}; with -E: {chosen}')
assert default[0] == default[1] and abs(default[0] - time.time()) < 300 and chosen == (1, 2)
PYTHON
unshare --net --pid --fork --kill-child sh -ec 'ip link set lo up; python3 compare.py'
