"""The cases of alerts.py. Each breaks the cluster, yields until its alerts have fired, and mends the cluster."""
import contextlib
import errno
import os
import shutil
import subprocess
import threading
import time
import urllib.request

from alerts_cluster import BLOCKS, HTTP_PORT, REGISTRIES, REGISTRY_PORT, SHARDS, first_group, run, wait_for

# By name: the alerts of a case, and its context manager.
CASES = {}
# The cases of `--short`. They are quick, and their alerts read different things: findings of the registry, space, clocks and outcomes.
SHORT_CASES = {'collector_down', 'all_disks_nearly_full', 'clock_wrong', 'metadata_disks_slow'}


def fires(*alerts):
    def register(case):
        CASES[case.__name__] = ({f'Eggsfs{alert}' for alert in alerts}, contextlib.contextmanager(case))
    return register


@contextlib.contextmanager
def killed(cluster, *names):
    cluster.each('kill', *names)
    yield
    cluster.each('start', *names)


@contextlib.contextmanager
def filled(disks, left):
    """Other files fill the disks until this fraction of each is left."""
    for disk in disks:
        usage = shutil.disk_usage(disk)
        run('fallocate', '--length', str(usage.free - int(usage.total * left)), disk / 'filler')
    yield
    for disk in disks:
        (disk / 'filler').unlink()


