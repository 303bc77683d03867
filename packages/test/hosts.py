"""Debian hosts with systemd and sshd on this machine, each in namespaces of its own, connected by a bridge."""
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
CGROUPS = Path('/sys/fs/cgroup/unified'), Path('/sys/fs/cgroup')
SECONDS_MAX = 60  # to wait for anything
COMMAND_SECONDS_MAX = 300
BEGAN = time.monotonic()
# What a freshly installed server has, and what our packages need: the hosts have no network to fetch it from.
PACKAGES = 'systemd,systemd-sysv,dbus,openssh-server,openssh-client,iproute2,fuse3,libstdc++6,kmod,logrotate,procps'


def start_hosts(count, debian):
    """Enters the namespaces, and returns so many hosts, from 10.0.0.1 on."""
    enter()
    run('ip', 'link', 'add', 'hosts', 'type', 'bridge')
    run('ip', 'link', 'set', 'hosts', 'up')
    hosts = [Host(f'host{number}', f'10.0.0.{number + 1}', debian) for number in range(count)]
    let_in(hosts)
    told(f'{count} hosts are up')
    return hosts


def test(count, body, files='*.deb'):
    """Gives a test so many hosts, with these files in root's home directory of the first: TEST.py PACKAGES CACHE."""
    packages, cache = map(Path, sys.argv[1:])
    hosts = start_hosts(count, base(cache))  # `base` needs the network that this machine has
    run('cp', *packages.glob(files), hosts[0].root / 'root')
    try:
        body(hosts)
    except (AssertionError, subprocess.SubprocessError) as error:
        for host in hosts:
            host.tell_log()
        sys.exit(f'{Path(sys.argv[0]).name}: {str(error)[-1000:]}')


def told(what):
    print(f'{time.monotonic() - BEGAN:5.1f} s  {what}', flush=True)


