#!/bin/sh
# On a FUSE mount, syncfs(2) and sync(2) return success without asking the file system, so what it keeps in memory stays there. fuser 0.23
# has FUSE_HAS_SYNCFS to change that, but the flag belongs to version 7.47 of the protocol. An older kernel ignores it without an error.
#
# Seen with Linux 7.3: it spoke version 7.46, did not offer the flag to root, and sent no FUSE_SYNCFS to a file system that asked for it.
# Needs root, /dev/fuse and python3.
set -eu
work=$(mktemp -d)
trap 'umount -q "$work" || true; rmdir "$work"' EXIT

python3 - "$work" <<'PYTHON'
import ctypes, errno, os, struct, sys, threading
INIT, SYNCFS, INIT_EXT, HAS_SYNCFS = 26, 50, 1 << 30, 1 << 44
libc, point = ctypes.CDLL(None, use_errno=True), sys.argv[1]
device = os.open('/dev/fuse', os.O_RDWR)
options = f'fd={device},rootmode=40000,user_id=0,group_id=0'
assert libc.mount(b'finding', point.encode(), b'fuse', 0, options.encode()) == 0
opcodes = []

def serve():
    while True:
        request = os.read(device, 1 << 20)
        _, opcode, unique = struct.unpack_from('IIQ', request)
        opcodes.append(opcode)
        error, body = errno.EIO if opcode == SYNCFS else errno.ENOSYS, b''
        if opcode == INIT:
            major, minor, _, _, upper_flags = struct.unpack_from('5I', request, 40)
            print(f'version {major}.{minor}; FUSE_HAS_SYNCFS is offered: {bool(upper_flags << 32 & HAS_SYNCFS)}')
            error, body = 0, struct.pack('4I2H2I2HI28x', 7, 47, 0, INIT_EXT, 0, 0, 4096, 0, 0, 0, HAS_SYNCFS >> 32)
        os.write(device, struct.pack('IiQ', 16 + len(body), -error, unique) + body)

threading.Thread(target=serve, daemon=True).start()
root = os.open(point, os.O_RDONLY)
result = libc.syncfs(root)
libc.sync()
os.close(root)
print(f'syncfs returns {result}, and {opcodes.count(SYNCFS)} FUSE_SYNCFS arrive')
assert result == 0 and SYNCFS not in opcodes
PYTHON