@contextlib.contextmanager
def repeated(*command):
    """Starts a command every two seconds, even while earlier ones wait. `{}` becomes a new number each time."""
    stop, started = threading.Event(), []

    def repeat():
        while not stop.wait(2):
            words = [str(word).replace('{}', str(time.monotonic_ns())) for word in command]
            started.append(subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    yield
    stop.set()
    thread.join()
    for process in started:
        process.kill()


def writing(cluster):
    """Writes files that have a block on each flash disk."""
    source = cluster.directory / 'source'
    source.write_bytes(os.urandom(100_000))
    return repeated(cluster.eggscli, 'put', source, '/written{}')


@contextlib.contextmanager
def failing_disks(cluster, *names):
    cluster.set_faults(*names, errno=errno.EIO)
    with writing(cluster):
        yield
    cluster.set_faults(*names)
    cluster.restart(*names)


@contextlib.contextmanager
def cut_off(registry):
    """Drops all packets of a registry process, except those of its HTTP server."""
    number = REGISTRIES.index(registry)
    run('nft', f"""table inet cut {{
        chain output {{
            type filter hook output priority 0
            tcp dport {REGISTRY_PORT + number} drop
            meta skgid {first_group('shuckle') + number} tcp sport != {HTTP_PORT + number} drop
        }}
    }}""")
    yield
    run('nft', 'delete table inet cut')


def registry_metrics(name):
    with urllib.request.urlopen(f'http://127.0.0.1:{HTTP_PORT + REGISTRIES.index(name)}/metrics', timeout=30) as answer:
        return answer.read().decode()


def registries_leader_last():
    return sorted(REGISTRIES, key=lambda name: '\neggs_registry_is_leader 1' in registry_metrics(name))


@fires('DisksSilent', 'FilesEndangered', 'ProcessDown', 'RepairStalled')
def host_down(cluster):
    """The file has a block in each failure domain, so the collector has no place for the lost ones."""
    with killed(cluster, 'blocks3'):
        yield


@fires('DataUnreadable', 'TooFewFailureDomains', 'MountFails')
def three_hosts_down(cluster):
    # Direct reads do not wait for each other in the page cache.
    with killed(cluster, *BLOCKS[:3]), repeated('dd', f'if={cluster.mounted}/file', 'iflag=direct', 'bs=4M', 'count=1'):
        yield


@fires('DiskMixUp')
def disk_hidden(cluster):
    """An empty file system hides the disk."""
    disk = cluster.data / 'blocks3/flash0'
    run('mount', '-t', 'tmpfs', 'tmpfs', disk)
    yield
    run('umount', disk)


@fires('DiskStalls')
def disks_slow(cluster):
    cluster.set_faults('blocks3', delay_us=300_000)
    yield
    cluster.set_faults('blocks3')


@fires('PathFails')
def path_cut(_cluster):
    """A block server cannot reach the registry's leader, but the other replicas."""
    port = REGISTRY_PORT + REGISTRIES.index(registries_leader_last()[-1])
    rule = f'meta skgid {first_group("blocks")} tcp dport {port} drop'
    run('nft', f'table inet cut {{ chain output {{ type filter hook output priority 0; {rule}; }}; }}')
    yield
    run('nft', 'delete table inet cut')


@fires('CollectorDown')
def collector_down(cluster):
    with killed(cluster, 'gc0'):
        yield


@fires('CollectorStalled', 'ScrubOverdue')
def collector_paused(cluster):
    for work in 'collect', 'scrub':
        cluster.cli('gc', 'pause', work)
    yield
    for work in 'collect', 'scrub':
        cluster.cli('gc', 'resume', work)


@fires('CollectorStalled')
def shards_down(cluster):
    with killed(cluster, *SHARDS[:2]):
        yield


@fires('TooFewReplicas')
def replica_hangs(cluster):
    cluster.each('pause', 'shard1')
    yield
    cluster.each('resume', 'shard1')


@fires('ReplicaBehind')
def replica_disk_hangs(cluster):
    cluster.set_faults('shard2', delay_us=30_000_000)
    with repeated(cluster.eggscli, 'write', '/ahead{}', 'text'):
        yield
    cluster.set_faults('shard2')


@fires('NoLeader')
def majority_down(cluster):
    with killed(cluster, 'cdc0', 'cdc1'):
        yield


@fires('MetadataDiskFull')
def metadata_disk_full(cluster):
    with filled([cluster.data / 'shard2'], left=0.06):
        yield


@fires('MetadataSlow')
def metadata_disks_slow(cluster):
    cluster.set_faults(*SHARDS, delay_us=1_000_000)
    with contextlib.ExitStack() as writers:
        # The alert needs 1 % of all requests, and a round of the collector sends 200 quick ones in a second.
        for number in range(12):
            writers.enter_context(repeated(cluster.eggscli, '--timeout', '1s', 'write', f'/late{number}-{{}}', 'text'))
        yield
    cluster.set_faults(*SHARDS)


@fires('RegistryWithoutLeader')
def registry_follower_alone(cluster):
    with killed(cluster, *registries_leader_last()[1:]):
        yield


@fires('RegistryWithoutLeader')
def registry_leader_alone(cluster):
    with killed(cluster, *registries_leader_last()[:2]):
        yield


@fires('RegistryOutOfTouch')
def registry_cut_off(_cluster):
    with cut_off(registries_leader_last()[0]):
        yield


@fires('RegistryOutOfTouch')
def registry_starts_cut_off(cluster):
    leader = registries_leader_last()[-1]
    with cut_off(leader):
        cluster.restart(leader)
        yield


@fires('Unwatched')
def registry_down(cluster):
    with killed(cluster, *REGISTRIES):
        yield


@fires('DiskMissing')
def disk_not_mounted(cluster):
    disk, away = cluster.data / 'blocks5/hdd0', cluster.directory / 'away'
    away.mkdir()
    with killed(cluster, 'blocks5'):
        run('mount', '--no-mtab', '--move', disk, away)
    yield
    with killed(cluster, 'blocks5'):
        run('mount', '--no-mtab', '--move', away, disk)


@fires('DiskNearlyFull')
def disk_nearly_full(cluster):
    with filled([cluster.data / 'blocks0/hdd0'], left=0.04):
        yield


@fires('ClusterNearlyFull')
def all_disks_nearly_full(cluster):
    with filled([cluster.data / name / 'hdd0' for name in BLOCKS], left=0.08):
        yield


@fires('ClusterFull')
def all_disks_full(cluster):
    with filled([cluster.data / name / 'hdd0' for name in BLOCKS], left=0):
        yield


@fires('DiskFailed')
def disk_fails(cluster):
    with failing_disks(cluster, 'blocks4'):
        yield


@fires('ManyDisksFail')
def many_disks_fail(cluster):
    with failing_disks(cluster, *BLOCKS[:4]):
        yield


@fires('DiskSlow')
def disk_slow(cluster):
    """The registry needs two minutes for its verdict. Activating the disk saves the five minutes of its recovery."""
    cluster.set_faults('blocks1', delay_us=300_000)
    with writing(cluster):
        yield
    cluster.set_faults('blocks1')
    for line in cluster.cli('disk', 'list').splitlines():
        if line.split()[1:2] == ['blocks1']:
            cluster.cli('disk', 'set', line.split()[0], 'active')


@fires('ClockWrong', 'ClockSkew')
def clock_wrong(cluster):
    cluster.set_faults('blocks2', clock_ns=30 * 10**9)
    yield
    cluster.set_faults('blocks2')


@fires('BackupOld')
def backup_old(cluster):
    """The registry, whose clocks give the date, takes note of a backup. Then three days pass for it."""
    cluster.cli('meta', 'backup', cluster.directory / 'backup')
    cluster.set_faults(*REGISTRIES, clock_ns=3 * 86400 * 10**9)
    yield
    cluster.set_faults(*REGISTRIES)
    wait_for('the step back', lambda: 'code="DATES_IN_FUTURE"} 1' in registry_metrics('shuckle0'))
    cluster.cli('meta', 'clock', 'fix', '--yes')


@fires('MirrorBehind')
def mirror_dies(cluster):
    cluster.cli('mkdir', '/mirrored')
    mirror = subprocess.Popen([cluster.eggscli, 'mirror', '/mirrored', '/copy', '--every=1h', '--max-lag=5s'], stdout=subprocess.DEVNULL)
    wait_for('the first report', lambda: 'eggs_registry_mirror_lag_seconds 0.0\n' not in registry_metrics('shuckle0'))
    mirror.kill()
    mirror.wait()
    yield
    cluster.cli('mirror', 'forget', '/mirrored', '/copy')


@fires('SnapshotOverdue')
def schedule_is_paused(cluster):
    cluster.cli('mkdir', '/scheduled')
    cluster.cli('policy', 'set', '/scheduled', 'snapshots', '--every=1s', '--keep=1')
    wait_for('the first report', lambda: 'state="schedule_current"} 1' in registry_metrics('shuckle0'))
    cluster.cli('gc', 'pause', 'collect')
    yield
    cluster.cli('policy', 'clear', '/scheduled', 'snapshots')
    cluster.cli('gc', 'resume', 'collect')


@fires('ProcessRestarts')
def process_restarts(cluster):
    for _ in range(4):
        cluster.restart('blocks4')
        time.sleep(10)  # Prometheus has to discover the new port of each start.
    yield


# The last cases, because a rebuilt process gets a new name.
@fires('ReplicaRebuildSlow')
def rebuild_on_slow_disk(cluster):
    with killed(cluster, 'shard1'):
        shutil.rmtree(cluster.data / 'shard1')
        cluster.set_faults('shard1', delay_us=20_000)
    # With the full delay, the process would need minutes to start.
    wait_for('the rebuild', lambda: 'code="REPLICA_REBUILDING"} 1' in registry_metrics('shuckle0'))
    cluster.set_faults('shard1', delay_us=2_000_000)
    yield
    cluster.set_faults('shard1')


@fires('ReplicasDisagree')
def registry_forks(cluster):
    """shuckle1 is reset, and elects a leader with the stale shuckle2."""
    def wait_for_leader(*names):
        wait_for('a leader', lambda: any('\neggs_registry_is_leader 1' in registry_metrics(name) for name in names), lasting_s=3)
    data, snapshot = cluster.data / 'shuckle1', cluster.directory / 'snapshot'
    cluster.each('kill', 'shuckle2')
    with killed(cluster, 'shuckle1'):
        shutil.copytree(data, snapshot)
    wait_for_leader('shuckle0', 'shuckle1')
    with killed(cluster, 'shuckle0'):
        with killed(cluster, 'shuckle1'):
            shutil.rmtree(data)
            shutil.move(snapshot, data)
        cluster.each('start', 'shuckle2')
        wait_for_leader('shuckle1', 'shuckle2')
    yield
    with killed(cluster, 'shuckle0'):
        (cluster.data / 'shuckle0/raft/reset').touch()
