"""Installs, replaces, removes and purges the packages on a host with a cluster, whose files have to outlive all of it."""
from hosts import test, told, wait_for

# The packages of this tree, with a lower version.
OLDER = '''
mkdir older
for package in server client; do
    dpkg-deb -R eggsfs-${package}_*.deb tree
    sed -i -e 's/^Version: .*/Version: 0.0.1/' -e 's/(= [^)]*)/(= 0.0.1)/' tree/DEBIAN/control
    dpkg-deb -Znone -b tree older/eggsfs-$package.deb
    rm -r tree
done
apt-get install -y ./older/*.deb
'''
BEGIN = '''
eggsfs-setup 10.0.0.1
if eggsfs-setup 10.0.0.1; then exit 1; fi # never over another cluster
sed -i -E 's/^#([a-z-]+ = [^<]*)$/\\1/' /etc/eggsfs/*.toml # the commented defaults are valid
grep -q '^repair-after = "10m"$' /etc/eggsfs/eggsgc.toml
echo 'mistake = 1' >>/etc/eggsfs/eggsgc.toml
if systemctl start eggsgc@0; then exit 1; fi
sed -i /^mistake/d /etc/eggsfs/eggsgc.toml
systemctl enable --now eggs{shuckle,shard,cdc,blocks,gc}@0
until eggscli status; do sleep 1; done
echo '# changed' >>/etc/eggsfs/eggsshard.toml
for unit in eggs{shuckle,shard,cdc,blocks,gc}@0; do
    until [ "$(systemctl show --value -p StatusText $unit)" = serving ]; do sleep 1; done
    systemd-analyze security --threshold=30 $unit >/dev/null
done
systemctl stop eggsshuckle@0
systemctl start --all 'eggsshuckle@*' # as the alerts say
systemctl is-active eggsshuckle@0
journalctl -u 'eggs*@*' --since today -g 'WARN|ERROR|Failed' | grep eggsgc # its start with the mistake
mkdir /data
mount -t eggsfs -o retry=30 eggsfs /data
'''
SERVERS = "systemctl list-units --plain --no-legend --state=active 'eggs*@*'"


def live(hosts):
    host = hosts[0]
    host.sh(OLDER)
    host.sh(BEGIN)
    content = host.sh('head -c 5000000 /dev/urandom | tee /data/file | sha256sum')
    running = host.sh('pgrep eggsshard')
    told('an older version is in use')

    said = host.sh('apt-get install -y ./eggsfs-server_*.deb ./eggsfs-client_*.deb 2>&1')
    assert 'servers of version 0.0.1 are still running' in said, said
    assert host.sh('pgrep eggsshard') == running, 'a new package restarts servers by itself'
    said = host.sh("grep -q '# changed' /etc/eggsfs/eggsshard.toml; eggsfs-restart").split()
    assert said == [f'eggs{server}@0.service' for server in ('shuckle', 'shard', 'cdc', 'blocks', 'gc')], said
    assert host.sh('pgrep eggsshard') != running, 'eggsfs-restart leaves the old program'
    assert host.sh('sha256sum </data/file') == content, 'with the new package, something else is read'
    told('replaced')

    host.sh('umount /data')
    wait_for('the end of eggsfuse', lambda: 'eggsfuse' not in host.sh('ps -eo comm'))
    host.sh('apt-get remove -y eggsfs-server eggsfs-client')
    assert not host.sh(SERVERS), 'servers run without their package'
    host.sh("grep -q '# changed' /etc/eggsfs/eggsshard.toml")
    told('removed')

    said = host.sh('dpkg --purge eggsfs-server eggsfs-client')
    assert 'data stays in /var/lib/eggsfs' in said, said
    left = host.sh('ls /etc/eggsfs; find /etc/systemd /usr/lib/systemd /usr/bin /var/log -name "eggs*"').split()
    assert left == ['client', 'cluster', 'cluster.conf'], left
    told('purged')

    host.sh('apt-get install -y ./eggsfs-server_*.deb ./eggsfs-client_*.deb; systemctl enable --now eggs{shuckle,shard,cdc,blocks}@0')
    host.sh('until mount -t eggsfs eggsfs /data; do sleep 1; done')
    assert host.sh('sha256sum </data/file') == content, 'after a new installation, something else is read'
    told('installed again, with all files')


test(1, live)
