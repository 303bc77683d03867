"""After a planned restart, programs notice only a pause."""
import concurrent.futures
import ctypes
import errno
import fcntl
import mmap
import os
import signal
import subprocess
import threading

from .tools import BlockedCall, check, create, fails, is_blocked, is_locked, operate, read_all, until

LARGE = os.urandom(3 << 20)


@check
def replacements_stay_hidden_and_appear_whole(mount):
    here, there = mount.here, mount.there
    (there / 'old').write_bytes(b'old')
    files = {'old': create(here / 'old'), 'new': create(here / 'new', os.O_EXCL), 'empty': create(here / 'empty')}
    numbers = {name: os.fstat(file).st_ino for name, file in files.items()}
    os.setxattr(files['new'], 'user.kept', b'yes')
    for _ in range(2):
        os.write(files['old'], LARGE)
        os.write(files['new'], b'part')
        mount.restart()
        assert os.listdir(there) == ['old'] and (there / 'old').read_bytes() == b'old'
        assert sorted(os.listdir(here)) == sorted(files)
        fails(errno.EEXIST, create, there / 'new', os.O_EXCL)
    os.pwrite(files['old'], b'head', 0)
    assert (here / 'new').read_bytes() == b'partpart'
    for file in files.values():
        os.close(file)
    assert (there / 'old').read_bytes() == b'head' + LARGE[4:] + LARGE
    assert (there / 'new').read_bytes() == b'partpart' and os.getxattr(there / 'new', 'user.kept') == b'yes'
    assert {name: (there / name).stat().st_ino for name in files} == numbers


