"""What a check works with.

Its working directory is on the first mount. The variable THERE names that directory on the second
mount, INSIDE names it for eggscli, and LOCAL is a directory on a local disk. EDIT is its policy.
"""
import contextlib
import errno
import faulthandler
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path

from calls import outcome

# Far above what a loaded machine needs.
TIMEOUT_SECONDS = 90
POLICIES = 'off', 'default', 'on'
# An ordinary user, and its group.
USER = 1234
# `set -e` ignores a command that begins with `!`.
SHELL_PRELUDE = '''set -eux
refused() { if "$@"; then return 1; fi; }
both() { test "$(cat $THERE/$1)" = "$(printf "$2")"; test "$(cat $1)" = "$(printf "$2")"; }
'''


def check_with_edit(*policies):
    """Marks a check. It runs once for each of these policies `edit`, in a directory that has it."""
    assert policies and set(policies) <= set(POLICIES), policies

    def mark(function):
        function.policies = policies
        return function
    return mark


check = check_with_edit('default')
check_in_both_modes = check_with_edit('default', 'on')


def has_edit_on():
    return os.environ['EDIT'] == 'on'


def run_here(function):
    faulthandler.register(signal.SIGUSR1)
    os.umask(0o022)
    function()


def skip(reason):
    print(f'skipped: {reason}')
    sys.exit(0)


def need_root():
    if os.geteuid():
        skip('this check needs root')


def become_user(groups=()):
    os.setgroups(groups), os.setgid(USER), os.setuid(USER)


def need_cluster_secret():
    if 'EGGS_CLUSTER_SECRET_FILE' not in os.environ:
        skip('this check needs the cluster secret')


def there(name=''):
    return f'{os.environ["THERE"]}/{name}'


def inside(name=''):
    return f'{os.environ["INSIDE"]}/{name}'.rstrip('/')


def local(name=''):
    return f'{os.environ["LOCAL"]}/{name}'


def put(path, content, mode='wb'):
    with open(path, mode) as file:
        file.write(content)


def append(path, content):
    put(path, content, 'ab')


def create(path, content=b'', flags=os.O_TRUNC):
    """Opens a file, writes to it, and returns the descriptor."""
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT | flags, 0o644)
    assert os.write(descriptor, content) == len(content)
    return descriptor


def save(descriptor):
    """Closes a duplicate. That makes the content durable, and leaves a hidden file hidden."""
    os.close(os.dup(descriptor))


def get(path):
    """The content, or None if there is no such file."""
    with contextlib.suppress(FileNotFoundError):
        return Path(path).read_bytes()


def same(found, expected):
    def show(value):
        is_long = isinstance(value, bytes) and len(value) > 100
        return f'{value[:40]}... ({len(value)} bytes)' if is_long else repr(value)[:400]
    assert found == expected, f'{show(found)} instead of {show(expected)}'


def both(name, expected):
    """Both hosts see this content at once."""
    same(get(there(name)), expected)
    same(get(name), expected)


def fails(error, call, *arguments):
    same(outcome(call, *arguments)[0], errno.errorcode[getattr(errno, error)])


def until(condition):
    """Returns the first true result."""
    end = time.monotonic() + TIMEOUT_SECONDS
    while not (result := condition()):
        assert time.monotonic() < end, 'waited in vain'
        time.sleep(0.05)
    return result


def sh(script, shell='bash'):
    command = [shell, '-c', SHELL_PRELUDE + script]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def cli(*words):
    return subprocess.run(['eggscli', *words], check=True, stdout=subprocess.PIPE).stdout


def totals(name=''):
    return json.loads(cli('du', '--json', inside(name)))


def old_sizes(name):
    """The sizes of the old versions that `undelete` can bring back."""
    said = subprocess.run(['eggscli', 'history', '--json', inside(name)], capture_output=True).stdout
    return [row['size'] for row in json.loads(said or '[]') if row['removed_ms'] and row['owned']]


def restorable(name, expected):
    """The newest old version gets this content, and `undelete` brings it back."""
    until(lambda: len(expected) in old_sizes(name))
    cli('undelete', '--as', 'restored', inside(name))
    restored = Path(there(name)).with_name('restored')
    same(get(restored), expected)
    restored.unlink()


def start(work, *arguments):
    """Calls a function in a child process, and returns its number."""
    child = os.fork()
    if child:
        return child
    try:
        work(*arguments)
        os._exit(0)
    except BaseException:
        traceback.print_exc()
        os._exit(1)


def finish(*children):
    same([os.waitpid(child, 0)[1] for child in children], [0] * len(children))


def on_both_hosts(work, each=1):
    """Calls `work(directory, rank)` in several processes at the same time."""
    finish(*[start(work, top, rank) for rank, top in enumerate(['.', there()] * each)])


def paused(work=lambda: None):
    """A child process that has done this work, and waits to be killed."""
    done, tell = os.pipe()

    def work_and_wait():
        _still_open = work()
        os.write(tell, b'.')
        while True:
            signal.pause()
    child = start(work_and_wait)
    os.close(tell)
    assert os.read(done, 1), 'the child has failed'
    os.close(done)
    return child


def kill(child, number=signal.SIGKILL):
    os.kill(child, number)
    same(os.WTERMSIG(os.waitpid(child, 0)[1]), number)


def crash(work):
    kill(paused(work))


class OwnMount:
    """A further host. `here` is the directory of the check on its mount."""

    def __init__(self, *options, is_contained=False):
        home = Path(tempfile.mkdtemp(dir=local()))
        (home / 'mount').mkdir()
        wrapper = ['unshare', '--pid', '--fork', '--kill-child'] * is_contained
        places = '--mount', home / 'mount', '--ready-file', home / 'ready'
        self.log = home / 'log'
        with open(self.log, 'w') as log:
            command = [*wrapper, 'eggsfuse', *places, *options]
            self.process = subprocess.Popen(command, cwd='/', stdout=log, stderr=log)
        until(lambda: (home / 'ready').exists() or self.process.poll() is not None)
        assert self.process.poll() is None, self.log.read_text()
        self.here = f'{home}/mount{inside()}'

    def kill(self):
        self.process.kill()
        self.process.wait()


def unmount_below(directory):
    for line in Path('/proc/self/mounts').read_text().splitlines():
        if (point := line.split()[1]).startswith(f'{directory}/'):
            subprocess.run(['fusermount3', '-uz', point], check=True)
