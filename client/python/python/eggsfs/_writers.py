"""Files being written: `FileWriter`, and above it layers for compression and text.

**Invariant:** a file becomes visible whole or not at all. After a failed write, `close` raises.

**Invariant:** only the outermost layer decides about a file that the program drops. The garbage
collector finalizes a cycle in any order, and an inner layer lacks the bytes of the outer ones.
"""

from __future__ import annotations

import contextlib
import functools
import io
import os
import tempfile
import threading
import warnings
import zlib
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

from ._readers import check_open, seek_target

if TYPE_CHECKING:
    from typing_extensions import Buffer

    from ._filesystem import FileSystem

#: Bytes that move between the cluster and a spool file at once.
COPY_BYTES = 8 << 20


class _WriterLayer:
    """What all layers do at the end of a `with` block, and when the program drops them."""

    if TYPE_CHECKING:

        @property
        def closed(self) -> bool: ...
        @property
        def name(self) -> Any: ...
        def close(self) -> None: ...
        def discard(self) -> None: ...

    #: The innermost layer's choice for a dropped file: publish it, or discard it with a warning.
    _closes_when_dropped = False
    #: The process whose finalizer decides. None for inner layers, and until `__init__` succeeds.
    _owner: int | None = None

    @contextlib.contextmanager
    def _wrap(self, below: _WriterLayer) -> Iterator[None]:
        """Makes this the outermost layer, if the block succeeds in setting it up."""
        with below._discard_on_error():
            yield
        self._closes_when_dropped = below._closes_when_dropped
        self._owner, below._owner = below._owner, None

    @contextlib.contextmanager
    def _discard_on_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            self.discard()
            raise

    def __exit__(self, kind: type[BaseException] | None, *_details: object) -> None:
        if kind is None:
            self.close()
        else:
            self.discard()

    def __del__(self) -> None:
        if self._owner != os.getpid() or self.closed:
            return
        if self._closes_when_dropped:
            self.close()
        else:
            self.discard()
            # Python hides a ResourceWarning by default.
            warnings.warn(f"{self.name} was not closed, so it was not written", RuntimeWarning, stacklevel=2)

    def __reduce_ex__(self, _protocol: object) -> Any:
        raise TypeError("cannot pickle a file being written: send its path, and open it in the worker")


class FileWriter(_WriterLayer, io.BufferedIOBase):
    """A file being written. `close` makes it visible; `discard` gives it up; `flush` does neither.

    Bytes stream to the cluster while the program writes at the end. The first write elsewhere, or
    `truncate`, moves the whole file into a spool file in TMPDIR, which `close` uploads.

    In mode `a` each write goes to the end, and `read` and `truncate` raise UnsupportedOperation.
    Positions there do not count what other writers append meanwhile.

    `write` and `close` raise the errors that `FileSystem` lists, and `close` raises FileExistsError in mode x.
    To retry, open the file again and write all of it. In mode `a`, that may append some bytes twice.
    """

    def __init__(self, fs: FileSystem, name: str, mode: str, permissions: int | None = None) -> None:
        super().__init__()
        self._name = name
        self.mode = mode
        self._create = functools.partial(fs._native.create, os.fsencode(name), mode[0], permissions)
        self._native = self._create()
        self._position = self._size = self._native.size()
        #: A descriptor, because the garbage collector may close a file object before this one.
        self._spool: int | None = None
        #: The offset of the first byte that `close` uploads from the spool file.
        self._spool_start = 0
        self._lock = threading.RLock()
        self._owner = os.getpid()

    @property
    def name(self) -> str:
        return self._name

    def readable(self) -> bool:
        return self.mode != "ab"

    def writable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def tell(self) -> int:
        check_open(self)
        return self._position

    def seek(self, offset: int, whence: int = os.SEEK_SET, /) -> int:
        check_open(self)
        with self._lock:
            self._position = seek_target(offset, whence, position=self._position, size=self._size)
            return self._position

    def write(self, data: Buffer, /) -> int:
        check_open(self)
        with self._lock:
            if self.mode == "ab":
                self._position = self._size
            if self._spool is None and self._position == self._size:
                count = self._native.append(data)
            elif count := (view := memoryview(data)).nbytes:
                with self._change_spool() as spool:
                    _write_all(spool, view, self._position)
            else:
                return 0
            self._position += count
            self._size = max(self._size, self._position)
            return count

    def truncate(self, size: int | None = None, /) -> int:
        check_open(self)
        with self._lock:
            size = self._position if size is None else seek_target(size, os.SEEK_SET, position=0, size=0)
            if size != self._size:
                self._refuse_in_append_mode("truncate")
                with self._change_spool() as spool:
                    os.ftruncate(spool, size)
                self._size = size
            return size

    def readinto(self, buffer: Buffer, /) -> int:
        check_open(self)
        self._refuse_in_append_mode("read")
        with self._lock:
            if self._spool is None:
                count = self._native.read_into(self._position, buffer)
            else:
                count = _read_all(self._spool, memoryview(buffer), self._position)
            self._position += count
            return count

    def read(self, size: int | None = -1, /) -> bytes:
        with self._lock:
            rest = max(0, self._size - self._position)
            data = bytearray(rest if size is None or size < 0 else min(size, rest))
            self.readinto(data)
            return bytes(data)

    read1 = read

    def close(self) -> None:
        """Stores what is left and makes the file visible to all clients."""
        with self._lock:
            if not self.closed:
                super().close()
                self._publish()

    def discard(self) -> None:
        """Closes the file without making it visible. Has no effect on a published file."""
        super().close()
        self._release()

    def _publish(self) -> None:
        try:
            if self._spool is not None:
                for offset in range(self._spool_start, self._size, COPY_BYTES):
                    self._native.append(os.pread(self._spool, COPY_BYTES, offset))
            self._native.publish()
        finally:
            self._release()

    def _release(self) -> None:
        """Frees the native writer and the spool file. All later writes, and publishing, raise."""
        self._native.discard()
        spool, self._spool = self._spool, None
        if spool is not None:
            os.close(spool)

    @contextlib.contextmanager
    def _change_spool(self) -> Iterator[int]:
        """Yields the spool file, which it makes at the first call."""
        self._native.size()  # raises after a failed write, and in a forked process
        try:
            if self._spool is None:
                self._spool = make_spool()
                piece = memoryview(bytearray(min(self._size, COPY_BYTES)))
                for offset in range(0, self._size, COPY_BYTES):
                    _write_all(self._spool, piece[: self._native.read_into(offset, piece)], offset)
                self._native.discard()
                self._native = self._create()
            yield self._spool
        except BaseException as error:
            self._release()
            error.add_note(f"{self.name} needs a spool file in TMPDIR, because it is not written in order")
            raise

    def _refuse_in_append_mode(self, operation: str) -> None:
        if self.mode == "ab":
            raise io.UnsupportedOperation(f"cannot {operation} a file in mode 'a'")


