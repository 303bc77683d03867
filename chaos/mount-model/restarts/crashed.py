"""After `kill -9`, readers go on, no loss is silent, and no call hangs."""
import errno
import fcntl
import os
import signal
from pathlib import Path

from .tools import BlockedCall, check, create, fails, is_blocked, is_locked, read_all, until

OLD, NEW = os.urandom(3 << 20), os.urandom(3 << 20)
# The byte and the bit of FUSE_HAS_RESEND in the ledger.
RESEND_FLAG = 512 + 2 + 4, 0x80
HAS_RESEND = tuple(map(int, os.uname().release.split('.')[:2])) >= (6, 9)


@check
def readers_keep_their_content(mount):
    here, there = mount.here, mount.there
    for name in 'open', 'closed':
        (there / name).write_bytes(OLD)
    assert (here / 'closed').read_bytes() == OLD
    reader, remembered = os.open(here / 'open', os.O_RDONLY), os.open(here / 'closed', os.O_PATH)
    assert os.read(reader, 4096) == OLD[:4096]
    mount.stop(signal.SIGKILL)
    for name in 'open', 'closed':
        (there / name).write_bytes(NEW)
    mount.start()
    for _ in range(2):
        assert (here / 'open').read_bytes() == NEW and read_all(reader) == OLD
        assert (here / 'closed').read_bytes() == NEW, 'the kernel has kept pages of the old content'
        mount.crash()
    os.close(reader)
    os.close(remembered)


@check
def writers_of_unsaved_content_get_errors(mount):
    here, there = mount.here, mount.there
    mount.set_policy('edit', 'edit', 'on')
    for name in 'old', 'edit/file':
        (there / name).write_bytes(b'good')
    writers = [create(here / 'old'), create(here / 'new'), create(here / 'edit/file', 0), os.open(here, os.O_RDWR | os.O_TMPFILE)]
    for writer in writers:
        os.write(writer, b'half a file')
    witness = os.open(here / 'old', os.O_RDONLY)
    mount.crash()
    fresh = create(here / 'fresh')
    mount.restart()
    assert (here / 'old').read_bytes() == (here / 'edit/file').read_bytes() == b'good'
    fails(errno.ESTALE, os.read, witness, 100)
    os.close(witness)
    for writer in writers:
        fails(errno.EIO, os.write, writer, b'more')
        fails(errno.EIO, os.fsync, writer)
        fails(errno.EIO, os.close, writer)
    os.close(fresh)
    assert sorted(os.listdir(there)) == ['edit', 'fresh', 'old'] and (there / 'fresh').read_bytes() == b''
    (here / 'old').write_bytes(b'again')
    assert (there / 'old').read_bytes() == b'again'


@check
def appenders_continue_unless_they_have_lost_bytes(mount):
    here, there = mount.here, mount.there
    synced, unsynced = create(here / 'synced', os.O_APPEND), create(here / 'unsynced', os.O_APPEND)
    for log in synced, unsynced:
        os.write(log, b'one\n')
        os.fsync(log)
    follower = os.open(here / 'unsynced', os.O_RDONLY)
    with mount.stopped('shard'):
        os.write(unsynced, b'two\n')
        mount.stop(signal.SIGKILL)
    mount.start()
    mount.crash()
    os.write(synced, b'two\n')
    os.close(synced)
    fails(errno.EIO, os.close, unsynced)
    assert read_all(follower).startswith(b'one\n') and (there / 'synced').read_bytes() == b'one\ntwo\n'
    os.close(follower)


@check
def closed_file_appears(mount):
    closed = create(mount.here / 'closed')
    os.write(closed, b'whole')
    os.close(os.dup(closed))  # as if the daemon had not read RELEASE yet
    mount.crash()
    assert (mount.there / 'closed').read_bytes() == b'whole'


@check
def open_replacement_stays_hidden_although_a_child_has_closed_it(mount):
    here, there = mount.here, mount.there
    for name in 'open', 'closed':
        (there / name).write_bytes(b'good')
    writer, closed = create(here / 'open'), create(here / 'closed')
    for descriptor in writer, closed:
        os.write(descriptor, b'new')
        os.close(os.dup(descriptor))
    os.close(closed)
    mount.crash()
    until('the closed file appears', lambda: (there / 'closed').read_bytes() == b'new')
    assert (there / 'open').read_bytes() == b'good'
    fails(errno.EIO, os.close, writer)
    assert (there / 'open').read_bytes() == b'good'


@check
def writer_of_an_emptied_file_can_only_close_it(mount):
    (mount.there / 'empty').touch()
    writer = create(mount.here / 'empty')
    mount.crash()
    fails(errno.EIO, os.write, writer, b'would not be hidden')
    os.close(writer)


@check
def name_of_a_lost_exclusive_file_is_free(mount):
    lock = create(mount.here / 'index.lock', os.O_EXCL)
    os.write(lock, b'lost')
    mount.crash()
    fails(errno.EIO, os.close, lock)
    os.close(create(mount.there / 'index.lock', os.O_EXCL))


