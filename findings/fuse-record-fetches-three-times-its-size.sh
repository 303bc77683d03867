#!/bin/sh
# A FUSE file system that allows requests of 1 MiB is asked for 3 MiB when a program reads 1 MiB at a random place that is not aligned
# to a page. The kernel's readahead is 128 KiB all the while. Such a read has one page more than a request, and the kernel takes it for
# the start of a stream. Its readahead then has the size of a request, whatever read_ahead_kb says.
#
# Seen with Linux 7.3: an aligned read asked for 1024 KiB, and an unaligned one for 3068 KiB. Needs root, /dev/fuse and python3.
set -eu
work=$(mktemp -d)
trap 'umount -q "$work" || true; rmdir "$work"' EXIT

python3 - "$work" <<'PYTHON'
import ctypes, errno, os, struct, sys, threading, time
LOOKUP, FORGET, GETATTR, OPEN, READ, INIT, ASYNC_READ, MAX_PAGES, MIB = 1, 2, 3, 14, 15, 26, 1, 1 << 22, 1 << 20
libc, point = ctypes.CDLL(None, use_errno=True), sys.argv[1]
device = os.open('/dev/fuse', os.O_RDWR)
options = f'fd={device},rootmode=40000,user_id=0,group_id=0'
assert libc.mount(b'finding', point.encode(), b'fuse', 0, options.encode()) == 0
asked = []

def attributes(node):
    return struct.pack('6Q10I', node, 1 << 30, 0, 0, 0, 0, 0, 0, 0, 0o40755 if node == 1 else 0o100644, 1, 0, 0, 0, 4096, 0)

def serve():
    while True:
        request = os.read(device, 2 * MIB)
        _, opcode, unique, node = struct.unpack_from('IIQQ', request)
        if opcode == READ:
            asked.append(struct.unpack_from('I', request, 56)[0])
        body = {
            INIT: struct.pack('4I2H2I2HI28x', 7, 38, 128 << 10, ASYNC_READ | MAX_PAGES, 0, 0, MIB, 0, 256, 0, 0),
            LOOKUP: struct.pack('4Q2I', 2, 0, 60, 60, 0, 0) + attributes(2),
            GETATTR: struct.pack('Q2I', 60, 0, 0) + attributes(node),
            OPEN: bytes(16),
            READ: bytes(asked[-1] if asked else 0),
        }.get(opcode)
        if opcode != FORGET:
            os.write(device, struct.pack('IiQ', 16 + len(body or b''), 0 if body else -errno.ENOSYS, unique) + (body or b''))

def read_record(offset):
    asked.clear()
    assert len(os.pread(file, MIB, offset)) == MIB
    time.sleep(1)  # for the requests that nobody waits for
    return sum(asked) >> 10

threading.Thread(target=serve, daemon=True).start()
file = os.open(f'{point}/file', os.O_RDONLY)
aligned, unaligned = read_record(100 * MIB), read_record(200 * MIB + 5000)
os.close(file)
print(f'Linux {os.uname().release}: an aligned read asks for {aligned} KiB, and an unaligned one for {unaligned} KiB')
assert aligned == 1024 and unaligned > 2900
PYTHON