@check
def writer_that_is_killed_later_replaces_nothing(mount):
    (mount.there / 'file').write_bytes(b'good')
    script = 'import os, sys; os.write(os.open(sys.argv[1], os.O_WRONLY | os.O_TRUNC), b"half"); print(flush=True); input()'
    with subprocess.Popen(['python3', '-c', script, mount.here / 'file'], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as writer:
        writer.stdout.readline()
        mount.restart()
        writer.kill()
    assert (mount.here / 'file').read_bytes() == (mount.there / 'file').read_bytes() == b'good'


def next_name(directory):
    """Reads one entry with a short name, so that the C library cannot read ahead."""
    entry = ctypes.create_string_buffer(32)
    assert ctypes.CDLL(None).getdents64(directory, entry, len(entry)) >= 0
    return entry.raw[19:].split(b'\0')[0]


@check
def editors_readers_and_nameless_files_continue(mount):
    here, there = mount.here, mount.there
    mount.set_policy('edit', 'edit', 'on')
    for name in 'edit/file', 'edit/mapped', 'replaced', 'removed':
        (there / name).write_bytes(LARGE)
    edited, mapped = os.open(here / 'edit/file', os.O_RDWR), os.open(here / 'edit/mapped', os.O_RDWR)
    readers = [os.open(here / name, os.O_RDONLY) for name in ('replaced', 'removed')]
    nameless = [os.open(here, os.O_RDWR | os.O_TMPFILE), create(here / 'scratch')]
    os.unlink(here / 'removed')
    os.unlink(here / 'scratch')
    (there / 'replaced').write_bytes(b'other')
    os.write(nameless[0], LARGE)
    os.pwrite(nameless[1], b'sparse', 5 << 20)
    os.pwrite(edited, b'one', 2 << 20)
    pages = mmap.mmap(mapped, 0)
    pages[:3] = b'one'
    inside = os.open(here / 'edit', os.O_RDONLY)
    names = [next_name(inside) for _ in range(3)]
    mount.restart()
    mount.restart()
    assert sorted([*names, next_name(inside), next_name(inside)]) == [b'', b'.', b'..', b'file', b'mapped']
    assert os.stat('file', dir_fd=inside).st_size == len(LARGE)
    assert (here / 'replaced').read_bytes() == b'other' and [read_all(file) for file in readers] == [LARGE] * 2
    assert os.fstat(readers[1]).st_nlink == 0
    os.write(nameless[0], b'tail')
    assert read_all(nameless[1]) == bytes(5 << 20) + b'sparse'
    os.link(f'/proc/self/fd/{nameless[0]}', 'linked', dst_dir_fd=inside, follow_symlinks=True)
    os.pwrite(edited, b'two', 0)
    pages[-3:] = b'two'
    pages.close()
    for file in edited, mapped, inside, *readers, *nameless:
        os.close(file)
    assert (there / 'edit/linked').read_bytes() == LARGE + b'tail'
    assert (there / 'edit/file').read_bytes() == b'two' + LARGE[3:2 << 20] + b'one' + LARGE[(2 << 20) + 3:]
    assert (there / 'edit/mapped').read_bytes() == b'one' + LARGE[3:-3] + b'two'


@check
def locks_stay_and_their_waiters_keep_waiting(mount):
    here, there = mount.here, mount.there
    whole, ranges, remote = create(here / 'whole'), create(here / 'ranges'), create(there / 'remote')
    fcntl.flock(whole, fcntl.LOCK_EX)
    fcntl.lockf(ranges, fcntl.LOCK_EX, 10, 5)
    fcntl.lockf(remote, fcntl.LOCK_EX)
    wanted = [os.open(here / name, os.O_RDONLY) for name in ('whole', 'remote')]
    waiters = [BlockedCall(fcntl.flock, wanted[0], fcntl.LOCK_EX), BlockedCall(fcntl.lockf, wanted[1], fcntl.LOCK_SH)]
    with subprocess.Popen(['flock', here / 'whole', 'true']) as impatient:
        until('the program waits', lambda: is_blocked(impatient.pid))
        mount.restart()
        mount.restart()
        impatient.terminate()
        assert impatient.wait(60) == -signal.SIGTERM
    assert is_locked(there / 'whole') and is_locked(there / 'ranges', fcntl.lockf)
    assert all(waiter.is_alive() for waiter in waiters)
    mount.stop(signal.SIGUSR1)
    fcntl.lockf(remote, fcntl.LOCK_UN)
    mount.start()
    fcntl.flock(whole, fcntl.LOCK_UN)
    for waiter in waiters:
        waiter.result()
    for file in whole, ranges, remote, *wanted:
        os.close(file)
    until('the locks end', lambda: not is_locked(there / 'whole') and not is_locked(there / 'ranges', fcntl.lockf))


@check
def busy_programs_see_no_error(mount):
    here, there, done, rounds = mount.here, mount.there, threading.Event(), [0] * 4
    mount.set_policy('delegated', 'durability', 'fsync')
    mount.set_policy('edit', 'edit', 'on')
    log, edited = create(here / 'log', os.O_APPEND), create(here / 'edit/file', 0)
    cached = os.open(here / 'edit/file', os.O_RDONLY)

    def publish(number, place=here):
        (place / 'tmp').write_text(str(number))
        os.rename(place / 'tmp', place / f'file{number % 8}')
        assert (place / f'file{number % 8}').read_text() == str(number)

    def edit(number):
        os.pwrite(edited, b'%8d' % number, 0)
        assert os.pread(cached, 8, 0) == b'%8d' % number

    def repeat(index, work):
        while not done.is_set():
            work(rounds[index])
            rounds[index] += 1

    works = [publish, lambda number: publish(number, here / 'delegated'), lambda number: os.write(log, b'%d\n' % number), edit]
    with concurrent.futures.ThreadPoolExecutor(len(works)) as pool:
        running = [pool.submit(repeat, *work) for work in enumerate(works)]
        try:
            for _ in range(5):
                before = list(rounds)
                until('all have worked', lambda: all(now > old + 1 or work.done() for now, old, work in zip(rounds, before, running)))
                mount.restart()
        finally:
            done.set()
    for work in running:
        work.result()
    delegated = os.open(here / 'delegated', os.O_RDONLY)
    os.fsync(delegated)
    for file in log, edited, cached, delegated:
        os.close(file)
    assert (there / 'log').read_text().split() == [str(number) for number in range(rounds[2])]
    assert (there / f'delegated/file{(rounds[1] - 1) % 8}').read_text() == str(rounds[1] - 1)


@check
def identity_keeps_its_rights_to_open_files(mount):
    here, there, credential = mount.here, mount.there, mount.here.with_name('credential')
    operate('access', 'identity', 'issue', 'restarted', f'--root=/{there.name}', credential)
    mount.stop(signal.SIGTERM)
    mount.options = ['--secret-file', str(credential)]
    mount.start()
    (there / 'inner').mkdir()
    (there / 'inner/moved').write_bytes(LARGE)
    os.rename(there / 'inner/moved', there / 'moved')  # its shard does not know the new directory
    reader, writer = os.open(here / 'moved', os.O_RDONLY), create(here / 'new')
    os.write(writer, LARGE)
    mount.restart()
    os.fchmod(writer, 0o600)
    os.write(writer, b'tail')
    os.close(writer)
    assert os.pread(reader, 4, 0) == LARGE[:4]
    mount.crash()
    assert read_all(reader) == LARGE and (there / 'new').read_bytes() == LARGE + b'tail'
    os.close(reader)


@check
def unmounting_ends_the_mount_and_empties_the_store(mount):
    mount.stop(signal.SIGUSR1)
    assert mount.try_start('--read-only') == -2, 'it has taken over with other options'
    mount.start()
    busy = os.open(mount.here, os.O_RDONLY)
    mount.stop(signal.SIGTERM)
    assert not mount.is_mounted() and mount.ask('names') == []
    fails(errno.ENOTCONN, os.listdir, busy)
    os.close(busy)
    mount.start()
    mount.stop(signal.SIGUSR1)
    subprocess.run(['umount', '--no-canonicalize', '--internal-only', mount.here], check=True)
    assert mount.try_start() == -1 and not mount.is_mounted() and mount.ask('names') == []
