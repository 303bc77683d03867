"""Runs all databases at once on a mount with the policy `edit on`, and takes them through one fault after the other.

With --short, each fault meets only one database, and each database one fault. EGGS_SEED chooses the pairs.
Needs root. Fails unless each database has each commit that it has acknowledged, and no part of a later one.
"""
import argparse
import contextlib
import fcntl
import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[3] / 'scripts'))

from local_cluster import LocalCluster
from .engines import ENGINES

HERE = Path(__file__).resolve().parent
VENV = Path(os.environ.get('EGGSFS_CACHE', Path.home() / '.cache/eggsfs')) / 'databases'
# Each database commits so often before a fault. That spans some checkpoints and compactions.
COMMITS = 40
# Together, the fast databases go on committing while the test waits for the slowest. Alone, they need more commits to reach a checkpoint.
# The write-ahead log of SQLite has its first one after 125.
COMMITS_ALONE = 150
WAIT_SECONDS = 600
MIB = 1 << 20


def until(what, condition):
    deadline = time.monotonic() + WAIT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f'waited in vain until {what}')
        time.sleep(0.1)


class Program:
    """One run of engines.py. All its processes end with it, because it has namespaces of its own."""

    def __init__(self, action, engine, folder, scratch):
        self.name, self.output, self.log = f'{action} {engine}', scratch / f'{engine}.out', scratch / f'{engine}.log'
        alone = 'unshare', '--pid', '--ipc', '--fork', '--kill-child'
        with self.output.open('w') as output, self.log.open('w') as log:
            self.process = subprocess.Popen(
                [*alone, VENV / 'bin/python', '-B', HERE / 'engines.py', action, engine, folder / engine],
                stdin=subprocess.DEVNULL, stdout=output, stderr=log, env=os.environ | {'TMPDIR': str(scratch)})

    def commits(self):
        return [int(line) for line in self.output.read_text().split('\n')[:-1]]

    def has_ended(self):
        return self.process.poll() is not None

    def fail(self, why):
        raise SystemExit(f'{self.name} {why}:\n{self.log.read_text()[-3000:]}')

    def wait_for_commits(self, goal):
        until(f'{self.name} commits', lambda: self.has_ended() or len(self.commits()) >= goal)
        if self.has_ended():
            self.fail('has failed')

    def kill(self):
        """Returns when all its processes are gone: `unshare` waits for the first one, which waits for the others."""
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if not self.has_ended():
                for child in Path(f'/proc/{self.process.pid}/task/{self.process.pid}/children').read_text().split():
                    os.kill(int(child), signal.SIGKILL)
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(60)
        self.process.kill()


class Site:
    """A cluster with two hosts. The databases are in /db/live, and programs run for those that `engines` names."""

    def __init__(self, running):
        self.cluster, self.scratch = running, running.directory / 'scratch'
        self.scratch.mkdir()
        running.directory.chmod(0o755)
        self.mounts = [running.add_mount(f'host{number}') for number in range(2)]
        for words in 'mkdir /db /db/live', 'policy set /db edit on', 'mkdir' + ''.join(f' /db/live/{name}' for name in ENGINES):
            running.cli(*words.split())
        self.engines = list(ENGINES)
        self.run('create', 0)

    def folder(self, host, name='live'):
        return self.mounts[host].path / 'db' / name

    @contextlib.contextmanager
    def programs(self, action, host, name='live'):
        with contextlib.ExitStack() as stack:
            started = []
            for engine in self.engines:
                started.append(Program(action, engine, self.folder(host, name), self.scratch))
                stack.callback(started[-1].kill)
            yield started

    def run(self, action, host, name='live'):
        """Returns the last commit of each database."""
        with self.programs(action, host, name) as programs:
            for program in programs:
                until(f'{program.name} ends', program.has_ended)
                if program.process.returncode:
                    program.fail('has failed')
            return last_commits(programs)

    @contextlib.contextmanager
    def writers(self, host):
        """They have committed when the block begins, and are killed at its end."""
        with self.programs('write', host) as programs:
            commit_more(programs, COMMITS_ALONE if len(programs) == 1 else COMMITS)
            yield programs

    def verify(self, host, acknowledged, name='live'):
        for engine, wanted, found in zip(self.engines, acknowledged, self.run('read', host, name)):
            if found < wanted:
                raise SystemExit(f'{engine} has acknowledged {wanted} commits, and has only {found}')
        print('   ', ', '.join(f'{engine} {count}' for engine, count in zip(self.engines, acknowledged)), flush=True)


def last_commits(programs):
    return [program.commits()[-1] for program in programs]


