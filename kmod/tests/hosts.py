# SPDX-License-Identifier: GPL-2.0-only
"""Two hosts use the same files: hosts.py FOLDER FOLDER CASE, with one folder as two mounts show it."""
import errno
import fcntl
import hashlib
import mmap
import os
import signal
import struct
import sys
import time
import traceback

HERE, THERE = (folder + "/" for folder in sys.argv[1:3])
MIB = 1 << 20
APPEND = os.O_CREAT | os.O_WRONLY | os.O_APPEND
REPLACE = os.O_CREAT | os.O_RDWR | os.O_TRUNC


def noise(length, seed):
    return hashlib.shake_128(str(seed).encode()).digest(length)


def write(name, data, mode="wb"):
    with open(name, mode) as file:
        file.write(data)


def read(name):
    with open(name, "rb") as file:
        return file.read()


def fails(number, function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        assert error.errno == number, error
    else:
        raise AssertionError(f"{function.__name__} succeeds")


def until(condition):
    for _ in range(600):
        if condition():
            return
        time.sleep(0.1)
    raise AssertionError("it never happens")


def start(function, *arguments):
    child = os.fork()
    if child:
        return child
    try:
        function(*arguments)
    except BaseException:
        traceback.print_exc()
        os._exit(1)
    os._exit(0)


def together(function):
    children = [start(function, folder, number) for number, folder in enumerate([HERE, THERE] * 2)]
    assert not any([os.waitpid(child, 0)[1] for child in children])


def killed(function, *arguments):
    child = start(lambda: (function(*arguments), os.kill(os.getpid(), signal.SIGKILL)))
    assert os.waitpid(child, 0)[1] == signal.SIGKILL


def readers_keep_their_version():
    old, new = noise(MIB, 1), noise(MIB + 5, 2)
    write(HERE + "f", old)
    os.link(HERE + "f", HERE + "link")
    os.setxattr(HERE + "f", "user.kept", b"yes")
    number = os.stat(HERE + "f").st_ino
    readers = [os.open(folder + "f", os.O_RDONLY) for folder in (HERE, THERE)]
    pages = mmap.mmap(readers[1], 0, prot=mmap.PROT_READ)
    assert pages[:10] == old[:10]
    write(HERE + "f", new)
    assert read(THERE + "f") == read(THERE + "link") == read(HERE + "link") == new
    assert os.stat(THERE + "f").st_ino == number and os.getxattr(THERE + "f", "user.kept") == b"yes"
    write("/proc/sys/vm/drop_caches", b"1")
    assert pages[:] == old and all(os.pread(reader, 2 * MIB, 0) == old for reader in readers)


def a_moved_file_is_replaced():
    """Directories are on different shards, and a file stays on that of its first one."""
    os.mkdir(HERE + "first")
    write(HERE + "first/moved", b"before")
    os.rename(HERE + "first/moved", HERE + "moved")
    number = os.stat(HERE + "moved").st_ino
    write(HERE + "moved", noise(70_000, 5))
    write(THERE + "moved", noise(70_000, 6), "ab")
    assert read(HERE + "moved") == noise(70_000, 5) + noise(70_000, 6)
    assert os.stat(THERE + "moved").st_ino == number


def readers_follow_appends():
    writer = os.open(HERE + "log", APPEND)
    near, far = (os.open(folder + "log", os.O_RDONLY) for folder in (HERE, THERE))
    content = b""
    for length in (10, 100, 5000, 60_000, 7, 300_000, 1):
        content += noise(length, length)
        os.write(writer, content[-length:])
        assert os.lseek(writer, 0, os.SEEK_CUR) == len(content)
        assert os.read(near, MIB) == content[-length:]
        until(lambda: os.pread(far, 1, len(content) - 1))
        assert os.read(far, MIB) == content[-length:]
    assert mmap.mmap(far, 0, prot=mmap.PROT_READ)[:] == content
    # A file that ends within a page of its blocks.
    write(HERE + "blocks", noise(100_001, 3))
    assert read(THERE + "blocks") == noise(100_001, 3)
    write(HERE + "blocks", b"more", "ab")
    assert read(THERE + "blocks") == noise(100_001, 3) + b"more"


def record(writer, number):
    body = noise(100_000 if number % 4 == 3 else 3000 + number, (writer, number))
    return struct.pack("<III", writer, number, len(body)) + body


def appends_arrive_in_one_piece():
    def append(folder, writer):
        file = os.open(folder + "shared", APPEND)
        for number in range(20):
            assert os.write(file, record(writer, number)) == len(record(writer, number))

    together(append)
    content, counts = read(HERE + "shared"), [0] * 4
    assert content == read(THERE + "shared")
    while content:
        writer = content[0]
        expected = record(writer, counts[writer])
        assert content.startswith(expected)
        content = content[len(expected):]
        counts[writer] += 1
    assert counts == [20] * 4


def appends_follow_a_replacement():
    appender = os.open(HERE + "rotated", APPEND)
    os.write(appender, b"old")
    os.truncate(THERE + "rotated", 0)
    os.write(appender, b"new")
    assert read(THERE + "rotated") == b"new"
    replacer = os.open(HERE + "rotated", REPLACE)
    os.write(replacer, b"one ")
    os.write(appender, b"two")
    os.close(replacer)
    os.write(appender, b" three")
    assert read(THERE + "rotated") == b"one two three"


def a_synced_file_is_visible_and_goes_on():
    write(HERE + "synced", b"old")
    file = os.open(HERE + "synced", REPLACE)
    content = bytearray()

    def put(position, data):
        os.pwrite(file, data, position)
        content[position:position + len(data)] = data

    for length in (10, 5000, 100_000, 20, 30, 60_000, 60_000, 2 * MIB):
        put(len(content), noise(length, length))
        os.fsync(file)
        assert os.pread(file, 3 * MIB, 0) == read(THERE + "synced") == content
    follower = os.open(HERE + "synced", os.O_RDONLY)
    put(len(content), b"not synced")
    assert os.pread(follower, MIB, len(content) - 10) == b"not synced"
    put(5, b"header")
    os.fsync(file)
    assert read(THERE + "synced") == read(HERE + "synced") == content
    put(len(content), b"end")
    os.utime(file, ns=(1, 2))
    os.close(file)
    assert read(THERE + "synced") == content and os.stat(THERE + "synced").st_mtime_ns == 2

    file = os.open(HERE + "temporary", REPLACE | os.O_EXCL)
    os.write(file, noise(70_000, 4))
    os.fsync(file)
    os.fchmod(file, 0o604)
    assert read(THERE + "temporary") == noise(70_000, 4)
    os.rename(HERE + "temporary", HERE + "renamed")
    os.write(file, b"later")
    os.close(file)
    assert read(THERE + "renamed") == noise(70_000, 4) + b"later"
    assert os.stat(THERE + "renamed").st_mode & 0o777 == 0o604

    file = os.open(HERE + "linked", REPLACE)
    os.write(file, b"before the link")
    os.link(HERE + "linked", HERE + "linked.too")
    assert read(THERE + "linked.too") == b"before the link"


def the_last_close_wins():
    first, second = (os.open(folder + "race", REPLACE) for folder in (HERE, THERE))
    os.write(first, b"first")
    os.write(second, b"second")
    os.close(second)
    os.close(first)
    assert read(HERE + "race") == b"first"
    # Without O_TRUNC, the second writer must not replace what it has never seen.
    write(HERE + "filled", b"")
    first, second = (os.open(folder + "filled", os.O_WRONLY) for folder in (HERE, THERE))
    os.write(first, b"first")
    os.write(second, b"second")
    os.close(first)
    fails(errno.ESTALE, os.close, second)
    assert read(THERE + "filled") == b"first"


def writers_are_killed():
    """hosts.sh restores what they wrote."""
    def half(name, sync):
        file = os.open(HERE + name, REPLACE)
        os.write(file, b"half of " + name.encode())
        if sync:
            os.fsync(file)
            os.write(file, b", and more")

    write(HERE + "good", b"good")
    killed(half, "good", False)
    assert read(HERE + "good") == read(THERE + "good") == b"good"
    killed(half, "new", False)
    assert not os.path.exists(HERE + "new")
    write(HERE + "good.synced", b"good")
    for name in ("good.synced", "new.synced"):
        killed(half, name, True)
        until(lambda: read(THERE + name) == b"half of %s, and more" % name.encode())


def locks_exclude_hosts():
    write(HERE + "locked", b"")
    here, other, there = (os.open(folder + "locked", os.O_RDWR) for folder in (HERE, HERE, THERE))
    for file in (here, there):
        fcntl.flock(file, fcntl.LOCK_SH)
    fails(errno.EAGAIN, fcntl.flock, other, fcntl.LOCK_EX | fcntl.LOCK_NB)
    os.close(here)
    fails(errno.EAGAIN, fcntl.flock, other, fcntl.LOCK_EX | fcntl.LOCK_NB)
    fcntl.flock(there, fcntl.LOCK_UN)
    fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)

    fcntl.lockf(other, fcntl.LOCK_EX, 10, 5)
    fails(errno.EAGAIN, fcntl.lockf, there, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, 14)
    fcntl.lockf(there, fcntl.LOCK_EX | fcntl.LOCK_NB, 0, 15)
    found = fcntl.fcntl(there, fcntl.F_GETLK, struct.pack("hhqqi4x", fcntl.F_RDLCK, 0, 0, 0, 0))
    assert struct.unpack("hhqqi4x", found)[:4] == (fcntl.F_WRLCK, 0, 5, 10)
    fcntl.lockf(other, fcntl.LOCK_UN, 1, 14)
    fcntl.lockf(there, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, 14)

    fcntl.flock(other, fcntl.LOCK_UN)
    killed(lambda: fcntl.flock(os.open(HERE + "locked", os.O_RDONLY), fcntl.LOCK_EX))
    fcntl.flock(there, fcntl.LOCK_EX)

    # Both hosts make the lock file.
    here, there = (os.open(folder + "made", REPLACE) for folder in (HERE, THERE))
    fcntl.flock(here, fcntl.LOCK_EX)
    fails(errno.EAGAIN, fcntl.flock, there, fcntl.LOCK_EX | fcntl.LOCK_NB)
    os.write(here, b"written under the lock")
    fcntl.flock(here, fcntl.LOCK_UN)
    assert read(THERE + "made") == b"written under the lock"
    fcntl.flock(there, fcntl.LOCK_EX)


