"""Installs a release on hosts in namespaces: five servers, two clients, and a far site that has the bucket of the mirror.

The cluster begins with the programs of the last release, gets its first files, and is then upgraded.
"""
import json
import re
import secrets
import shutil
import subprocess
import time
import zipfile
from pathlib import Path

from delay import DELAY_SECONDS, delay_packets, start_delay
from hosts import run, told

HOSTS = 8
ENVIRONMENT = 'set -a; . /etc/eggsfs/cluster.conf; . /etc/eggsfs/s3.env; set +a\n'
BUCKET = 's3://backup/soak --endpoint http://10.0.0.8:9000 --key-file /etc/eggsfs/mirror.key'
COLLECTOR_OPTIONS = 'repair-after = "1m"\nscrub-every = "5m"\n'
# The default cache would take hours to fill, and look like a leak.
METADATA_OPTIONS = 'cache-size = "16M"\n'
OLDER = Path('/usr/lib/eggsfs-older')
INSTALL = 'eggsfs-*/install.sh 2>&1; rm -r eggsfs-*'
# Prints all that the last release has stored. The collectors convert these files while the faults go on.
DESCRIBE_INHERITED = 'cd /data/inherited; find . .snapshots/before/ -type f -exec sha256sum {} + | sort'


class SoakSite:
    """The first three servers also have the metadata. The first one has the cluster secret."""

    def __init__(self, hosts, release, older):
        self.hosts, self.servers, self.clients, self.far = hosts, hosts[:5], hosts[5:7], hosts[7]
        self.file_systems = 'xfs' if 'xfs' in Path('/proc/filesystems').read_text().split() else 'ext4', 'ext4'
        start_delay()
        [tarball], [wheel] = release.glob('*-linux-*.tar.gz'), release.glob('*.whl')
        secret = secrets.token_hex(16)
        for host in hosts:
            self.attach_disks(host)
            run('tar', '-C', host.root / 'root', '-xf', tarball)
            if host in self.servers:
                host.sh('eggsfs-*/install.sh 2>&1')
                install_older(host, older)
            else:
                host.sh(INSTALL)
            shutil.copy(Path(__file__).with_name('workloads.py'), host.root / 'root')
            host.sh('umask 077; cat >/etc/eggsfs/keys', input=f'[[key]]\nid = "soak"\nsecret = "{secret}"\n')
            host.sh('umask 077; cat >/etc/eggsfs/s3.env', input=f'AWS_ACCESS_KEY_ID=soak\nAWS_SECRET_ACCESS_KEY={secret}\nAWS_REGION=us-east-1\n')
        zipfile.ZipFile(wheel).extractall(self.clients[0].root / 'usr/lib/python3/dist-packages')
        self.start_servers()
        self.store_inherited()
        self.upgrade_servers()
        self.start_clients()
        told('the cluster serves')

    def attach_disks(self, host):
        """The root of a host is in memory. Its data is on this machine's disk, and its blocks have file systems of their own."""
        host.kill()
        store, state = host.root.parent.with_name(f'{host.name}-data'), host.root / 'var/lib/eggsfs'
        store.mkdir()
        run('mount', '--mkdir', '--bind', store, state)
        for disk, kind in zip(self.list_disks(host), self.file_systems):
            image = store.with_suffix(f'.{disk.name}')
            run('truncate', '--size=4G', image)
            run(f'mkfs.{kind}', '-q', image)
            run('mount', '--mkdir', '-o', 'loop', image, disk)
        self.boot(host)

    def list_disks(self, host):
        return [host.root / 'var/lib/eggsfs' / name for name in 'ab' if host in self.servers]

    def boot(self, host):
        host.boot()
        delay_packets(host)

    def measure_round_trip(self):
        """Returns the seconds that a client needs at least to connect to a server."""
        seconds = float(self.clients[0].sh(f'python3 workloads.py connect {self.servers[0].address}'))
        assert seconds >= 2 * DELAY_SECONDS, 'packets between hosts are not delayed'
        return seconds

    def list_units(self, host):
        number = self.servers.index(host)
        return [f'eggs{role}@{number}' for role in (('shuckle', 'shard', 'cdc', 'blocks', 'gc') if number < 3 else ('blocks',))]

    def operate(self, text):
        """Runs commands as the operator, and returns their output."""
        return self.servers[0].sh(f'export EGGS_CLUSTER_SECRET_FILE=/etc/eggsfs/cluster\n{text}', stderr=subprocess.PIPE)

    def ask(self, words):
        return json.loads(self.operate(f'eggscli {words} --json'))

    def wait_until_healthy(self):
        retry(lambda: self.operate('eggscli status; eggscli meta status'), seconds=600)

    def start_servers(self):
        self.operate(f'eggsfs-setup {" ".join(host.address for host in self.servers)}')
        for number, host in enumerate(self.servers):
            if number > 0:
                self.operate(f'eggsfs-setup --issue {number} | ssh {host.address} eggsfs-setup --join')
            (host.root / 'etc/eggsfs/eggsblocks.toml').write_text('disk = ["hdd:/var/lib/eggsfs/a", "hdd:/var/lib/eggsfs/b"]\n')
            (host.root / 'etc/eggsfs/eggsgc.toml').write_text(COLLECTOR_OPTIONS)
            for program in 'eggsshard', 'eggscdc':
                (host.root / f'etc/eggsfs/{program}.toml').write_text(METADATA_OPTIONS)
            host.sh(f'chown eggsfs: /var/lib/eggsfs/[ab]; systemctl -q enable --now {" ".join(self.list_units(host))}')
        retry(lambda: self.operate('eggscli policy set / extent 64K=1+2,20M=2+2; eggscli policy set / class 0'), seconds=300)
        self.wait_until_healthy()
        self.operate("""eggscli policy set / retention --keep 1m
                        eggscli mkdir -p /soak/database
                        eggscli policy set /soak/database edit on
                        eggscli policy set /soak snapshots --every 3m --keep 2
                        eggscli quota set /soak --bytes 2G --files 10K""")

    def store_inherited(self):
        """Writes files, an old version and a snapshot with the last release."""
        self.older_version = self.operate('eggscli --version').split()[1]
        self.inherited = self.operate(f"""mkdir /data; mount -t eggsfs eggsfs /data; mkdir -p /data/inherited/small; cd /data/inherited
                                          head -c 10M /dev/urandom | split -b 40000 - small/
                                          for name in large replaced; do head -c 45M /dev/urandom >$name; done
                                          eggscli quota set /inherited --bytes 1G >&2; eggscli snapshot create /inherited before >&2
                                          head -c 3M /dev/urandom >replaced; {DESCRIBE_INHERITED}
                                          cd; umount /data; rmdir /data""")

    def upgrade_servers(self):
        """Follows docs/operate/upgrade.md, and then lets EggsFS choose the erasure schemes."""
        for host in self.servers:
            host.sh(f'{INSTALL}; eggsfs-restart; rm -r {OLDER}')
            self.wait_until_healthy()
        self.operate('eggscli meta upgrade finish --yes')
        retry(lambda: self.operate('eggscli policy set / redundancy'), seconds=60)
        told(f'the cluster is upgraded from {self.older_version}')

    def convert_inherited(self):
        """The low rate makes the conversion meet several faults."""
        self.operate('eggscli gc throttle convert 200K; eggscli gc convert /inherited')

    def check_inherited(self):
        def check_converted():
            assert (left := self.ask('gc convert /inherited --dry-run')['files']) == 0, f'{left} files are not converted'

        self.operate('eggscli gc throttle convert default')
        retry(check_converted, seconds=300)
        assert self.clients[1].sh(DESCRIBE_INHERITED) == self.inherited, 'files of the last release have changed'

    def start_clients(self):
        first, second = self.clients
        for host in self.clients:
            self.operate(f"""eggscli access secret issue /etc/eggsfs/cluster . client-{host.name}
                             scp -qp client-{host.name} {host.address}:/etc/eggsfs/client
                             scp -qp /etc/eggsfs/cluster.conf {host.address}:/etc/eggsfs/""")
        for host in self.servers[0], *self.clients:
            host.sh('mkdir /data; mount -t eggsfs eggsfs /data')
        self.far.sh("""eggsrun --dir /var/lib/eggsfs/far --daemon --meta-replicas 1 --failure-domains 3 2>&1
                       eggscli policy set / extent 20M=1+1; eggscli mkdir /backup
                       systemd-run -q -u eggss3 -E HOME eggss3 --keys /etc/eggsfs/keys --listen 10.0.0.8:9000""")
        self.operate(f"""for name in python s3; do eggscli access identity issue $name $name --root /soak --valid-for 5m --renewable; done
                         eggscli mirror keygen mirror.key
                         scp -qp python s3 {first.address}:/etc/eggsfs/
                         for host in {second.address} {self.far.address}; do scp -qp mirror.key $host:/etc/eggsfs/; done""")
        service = 'systemd-run -q -p EnvironmentFile=/etc/eggsfs/cluster.conf -p EnvironmentFile=/etc/eggsfs/s3.env'
        first.sh(f'{service} -u eggss3 eggss3 --keys /etc/eggsfs/keys --secret-file /etc/eggsfs/s3')
        for host, address in (first, '127.0.0.1'), (self.far, self.far.address):
            retry(lambda: host.sh(f': </dev/tcp/{address}/9000', stderr=subprocess.PIPE), seconds=60)
        second.sh(f'{service} -u eggsmirror eggscli mirror /soak {BUCKET} --follow --keep 3 --min-age 1m --max-lag 10m')

    def read_log(self, host):
        return host.sh("journalctl -q -o cat -u 'eggs*'; cat /var/log/eggsfs/*.log 2>/dev/null || true", errors='replace')


def install_older(host, programs):
    """Replaces the installed programs. These come from a quick build, so they need the libraries of its RocksDB."""
    place = host.root / OLDER.relative_to('/')
    place.mkdir()
    for program in (it for it in programs.glob('eggs*') if not it.suffix):
        for file in program, *re.findall(r'=> (/(?!lib|usr/lib)\S+)', subprocess.check_output(['ldd', program], text=True)):
            shutil.copy(file, place)
        (host.root / 'usr/bin' / program.name).write_text(f'#!/bin/sh\nLD_LIBRARY_PATH={OLDER} exec {OLDER / program.name} "$@"\n')


def retry(call, seconds):
    """Repeats a call until it succeeds, and raises its last failure after that time."""
    end = time.monotonic() + seconds
    while True:
        try:
            return call()
        except (AssertionError, subprocess.CalledProcessError):
            if time.monotonic() > end:
                raise
        time.sleep(3)