@check
def delegated_directory_reports_its_loss_once(mount):
    mount.set_policy('delegated', 'durability', 'fsync')
    delegated = os.open(mount.here / 'delegated', os.O_RDONLY)
    # On a busy machine, the daemon may return the directory before it is killed.
    for attempt in range(10):
        (mount.here / f'delegated/{attempt}').write_bytes(b'deferred')
        mount.crash()
        mount.restart()
        try:
            os.fsync(delegated)
        except OSError as error:
            assert error.errno == errno.EIO
            return os.fsync(delegated)
        assert (mount.there / f'delegated/{attempt}').exists()
    raise AssertionError('fsync has reported no loss')


@check
def locks_survive(mount):
    here, there = mount.here, mount.there
    holder, dirty = create(here / 'lock'), create(here / 'dirty')
    for file in holder, dirty:
        fcntl.flock(file, fcntl.LOCK_EX)
    os.write(dirty, b'unsaved')
    mount.crash()
    assert all(is_locked(host / name) for host in (here, there) for name in ('lock', 'dirty'))
    fcntl.flock(holder, fcntl.LOCK_UN)
    fails(errno.EIO, fcntl.flock, dirty, fcntl.LOCK_UN)
    assert not is_locked(there / 'lock') and not is_locked(there / 'dirty')
    os.write(holder, b'goes on')
    os.close(holder)
    assert (there / 'lock').read_bytes() == b'goes on'
    fails(errno.EIO, os.close, dirty)


def crash_within_requests(mount):
    """Returns a query, an append and a wait for a lock that the killed daemon has read, and the holder of the lock."""
    here, there = mount.here, mount.there
    holder = create(there / 'lock')
    fcntl.flock(holder, fcntl.LOCK_EX)
    wanted, log = os.open(here / 'lock', os.O_RDONLY), create(here / 'log', os.O_APPEND | os.O_DSYNC)
    os.write(log, b'one\n')
    waiter = BlockedCall(fcntl.flock, wanted, fcntl.LOCK_EX)
    with mount.stopped('shard'):
        query, append = BlockedCall(os.listxattr, wanted), BlockedCall(os.write, log, b'two\n')
        mount.read_queue()
        mount.stop(signal.SIGKILL)
    return query, append, waiter, holder


@check
def requests_of_the_dead_daemon_are_repeated_if_that_is_safe(mount):
    if not HAS_RESEND:
        return
    query, append, waiter, holder = crash_within_requests(mount)
    mount.start()
    assert query.result() == []
    fails(errno.EIO, append.result)
    assert (mount.there / 'log').read_bytes() in (b'one\n', b'one\ntwo\n')
    os.close(holder)
    waiter.result()


@check
def requests_of_the_dead_daemon_fail_on_an_older_kernel(mount):
    (mount.there / 'file').write_bytes(OLD)
    reader = os.open(mount.here / 'file', os.O_RDONLY)
    *calls, _ = crash_within_requests(mount)
    if HAS_RESEND:
        mount.ask('flip', 'ledger', *RESEND_FLAG)
    mount.start()
    for call in calls:
        fails(errno.ECONNABORTED, call.result)
    mount.crash()
    assert read_all(reader) == OLD and len(mount.ask('names')) == 3


@check
def daemon_dies_while_it_waits_for_its_own_mount(mount):
    """The daemon drops the pages of a file, one of which waits for a read that the daemon has to answer."""
    (mount.there / 'file').write_bytes(OLD)
    reader = os.open(mount.here / 'file', os.O_RDONLY)
    (mount.there / 'file').write_bytes(NEW)

    def drops_pages():
        tasks = list(Path(f'/proc/{mount.pid}/task').iterdir())
        children = [child for task in tasks for child in (task / 'children').read_text().split()]
        return any(map(is_blocked, children + [task.name for task in tasks if (task / 'comm').read_text().startswith('tokio')]))

    with mount.stopped('blocks'):
        read, lock = BlockedCall(os.read, reader, 10), BlockedCall(fcntl.flock, reader, fcntl.LOCK_SH)
        until('the daemon waits for the page', drops_pages)
        mount.stop(signal.SIGKILL)
    mount.start()
    assert read.result() in (OLD[:10], NEW[:10])
    if HAS_RESEND:
        lock.result()
    assert read_all(reader) == NEW


@check
def other_formats_cost_unsaved_content_or_the_mount(mount):
    here = mount.here
    (mount.there / 'file').write_bytes(OLD)
    reader, writer = os.open(here / 'file', os.O_RDONLY), create(here / 'new')
    os.write(writer, b'half')
    mount.stop(signal.SIGUSR1)
    mount.ask('flip', 'state', 0, 0x40)
    mount.start()
    assert read_all(reader) == OLD and os.listdir(mount.there) == ['file']
    fails(errno.EIO, os.close, writer)
    mount.stop(signal.SIGUSR1)
    mount.ask('flip', 'ledger', 0, 0x40)
    mount.start()
    fails(errno.ENOTCONN, os.fstat, reader)
    assert (here / 'file').read_bytes() == OLD
