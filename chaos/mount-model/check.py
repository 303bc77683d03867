"""Runs named checks on two mounts of one cluster, each in its own process and directory.

Both mounts show the root of the file system. The checks run eggscli and eggsfuse, which need
EGGS_REGISTRY and EGGS_SECRET_FILE. Checks of quotas also need EGGS_CLUSTER_SECRET_FILE.
"""
import argparse
import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from checks import CHECKS, tools

SECONDS_MAX = 600
OUTPUT_LINES_MAX = 25


def run(name, options, top):
    """Returns true unless the check fails. Ends all processes that it leaves behind."""
    _, edit = CHECKS[name]
    inside = f'{top}/{edit}/{name.partition("[")[0]}'
    (options.mount / inside).mkdir()
    begin = time.monotonic()
    with tempfile.TemporaryDirectory(prefix='eggs-check-') as local, tempfile.TemporaryFile() as log:
        places = {'INSIDE': f'/{inside}', 'THERE': str(options.second / inside), 'LOCAL': local, 'EDIT': edit,
                  'RANDOM_CALLS': str(options.random_calls)}
        child = subprocess.Popen(
            [sys.executable, '-B', Path(__file__).resolve(), '--only', name],
            cwd=options.mount / inside, env=os.environ | places, start_new_session=True,
            stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            status = child.wait(SECONDS_MAX)
        except subprocess.TimeoutExpired:
            child.send_signal(signal.SIGUSR1)
            time.sleep(1)
            status = 'no end'
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child.pid, signal.SIGKILL)
        child.wait()
        tools.unmount_below(local)
        log.seek(0)
        said = log.read().decode(errors='replace').splitlines()[-OUTPUT_LINES_MAX:]
    head = f'{"FAILED" if status else "ok"} {name} ({time.monotonic() - begin:.1f} s)'
    shown = [line for line in said if status or line.startswith('skipped:')]
    print('\n    '.join([head, *shown]), flush=True)
    return not status


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--mount', type=Path, required=True, help='the mount that is tested')
    parser.add_argument('--second', type=Path, required=True, help='stands for another host')
    parser.add_argument('--programs', type=Path, help='folder with eggscli and eggsfuse')
    parser.add_argument('--jobs', type=int, default=4, help='checks that run at the same time')
    parser.add_argument('--random-calls', type=int, default=1000, help='calls that each search for wrong ACLs draws')
    parser.add_argument('words', nargs='*', help='run only the checks with one of them in its name')
    options = parser.parse_args()
    options.mount, options.second = options.mount.resolve(), options.second.resolve()
    if options.programs:
        os.environ['PATH'] = f'{options.programs.resolve()}:{os.environ["PATH"]}'
    names = [name for name in CHECKS if any(word in name for word in options.words or [''])]
    if not names:
        parser.error('no check has such a name')
    top = f'checks-{uuid.uuid4().hex[:8]}'
    tools.cli('mkdir', '-p', *(f'/{top}/{edit}' for edit in tools.POLICIES))
    for edit in 'off', 'on':
        tools.cli('policy', 'set', f'/{top}/{edit}', 'edit', edit)
    with ThreadPoolExecutor(options.jobs) as pool:
        passed = list(pool.map(lambda name: run(name, options, top), names))
    failed = [name for name, has_passed in zip(names, passed) if not has_passed]
    print(f'{len(failed)} of {len(names)} checks failed', *failed, sep='\n  ')
    return 1 if failed else 0


if __name__ == '__main__':
    if sys.argv[1:2] == ['--only']:
        tools.run_here(CHECKS[sys.argv[2]][0])
    else:
        sys.exit(main())