class CompressedWriter(_WriterLayer, io.BufferedIOBase):
    """Compresses into a file, and closes that too. Python's compressors leave it open."""

    def __init__(self, file: FileWriter, make_compressor: Callable[[FileWriter], Any]) -> None:
        super().__init__()
        self._file = file
        self.mode = file.mode
        self._position = 0
        with self._wrap(file):
            self._compressor = make_compressor(file)

    @property
    def name(self) -> str:
        return self._file.name

    def writable(self) -> bool:
        return True

    def seekable(self) -> bool:
        """Says yes, as `gzip.GzipFile` does. Only then does UTF-16 text get its byte order mark."""
        return True

    def tell(self) -> int:
        """Returns the number of bytes written through this object, before compression."""
        return self._position

    def write(self, data: Buffer, /) -> int:
        check_open(self)
        count = memoryview(data).nbytes
        self._compressor.write(data)
        self._position += count
        return count

    def close(self) -> None:
        if not self.closed:
            super().close()
            with self._discard_on_error():
                self._compressor.close()
            self._file.close()

    def discard(self) -> None:
        """Closes the file without making it visible."""
        super().close()
        self._file.discard()
        # The last bytes meet a closed file. Zip needs one call for the member, one for the archive.
        for _ in range(2):
            with contextlib.suppress(ValueError):
                self._compressor.close()


class GzipStream:
    """Replaces `gzip.GzipFile`, which in Python 3.12 loses its last bytes in a garbage cycle."""

    def __init__(self, file: FileWriter) -> None:
        self._file = file
        self._deflate = zlib.compressobj(zlib.Z_BEST_COMPRESSION, wbits=16 + zlib.MAX_WBITS)  # 16: gzip

    def write(self, data: Buffer) -> None:
        self._file.write(self._deflate.compress(data))

    def close(self) -> None:
        check_open(self._file)
        self._file.write(self._deflate.flush())


class TextWriter(_WriterLayer, io.TextIOWrapper):
    """Text that is written to a file."""

    def __init__(
        self,
        below: FileWriter | CompressedWriter,
        encoding: str | None = None,
        errors: str | None = None,
        newline: str | None = None,
    ) -> None:
        self._below = below
        with self._wrap(below):
            # In a garbage cycle, a compressor may end its stream before this layer flushes.
            write_through = isinstance(below, CompressedWriter)
            io.TextIOWrapper.__init__(self, below, encoding, errors, newline, write_through=write_through)

    @property
    def name(self) -> str:
        return self._below.name

    def detach(self) -> Any:
        below = super().detach()
        self._below._owner, self._owner = self._owner, None
        return below

    def discard(self) -> None:
        """Closes the file without making it visible."""
        self._below.discard()


def make_spool() -> int:
    """Returns the descriptor of a new, unnamed file in TMPDIR."""
    with tempfile.TemporaryFile(prefix="eggsfs-") as file:
        return os.dup(file.fileno())


def _write_all(descriptor: int, data: memoryview, offset: int) -> None:
    """Repeats `pwrite`, which stops at 2 GiB or on a full disk."""
    rest = data.cast("B")
    while rest:
        count = os.pwrite(descriptor, rest, offset)
        rest, offset = rest[count:], offset + count


def _read_all(descriptor: int, into: memoryview, offset: int) -> int:
    """Repeats `preadv` until the memory is full or the file ends. Returns the number of bytes."""
    total = 0
    while total < into.nbytes and (count := os.preadv(descriptor, [into.cast("B")[total:]], offset + total)):
        total += count
    return total
