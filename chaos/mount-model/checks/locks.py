"""`flock` and `fcntl` locks exclude all hosts, and a holder sees what the last holder wrote."""
import fcntl
import os
import signal
import struct
import subprocess
from fcntl import LOCK_EX, LOCK_NB, LOCK_SH, LOCK_UN, flock, lockf

from calls import outcome
from .tools import (both, check, check_in_both_modes, check_with_edit, finish, get, kill,
                    on_both_hosts, paused, put, same, sh, start, there, until)

STEPS = 10


def takes(lock, file, kind, *where):
    error, _ = outcome(lock, file, kind | LOCK_NB, *where)
    assert error in (None, 'EAGAIN', 'EWOULDBLOCK'), error
    return not error


@check_in_both_modes
def a_counter_under_a_lock_file_misses_no_step():
    def work(top, rank):
        for _ in range(STEPS):
            # As Python's package filelock opens it.
            with open(f'{top}/lock', 'w') as lock:
                flock(lock, LOCK_EX)
                put(f'{top}/new{rank}', b'%d' % (int(get(f'{top}/count')) + 1))
                os.rename(f'{top}/new{rank}', f'{top}/count')
                flock(lock, LOCK_UN)
    put('count', b'0')
    on_both_hosts(work, each=2)
    both('count', b'%d' % (4 * STEPS))


@check
def a_lock_lasts_while_its_holder_rewrites_the_file():
    for operator in '>', '>>':
        sh(f'''echo 0 > c
            for top in . . $THERE $THERE; do
                (cd $top; for step in 1 2 3 4 5; do
                    flock c sh -c 'n=$(tail -1 c); echo $((n + 1)) {operator} c'
                done) &
            done
            wait; test $(tail -1 c) = 20
            refused flock c sh -c "echo new {operator} c; flock -n $THERE/c true"''')


@check_with_edit('on')
def a_counter_in_the_locked_file_misses_no_step():
    for lock in lockf, flock:
        def reopen(top, _):
            for _ in range(STEPS):
                with open(f'{top}/count', 'r+') as file:
                    lock(file, LOCK_EX)
                    value = int(file.read())
                    file.seek(0)
                    file.truncate()
                    file.write(str(value + 1))

        def keep_open(top, _):
            descriptor = os.open(f'{top}/count', os.O_RDWR)
            for _ in range(STEPS):
                lock(descriptor, LOCK_EX)
                os.pwrite(descriptor, b'%d' % (int(os.pread(descriptor, 9, 0)) + 1), 0)
                lock(descriptor, LOCK_UN)
        for work in reopen, keep_open:
            put('count', b'0')
            on_both_hosts(work, each=2)
            both('count', b'%d' % (4 * STEPS))


@check_in_both_modes
def a_lock_file_that_two_hosts_create_at_once_excludes():
    for number, (lock, mode) in enumerate([(flock, 'w'), (flock, 'a'), (lockf, 'w'), (lockf, 'a')]):
        with open(str(number), mode) as ours, open(there(number), mode) as theirs:
            assert takes(lock, ours, LOCK_EX) and not takes(lock, theirs, LOCK_EX), number
            lock(ours, LOCK_UN)
            assert takes(lock, theirs, LOCK_EX) and not takes(lock, ours, LOCK_EX), number


@check
def flock_behaves_as_on_a_local_disk():
    put('f', b'content')
    for path in 'f', there('f'):
        first, second = open('f'), open(path)
        assert takes(flock, first, LOCK_SH) and takes(flock, second, LOCK_SH)
        assert not takes(flock, first, LOCK_EX)
        assert takes(flock, second, LOCK_EX), 'a failed conversion gives the lock up'
        duplicate = os.dup(second.fileno())
        second.close()
        assert not takes(flock, first, LOCK_SH), 'a duplicate keeps the lock'
        for _ in range(20):
            os.close(duplicate)
            duplicate = os.open(path, os.O_RDONLY)
            assert takes(flock, duplicate, LOCK_EX), 'the last close ends the lock'
        flock(duplicate, LOCK_UN)
        assert takes(flock, first, LOCK_EX)
        same(subprocess.run(['flock', '-w', '0.1', path, 'true']).returncode, 1)
        assert subprocess.run(['timeout', '-s', 'KILL', '0.1', 'flock', path, 'true']).returncode
        waiter = subprocess.Popen(['flock', path, 'true'])
        first.close()
        same(waiter.wait(), 0)
        flock(duplicate, LOCK_EX)
        flock(duplicate, LOCK_UN)


@check
def a_lock_belongs_to_the_file_and_not_to_its_name():
    sh('mkdir d; echo content > f; ln f d/link')
    held = open('f')
    flock(held, LOCK_EX)
    os.rename('f', 'd/moved')
    put('f', b'another file')
    found = [takes(flock, open(there(name)), LOCK_EX) for name in ('d/link', 'd/moved', 'f')]
    same(found, [False, False, True])


@check_with_edit('on')
def record_locks_exclude_by_range():
    put('f', bytes(100))

    def hold():
        file = open('f', 'r+')
        lockf(file, LOCK_EX, 30, 10)
        lockf(file, LOCK_UN, 10, 20)
        lockf(file, LOCK_SH, 10, 50)
        return file
    holder = paused(hold)

    def probe(path):
        file = open(path, 'r+')
        for kind, free in (LOCK_EX, [0, 20, 40]), (LOCK_SH, [0, 20, 40, 50]):
            same([first for first in range(0, 60, 10) if takes(lockf, file, kind, 10, first)], free)
        asked = struct.pack('hhqqi', fcntl.F_WRLCK, 0, 12, 1, 0)
        same(struct.unpack('hhqqi', fcntl.fcntl(file, fcntl.F_GETLK, asked))[:4],
             (fcntl.F_WRLCK, 0, 10, 10))
        assert takes(flock, file, LOCK_EX), 'flock ignores record locks'
        flock(file, LOCK_UN)
    for path in 'f', there('f'):
        finish(start(probe, path))
    kill(holder)
    assert takes(lockf, open(there('f'), 'r+'), LOCK_EX)


@check_with_edit('on')
def any_close_ends_the_record_locks_of_its_process():
    put('f', b'content')
    held, other = open('f', 'r+'), open(there('f'), 'r+')
    lockf(held, LOCK_EX)
    subprocess.run(['true'])
    assert not takes(lockf, other, LOCK_EX), 'a child has ended the lock'
    open('f').close()
    assert takes(lockf, other, LOCK_EX)


@check
def a_lock_file_of_a_killed_creator_still_excludes():
    creator = paused(lambda: flock(os.open('lock', os.O_CREAT | os.O_WRONLY), LOCK_EX))
    waiter = open(there('lock'))
    assert not takes(flock, waiter, LOCK_EX)
    kill(creator, signal.SIGTERM)
    until(lambda: takes(flock, waiter, LOCK_EX))
    assert not takes(flock, open('lock'), LOCK_EX)


@check_with_edit('on')
def closing_a_locked_database_shows_its_journal():
    """A killed process may close them in this order."""
    with open('db', 'wb', 0) as database, open('journal', 'wb', 0) as journal:
        lockf(database, LOCK_EX)
        journal.write(b'old page')
        database.write(b'new page')
        database.close()
        same(get(there('journal')), b'old page')
