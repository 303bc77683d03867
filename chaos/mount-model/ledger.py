"""Programs on two mounts write at the same time, and note each write that was acknowledged.

Meanwhile writers are killed, files move between directories, and commands inject faults. In the
end, each noted write has to be there, and no call may have failed. Both mounts show the root of the
file system. eggscli has to be on the PATH, with its environment.
"""
import argparse
import fcntl
import itertools
import json
import multiprocessing
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
import uuid
from pathlib import Path

from calls import outcome, unique_bytes
from checks.tools import cli, kill, same, start, until

# Acknowledged writes of each program between two faults.
WRITES_PER_ROUND = 4
KILL_SECONDS = 0.3
# No multiple of a page, so that ranges of two hosts share pages.
RANGE_BYTES = 700
RECORD_BYTES = [10, 10, 3000, 10, 70_000]


def record(number):
    return b'%d %s\n' % (number, b'x' * RECORD_BYTES[number % len(RECORD_BYTES)])


def document(number):
    """Its size tells its number."""
    return unique_bytes(number, 4000 + number)


def write_all(descriptor, content):
    same(os.write(descriptor, content), len(content))


# Each program gets its directory and numbers that no other program gets. It yields a value for the
# ledger after each acknowledged write.

def append_and_close(top, numbers):
    for number in numbers:
        descriptor = os.open(top / 'log', os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        write_all(descriptor, record(number))
        os.close(descriptor)
        yield number


def append_and_sync(top, numbers):
    descriptor = os.open(top / 'log', os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    for number in numbers:
        write_all(descriptor, record(number))
        os.fsync(descriptor)
        yield number


def replace(top, numbers):
    for number in numbers:
        descriptor = os.open(top / 'whole/document', os.O_WRONLY | os.O_TRUNC)
        write_all(descriptor, document(number)[:1000])
        time.sleep(0.01)
        write_all(descriptor, document(number)[1000:])
        os.close(descriptor)
        yield number


def write_range(top, numbers):
    for number in numbers:
        descriptor = None
        while descriptor is None:
            error, descriptor = outcome(os.open, top / random.choice('ab') / 'ranges', os.O_WRONLY)
            assert error in (None, 'ENOENT'), error
        os.pwrite(descriptor, unique_bytes(number, RANGE_BYTES), number * RANGE_BYTES)
        os.close(descriptor)
        yield number


def count(path, lock):
    while True:
        descriptor = os.open(path, os.O_RDWR)
        lock(descriptor, fcntl.LOCK_EX)
        value = int(os.pread(descriptor, 20, 0)) + 1
        os.pwrite(descriptor, b'%d' % value, 0)
        os.close(descriptor)
        yield value


def count_under_flock(top, _):
    return count(top / 'flock', fcntl.flock)


def count_under_lockf(top, _):
    return count(top / 'lockf', fcntl.lockf)


def move(top, numbers):
    for number in numbers:
        for source, to in ('log', f'old/{number}'), random.sample(['a/ranges', 'b/ranges'], 2):
            error, _ = outcome(os.rename, top / source, top / to)
            assert error in (None, 'ENOENT'), error
        time.sleep(0.1)
        yield number


def read_document(top, _):
    """As a third host, which never sees a part of a replacement."""
    while True:
        content = cli('cat', f'/{top.name}/whole/document')
        same(content, document(len(content) - 4000))
        time.sleep(0.1)
        yield len(content)


WRITERS = (append_and_close, append_and_sync, replace, write_range, count_under_flock,
           count_under_lockf)


class Ledger:
    """Runs the programs. Its entries are on a local disk."""

    def __init__(self, tops):
        self.file = tempfile.TemporaryFile('ab+', buffering=0)
        fcntl.fcntl(self.file, fcntl.F_SETFL, os.O_APPEND)
        self.programs = [*itertools.product([*WRITERS, move], tops), (read_document, tops[0])]
        self.begun, self.done = (multiprocessing.RawArray('q', len(self.programs)) for _ in range(2))
        self.is_over = multiprocessing.RawValue('b', False)
        self.children = [start(self.work, slot) for slot in range(len(self.programs))]
        self.kills, self.done_at_kill = 0, [0] * len(self.programs)

    def work(self, slot):
        def numbers():
            while True:
                self.begun[slot] += 1
                yield self.begun[slot] * len(self.programs) + slot
        program, top = self.programs[slot]
        for value in program(top, numbers()):
            self.file.write(f'{program.__name__} {value}\n'.encode())
            self.done[slot] += 1
            if self.is_over.value:
                return
            time.sleep(0.03)

    def kill_a_writer(self):
        """Spares one that has not written twice yet, so that a slow machine makes progress."""
        slot = random.randrange(2 * len(WRITERS))
        if self.done[slot] < self.done_at_kill[slot] + 2:
            return
        self.done_at_kill[slot] = self.done[slot]
        child, self.children[slot] = self.children[slot], None
        kill(child, random.choice([signal.SIGKILL, signal.SIGTERM]))
        self.children[slot] = start(self.work, slot)
        self.kills += 1

    def run_round(self, fault):
        """Kills writers until the fault is over, and each program has made progress after it."""
        command = subprocess.Popen(['sh', '-c', fault], stdout=subprocess.DEVNULL)
        while command.poll() is None:
            time.sleep(KILL_SECONDS)
            self.kill_a_writer()
        same(command.returncode, 0)
        goals = [done + WRITES_PER_ROUND for done in self.done]

        def has_progressed():
            time.sleep(KILL_SECONDS)
            self.kill_a_writer()
            return all(done >= goal for done, goal in zip(self.done, goals))
        until(has_progressed)

    def finish(self):
        self.is_over.value = True
        while self.children:
            same(os.waitpid(self.children.pop(), 0)[1], 0)

    def abandon(self):
        for child in filter(None, self.children):
            os.kill(child, signal.SIGKILL)
            os.waitpid(child, 0)

    def values(self, *programs):
        self.file.seek(0)
        entries = (line.split() for line in self.file.read().decode().splitlines())
        names = [program.__name__ for program in programs]
        return [int(value) for name, value in entries if name in names]


def verify(ledger, top):
    logs = [*top.glob('log'), *top.glob('old/*')]
    lines = [line for log in logs for line in log.read_bytes().splitlines(keepends=True)]
    numbers = [int(line.split()[0]) for line in lines]
    same([number for number, line in zip(numbers, lines) if line != record(number)], [])
    assert len(set(numbers)) == len(numbers), 'a record was appended twice'
    same(set(ledger.values(append_and_close, append_and_sync)) - set(numbers), set())

    versions = json.loads(cli('history', '--json', f'/{top.name}/whole/document'))
    same(set(ledger.values(replace)) - {row['size'] - 4000 for row in versions}, set())
    content = (top / 'whole/document').read_bytes()
    same(content, document(len(content) - 4000))

    ranges, = (path.read_bytes() for path in top.glob('?/ranges'))
    same([number for number in ledger.values(write_range)
          if ranges[number * RANGE_BYTES:][:RANGE_BYTES] != unique_bytes(number, RANGE_BYTES)], [])

    for name, program in ('flock', count_under_flock), ('lockf', count_under_lockf):
        values = ledger.values(program)
        assert len(set(values)) == len(values), f'two holders of {name} have read one value'
        assert int((top / name).read_text()) >= max(values), f'the counter under {name} went back'


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('--mount', type=Path, required=True)
    parser.add_argument('--second', type=Path, required=True, help='stands for another host')
    parser.add_argument('--fault', action='append', default=[], metavar='COMMAND',
                        help='runs in a shell, one after the other')
    options = parser.parse_args()
    name = f'ledger-{uuid.uuid4().hex[:8]}'
    tops = options.mount / name, options.second / name
    cli('mkdir', '-p', *(f'/{name}/{below}' for below in ('a', 'b', 'old', 'whole')))
    cli('policy', 'set', f'/{name}', 'edit', 'on')
    cli('policy', 'set', f'/{name}/whole', 'edit', 'append')
    for path, content in ('whole/document', document(0)), ('a/ranges', b''), ('flock', b'0'), ('lockf', b'0'):
        (tops[0] / path).write_bytes(content)
    ledger = Ledger(tops)
    try:
        for fault in 'true', *options.fault:
            ledger.run_round(fault)
        ledger.finish()
    finally:
        ledger.abandon()
        print(f'{ledger.kills} kills; acknowledged calls of each program: {list(ledger.done)}')
    for top in tops:
        verify(ledger, top)


if __name__ == '__main__':
    sys.exit(main())
