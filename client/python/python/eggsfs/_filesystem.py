"""A cluster, with the operations that `os` has for the local file system."""

from __future__ import annotations

import functools
import os
import stat
from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Literal, TypeAlias, overload

from . import _native
from ._readers import BUFFER_BYTES, FileReader, RawReader, TextReader
from ._snapshots import Snapshot, to_snapshot
from ._writers import FileWriter, TextWriter

if TYPE_CHECKING:
    from typing_extensions import Buffer

StrPath: TypeAlias = "str | os.PathLike[str]"

DEFAULT_REGISTRY = "127.0.0.1:10001"


def connect(
    registry: str | None = None,
    secret_file: StrPath | None = None,
    *,
    timeout: float = 30,
    cache: StrPath | None = None,
    cache_size: int | None = None,
    memory: int | None = None,
) -> FileSystem:
    """Connects to a cluster.

    registry: addresses, `host:port`, separated by commas. By default those in EGGS_REGISTRY, or 127.0.0.1:10001.
    secret_file: the file with the client secret. By default that in EGGS_SECRET_FILE, or the one that `eggsrun` wrote to
        ~/.config/eggsfs.
    timeout: seconds without progress after which a request raises TimeoutError.
    cache: a local directory that keeps what was read. Processes of one user share it, also with mounts. By default
        that in EGGS_CACHE, or none.
    cache_size: its bytes, 16 MiB to 16 TiB. By default it keeps its size, and a new one gets 10 GiB.
    memory: bytes for the content that is read ahead or not stored yet, at least 128 MiB. By default an eighth of the
        memory of the host or cgroup, up to 4 GiB. Writers keep the rest in EGGS_SPOOL_DIR, or in /var/tmp.

    Raises socket.gaierror for an unknown host.
    Raises TimeoutError if the registry does not answer, FileNotFoundError without a secret, PermissionError if the
    credential is refused or other users can read its file, and ValueError for a malformed address or secret.
    """
    return FileSystem(registry, secret_file, timeout=timeout, cache=cache, cache_size=cache_size, memory=memory)


class DirEntry:
    """What a directory holds: a name with its attributes, which cost no further request."""

    __slots__ = ("_status", "name", "path", "version")

    def __init__(self, directory: str, name: str, status: _native.Status) -> None:
        self.name = name
        self.path = os.path.join(directory, name)
        self._status = _stat_result(status)
        self.version = status[-1]
        """The version of the content. Files with the same version and size have the same bytes."""

    def stat(self) -> os.stat_result:
        """The attributes when the directory was listed. Those of a symlink are its own."""
        return self._status

    def is_dir(self) -> bool:
        return stat.S_ISDIR(self._status.st_mode)

    def is_file(self) -> bool:
        return stat.S_ISREG(self._status.st_mode)

    def is_symlink(self) -> bool:
        return stat.S_ISLNK(self._status.st_mode)

    def __repr__(self) -> str:
        return f"<DirEntry {self.name!r}>"


