"""Restarts that last longer than drafts and locks do, and restarts without a cluster. These checks take minutes."""
import errno
import fcntl
import os
import signal

from .tools import check, create, fails, is_locked, read_all, until


@check
def long_pause_shows_no_half_file_and_reports_lost_locks(mount):
    here, there = mount.here, mount.there
    (there / 'old').write_bytes(b'old')
    writers, holder = [create(here / 'old'), create(here / 'new')], create(here / 'lock', 0)
    fcntl.flock(holder, fcntl.LOCK_EX)
    for writer in writers:
        os.write(writer, b'first')
        os.close(os.dup(writer))
        os.write(writer, b' second')
    os.close(os.dup(writers[0]))  # as a child of the writer does
    mount.stop(signal.SIGUSR1)
    until('the lock expires', lambda: not is_locked(there / 'lock'), 180)
    assert sorted(os.listdir(there)) == ['lock', 'old'] and (there / 'old').read_bytes() == b'old'
    mount.start()
    fails(errno.EIO, os.write, holder, b'without the lock')
    fails(errno.ENOLCK, fcntl.flock, holder, fcntl.LOCK_UN)
    for writer in writers:
        os.write(writer, b' third')
        os.close(writer)
    assert (there / 'old').read_bytes() == (there / 'new').read_bytes() == b'first second third'


@check
def restart_without_a_cluster_loses_nothing(mount):
    here, there = mount.here, mount.there
    writer = create(here / 'new')
    os.write(writer, b'first')
    with mount.stopped('shuckle'), mount.stopped('shard'):
        mount.restart()
        fails(errno.ETIMEDOUT, os.stat, here / 'other')
    os.write(writer, b' second')
    assert read_all(writer) == b'first second'
    os.close(writer)
    assert (there / 'new').read_bytes() == b'first second'
