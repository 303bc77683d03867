"""Files open for reading.

**Invariant:** a reader and all its pickled copies return the bytes that the file had at `open`.
"""

from __future__ import annotations

import copy
import io
import operator
import os
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from typing_extensions import Buffer

    from . import _native
    from ._filesystem import FileSystem

#: Bytes that a reader asks for at least. A read of more goes straight into the memory of the caller.
BUFFER_BYTES = 128 << 10


class _PickledWithPosition:
    """A reader whose pickle has the position as its state.

    Readers define `__reduce_ex__`, because that of `io` in Python 3.12 refuses to pickle.
    """

    def __setstate__(self: Any, position: int) -> None:
        self.seek(position)

    def __copy__(self) -> Any:
        """A shallow copy would share the position of the layer below."""
        return copy.deepcopy(self)


class RawReader(_PickledWithPosition, io.RawIOBase):
    """A file open for reading: each read is a request.

    A pickle holds the connection, the version of the file and the position, but no content.
    The copy raises OSError on reads once the collector has erased that version.
    """

    def __init__(self, fs: FileSystem, native: _native.Reader, name: str) -> None:
        super().__init__()
        self._fs = fs
        self.native = native
        self.name = name
        self.mode = "rb"
        self._position = 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def readinto(self, buffer: Buffer) -> int:
        check_open(self)
        count = self.native.read_into(self._position, buffer)
        self._position += count
        return count

    def readall(self) -> bytes:
        check_open(self)
        whole = bytearray(max(0, self.native.size - self._position))
        del whole[self.readinto(whole) :]
        return bytes(whole)

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        check_open(self)
        self._position = seek_target(offset, whence, position=self._position, size=self.native.size)
        return self._position

    def tell(self) -> int:
        check_open(self)
        return self._position

    def __reduce_ex__(self, _protocol: object) -> Any:
        content = (self.native.inode, self.native.version, self.native.size)
        return _reopen, (self._fs, self.name, content), self.tell()


class FileReader(_PickledWithPosition, io.BufferedReader):
    """A file open for reading, with a buffer. It keeps the bytes that the file had when it was opened."""

    raw: RawReader

    def __init__(self, raw: RawReader, buffer_size: int = BUFFER_BYTES) -> None:
        super().__init__(raw, buffer_size)
        self._buffer_size = buffer_size

    @property
    def size(self) -> int:
        """Bytes of the file."""
        return self.raw.native.size

    @property
    def inode(self) -> int:
        """The number that `stat` has as `st_ino`."""
        return self.raw.native.inode

    def read(self, size: int | None = -1, /) -> bytes:
        # With a known length, Python reads into the memory of the result; without, it joins pieces.
        # It allocates that length first, so a length beyond the end has to be cut.
        if size is None or not 0 <= size <= BUFFER_BYTES:
            rest = max(0, self.size - self.tell())
            size = rest if size is None or size < 0 else min(size, rest)
        return super().read(size)

    def __reduce_ex__(self, _protocol: object) -> Any:
        return FileReader, (self.raw, self._buffer_size), self.tell()


class TextReader(_PickledWithPosition, io.TextIOWrapper):
    """Text that is read from a file. Like `tell`, pickling raises OSError in a `for` loop."""

    def __init__(self, buffer: Any, encoding: str | None = None, errors: str | None = None, newline: str | None = None) -> None:
        super().__init__(buffer, encoding, errors, newline)
        self._newline = newline

    def __reduce_ex__(self, _protocol: object) -> Any:
        return TextReader, (self.buffer, self.encoding, self.errors, self._newline), self.tell()


def _reopen(fs: FileSystem, name: str, content: tuple[int, int, int]) -> RawReader:
    return RawReader(fs, fs._native.reopen(os.fsencode(name), *content), name)


def check_open(file: io.IOBase) -> None:
    """Raises ValueError if the file is closed."""
    if file.closed:
        raise ValueError("I/O operation on closed file")


def seek_target(offset: int, whence: int, *, position: int, size: int) -> int:
    """Returns the position after a `seek`. Raises ValueError if it is before the first byte."""
    if whence not in (os.SEEK_SET, os.SEEK_CUR, os.SEEK_END):
        raise ValueError(f"invalid whence ({whence}, should be 0, 1 or 2)")
    target = (0, position, size)[whence] + operator.index(offset)
    if target < 0:
        raise ValueError(f"negative seek position {target}")
    return target