def a_lock_on_a_directory_excludes_hosts():
    here, there = (os.open(folder, os.O_RDONLY) for folder in (HERE, THERE))
    fcntl.flock(here, fcntl.LOCK_EX)
    fails(errno.EAGAIN, fcntl.flock, there, fcntl.LOCK_SH | fcntl.LOCK_NB)
    os.close(here)
    fcntl.flock(there, fcntl.LOCK_EX)


def only_the_writer_keeps_a_set_id_bit():
    for number, flags in enumerate((REPLACE, APPEND)):
        for is_by_writer in (False, True):
            write(HERE + (name := f"program{number}{is_by_writer}"), b"old")
            file = os.open(HERE + name, flags)
            if not is_by_writer:
                os.chmod(THERE + name, 0o4755)
            os.write(file, b"new")
            if is_by_writer:
                os.fchmod(file, 0o4755)
            os.close(file)
            until(lambda: read(THERE + name).endswith(b"new"))
            until(lambda: os.stat(THERE + name).st_mode & 0o7777 == (0o4755 if is_by_writer else 0o755))


def hosts_count_under_a_lock():
    def count(folder, _):
        for _ in range(5):
            lock = os.open(folder + "counter.lock", REPLACE)
            fcntl.flock(lock, fcntl.LOCK_EX)
            write(folder + "counter", b"%d" % (int(read(folder + "counter")) + 1))
            os.close(lock)

    write(HERE + "counter", b"0")
    together(count)
    assert read(THERE + "counter") == b"20"