def enter():
    """Runs this program again, in namespaces which take every process, mount and device with them when it ends."""
    if os.environ.get('EGGS_HOSTS'):
        return
    if os.geteuid() != 0:
        sys.exit('hosts.py: only root can start hosts')
    parent = next((place for place in CGROUPS if (place / 'cgroup.procs').exists()), None)
    if not parent:
        sys.exit('hosts.py: there is no cgroup2 for systemd')
    cgroup = Path(tempfile.mkdtemp(prefix='eggs-hosts-', dir=parent))
    unshare = ['setpriv', '--pdeathsig=KILL', 'unshare', '--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # through `finally`
    with tempfile.TemporaryDirectory(prefix='eggs-hosts-') as place:
        variables = dict(os.environ, EGGS_HOSTS=place, EGGS_CGROUP=str(cgroup), PYTHONDONTWRITEBYTECODE='1')
        inner = subprocess.Popen([*unshare, sys.executable, *sys.argv], env=variables)
        try:
            code = inner.wait()
        except KeyboardInterrupt:
            code = 130
        finally:
            inner.kill()
            inner.wait()
            remove_cgroups(cgroup)
    sys.exit(code)


def remove_cgroups(top):
    """They can be removed once the kernel has buried their last process."""
    for _ in range(100):
        for place, _, _ in os.walk(top, topdown=False):
            try:
                os.rmdir(place)
            except OSError:
                time.sleep(0.05)
        if not top.exists():
            return


def run(*command, **options):
    return subprocess.run([str(word) for word in command], check=True, **options)


def base(cache, packages=PACKAGES):
    """A directory with a Debian that no host has booted yet; made once."""
    place = cache / 'debian'
    if not place.exists():
        print('making a Debian for the hosts, once: some minutes', flush=True)
        cache.mkdir(parents=True, exist_ok=True)
        new = cache / 'debian.new'
        run('rm', '-rf', new)
        run('mmdebstrap', '--quiet', '--variant=minbase', f'--include={packages}', 'bookworm', new)
        new.rename(place)
    return place


class Host:
    """One host, which is up when this returns."""

    def __init__(self, name, address, debian):
        self.name, self.address, self.debian = name, address, debian
        place = Path(os.environ['EGGS_HOSTS']) / name
        place.mkdir()
        run('mount', '-t', 'tmpfs', 'tmpfs', place)
        for part in 'upper', 'work', 'root':
            (place / part).mkdir()
        self.root = place / 'root'
        layers = f'lowerdir={debian},upperdir={place}/upper,workdir={place}/work'
        run('mount', '-t', 'overlay', 'overlay', '-o', layers, self.root)
        self.boot()

    def boot(self):
        cgroup = Path(os.environ['EGGS_CGROUP']) / self.name
        cgroup.mkdir(exist_ok=True)
        join = f'echo $$ >{cgroup}/cgroup.procs; exec "$@"'
        unshare = ['unshare', '--net', '--mount', '--pid', '--uts', '--ipc', '--cgroup', '--fork', '--kill-child']
        self.process = subprocess.Popen(['sh', '-c', join, 'sh', *unshare, HERE / 'boot.sh', self.root, self.name])
        self.pid = wait_for(f'the first process of {self.name}', self.first_process)
        self.connect()
        wait_for(f'systemd of {self.name}', self.is_up)

    def first_process(self):
        children = Path(f'/proc/{self.process.pid}/task/{self.process.pid}/children').read_text().split()
        return next((pid for pid in children if os.readlink(f'/proc/{pid}/exe').endswith('/systemd')), None)

    def connect(self):
        link = f'to-{self.name}'
        run('ip', 'link', 'add', link, 'master', 'hosts', 'up', 'type', 'veth', 'peer', 'name', 'eth0', 'netns', self.pid)
        inside = 'nsenter', '-t', self.pid, '-n', 'ip'
        run(*inside, 'link', 'set', 'lo', 'up')
        run(*inside, 'address', 'add', f'{self.address}/24', 'dev', 'eth0')
        run(*inside, 'link', 'set', 'eth0', 'up')

    def is_up(self):
        asked = self.command('systemctl', 'is-system-running')
        state = subprocess.run(asked, capture_output=True, text=True).stdout.strip()
        return state in ('running', 'degraded')

    def command(self, *words):
        """What runs these words on the host."""
        clean = 'env', '-i', 'HOME=/root', 'LANG=C.UTF-8', 'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'
        return ['nsenter', '-t', str(self.pid), '-a', *clean, *map(str, words)]

    def sh(self, text, **options):
        """Runs a text by a shell, in root's home directory, and returns what it printed."""
        words = self.command('bash', '-euc', f'cd\n{text}')
        options = {'stdin': subprocess.DEVNULL} | options if 'input' not in options else options
        return subprocess.run(words, check=True, text=True, stdout=subprocess.PIPE, timeout=COMMAND_SECONDS_MAX, **options).stdout

    def tell_log(self):
        """What the servers said last."""
        if self.process.poll() is None:
            print(f'--- {self.name}', flush=True)
            subprocess.run(self.command('journalctl', '--no-pager', '--output=cat', '--lines=20', '--unit=eggs*'), check=False)

    def kill(self):
        """As if the power went."""
        self.process.kill()
        self.process.wait()
        # /sys/class/net would list the links of the outer network namespace.
        wait_for(f'the end of {self.name}', lambda: all(link != f'to-{self.name}' for _, link in socket.if_nameindex()))

    def successor(self):
        """A bare host with the same address."""
        return Host(f'{self.name}b', self.address, self.debian)


def let_in(hosts):
    """Lets root of the first host into all, without questions, as an operator would have it."""
    hosts[0].sh('mkdir -p -m 700 .ssh; [ -e .ssh/id_ed25519 ] || ssh-keygen -q -t ed25519 -N "" -f .ssh/id_ed25519; '
                'printf "StrictHostKeyChecking no\\nLogLevel ERROR\\n" >.ssh/config')
    key = hosts[0].sh('cat .ssh/id_ed25519.pub')
    for host in hosts:
        host.sh('mkdir -p -m 700 .ssh; cat >>.ssh/authorized_keys', input=key)


def wait_for(what, condition, seconds=SECONDS_MAX):
    """Returns what the condition answers as soon as it is true."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        try:
            answer = condition()
        except (OSError, subprocess.CalledProcessError):
            answer = None
        if answer:
            return answer
        time.sleep(0.05)
    raise SystemExit(f'waited {seconds} s in vain for {what}')
