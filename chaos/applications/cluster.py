"""A cluster with a mount, which goes when the tools are done."""
import contextlib
import os
import socket
import subprocess
import tempfile
from pathlib import Path

from table import POLICIES

PORTS = 8  # replicas of the registry and their dashboards take the next ones


@contextlib.contextmanager
def folders(options):
    """A folder on the mount for each policy."""
    if options.mount:
        yield [options.mount / policy for policy in POLICIES]
        return
    with tempfile.TemporaryDirectory(prefix='eggs-applications-') as place, contextlib.ExitStack() as stack:
        place = Path(place)
        registry, http = free_port(23_000), free_port(24_000)
        eggsrun = [program(options, 'eggsrun'), '--dir', place / 'cluster']
        ports = f'--registry-port={registry}', f'--http-port={http}'
        stack.callback(subprocess.run, [*eggsrun, 'stop'], check=True)
        subprocess.run([*eggsrun, *ports, '--daemon'], check=True, stdout=subprocess.DEVNULL)
        access = {'EGGS_REGISTRY': f'127.0.0.1:{registry}', 'EGGS_SECRET_FILE': str(place / 'cluster/secret/client')}
        for policy in POLICIES:
            for words in ['mkdir', f'/{policy}'], ['policy', 'set', f'/{policy}', 'edit', policy]:
                subprocess.run([program(options, 'eggscli'), *words], env=os.environ | access, check=True,
                               stdout=subprocess.DEVNULL)
        yield [place / 'cluster/mnt' / policy for policy in POLICIES]


def program(options, name):
    return options.programs / name if options.programs else name


def free_port(begin):
    """The first of several free ports in a row."""
    for first in range(begin, begin + 1000, PORTS):
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            for port in range(first, first + PORTS):
                stack.enter_context(socket.create_server(('127.0.0.1', port)))
            return first
    raise SystemExit('no port is free')
