"""`handle.py make PATH` prints the handle of a file. `handle.py read HANDLE` prints that file. Both work in the current mount."""
import ctypes
import os
import sys

HANDLE_BYTES_MAX = 128
libc, mount = ctypes.CDLL(None, use_errno=True), os.open('.', os.O_RDONLY)


def check(result):
    assert result >= 0, os.strerror(ctypes.get_errno())
    return result


match sys.argv[1:]:
    case 'make', path:
        # A `struct file_handle` begins with its capacity and its type.
        handle = ctypes.create_string_buffer(HANDLE_BYTES_MAX.to_bytes(4, sys.byteorder), 8 + HANDLE_BYTES_MAX)
        check(libc.name_to_handle_at(mount, os.fsencode(path), handle, ctypes.byref(ctypes.c_int()), 0))
        print(handle.raw.hex())
    case 'read', handle:
        with open(check(libc.open_by_handle_at(mount, bytes.fromhex(handle), os.O_RDONLY))) as file:
            print(file.read(), end='')
    case _:
        sys.exit(__doc__)
