"""A mount under a supervisor, and what the checks share."""
import contextlib
import errno
import fcntl
import itertools
import json
import os
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

CHECKS = []
SECONDS_MAX = 60


def check(function):
    CHECKS.append(function)
    return function


class SupervisedMount:
    """`here` is the mount point, and `there` is the mounted directory on another host. The programs in `daemons` serve it in turn."""

    def __init__(self, here, there, cluster, daemons):
        self.here, self.there, self.cluster = here, there, cluster
        self.daemons = itertools.cycle(daemons)
        self.options = ['--subdirectory', there.name]
        self.pid = None
        command = [sys.executable, '-B', Path(__file__).with_name('supervisor.py'), here]
        self.supervisor = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def ask(self, *command):
        print(json.dumps(command), file=self.supervisor.stdin, flush=True)
        return json.loads(self.supervisor.stdout.readline())

    def try_start(self, *options):
        """Returns the number of the daemon, or minus one minus its exit code."""
        return self.ask('start', next(self.daemons), *self.options, *options)

    def start(self):
        self.pid = self.try_start()
        assert self.pid > 0, f'eggsfuse has ended with {-1 - self.pid}'

    def stop(self, number):
        os.kill(self.pid, number)
        code = self.ask('wait')
        assert code == {signal.SIGUSR1: 75, signal.SIGKILL: -9, signal.SIGTERM: 0}[number], code

    def restart(self):
        self.stop(signal.SIGUSR1)
        self.start()

    def crash(self):
        self.stop(signal.SIGKILL)
        self.start()

    def read_queue(self):
        """Returns when the daemon has read all requests so far."""
        fails(errno.ENODATA, os.getxattr, self.here, 'security.eggsfs')

    def is_mounted(self):
        return f' {self.here} ' in Path('/proc/self/mountinfo').read_text()

    def set_policy(self, name, *policy):
        """Makes a directory with a policy."""
        (self.there / name).mkdir()
        operate('policy', 'set', f'/{self.there.name}/{name}', *policy)

    @contextlib.contextmanager
    def stopped(self, servers):
        """Lets the servers whose names begin like this fall silent."""
        numbers = [int(file.read_text()) for file in (self.cluster / 'run').glob(f'{servers}*.pid')]
        assert numbers, servers
        try:
            for number in numbers:
                os.kill(number, signal.SIGSTOP)
            # One thread receives the signal. Until it runs, the others go on answering.
            until('the servers have stopped', lambda: all(map(is_stopped, numbers)))
            yield
        finally:
            for number in numbers:
                os.kill(number, signal.SIGCONT)

    def end(self):
        self.supervisor.stdin.close()
        self.supervisor.wait()


class BlockedCall(threading.Thread):
    """A call that waits for the mount when this returns."""

    def __init__(self, function, *arguments):
        super().__init__(daemon=True)
        self.call, self.value, self.error = lambda: function(*arguments), None, None
        self.start()
        until('a call waits', lambda: is_blocked(self.native_id))

    def run(self):
        try:
            self.value = self.call()
        except OSError as error:
            self.error = error

    def result(self):
        self.join(SECONDS_MAX)
        assert not self.is_alive(), 'a call hangs'
        if self.error:
            raise self.error
        return self.value


def is_blocked(thread):
    """Returns true if a thread waits for an answer of the mount, or for a page."""
    try:
        place = Path(f'/proc/{thread}/wchan').read_text()
    except OSError:
        return False
    return any(word in place for word in ('request_wait', 'fuse', 'folio', 'page'))


def is_stopped(process):
    return '\nState:\tT' in Path(f'/proc/{process}/status').read_text()


def operate(*words):
    subprocess.run(['eggscli', *map(str, words)], check=True, stdout=subprocess.DEVNULL)


def until(what, condition, seconds=SECONDS_MAX):
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end, f'waited in vain: {what}'
        time.sleep(0.005)


def fails(expected, function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        assert error.errno == expected, error
    else:
        raise AssertionError(f'{function.__name__} has not failed with {errno.errorcode[expected]}')


def is_locked(path, lock=fcntl.flock):
    with open(path, 'rb') as file:
        try:
            lock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


def create(path, flags=os.O_TRUNC):
    return os.open(path, os.O_RDWR | os.O_CREAT | flags)


def read_all(descriptor):
    return os.pread(descriptor, 64 << 20, 0)
