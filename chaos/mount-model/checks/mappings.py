"""Programs that read and write through a memory mapping."""
import ctypes
import fcntl
import mmap
import os

from calls import outcome, unique_bytes
from .tools import (both, check, check_in_both_modes, check_with_edit, crash, create, get, local, put,
                    restorable, same, sh, skip, there)

LIBC = ctypes.CDLL(None, use_errno=True)
LIBC.mmap.restype = ctypes.c_void_p


def map_new(name, size):
    descriptor = create(name)
    os.ftruncate(descriptor, size)
    error, pages = outcome(mmap.mmap, descriptor, size)
    if error == 'ENODEV':
        skip('shared mappings of files being written need Linux 6.6')
    return descriptor, pages


@check
def memory_and_descriptors_show_the_same_bytes():
    for size in 10_000, 3 << 20:
        first, ours = map_new(str(size), size)
        second = os.open(str(size), os.O_RDWR)
        theirs = mmap.mmap(second, size)
        ours[5000:5003] = b'abc'
        same([theirs[5000:5003], os.pread(second, 3, 5000)], [b'abc'] * 2)
        os.pwrite(first, b'def', 5001)
        same([ours[5000:5004], theirs[5000:5004]], [b'adef'] * 2)
        theirs[size - 1:] = b'z'
        same(os.pread(first, 9, size - 1), b'z')
        os.ftruncate(first, 5002), os.ftruncate(first, size)
        same(ours[5000:5004], b'ad\0\0')
        ours.flush()
        ours[:1] = b'!'
        ours.close(), theirs.close(), os.close(first), os.close(second)
        both(str(size), b'!' + bytes(4999) + b'ad' + bytes(size - 5002))


@check
def other_hosts_wait_for_the_end_of_a_mapping():
    descriptor, pages = map_new('f', 8192)
    pages.close()
    # Python's own mappings keep a descriptor.
    size, offset = ctypes.c_size_t(8192), ctypes.c_long(0)
    address = LIBC.mmap(None, size, mmap.PROT_WRITE, mmap.MAP_SHARED, descriptor, offset)
    os.close(descriptor)
    ctypes.memmove(address, b'early', 5)
    same(get(there('f')), None)
    ctypes.memmove(address + 8188, b'late', 4)
    same(LIBC.munmap(ctypes.c_void_p(address), size), 0)
    both('f', b'early' + bytes(8183) + b'late')


@check_in_both_modes
def msync_publishes_a_new_file():
    _, pages = map_new('f', 4096)
    pages[:6] = b'synced'
    pages.flush()
    both('f', b'synced' + bytes(4090))


@check
def a_killed_writer_of_a_mapping_is_set_aside():
    map_new('probe', 1)
    put('f', b'old')

    def work():
        _, pages = map_new('f', 4096)
        pages[:4] = b'half'
        return pages
    crash(work)
    both('f', b'old')
    restorable('f', b'half' + bytes(4092))


@check_with_edit('on')
def a_stored_file_is_changed_in_memory():
    map_new('probe', 1)
    for size in 100, 2 << 20:
        put('f', b'x' * size)
        with open('f', 'r+b') as file, mmap.mmap(file.fileno(), 0) as pages:
            pages[50:53] = b'new'
            pages.flush()
            same(get(there('f'))[49:54], b'xnewx')
            pages[53:54] = b'!'
        both('f', b'x' * 50 + b'new!' + b'x' * (size - 54))


@check
def a_sparse_file_is_mapped():
    descriptor, pages = map_new('f', 1 << 26)
    pages[1 << 25:(1 << 25) + 4] = b'here'
    pages.close(), os.close(descriptor)
    with open(there('f'), 'rb') as file:
        same([os.pread(file.fileno(), 6, (1 << 25) - 1), file.seek(0, 2)], [b'\0here\0', 1 << 26])


@check
def a_random_read_through_a_mapping_fetches_little():
    size, offsets = 24 << 20, [mebibytes << 20 for mebibytes in (20, 4, 12)]
    content = unique_bytes(1, size)
    put('tokens', content)
    with open(there('tokens'), 'rb') as file:
        pages = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY)
    for offset in offsets:
        same(pages[offset:offset + 2048], content[offset:offset + 2048])
    resident = ctypes.create_string_buffer(size // mmap.PAGESIZE)
    address = ctypes.byref(ctypes.c_char.from_buffer(pages))
    same(LIBC.mincore(address, ctypes.c_size_t(size), resident), 0)
    fetched = sum(page & 1 for page in resident.raw) * mmap.PAGESIZE
    assert fetched <= len(offsets) << 20, fetched


@check_in_both_modes
def copies_have_what_a_mapping_has_written_into_a_hole():
    expected = bytes(5 << 20) + b'result' + bytes((3 << 20) - 6)
    for number, copy in enumerate(['cp $f $LOCAL/copy', 'tar -cS $f | tar -xO > $LOCAL/copy',
                                   'eggscli put $f $INSIDE/copy$f; cat copy$f > $LOCAL/copy']):
        descriptor, pages = map_new(str(number), len(expected))
        os.fsync(descriptor)
        pages[5 << 20:(5 << 20) + 6] = b'result'
        sh(f'f={number}; {copy}')
        same(get(local('copy')), expected)


@check
def a_mapping_that_overwrites_stored_bytes_replaces_the_file():
    """No call could report a refusal."""
    put('f', b'content')
    with open('f', 'r+b') as file, mmap.mmap(file.fileno(), 0) as pages:
        pages[:1] = b'C'
    both('f', b'Content')
    restorable('f', b'content')


@check_with_edit('on')
def an_unlock_shows_what_a_mapping_has_written():
    put('f', b'content')
    with open('f', 'r+b') as file, mmap.mmap(file.fileno(), 0) as pages:
        fcntl.flock(file, fcntl.LOCK_EX)
        pages[:1] = b'C'
        fcntl.flock(file, fcntl.LOCK_UN)
        same(get(there('f')), b'Content')
