"""Mounts a cluster with mount(8) and /etc/fstab in all ways that mount.eggsfs(8) knows, and in some that it refuses."""
import subprocess

from hosts import test, told, wait_for

BEGIN = '''
apt-get install -y ./eggsfs-server_*.deb ./eggsfs-client_*.deb
eggsfs-setup 10.0.0.1
systemctl enable --now eggs{shuckle,shard,cdc,blocks}@0
until EGGS_REGISTRY=10.0.0.1:7000 EGGS_SECRET_FILE=/etc/eggsfs/client eggscli ls; do sleep 1; done
mkdir /data
'''
RESTARTS = '''
mkdir /data/part '/mnt/a-b c'
mount -t eggsfs eggsfs:/part '/mnt/a-b c'
unit=$(systemctl list-units --plain --no-legend 'eggsfuse-mnt*' | cut -d' ' -f1)
exec 3>'/mnt/a-b c/file'
echo one >&3
systemctl restart 'eggsfuse-*' 3>&-
echo two >&3
exec 3>&- 4<'/mnt/a-b c/file'
kill -9 "$(systemctl show --value -p MainPID "$unit")"
cat - /data/part/file <&4
systemctl stop "$unit"
test -z "$(grep /mnt/a /proc/self/mountinfo)"
'''
# Source, options, exit code, and what the sentence has to say.
REFUSED = [
    ('10.0.0.1:7000:/sub', 'rw', 32, 'cannot mount the subdirectory /sub'),
    ('eggsfs:/sub', 'kernel', 32, 'the kernel module cannot mount only /sub'),
    ('eggsfs', 'speed=high', 1, 'there is no option speed=high'),
    ('eggsfs', 'secret_file=/missing', 32, 'cannot be read from /missing'),
    ('eggsfs', 'secret_file=/etc/eggsfs/cluster.conf', 32, 'chmod 600 /etc/eggsfs/cluster.conf'),
    ('eggsfs', 'kernel', 2, 'install eggsfs-dkms'),
    ('eggsfs', 'kernel,inode32', 1, 'leave --inode32 out'),
    ('eggsfs', 'cache_size=much', 32, "invalid value 'much'"),
    ('10.0.0.1:1', 'rw', 32, 'cannot be reached'),
]


def mount(hosts):
    host = hosts[0]
    host.sh(BEGIN)
    told('a cluster runs')

    host.sh('mount -t eggsfs 10.0.0.1:7000:/ /data -o read_from=any,noexec,_netdev; echo one >/data/file; echo two >>/data/file')
    assert host.sh('cat /data/file') == 'one\ntwo\n', 'the second line is not appended'
    flags = host.sh('findmnt -no OPTIONS /data').split(',')
    assert {'rw', 'nodev', 'nosuid', 'noexec'} <= set(flags), flags
    told('mounted by an address, with options')

    assert host.sh(RESTARTS) == 'one\ntwo\n' * 2
    unmount(host)
    told('a subdirectory stays mounted while systemd restarts eggsfuse')

    host.sh('echo "10.0.0.1:7000:/ /data eggsfs ro,nofail 0 0" >>/etc/fstab; mount -a; mount -a')
    assert host.sh('cat /data/file; echo three 2>/dev/null >/data/new || echo refused') == 'one\ntwo\nrefused\n'
    assert host.sh('findmnt -no TARGET /data').split() == ['/data'], 'mounted twice'
    unmount(host)
    told('mounted by /etc/fstab, read-only')

    host.sh("sed -i 's/ro,nofail/_netdev,nofail,retry=60/' /etc/fstab")
    host.kill()
    host.boot()
    wait_for('the mount after a start', lambda: '/data' in host.sh('findmnt -no TARGET /data'))
    assert host.sh('cat /data/file') == 'one\ntwo\n'
    host.sh('systemctl stop data.mount')
    wait_for('the end of eggsfuse', lambda: 'eggsfuse' not in host.sh('ps -eo comm'))
    told('mounted when the host starts')

    for source, options, code, sentence in REFUSED:
        command = host.command('mount', '-t', 'eggsfs', source, '/data', '-o', options)
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == code and sentence in done.stderr, f'{source} {options}: {done.returncode} {done.stderr}'
    assert 'eggsfuse' not in host.sh('ps -eo comm'), 'a refused mount leaves a process'
    told('refused with a sentence what cannot be')


def unmount(host):
    host.sh('umount /data')
    wait_for('the end of eggsfuse', lambda: 'eggsfuse' not in host.sh('ps -eo comm'))


test(1, mount)
