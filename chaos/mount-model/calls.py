"""Names, flags and system calls that both models use."""
import ctypes
import errno
import mmap
import os
import random
import signal
import stat


DIRECTORY = 'd'
NAMES = ['a', 'b', 'c', f'{DIRECTORY}/a']
# Chooses one of the open descriptors.
PICKS = range(6)
NOREPLACE, EXCHANGE = 1, 2
AT_FDCWD, AT_SYMLINK_FOLLOW = -100, 0x400
LIBC = ctypes.CDLL(None, use_errno=True)


def flags_of(words):
    """Turns 'WRONLY|CREAT' into the flags of open(2)."""
    return sum(getattr(os, f'O_{word}') for word in words.split('|'))


def outcome(call, *arguments):
    """The name of the error and None, or None and the result."""
    try:
        return None, call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno], None


def checked(result):
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def rename(source, target, flags=0):
    checked(LIBC.renameat2(AT_FDCWD, bytes(source), AT_FDCWD, bytes(target), flags))


def link_descriptor(descriptor, target):
    source = f'/proc/self/fd/{descriptor}'.encode()
    checked(LIBC.linkat(AT_FDCWD, source, AT_FDCWD, bytes(target), AT_SYMLINK_FOLLOW))


def unique_bytes(number, size):
    return random.Random(number).randbytes(size)


def read_all(descriptor):
    parts = []
    while part := os.pread(descriptor, 4 << 20, sum(map(len, parts))):
        parts.append(part)
    return b''.join(parts)


def write_mapped(descriptor, data, offset):
    with mmap.mmap(descriptor, 0) as pages:
        pages[offset:offset + len(data)] = data


def copy_into(source, descriptor):
    with open(source, 'rb') as file:
        done = 0
        while copied := os.copy_file_range(file.fileno(), descriptor, 4 << 20, done, done):
            done += copied


def in_child(work, is_killed):
    """Calls a function in a child process, which inherits all descriptors."""
    child = os.fork()
    if child == 0:
        try:
            work()
        finally:
            if is_killed:
                os.kill(os.getpid(), signal.SIGKILL)
            os._exit(0)
    os.waitpid(child, 0)


def files_below(root):
    """The relative paths of all files."""
    paths = [*root.iterdir(), *(root / DIRECTORY).iterdir()]
    return sorted(str(path.relative_to(root)) for path in paths if path.name != DIRECTORY)


def description(path):
    """All that two file systems have to agree on."""
    status, content = os.stat(path), path.read_bytes()
    return {
        'content': (len(content), hash(content)),
        'size': status.st_size,
        'mode': oct(stat.S_IMODE(status.st_mode)),
        'xattrs': {key: os.getxattr(path, key) for key in os.listxattr(path)},
    }
