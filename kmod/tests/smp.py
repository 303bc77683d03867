# SPDX-License-Identifier: GPL-2.0-only
"""Many processes that make, read, rename and remove the same names for some seconds: smp.py SECONDS. Tells what was wrong.

A file gets its shared name when it is finished, so whoever opens it finds it whole: it begins with the sum of the rest.
"""
import errno
import hashlib
import os
import random
import sys
import time

PROCESSES = 6
NAMES = [f"{folder}/{name}" for folder in ("a", "b") for name in range(6)]
# What may happen to a process because of the others.
USUAL = {errno.ENOENT, errno.EEXIST, errno.ENOTEMPTY, errno.EBUSY, errno.ESTALE, errno.EISDIR, errno.ENOTDIR}


def make(path, size):
    rest = random.randbytes(min(size, 5000)) * (size // 5000 + 1)
    content = hashlib.sha256(rest).digest() + rest
    with open(path, "wb") as file:
        file.write(content)
    return content


def read(path):
    with open(path, "rb") as file:
        return file.read()


def write(own):
    content = make(own, random.choice([10, 3000, 100_000, 1_500_000]))
    if read(own) != content:
        raise AssertionError(f"{own} is not what was written")
    os.rename(own, random.choice(NAMES))


def fill(own):
    """An empty file gets its content and another mode, while others look at it."""
    name = f"{random.choice('ab')}/filled.{own}"
    with open(name, "wb"):
        pass
    content = b"%d\n" % random.getrandbits(64)
    with open(name, "ab") as file:
        file.write(content)
    if read(name) != content:
        raise AssertionError(f"{name} is not what was written")
    mode = random.randrange(0o400, 0o777)
    os.chmod(name, mode)
    if os.stat(name).st_mode & 0o777 != mode:
        raise AssertionError(f"{name} has another mode than it was given")


def check(own):
    name = random.choice(NAMES)
    content = read(name)
    if hashlib.sha256(content[32:]).digest() != content[:32]:
        raise AssertionError(f"{name} is damaged: {len(content)} bytes")


def rename(own):
    os.rename(random.choice(NAMES), random.choice(NAMES))


def link(own):
    os.link(random.choice(NAMES), random.choice(NAMES))


def unlink(own):
    os.unlink(random.choice(NAMES))


def folders(own):
    folder = f"{random.choice('ab')}/folder"
    random.choice([os.mkdir, os.rmdir])(folder)
    os.rename(folder, f"{random.choice('ab')}/other")


def look(own):
    for entry in os.scandir(random.choice("ab")):
        entry.stat()


def work(number, until):
    random.seed(number)
    done = wrong = 0
    while time.monotonic() < until or (done < 10 and not wrong):
        action = random.choice([write, write, fill, check, check, rename, link, unlink, folders, look, look])
        try:
            action(f"own.{number}")
            done += 1
        except OSError as error:
            if error.errno not in USUAL:
                wrong += 1
                print(f"{action.__name__}: {error}", flush=True)
        except AssertionError as error:
            wrong += 1
            print(error, flush=True)
    print(f"process {number}: {done} done", flush=True)
    os._exit(wrong > 0)


for name in "ab":
    os.makedirs(name, exist_ok=True)
children = []
for number in range(PROCESSES):
    child = os.fork()
    if not child:
        work(number, time.monotonic() + float(sys.argv[1]))
    children.append(child)
sys.exit(any([os.waitpid(child, 0)[1] for child in children]))
