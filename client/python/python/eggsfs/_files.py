"""Open files, as Python programs know them.

A file being written becomes visible, whole, when it is closed. It never was if an exception leaves its `with` block, or if it is
forgotten without being closed.
"""

from __future__ import annotations

import io
import os
import warnings
from types import TracebackType
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from typing_extensions import Buffer

    from . import _native

#: Bytes that a reader asks for at least. A read of more goes straight into the memory of the caller.
BUFFER_BYTES = 128 << 10


class RawReader(io.RawIOBase):
    """A file open for reading: each read is a request."""

    def __init__(self, native: _native.Reader, name: str) -> None:
        super().__init__()
        self.native = native
        self.name = name
        self.mode = "rb"
        self._position = 0

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def readinto(self, buffer: Buffer) -> int:
        self._check_open()
        count = self.native.read_into(self._position, buffer)
        self._position += count
        return count

    def readall(self) -> bytes:
        self._check_open()
        whole = bytearray(max(0, self.native.size - self._position))
        del whole[self.readinto(whole) :]
        return bytes(whole)

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        self._check_open()
        if whence not in (os.SEEK_SET, os.SEEK_CUR, os.SEEK_END):
            raise ValueError(f"invalid whence ({whence}, should be 0, 1 or 2)")
        start = (0, self._position, self.native.size)[whence]
        if start + offset < 0:
            raise ValueError(f"negative seek position {start + offset}")
        self._position = start + offset
        return self._position

    def tell(self) -> int:
        self._check_open()
        return self._position

    def _check_open(self) -> None:
        if self.closed:
            raise ValueError("I/O operation on closed file")


class FileReader(io.BufferedReader):
    """A file open for reading, with a buffer. It keeps the bytes that the file had when it was opened."""

    raw: RawReader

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
        if size is None or size < 0:
            size = max(0, self.size - self.tell())
        return super().read(size)


class FileWriter(io.BufferedIOBase):
    """A file being written. `close` makes it visible; `discard` gives it up."""

    def __init__(self, native: _native.Writer, name: str, mode: str) -> None:
        super().__init__()
        self._native = native
        self.name = name
        self.mode = mode
        self._position = 0

    def writable(self) -> bool:
        return True

    def write(self, data: Buffer, /) -> int:
        if self.closed:
            raise ValueError("I/O operation on closed file")
        count = self._native.append(data)
        self._position += count
        return count

    def tell(self) -> int:
        """Bytes written through this object."""
        return self._position

    def close(self) -> None:
        """Stores what is left and makes the file visible for everybody."""
        if self.closed:
            return
        try:
            self._native.publish()
        finally:
            super().close()

    def discard(self) -> None:
        """Closes the file without making it visible. Nothing is left of it."""
        if not self.closed:
            self._native.discard()
            super().close()

    def detach(self) -> _native.Writer:  # type: ignore[override]
        """Closes this object and returns the file below, which goes on."""
        super().close()
        return self._native

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if kind is None:
            self.close()
        else:
            self.discard()

    def __del__(self) -> None:
        _forget(self)


class TextWriter(io.TextIOWrapper):
    """Text that is written to a file. An exception in its `with` block gives up the file below, too."""

    def discard(self) -> None:
        """Closes the file without making it visible. Nothing is left of it."""
        self.buffer.discard()  # type: ignore[attr-defined]

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if kind is None:
            self.close()
        else:
            self.discard()

    def __del__(self) -> None:
        _forget(self)


def _forget(file: Any) -> None:
    """Gives up a file that nobody closed: perhaps an exception came between."""
    try:
        is_open = not file.closed
    except (AttributeError, ValueError):  # it was never quite made, or was detached
        return
    if is_open:
        file.discard()
        warnings.warn(f"{file.name} was not closed, so it was not written", ResourceWarning, stacklevel=3)