def commit_more(programs, count=COMMITS):
    for program, goal in [(program, len(program.commits()) + count) for program in programs]:
        program.wait_for_commits(goal)


def killed_program(site):
    with site.writers(0) as writers:
        pass
    site.verify(0, last_commits(writers))


def move_to_another_host(site):
    for host in 0, 1:
        with site.writers(host) as writers:
            pass
        site.verify(1 - host, last_commits(writers))


def snapshot_with_a_clone(site):
    with site.writers(0) as writers:
        acknowledged = last_commits(writers)
        site.cluster.cli('snapshot', 'create', '--no-digest', '/db/live', 'running')
        commit_more(writers)
    site.cluster.cli('snapshot', 'clone', '/db/live', 'running', '/db/clone')
    written = last_commits(writers)
    site.verify(1, acknowledged, 'clone')
    site.verify(1, written)


def full_quota(site):
    def set_quota(size):
        site.cluster.cli('quota', 'set', '/db/live', '--bytes', str(size))
        until('the mounts know the quota', lambda: all(shutil.disk_usage(site.folder(host)).total == size for host in (0, 1)))

    set_quota(1 << 34)
    with site.writers(0) as writers:
        set_quota(shutil.disk_usage(site.folder(0)).used // MIB * MIB + 8 * MIB)
        for writer in writers:
            until(f'{writer.name} fails', writer.has_ended)
    set_quota(1 << 34)
    site.verify(1, last_commits(writers))


def change_of_leaders(site):
    with site.writers(0) as writers:
        for server in 'shard0', 'shard1', 'shard2':
            site.cluster.eggsrun('kill', server)
            commit_more(writers)
            site.cluster.eggsrun('start', server)
            until('the cluster is healthy', site.cluster.is_healthy)
    site.verify(1, last_commits(writers))


def killed_mount(site):
    with site.writers(0) as writers:
        site.mounts[0].kill()
    # The locks of the dead host have to expire.
    for path in site.folder(1).glob('*/*'):
        if path.is_file():
            with path.open('r+b') as file:
                fcntl.lockf(file, fcntl.LOCK_EX)
                fcntl.flock(file, fcntl.LOCK_EX)
    site.verify(1, last_commits(writers))
    site.mounts[0] = site.cluster.add_mount('again')


FAULTS = {fault.__name__: fault for fault in (
    killed_program, move_to_another_host, snapshot_with_a_clone, full_quota, change_of_leaders, killed_mount)}


def pair_engines(seed):
    """Returns one database for each fault. Six seeds in a row give all pairs."""
    engines = list(ENGINES)
    assert len(engines) == len(FAULTS), 'the short form needs as many faults as databases'
    return {fault: [engines[(seed + number) % len(engines)]] for number, fault in enumerate(FAULTS)}


def run_faults(programs, plan):
    with LocalCluster(programs, '--no-mount', '--meta-replicas=3') as running:
        site = Site(running)
        for fault, engines in plan:
            print(time.strftime('%H:%M:%S'), fault.replace('_', ' '), flush=True)
            site.engines = engines
            FAULTS[fault](site)
        running.cli('fsck')


def install():
    subprocess.run([HERE.parents[2] / 'scripts/deps.sh', 'databases'], check=True)
    if not (VENV / 'bin/python').exists():
        subprocess.run([sys.executable, '-m', 'venv', VENV], check=True)
    pip = VENV / 'bin/python', '-m', 'pip', '-q', '--disable-pip-version-check'
    subprocess.run([*pip, 'install', '-r', HERE / 'requirements.txt'], check=True)


def main():
    parser = argparse.ArgumentParser(prog='databases', description=__doc__)
    parser.add_argument('--programs', type=Path, help='folder with eggsrun and the other programs')
    parser.add_argument('--fault', action='append', choices=FAULTS, help='only this one; may be repeated')
    parser.add_argument('--short', action='store_true', help='only one database for each fault')
    options = parser.parse_args()
    seed = int(os.environ.get('EGGS_SEED', '0'))
    engines = pair_engines(seed) if options.short else dict.fromkeys(FAULTS, list(ENGINES))
    install()
    try:
        run_faults(options.programs, [(fault, engines[fault]) for fault in options.fault or FAULTS])
    except (Exception, SystemExit):
        stage = f'databases-test SEED={seed}' if options.short else 'databases-long-test'
        chosen = ' '.join(f'--fault {fault}' for fault in options.fault or ())
        print(f'repeat: make test STAGES={stage}' + (f" ARGS='{chosen}'" if chosen else ''), file=sys.stderr)
        raise
    print('each acknowledged commit is there')


main()