# quotas.sh gives each of these cases a quota of 100 KiB, or of three files and directories.
QUOTA = 100 << 10


def write_refuses_the_first_byte_too_many():
    file = os.open(HERE + "f", REPLACE)
    os.write(file, noise(QUOTA // 2, 1))
    os.fsync(file)
    os.write(file, noise(QUOTA // 2, 2))
    fails(errno.EDQUOT, os.write, file, b"x")
    fails(errno.EDQUOT, os.ftruncate, file, QUOTA + 1)
    fails(errno.EDQUOT, os.posix_fallocate, file, QUOTA, 1)
    os.pwrite(file, b"x", 0)
    os.close(file)
    assert read(THERE + "f") == b"x" + noise(QUOTA // 2, 1)[1:] + noise(QUOTA // 2, 2)


def open_files_count():
    named, removed = (os.open(HERE + name, REPLACE) for name in ("named", "removed"))
    os.unlink(HERE + "removed")
    for file in (named, removed):
        os.write(file, bytes(QUOTA // 2))
    fails(errno.EDQUOT, os.write, named, b"x")
    os.close(removed)
    os.write(named, bytes(QUOTA // 2))


def a_full_quota_allows_a_replacement():
    write(HERE + "f", noise(QUOTA, 1))
    fails(errno.EDQUOT, write, HERE + "g", b"x")
    write(HERE + "f", noise(QUOTA, 2))
    assert read(THERE + "f") == noise(QUOTA, 2)
    os.unlink(HERE + "f")
    write(HERE + "g", noise(QUOTA, 3))


def accepted_bytes_are_stored_after_another_host_has_filled_the_quota():
    file = os.open(HERE + "ours", REPLACE)
    os.write(file, noise(QUOTA, 1))
    write(THERE + "theirs", noise(QUOTA, 2))
    fails(errno.EDQUOT, write, THERE + "more", b"x")
    os.close(file)
    assert read(THERE + "ours") == noise(QUOTA, 1)


def open_refuses_a_file_too_many():
    files = []
    fails(errno.EDQUOT, lambda: [files.append(os.open(HERE + name, REPLACE)) for name in "abcd"])
    for file in files:
        os.close(file)
    assert len(os.listdir(THERE)) == len(files) > 0


globals()[sys.argv[3]]()
