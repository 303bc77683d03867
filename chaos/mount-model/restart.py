"""Runs checks of `restarts`, each in a process and on a mount of its own."""
import argparse
import importlib
import os
import sys
import tempfile
import time
import traceback
from pathlib import Path

from restarts.tools import CHECKS, SupervisedMount


def run_check(check, other_host, cluster, daemons):
    """Returns the exit code. The process ends next, which closes what the check has left open."""
    there = other_host / check.__name__
    there.mkdir()
    with tempfile.TemporaryDirectory() as place:
        here = Path(place) / 'mount'
        here.mkdir()
        mount = SupervisedMount(here, there, cluster, daemons)
        try:
            mount.start()
            check(mount)
            return 0
        except Exception:
            traceback.print_exc()
            return 1
        finally:
            mount.end()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--mount', type=Path, required=True, help='a mount of the whole cluster')
    parser.add_argument('--cluster', type=Path, required=True, help='the directory of eggsrun')
    parser.add_argument('--daemon', action='append', help='a program to start instead of eggsfuse; several take turns')
    parser.add_argument('module', help='planned, crashed or outages')
    parser.add_argument('words', nargs='*', help='run only the checks with one of these in their names')
    arguments = parser.parse_args()
    importlib.import_module(f'restarts.{arguments.module}')
    failed = []
    for check in CHECKS:
        if arguments.words and not any(word in check.__name__ for word in arguments.words):
            continue
        began = time.monotonic()
        if not (child := os.fork()):
            os._exit(run_check(check, arguments.mount, arguments.cluster, arguments.daemon or ['eggsfuse']))
        if os.waitpid(child, 0)[1]:
            failed.append(check.__name__)
        print(f'{time.monotonic() - began:5.1f} s  {check.__name__}', flush=True)
    sys.exit(f'failed: {" ".join(failed)}' if failed else 0)


main()
