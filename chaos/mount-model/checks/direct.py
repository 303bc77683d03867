"""Large writes with O_DIRECT. The kernel splits them into parts of 1 MiB, which have to stay in order."""
import ctypes
import mmap
import os
import struct

from calls import unique_bytes
from .tools import both, check_in_both_modes, same

WRITE_BYTES = 8 << 20
# The numbers of io_setup, io_submit, io_getevents and io_destroy. The C library has no functions for them.
AIO_CALLS = {'x86_64': (206, 209, 208, 207), 'aarch64': (0, 2, 4, 1)}
IOCB_CMD_PWRITE = 1


def system_call(*arguments):
    result = ctypes.CDLL(None, use_errno=True).syscall(*map(ctypes.c_long, arguments))
    assert result >= 0, os.strerror(ctypes.get_errno())
    return result


def write_with_aio(descriptor, buffer, offset):
    """Like `os.pwrite`, through io_submit(2). A failure is a negative errno."""
    setup, submit, get_events, destroy = AIO_CALLS[os.uname().machine]
    start = ctypes.addressof(ctypes.c_char.from_buffer(buffer))
    fields = struct.pack('16xH2xIQQq16x', IOCB_CMD_PWRITE, descriptor, start, len(buffer), offset)
    request = ctypes.create_string_buffer(fields)
    requests = ctypes.c_void_p(ctypes.addressof(request))
    context, event = ctypes.c_long(), (ctypes.c_int64 * 4)()
    system_call(setup, 1, ctypes.addressof(context))
    same(system_call(submit, context.value, 1, ctypes.addressof(requests)), 1)
    same(system_call(get_events, context.value, 1, 1, ctypes.addressof(event), 0), 1)
    system_call(destroy, context.value)
    return event[2]


def grow_file(write):
    """Creates a file, continues it at its size, and appends to it. An append ignores the offset of each part."""
    content = b''
    buffer = mmap.mmap(-1, WRITE_BYTES)  # O_DIRECT needs aligned memory
    for flags in os.O_CREAT, 0, os.O_APPEND, os.O_APPEND:
        buffer[:] = unique_bytes(len(content), WRITE_BYTES)
        descriptor = os.open('f', os.O_WRONLY | os.O_DIRECT | flags, 0o644)
        same(write(descriptor, buffer, len(content)), WRITE_BYTES)
        os.close(descriptor)
        content += buffer[:]
    both('f', content)


@check_in_both_modes
def large_synchronous_writes_stay_in_order():
    grow_file(os.pwrite)


@check_in_both_modes
def large_asynchronous_writes_stay_in_order():
    grow_file(write_with_aio)
