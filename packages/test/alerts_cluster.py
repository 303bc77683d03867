"""A cluster for alerts.py. Each disk is a small tmpfs, and each server has its own faults of clock and disk."""
import contextlib
import os
import pathlib
import shlex
import shutil
import struct
import subprocess
import time

SHIM = pathlib.Path(__file__).resolve().parents[2] / 'chaos/harness/shim/faults.c'
TIMEOUT_S = 300
REGISTRY_PORT, HTTP_PORT, MOUNT_HTTP_PORT = 10001, 7080, 7085
REGISTRIES, SHARDS, CDCS = ([f'{role}{number}' for number in range(3)] for role in ('shuckle', 'shard', 'cdc'))
BLOCKS = [f'blocks{number}' for number in range(6)]
SERVERS = [*REGISTRIES, *SHARDS, *CDCS, *BLOCKS, 'gc0']
# The collector's times are shortened like those of the rules.
OPTIONS = {'shuckle': '', 'shard': '', 'cdc': '', 'blocks': '', 'gc': '--repair-after=20s --repair-every=5000ms --scrub-every=18s'}
# eggsrun starts this script instead of a server. The first argument is --id=N.
WRAPPER = """#!/bin/sh
id=${{1#--id=}}
export LD_PRELOAD={directory}/shim.so EGGS_FAULTS={directory}/{role}$id.faults
exec setpriv --regid=$(({group} + id)) --clear-groups {program} "$@" {options}
"""


def run(*command):
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f'{" ".join(map(str, command))}: {done.stdout}{done.stderr}'
    return done.stdout


def wait_for(what, condition, lasting_s=0):
    """Waits until the condition has been true for some time without a break."""
    began = false_at = time.monotonic()
    while false_at < began + TIMEOUT_S:
        holds = False
        with contextlib.suppress(OSError):
            holds = condition()
        if not holds:
            false_at = time.monotonic()
        elif time.monotonic() >= false_at + lasting_s:
            return
        time.sleep(0.5)
    raise AssertionError(f'not within {TIMEOUT_S} s: {what}')


def first_group(role):
    """A server runs in the Unix group with this number plus its id, so nftables can match its packets."""
    return 60000 + 100 * list(OPTIONS).index(role)


def mount_tmpfs(path, size):
    path.mkdir(parents=True, exist_ok=True)
    run('mount', '-t', 'tmpfs', '-o', f'size={size}', 'tmpfs', path)


class Cluster:
    """Six failure domains and a mount. They end with the namespaces of the test."""

    def __init__(self, programs, directory):
        self.programs, self.directory = programs, directory
        self.data, self.mounted = directory / 'cluster/data', directory / 'mounted'
        self.eggscli = programs / 'eggscli'

    def start(self):
        os.environ.update(
            XDG_CONFIG_HOME=str(self.directory), HOME=str(self.directory),
            EGGS_REGISTRY=f'127.0.0.1:{REGISTRY_PORT}',
            EGGS_SECRET_FILE=str(self.directory / 'cluster/secret/client'),
            EGGS_CLUSTER_SECRET_FILE=str(self.directory / 'cluster/secret/cluster'),
        )
        self.wrap_servers()
        mount_tmpfs(self.data / 'shard2', '512M')
        for name in BLOCKS:
            mount_tmpfs(self.data / name / 'hdd0', '128M')
            mount_tmpfs(self.data / name / 'flash0', '128M')
        self.eggsrun(f'--registry-port={REGISTRY_PORT}', f'--http-port={HTTP_PORT}', f'--failure-domains={len(BLOCKS)}', '--no-mount', '--daemon')
        self.cli('policy', 'set', '/', 'extent', '64K=1+2,20M=4+2')
        self.mounted.mkdir()
        with open(self.directory / 'cluster/log/mount.log', 'wb') as log:
            subprocess.Popen([self.programs / 'eggsfuse', '--mount', self.mounted, f'--http=127.0.0.1:{MOUNT_HTTP_PORT}'], stderr=log)
        wait_for('the mount', lambda: os.path.ismount(self.mounted))
        (self.mounted / 'file').write_bytes(os.urandom(30_000_000))

    def wrap_servers(self):
        run('clang', '-O2', '-shared', '-fPIC', '-o', self.directory / 'shim.so', SHIM, '-ldl')
        # A copy, because eggsrun looks for servers in the directory of its own file.
        shutil.copy(self.programs / 'eggsrun', self.directory)
        for role, options in OPTIONS.items():
            wrapper = self.directory / f'eggs{role}'
            program = shlex.quote(str(self.programs / wrapper.name))
            group = first_group(role)
            wrapper.write_text(WRAPPER.format(directory=self.directory, role=role, group=group, program=program, options=options))
            wrapper.chmod(0o755)
        self.set_faults(*SERVERS)

    def set_faults(self, *names, clock_ns=0, errno=0, delay_us=0):
        """Replaces the `struct faults` of servers. They map the file, so it must not be truncated."""
        for name in names:
            with open(os.open(self.directory / f'{name}.faults', os.O_WRONLY | os.O_CREAT), 'wb') as file:
                file.write(struct.pack('4q', clock_ns, errno, errno, delay_us))

    def eggsrun(self, *arguments):
        return run(self.directory / 'eggsrun', '--dir', self.directory / 'cluster', *arguments)

    def each(self, verb, *names):
        for name in names:
            self.eggsrun(verb, name)

    def restart(self, *names):
        self.each('kill', *names)
        self.each('start', *names)

    def cli(self, *arguments):
        return run(self.eggscli, *arguments)

    def show(self):
        """Prints the health and the last lines of the logs."""
        subprocess.run([self.eggscli, 'status'], check=False)
        subprocess.run(['tail', '-n', '5', *sorted(self.directory.glob('cluster/log/*.log'))], check=False)