class FileSystem:
    """The files of a cluster. May be used by many threads, after a fork, and pickled.

    A pickle holds the path of the secret, never the secret. A host without that file uses its own
    default, as `connect` does.

    Each method names its own errors. These are common to all:

    - FileNotFoundError, NotADirectoryError: the path cannot be resolved.
    - PermissionError: the identity lacks the right, or its credential has expired or was revoked.
    - OSError with ENOSPC or EDQUOT: the cluster or a quota has no room for a change.
    - OSError with EROFS: the path of a change is in a snapshot.
    - TimeoutError: the cluster did not answer. A change may have happened, or may still happen.

    Retrying a method that only reads is always safe. The others say what a retry after TimeoutError does.
    """

    def __init__(
        self,
        registry: str | None = None,
        secret_file: StrPath | None = None,
        *,
        timeout: float = 30,
        cache: StrPath | None = None,
        cache_size: int | None = None,
        memory: int | None = None,
    ) -> None:
        self.registry = registry or os.environ.get("EGGS_REGISTRY") or DEFAULT_REGISTRY
        secret = secret_file or os.environ.get("EGGS_SECRET_FILE")
        self.secret_file = None if secret is None else os.path.abspath(secret)
        self.timeout, self.memory = timeout, memory
        cache = cache or os.environ.get("EGGS_CACHE")
        self.cache, self.cache_size = os.path.abspath(cache) if cache else None, cache_size
        self._native = _native.Session(self.registry, self.secret_file, timeout, self.cache, cache_size, memory)

    def __reduce__(self) -> Any:
        return _reconnect, (self.registry, self.secret_file, self.timeout, self.cache, self.cache_size, self.memory)

    def __repr__(self) -> str:
        return f"<eggsfs.FileSystem at {self.registry}>"

    @overload
    def open(self, path: StrPath, mode: Literal["rb"], buffering: int = -1) -> FileReader: ...

    @overload
    def open(
        self, path: StrPath, mode: Literal["wb", "xb", "ab", "w+b", "x+b"], buffering: int = -1, *, permissions: int | None = None
    ) -> FileWriter: ...

    @overload
    def open(
        self,
        path: StrPath,
        mode: str = "r",
        buffering: int = -1,
        encoding: str | None = None,
        errors: str | None = None,
        newline: str | None = None,
        *,
        permissions: int | None = None,
    ) -> Any: ...

    def open(
        self,
        path: StrPath,
        mode: str = "r",
        buffering: int = -1,
        encoding: str | None = None,
        errors: str | None = None,
        newline: str | None = None,
        *,
        permissions: int | None = None,
    ) -> Any:
        """Opens a file like the built-in `open`. The modes are r, w, w+, x, x+ and a, with b or t.

        What is written becomes visible, whole, when the file is closed: see `FileWriter`.
        `a` appends in one piece then, also beside other writers, and earlier after each 16 MiB.
        buffering: size of the read buffer in bytes; 0 for none.
        permissions: of a new file. By default those of the default ACL of its directory, or else 644.

        Raises IsADirectoryError, FileExistsError in mode x, and ValueError for an unknown mode. A retry is safe.
        """
        kind, is_binary = parse_mode(mode), "b" in mode
        if is_binary and (encoding or errors or newline):
            raise ValueError("binary mode does not take encoding, errors or newline")
        name = os.fspath(path)
        if kind != "r":
            writer = FileWriter(self, name, kind + "b", permissions)
            return writer if is_binary else TextWriter(writer, encoding, errors, newline)
        raw = RawReader(self, self._native.open(os.fsencode(name)), name)
        if buffering == 0:
            if not is_binary:
                raise ValueError("text mode cannot be unbuffered: use mode 'rb', or omit buffering=0")
            return raw
        reader = FileReader(raw, buffering if buffering > 1 else BUFFER_BYTES)
        return reader if is_binary else TextReader(reader, encoding, errors, newline)

    def read_many(
        self,
        ranges: Iterable[tuple[StrPath | FileReader, int, int]],
        out: Buffer | Sequence[Buffer] | None = None,
    ) -> list[memoryview]:
        """Reads many ranges at once: (path or open file, offset, length). Returns the bytes of each, without a copy.

        out: the memory that is filled, range after range: one buffer, such as a numpy array, or several, none of which may end
            within a range. Without it, the call allocates the memory.
        A range is shorter than asked for only where its file ends. Open files save a request for each path.

        Raises ValueError if the buffers are too small, read-only or overlap, and OSError with EIO for unreadable data.
        """
        wanted = list(ranges)
        paths = list(dict.fromkeys(os.fsencode(file) for file, _, _ in wanted if not isinstance(file, FileReader)))
        opened: dict[bytes, _native.Reader] = dict(zip(paths, self._native.open_many(paths), strict=True))
        asked = [
            (file.raw.native if isinstance(file, FileReader) else opened[os.fsencode(file)], offset, length)
            for file, offset, length in wanted
        ]
        if out is None:
            asked = [(file, offset, min(length, max(0, file.size - offset))) for file, offset, length in asked]
            out = bytearray(sum(length for _, _, length in asked))
        buffers: list[Any] = list(out) if isinstance(out, (list, tuple)) else [out]
        counts = self._native.read_many(asked, buffers)
        return _views(buffers, [length for _, _, length in asked], counts)

    def stat(self, path: StrPath, *, follow_symlinks: bool = True) -> os.stat_result:
        """The attributes of a file or directory."""
        return _stat_result(self._native.stat(os.fsencode(path), follow_symlinks))

    def entry(self, path: StrPath, *, follow_symlinks: bool = True) -> DirEntry:
        """The attributes of a file or directory, with the version of its content."""
        return DirEntry(*os.path.split(path), self._native.stat(os.fsencode(path), follow_symlinks))

    def exists(self, path: StrPath) -> bool:
        """Whether a path exists."""
        return self._mode(path) != 0

    def isfile(self, path: StrPath) -> bool:
        """Whether a path refers to a file."""
        return stat.S_ISREG(self._mode(path))

    def isdir(self, path: StrPath) -> bool:
        """Whether a path refers to a directory."""
        return stat.S_ISDIR(self._mode(path))

    def _mode(self, path: StrPath) -> int:
        try:
            return self.stat(path).st_mode
        except (FileNotFoundError, NotADirectoryError):
            return 0

    def scandir(self, path: StrPath = "/") -> Iterator[DirEntry]:
        """The entries of a directory with their attributes, page by page."""
        directory = os.fspath(path)
        for name, status in self._native.scan(os.fsencode(directory)):
            yield DirEntry(directory, os.fsdecode(name), status)

    def listdir(self, path: StrPath = "/") -> list[str]:
        """The names in a directory, in no order."""
        return [os.fsdecode(name) for name, _ in self._native.scan(os.fsencode(path))]

    def walk(self, top: StrPath = "/") -> Iterator[tuple[str, list[str], list[str]]]:
        """Each directory below `top`, itself first: (path, names of directories, names of all else), like `os.walk`."""
        directories: list[str] = []
        others: list[str] = []
        for entry in self.scandir(top):
            (directories if entry.is_dir() else others).append(entry.name)
        yield os.fspath(top), directories, others
        for name in directories:
            yield from self.walk(os.path.join(top, name))

    def mkdir(self, path: StrPath, mode: int | None = None) -> None:
        """Makes a directory. Its parent must exist.

        Raises FileExistsError if the name is taken. A retry is safe, but raises it if the first attempt succeeded.
        """
        self._native.make_directory(os.fsencode(path), mode)

    def makedirs(self, path: StrPath, mode: int | None = None, exist_ok: bool = False) -> None:
        """Makes a directory and its missing parents. Raises FileExistsError like `os.makedirs`. A retry is safe."""
        try:
            self.mkdir(path, mode)
        except FileNotFoundError:
            above = os.path.dirname(os.fspath(path).rstrip("/"))
            if not above:
                raise
            self.makedirs(above, mode, exist_ok=True)
            self.makedirs(path, mode, exist_ok)
        except FileExistsError:
            if not exist_ok or not self.isdir(path):
                raise

    def remove(self, path: StrPath) -> None:
        """Deletes a file or symlink. `eggscli undelete` restores it.

        Raises IsADirectoryError. A retry may delete a newer file of this name.
        """
        self._native.remove_file(os.fsencode(path))

    def rmdir(self, path: StrPath) -> None:
        """Removes an empty directory. Raises OSError with ENOTEMPTY if it has entries. A retry is safe."""
        self._native.remove_directory(os.fsencode(path))

    def rmtree(self, path: StrPath) -> None:
        """Removes a directory and all that is in it, many entries at a time.

        Raises OSError with ENOTEMPTY if another client adds entries meanwhile. A retry removes what is left.
        """
        self._native.remove_tree(os.fsencode(path))

    def rename(self, source: StrPath, target: StrPath) -> None:
        """Renames a file or directory atomically.

        Raises FileExistsError if the target exists. A retry is safe, but fails if the first attempt succeeded.
        """
        self._native.rename(os.fsencode(source), os.fsencode(target), False)

    def replace(self, source: StrPath, target: StrPath) -> None:
        """Renames a file atomically, and replaces a file at the target.

        Raises IsADirectoryError if the target is a directory. A retry raises FileNotFoundError if the first attempt succeeded.
        """
        self._native.rename(os.fsencode(source), os.fsencode(target), True)

    def copy(self, source: StrPath, target: StrPath) -> None:
        """Copies a file within the cluster. The copy shares large extents with the original where possible.

        Raises IsADirectoryError if either path is a directory. A retry is safe.
        """
        self._native.copy(os.fsencode(source), os.fsencode(target))

    def readlink(self, path: StrPath) -> str:
        """The target of a symlink. Raises OSError with EINVAL if the path is not a symlink."""
        return os.fsdecode(self._native.read_link(os.fsencode(path)))

    def snapshots(self, directory: StrPath) -> list[Snapshot]:
        """The snapshots of a directory, the oldest one first."""
        return [to_snapshot(directory, row) for row in self._native.list_snapshots(os.fsencode(directory))]

    def snapshot(self, directory: StrPath, name: str) -> Snapshot:
        """The snapshot with a name or a digest. If it has no digest yet, this reads its new content to compute one.

        Raises FileNotFoundError if there is no such snapshot.
        """
        return to_snapshot(directory, self._native.find_snapshot(os.fsencode(directory), os.fsencode(name)))

    def create_snapshot(self, directory: StrPath, name: str) -> Snapshot:
        """Records a tree at one moment, and reads its new content to compute its digest.

        Raises FileExistsError if a snapshot has the name, and PermissionError for an identity.
        A retry is safe. If it raises FileExistsError, the first attempt succeeded: continue with `snapshot`.
        """
        return to_snapshot(directory, self._native.create_snapshot(os.fsencode(directory), os.fsencode(name)))

    def delete_snapshot(self, directory: StrPath, name: str) -> None:
        """Deletes a snapshot for good.

        Raises FileNotFoundError if there is no such snapshot. A retry raises it if the first attempt succeeded.
        """
        self._native.delete_snapshot(os.fsencode(directory), os.fsencode(name))


