"""A cluster with a mount, which goes when the tools are done."""
import contextlib
import os
import socket
import subprocess
import tempfile
import time
from pathlib import Path

from table import POLICIES

PORTS = 8  # replicas of the registry and their dashboards take the next ones


class Mount:
    """A further host."""

    def __init__(self, running, path):
        self.path, ready = path, path.with_suffix('.ready')
        path.mkdir()
        with path.with_suffix('.log').open('w') as log:
            self.process = subprocess.Popen([running.program('eggsfuse'), '--mount', path, '--ready-file', ready],
                                            env=running.environment, stderr=log)
        running.stack.callback(self.kill)
        while not ready.exists():
            if self.process.poll() is not None:
                raise SystemExit(path.with_suffix('.log').read_text())
            time.sleep(0.1)

    def kill(self):
        self.process.kill()
        self.process.wait()
        subprocess.run(['fusermount3', '-uzq', self.path], check=False)


class Cluster:
    def __init__(self, programs, place, stack, registry):
        self.programs, self.place, self.stack = programs, place, stack
        self.environment = os.environ | {
            'EGGS_REGISTRY': f'127.0.0.1:{registry}',
            'EGGS_SECRET_FILE': str(place / 'cluster/secret/client'),
            'EGGS_CLUSTER_SECRET_FILE': str(place / 'cluster/secret/cluster'),
            'EGGS_SPOOL_DIR': str(place),
        }

    def program(self, name):
        return self.programs / name if self.programs else name

    def eggsrun(self, *words):
        subprocess.run([self.program('eggsrun'), '--dir', self.place / 'cluster', *words], check=True, stdout=subprocess.DEVNULL)

    def cli(self, *words, check=True):
        return subprocess.run([self.program('eggscli'), *words], env=self.environment, check=check, stdout=subprocess.DEVNULL)

    def is_healthy(self):
        return self.cli('status', check=False).returncode == 0

    def mount(self, name):
        return Mount(self, self.place / name)


@contextlib.contextmanager
def running(programs, *options):
    """A cluster, started with these further options of `eggsrun`."""
    with tempfile.TemporaryDirectory(prefix='eggs-applications-') as place, contextlib.ExitStack() as stack:
        registry, http = free_port(23_000), free_port(24_000)
        cluster = Cluster(programs, Path(place), stack, registry)
        stack.callback(cluster.eggsrun, 'stop')
        cluster.eggsrun(f'--registry-port={registry}', f'--http-port={http}', '--daemon', *options)
        yield cluster


@contextlib.contextmanager
def folders(options):
    """A folder on the mount for each policy."""
    if options.mount:
        yield [options.mount / policy for policy in POLICIES]
        return
    with running(options.programs) as cluster:
        for policy in POLICIES:
            cluster.cli('mkdir', f'/{policy}')
            cluster.cli('policy', 'set', f'/{policy}', 'edit', policy)
        yield [cluster.place / 'cluster/mnt' / policy for policy in POLICIES]


def free_port(begin):
    """The first of several free ports in a row."""
    for first in range(begin, begin + 1000, PORTS):
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            for port in range(first, first + PORTS):
                stack.enter_context(socket.create_server(('127.0.0.1', port)))
            return first
    raise SystemExit('no port is free')
