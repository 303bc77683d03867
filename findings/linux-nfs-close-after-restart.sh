#!/bin/sh
# On NFS, `close` is said to make all writes stable. But if the server has restarted and lost uncommitted writes, Linux learns that
# from the COMMIT of its `close`, marks the pages as dirty again, and returns success. Only `fsync` sends them before it returns.
# So close-to-open consistency does not hold across a restart of the server, also on a `hard` mount.
#
# Seen with Linux 6.1.176 as client, NFS 4.2 and nfs-ganesha 4.3-2: the server has 4194304 bytes after fsync, 0 after close, and
# 4194304 after a later sync. Needs root, python3, iproute2, kmod, and the libraries of a Debian 12 with Kerberos and D-Bus.
set -eu
START=$(readlink -f "${0%/*}/../kmod/tests/start-uml.sh")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get -qq -o APT::Sandbox::User=root download 'user-mode-linux=6.1um4*' nfs-ganesha=4.3-2 nfs-ganesha-vfs=4.3-2 \
    libntirpc4.3 liburcu8 libnfsidmap1 libwbclient0
for package in ./*.deb; do dpkg -x "$package" root; done
mkdir export mount

cat >guest <<'SHELL'
#!/bin/sh -e
export PATH=/usr/sbin:/usr/bin
cd "$WORK"
ip link set vec0 up
ip addr add 10.0.0.2/30 dev vec0
for module in netfs fscache sunrpc grace lockd nfs dns_resolver nfsv4; do insmod "$(find root -name $module.ko)"; done
mount -in -t nfs4 -o vers=4.2,hard,write=wait,addr=10.0.0.1,clientaddr=10.0.0.2 10.0.0.1:/data mount
python3 -B -c '
import os, time
def ask(step):
    os.mkdir(step)
    while step in os.listdir():
        time.sleep(0.05)
for call in os.fsync, os.close:
    file = os.open(f"mount/{call.__name__}", os.O_WRONLY | os.O_CREAT)
    os.write(file, b"x" * (4 << 20))
    ask("restart")
    call(file)
    ask("look")
os.sync()
ask("look")'
SHELL
chmod +x guest

cat >host.py <<'PYTHON'
import contextlib, glob, os, subprocess, time

here = os.getcwd()
libraries = glob.glob(f'{here}/root/usr/lib/*-gnu')[0]
os.environ.update(LD_LIBRARY_PATH=f'{libraries}:{libraries}/ganesha:{here}/root/usr/lib/ganesha', TMPDIR=here)
with open('conf', 'w') as conf:
    conf.write(f'''NFS_CORE_PARAM {{ Protocols = 4; Enable_UDP = false; Enable_RQUOTA = false; Plugins_Dir = "{libraries}/ganesha"; }}
        NFSv4 {{ Lease_Lifetime = 5; Grace_Period = 10; RecoveryRoot = "{here}"; Only_Numeric_Owners = true; }}
        EXPORT {{ Export_Id = 1; Path = "{here}/export"; Pseudo = "/data"; Access_Type = RW; Squash = None; FSAL {{ Name = VFS; }} }}''')

def wait_for(condition):
    assert any(condition() or time.sleep(0.1) for _ in range(1200)), open('guest.log').read()[-2000:]

def start(epoch):
    log = f'{here}/log{epoch}'
    server = subprocess.Popen(['root/usr/bin/ganesha.nfsd', '-F', '-f', f'{here}/conf', '-L', log, '-p', f'{here}/pid', '-E', epoch])
    wait_for(lambda: os.path.exists(log) and 'NFS SERVER INITIALIZED' in open(log).read())
    return server

@contextlib.contextmanager
def asked(step):
    wait_for(lambda: os.path.exists(step))
    yield
    os.rmdir(step)

console, server, sizes = open('guest.log', 'w'), start('1'), []
options = f'''root=/dev/root rootfstype=hostfs rootflags=/ rw mem=512M con=null ssl=null con0=null,fd:1 uml_dir={here}
    init={here}/guest WORK={here} vec0:transport=tap,ifname=tap0'''
subprocess.Popen([os.environ['START'], 'root/usr/bin/linux.uml', *options.split()],
                 stdin=subprocess.DEVNULL, stdout=console, stderr=console, start_new_session=True)
for epoch, path in ('2', 'export/fsync'), ('3', 'export/close'):
    with asked('restart'):
        server.kill()
        server.wait()
        os.truncate(path, 0)  # as after a power cut: no write was committed
        server = start(epoch)
    with asked('look'):
        sizes.append(os.path.getsize(path))
with asked('look'):
    sizes.append(os.path.getsize(path))
print('bytes on the server after fsync, close and sync:', *sizes)
assert sizes == [4 << 20, 0, 4 << 20]
PYTHON
START=$START unshare --net --pid --mount-proc --fork --kill-child sh -ec 'ip link set lo up; ip tuntap add dev tap0 mode tap
    ip addr add 10.0.0.1/30 dev tap0; ip link set tap0 up; python3 host.py'
