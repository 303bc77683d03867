# SPDX-License-Identifier: GPL-2.0-only
"""Writes files in the current directory in all ways, and prints how each system call ended. Both clients have to print the same."""
import errno
import hashlib
import os
import signal
import sys

MIB = 1 << 20


def call(what, function, *arguments, **more):
    try:
        result = function(*arguments, **more)
        print(what, "->", result if isinstance(result, (int, str, bytes, list, tuple)) else "ok")
    except OSError as error:
        print(what, "->", errno.errorcode[error.errno])


def noise(length, seed):
    return hashlib.shake_128(bytes([seed])).digest(length)


def write(name, data, mode="wb"):
    with open(name, mode) as file:
        file.write(data)


def look(name):
    found = os.stat(name)
    with open(name, "rb") as file:
        content = file.read()
    return f"{found.st_mode:o} {found.st_nlink} {found.st_size} {len(content)} {hashlib.md5(content).hexdigest()}"


def descriptor(name, flags, mode=0o644):
    return os.open(name, flags, mode)


def sizes():
    for length in (0, 1, 4095, 4096, 4097, 16384, 16385, 70000, MIB, MIB + 1, 5 * MIB + 3):
        write(f"size.{length}", noise(length, length % 251))
        call(f"size {length}", look, f"size.{length}")


def existing():
    write("f", b"one")
    write("f", b"two, longer")
    call("written over", look, "f")
    call("append to content", open, "f", "ab")
    file = descriptor("f", os.O_RDWR)
    call("change content", os.pwrite, file, b"x", 10)
    for length, gap in (3, 0), (70000, 0), (5, 0), (5, 9000), (MIB, 3 * MIB):
        call("write at the end", os.pwrite, file, noise(length, 1), os.lseek(file, 0, os.SEEK_END) + gap)
        call("read back", os.pread, file, 8, os.lseek(file, -8, os.SEEK_END))
    call("close", os.close, file)
    call("look", look, "f")
    write("database", b"SQLite format 3\0 and its pages")
    call("change a database", open, "database", "r+b")
    file = descriptor("f", os.O_WRONLY)
    call("write without truncating", os.write, file, b"x")
    call("truncate a little", os.ftruncate, file, 3)
    call("truncate to nothing", os.ftruncate, file, 0)
    call("then write", os.write, file, b"three")
    call("close", os.close, file)
    call("look", look, "f")
    call("truncate by name", os.truncate, "f", 2)
    call("the same size", os.truncate, "f", 5)
    call("nothing by name", os.truncate, "f", 0)
    call("look", look, "f")
    before = os.stat("f").st_ino
    write("f", b"filled", "ab")
    call("an empty file is filled", look, "f")
    call("and stays what it is", lambda: os.stat("f").st_ino == before)
    write("f", b"newer")
    call("replaced, it still does", lambda: (look("f"), os.stat("f").st_ino == before))
    call("exclusive", descriptor, "f", os.O_CREAT | os.O_EXCL | os.O_WRONLY)
    call("not there", descriptor, "missing", os.O_WRONLY)
    call("create to read", lambda: os.close(descriptor("lock", os.O_CREAT | os.O_RDONLY)))
    call("look", look, "lock")
    os.mkdir("d")
    call("open a directory to write", descriptor, "d", os.O_WRONLY)


def while_open():
    file = descriptor("open", os.O_CREAT | os.O_EXCL | os.O_RDWR)
    os.write(file, b"0123456789")
    call("size while open", lambda: (os.fstat(file).st_size, os.stat("open").st_size))
    call("read back", os.pread, file, 100, 3)
    call("write in the middle", os.pwrite, file, b"abc", 4)
    call("read through another one", lambda: open("open", "rb").read())
    call("seek to the end", os.lseek, file, 0, os.SEEK_END)
    call("exclusive while open", descriptor, "open", os.O_CREAT | os.O_EXCL | os.O_WRONLY)
    call("mkdir while open", os.mkdir, "open")
    call("sync", os.fsync, file)
    other = descriptor("open", os.O_WRONLY | os.O_APPEND)
    os.write(other, b"more")
    call("read both", os.pread, file, 100, 0)
    call("shorten", os.ftruncate, file, 6)
    call("lengthen", os.ftruncate, file, 9)
    call("read zeros", os.pread, file, 100, 0)
    call("chmod while open", os.chmod, "open", 0o600)
    call("rename while open", os.rename, "open", "d/opened")
    call("old name", os.stat, "open")
    os.close(other)
    os.write(file, b"end")
    os.close(file)
    call("look", look, "d/opened")
    file = descriptor("gone", os.O_CREAT | os.O_EXCL | os.O_RDWR)
    os.write(file, b"temporary")
    call("unlink while open", os.unlink, "gone")
    call("names", lambda: os.path.exists("gone"))
    call("still read", os.pread, file, 100, 0)
    call("links", lambda: os.fstat(file).st_nlink)
    os.close(file)
    os.mkdir("busy")
    file = descriptor("busy/f", os.O_CREAT | os.O_WRONLY)
    call("rmdir while open", os.rmdir, "busy")
    os.close(file)
    write("target", b"old")
    with open("source", "wb") as file:
        file.write(b"new")
        file.flush()
        call("rename over while open", os.rename, "source", "target")
    call("look", look, "target")


def holes():
    with open("sparse", "wb") as file:
        file.write(b"begin")
        file.seek(3 * MIB + 5)
        file.write(b"middle")
        file.truncate(50 * MIB + 1)
    call("sparse", look, "sparse")
    with open("zeros", "wb") as file:
        file.truncate(100 * MIB)
    call("zeros", look, "zeros")


def again():
    """Writes to what is stored already."""
    with open("again", "w+b") as file:
        for part in range(45):
            file.write(noise(MIB, part))
        file.seek(10)
        file.write(b"header")
        file.seek(30 * MIB - 3)
        file.write(b"across")
        file.flush()
        file.seek(5)
        call("read back", file.read, 20)
    call("again", look, "again")
    with open("cut", "wb") as file:
        for part in range(25):
            file.write(noise(MIB, part))
        file.truncate(22 * MIB + 100)
        file.seek(0, os.SEEK_END)
        file.write(b"tail")
    call("cut", look, "cut")


def killed(name, prepare):
    child = os.fork()
    if child == 0:
        prepare(name)
        os.kill(os.getpid(), signal.SIGKILL)
    os.waitpid(child, 0)


def left_open(name):
    os.write(descriptor(name, os.O_CREAT | os.O_WRONLY | os.O_TRUNC), b"x" * 3 * MIB)


def deaths():
    sys.stdout.flush()
    killed("killed", left_open)
    call("a killed writer leaves nothing", lambda: os.path.exists("killed"))
    write("survivor", b"old content")
    killed("survivor", left_open)
    call("nor does it replace anything", look, "survivor")
    child = os.fork()
    if child == 0:
        descriptor("exited", os.O_CREAT | os.O_WRONLY)
        os._exit(3)
    os.waitpid(child, 0)
    call("an exit closes", look, "exited")


os.umask(0o022)
for part in (sizes, existing, while_open, holes, again, deaths):
    print("==", part.__name__)
    part()
call("names", lambda: sorted(os.listdir(".")))
call("free space", lambda: os.statvfs(".").f_bavail > 0)
