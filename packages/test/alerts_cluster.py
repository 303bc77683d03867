"""A cluster for alerts.py. Each disk is a small tmpfs, and each server has its own faults of clock and disk."""
import contextlib
import os
import pathlib
import shlex
import shutil
import struct
import subprocess
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / 'scripts'))

from local_cluster import LocalCluster, run

SHIM = ROOT / 'chaos/harness/shim/faults.c'
TIMEOUT_S = 300
# The test has its own network. The cases filter packets by these ports, and by the next ones for further replicas.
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


class FaultyCluster(LocalCluster):
    """Six failure domains and a mount. They end with the namespaces of the test."""

    def __init__(self, programs, directory):
        self.directory, self.data, self.eggscli = directory, directory / 'data', programs / 'eggscli'
        for name in BLOCKS:
            mount_tmpfs(self.data / name / 'hdd0', '128M')
            mount_tmpfs(self.data / name / 'flash0', '128M')
        mount_tmpfs(self.data / 'shard2', '512M')
        super().__init__(self.wrap_servers(programs), f'--dir={directory}', f'--failure-domains={len(BLOCKS)}', '--no-mount',
                         f'--registry-port={REGISTRY_PORT}', f'--http-port={HTTP_PORT}')
        self.cli('policy', 'set', '/', 'extent', '64K=1+2,20M=4+2')
        self.mounted = self.add_mount('mounted', f'--http=127.0.0.1:{MOUNT_HTTP_PORT}').path
        (self.mounted / 'file').write_bytes(os.urandom(30_000_000))

    def wrap_servers(self, programs):
        """Returns a folder of programs whose servers obey `set_faults`."""
        wrapped = self.directory / 'programs'
        wrapped.mkdir()
        run('clang', '-O2', '-shared', '-fPIC', '-o', self.directory / 'shim.so', SHIM, '-ldl')
        # A copy, because eggsrun looks for servers in the directory of its own file.
        shutil.copy(programs / 'eggsrun', wrapped)
        for name in 'eggscli', 'eggsfuse':
            (wrapped / name).symlink_to(programs / name)
        for role, options in OPTIONS.items():
            wrapper = wrapped / f'eggs{role}'
            program = shlex.quote(str(programs / wrapper.name))
            group = first_group(role)
            wrapper.write_text(WRAPPER.format(directory=self.directory, role=role, group=group, program=program, options=options))
            wrapper.chmod(0o755)
        self.set_faults(*SERVERS)
        return wrapped

    def set_faults(self, *names, clock_ns=0, errno=0, delay_us=0):
        """Replaces the `struct faults` of servers. They map the file, so it must not be truncated."""
        for name in names:
            with open(os.open(self.directory / f'{name}.faults', os.O_WRONLY | os.O_CREAT), 'wb') as file:
                file.write(struct.pack('4q', clock_ns, errno, errno, delay_us))

    def each(self, verb, *names):
        for name in names:
            self.eggsrun(verb, name)

    def restart(self, *names):
        self.each('kill', *names)
        self.each('start', *names)

    def show(self):
        """Prints the health and the last lines of the logs."""
        subprocess.run([self.eggscli, 'status'], check=False)
        subprocess.run(['tail', '-n', '5', *sorted(self.directory.glob('log/*.log'))], check=False)