def parse_mode(mode: str) -> str:
    """Returns a mode of `open` without its b or t. Raises ValueError if there is no such mode."""
    kind = mode.replace("b" if "b" in mode else "t", "", 1)
    if kind not in ("r", "w", "w+", "x", "x+", "a"):
        raise ValueError(f"mode {mode!r}: use r, w, w+, x, x+ or a, with b for bytes")
    return kind


@functools.lru_cache(maxsize=16)
def _reconnect(
    registry: str, secret_file: str | None, timeout: float, cache: str | None, cache_size: int | None, memory: int | None
) -> FileSystem:
    """All pickles in a process share a connection, because each connection has its own threads."""
    is_here = secret_file is not None and os.path.exists(secret_file)
    secret = secret_file if is_here else None
    return FileSystem(registry, secret, timeout=timeout, cache=cache, cache_size=cache_size, memory=memory)


def _stat_result(status: _native.Status) -> os.stat_result:
    mode, inode, links, uid, gid, size, atime, mtime, ctime, physical, _version = status
    seconds = [time // 10**9 for time in (atime, mtime, ctime)]
    more = {
        "st_atime": atime / 1e9,
        "st_mtime": mtime / 1e9,
        "st_ctime": ctime / 1e9,
        "st_atime_ns": atime,
        "st_mtime_ns": mtime,
        "st_ctime_ns": ctime,
        "st_blksize": 1 << 20,
        "st_blocks": -(-physical // 512),
        "st_rdev": 0,
    }
    return os.stat_result((mode, inode, 0, links, uid, gid, size, *seconds), more)


def _views(buffers: list[Buffer], lengths: list[int], counts: list[int]) -> list[memoryview]:
    """The part of the buffers that each range has filled."""
    flat = iter([memoryview(buffer).cast("B") for buffer in buffers])
    rest = memoryview(b"")
    views = []
    for length, count in zip(lengths, counts, strict=True):
        while length and not rest:
            rest = next(flat)
        views.append(rest[:count])
        rest = rest[length:]
    return views
