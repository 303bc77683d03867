"""The hosts of nfs.py: a cluster with a mount, NFS gateways, and a Linux guest as their client.

They all end with the namespaces of the test.
"""
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / 'scripts'))

from local_cluster import LocalCluster

RECIPE = ROOT / 'packages/nfs'
SERVER, CLIENT = '10.111.0.1', '10.111.0.2'
MODULES = 'netfs fscache sunrpc grace lockd nfs nfs_acl nfsv3 dns_resolver nfsv4'
EXPORT = '/run/eggsfs-nfs/export'
USER = 1000
TIMEOUT_S = 300
# Version 3 needs these on both sides, for its locks.
RPC_SERVICES = """mount -t tmpfs tmpfs /var/lib/nfs; mkdir -p /var/lib/nfs/sm /var/lib/nfs/sm.bak /run/rpcbind
    rpcbind; rpc.statd --no-notify"""


def shell(script, directory=None):
    done = subprocess.run(['bash', '-euo', 'pipefail', '-c', script], cwd=directory, text=True, timeout=TIMEOUT_S,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    assert done.returncode == 0, f'{script}\n{done.stdout}'
    return done.stdout.strip()


def wait_for(what, condition):
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, f'not within {TIMEOUT_S} s: {what}'
        time.sleep(0.05)


def start_cluster(work):
    """Returns a cluster whose directory /shared has the policy `edit on`. Its mount acts as another host."""
    shell(f"""mount -t tmpfs tmpfs /run; ip link set lo up; {RPC_SERVICES}
        ip tuntap add dev tap0 mode tap; ip addr add {SERVER}/30 dev tap0; ip link set tap0 up""")
    cluster = LocalCluster(None, f'--dir={work}/cluster', '--meta-replicas=1')
    shell(f"""mkdir -m 777 {cluster.mount}/shared; eggscli policy set /shared edit on
        eggscli access identity issue nfs {work}/credential --root /shared --renewable""")
    return cluster


class Gateway:
    """A host with the files of the package. The test adds its client, and shortens the grace period."""

    def __init__(self, work, name):
        self.work, self.name, self.process = work, name, None
        self.log = work / f'{name}.log'
        text = (RECIPE / 'ganesha.conf').read_text()
        for option, value in ('Clients', CLIENT), ('Lease_Lifetime', 5), ('Grace_Period', 10), ('RecoveryRoot', f'"{work}/{name}/state"'):
            text, count = re.subn(f'{option} = .*;', f'{option} = {value};', text)
            assert count == 1, option
        for directory in 'state', 'etc/eggsfs':
            (work / name / directory).mkdir(parents=True)
        (work / name / 'etc/eggsfs/ganesha.conf').write_text(text)

    def allow_version_4(self):
        self.stop()
        shell("sed -i 's/Protocols = 3;/Protocols = 3, 4;/' etc/eggsfs/ganesha.conf", self.work / self.name)

    def launch(self, command):
        self.log.touch()
        self.logged = self.log.stat().st_size
        script = f"""hostname {self.name}; mount -t overlay -o lowerdir={self.work}/{self.name}/etc:/etc overlay /etc
            mkdir -p /run/eggsfs-nfs; mount -t tmpfs tmpfs /run/eggsfs-nfs; {command}"""
        with self.log.open('a') as log:
            self.process = subprocess.Popen(['unshare', '--mount', '--uts', 'sh', '-ec', script], stdout=log, stderr=log,
                                            env={**os.environ, 'EGGS_SECRET_FILE': f'{self.work}/credential'})

    def start(self, command=f'exec {RECIPE}/eggsfs-nfs'):
        self.launch(command)
        wait_for('Ganesha serves', lambda: 'NFS SERVER INITIALIZED' in self.news() or self.process.poll() is not None)
        assert self.process.poll() is None, self.news()

    def news(self):
        return self.log.read_bytes()[self.logged:].decode(errors='replace')

    def path(self, name=''):
        """A name in the gateway's own mount."""
        return pathlib.Path(f'/proc/{self.process.pid}/root{EXPORT}/{name}')

    def kill(self, program):
        os.kill(int(shell(f'pgrep -P {self.process.pid} -x {program}')), signal.SIGKILL)

    def crash(self, program):
        self.kill(program)
        assert self.process.wait(TIMEOUT_S) == 1, self.news()

    def stop(self):
        if self.process and self.process.poll() is None:
            self.process.terminate()
            assert self.process.wait(TIMEOUT_S) == 0, self.news()


class Guest:
    """Debian's User-mode Linux, with the first process of the kernel client's tests. Its /mnt/work is `work`."""

    def __init__(self, work):
        self.work, self.number = work, 0
        for directory in 'commands', 'results', 'tmp', 'flags', 'bin':
            (work / directory).mkdir()
        (work / 'flags').chmod(0o777)
        shutil.copy(shutil.which('fsx'), work / 'bin')
        settings = f"""root=/dev/root ro init={ROOT}/kmod/tests/guest.sh panic=-1 WORK={work} UML=/nonexistent PROGRAMS={work}/bin
            rootfstype=hostfs rootflags=/ mem=512M con=null ssl=null con0=null,fd:1 vec0:transport=tap,ifname=tap0,depth=128,gro=1"""
        with (work / 'guest.log').open('w') as log:
            subprocess.Popen([f'{ROOT}/kmod/tests/start-uml.sh', 'linux.uml', *settings.split()],
                             stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                             env={**os.environ, 'TMPDIR': str(work / 'tmp')}, start_new_session=True)
        self.run_as_root(f"""hostname guest; ip route del 127.0.0.0/8; ip addr add 127.0.0.1/8 dev lo; mount -t tmpfs tmpfs /var/tmp
            for module in {MODULES}; do insmod $(find /usr/lib/uml/modules/$(uname -r) -name $module.ko); done
            {RPC_SERVICES}""")

    def mount(self, version, point, options=''):
        self.run_as_root(f'mkdir -p {point}; mount -t nfs -o vers={version}{options} {SERVER}:/eggsfs {point}')

    def run_as_root(self, script):
        number, self.number = self.number, self.number + 1
        (self.work / 'commands/new').write_text(f'set -euo pipefail\n{script}\n')
        (self.work / 'commands/new').rename(self.work / f'commands/{number}')
        status = self.work / f'results/{number}.status'
        wait_for(f'the guest runs {script}', status.exists)
        output = (self.work / f'results/{number}').read_text(errors='replace').strip()
        assert status.read_text() == '0\n', f'{script}\n{output}'
        return output

    def command(self, script, directory):
        file = self.work / f'commands/{self.number}.sh'
        file.write_text(script)
        return (f'cd {directory} && HOME=/var/tmp TMPDIR=/var/tmp '
                f'setpriv --reuid {USER} --regid {USER} --clear-groups bash -euo pipefail {file}')

    def run(self, script, directory):
        """Runs a script as an ordinary user, and returns its output."""
        try:
            return self.run_as_root(f'({self.command(script, directory)})')
        except AssertionError as error:
            raise AssertionError(f'{script}\n{error}') from None

    def spawn(self, script, directory):
        """The same in the background. Returns a function that waits for the output."""
        result = f'results/{self.number}.job'
        self.run_as_root(f"""(set +e; ({self.command(script, directory)}) >/mnt/work/{result} 2>&1
            echo $? >/mnt/work/{result}.new; mv /mnt/work/{result}.new /mnt/work/{result}.status) &""")

        def finish():
            wait_for(f'the guest ends {script}', (self.work / f'{result}.status').exists)
            output = (self.work / result).read_text(errors='replace').strip()
            assert (self.work / f'{result}.status').read_text() == '0\n', f'{script}\n{output}'
            return output
        return finish
