"""`eggsfs://` for everything that reads and writes through fsspec: pandas, pyarrow, zarr, xarray, dask and others.

>>> import pandas as pd
>>> prices.to_parquet("eggsfs:///market/prices.parquet")     # as EGGS_REGISTRY and EGGS_SECRET_FILE say
>>> pd.read_parquet("eggsfs://127.0.0.1:10001/market/prices.parquet")

The part after `//` names a registry if it has a port. Otherwise the path begins there.
"""

from __future__ import annotations

import collections
import contextlib
import datetime
import errno
import functools
import os
import re
import stat
from collections.abc import Iterator
from pathlib import PurePosixPath
from typing import Any

from fsspec.compression import compr
from fsspec.core import get_compression
from fsspec.spec import AbstractFileSystem
from fsspec.utils import other_paths, stringify_path

from ._filesystem import DirEntry, FileSystem, parse_mode
from ._readers import TextReader
from ._writers import CompressedWriter, FileWriter, GzipStream, TextWriter, make_spool

_KINDS = {stat.S_IFDIR: "directory", stat.S_IFREG: "file"}
_REGISTRY = re.compile(r"[^/]+:\d+(?=/|$)")


class EggsFileSystem(AbstractFileSystem):
    """A cluster for fsspec. `native` has what fsspec has no word for.

    registry, secret_file, timeout, cache, cache_size, memory: as for `eggsfs.connect`.
    auto_mkdir: whether writing a file makes the directories above it that are missing.
    """

    protocol = "eggsfs"
    root_marker = "/"

    def __init__(
        self,
        registry: str | None = None,
        secret_file: str | None = None,
        timeout: float = 30,
        auto_mkdir: bool = True,
        cache: str | None = None,
        cache_size: int | None = None,
        memory: int | None = None,
        **options: Any,
    ) -> None:
        super().__init__(**options)
        self.native = FileSystem(registry, secret_file, timeout=timeout, cache=cache, cache_size=cache_size, memory=memory)
        self.auto_mkdir = auto_mkdir

    @property
    def fsid(self) -> str:
        return f"eggsfs-{self.native.registry}"

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        if isinstance(path, list):
            return [cls._strip_protocol(one) for one in path]
        path = stringify_path(path)
        if path.startswith("eggsfs://"):
            path = path.removeprefix("eggsfs://")
            path = path[found.end() :] if (found := _REGISTRY.match(path)) else path
        return "/" + path.strip("/")

    @staticmethod
    def _get_kwargs_from_urls(path: str) -> dict[str, Any]:
        found = _REGISTRY.match(path.removeprefix("eggsfs://"))
        return {"registry": found[0]} if found else {}

    def open(
        self,
        path: Any,
        mode: str = "rb",
        block_size: int | None = None,
        cache_options: Any = None,
        compression: str | None = None,
        **options: Any,
    ) -> Any:
        """Opens a file in one of the modes of `eggsfs.FileSystem.open`.

        As in all of fsspec, a file that the program drops without `close` is written. An exception
        in its `with` block leaves nothing. `block_size` and `cache_options` have no effect, because
        the client reads ahead by itself.
        """
        is_binary = "b" in mode
        mode = mode if is_binary else mode.replace("t", "") + "b"
        text = {key: options.pop(key) for key in ("encoding", "errors", "newline") if key in options}
        if "r" in mode:
            reader = super().open(path, mode, compression=compression, **options)
            return reader if is_binary else TextReader(reader, **text)
        if stringify_path(path).endswith("/"):
            raise _os_error(errno.EISDIR, path)
        path = self._strip_protocol(path)
        compression = get_compression(path, compression)
        autocommit = options.pop("autocommit", not self._intrans)
        file = outermost = self._open(path, mode, autocommit=autocommit)
        if compression is not None:
            compressor = GzipStream if compression == "gzip" else functools.partial(compr[compression], mode=mode[0])
            outermost = CompressedWriter(file, compressor)
        if not is_binary:
            outermost = TextWriter(outermost, **text)
        if not autocommit:
            file.outermost = outermost
            self.transaction.files.append(file)
        return outermost

    def _open(self, path: str, mode: str = "rb", block_size: int | None = None, autocommit: bool = True, **_options: Any) -> Any:
        if "r" in mode:
            return self.native.open(path, mode)
        kind = _SelfClosingWriter if autocommit else _DeferredWriter
        return self._with_parents(path, lambda: kind(self.native, path, parse_mode(mode) + "b"))

    def _with_parents(self, path: str, make: Any) -> Any:
        """Makes the directories above only when they turn out to be missing."""
        try:
            return make()
        except FileNotFoundError:
            if not self.auto_mkdir:
                raise
            self.makedirs(self._parent(path), exist_ok=True)
            return make()

    def info(self, path: str, **_options: Any) -> dict[str, Any]:
        path = self._strip_protocol(path)
        return self._info(path, self.native.entry(path, follow_symlinks=False))

    def _info(self, path: str, entry: DirEntry) -> dict[str, Any]:
        info = {"name": path, "islink": entry.is_symlink()}
        if info["islink"]:
            info["destination"] = self.native.readlink(path)
            with contextlib.suppress(FileNotFoundError):  # it may lead nowhere
                entry = self.native.entry(path)
        status = entry.stat()
        return info | {
            "size": 0 if stat.S_ISDIR(status.st_mode) else status.st_size,
            "type": _KINDS.get(stat.S_IFMT(status.st_mode), "other"),
            "created": status.st_ctime,
            "mtime": status.st_mtime,
            "mode": status.st_mode,
            "uid": status.st_uid,
            "gid": status.st_gid,
            "ino": status.st_ino,
            "version": entry.version,  # fsspec derives `ukey` and `checksum` from all of this
            "nlink": status.st_nlink,
        }

    # fsspec's own versions of the next four report a time-out as "no such file".

    def exists(self, path: str, **_options: Any) -> bool:
        try:
            self.native.stat(self._strip_protocol(path), follow_symlinks=False)
        except (FileNotFoundError, NotADirectoryError):
            return False
        return True

    def isfile(self, path: str) -> bool:
        return self.native.isfile(self._strip_protocol(path))

    def isdir(self, path: str) -> bool:
        return self.native.isdir(self._strip_protocol(path))

    def walk(self, path: str, maxdepth: int | None = None, topdown: bool = True, on_error: Any = None, **options: Any) -> Any:
        """By default it omits only missing directories, as do `find`, `glob` and `copy`."""
        return super().walk(path, maxdepth, topdown, on_error or _raise_unless_missing, **options)

    def ls(self, path: str, detail: bool = True, **_options: Any) -> list[Any]:
        path = self._strip_protocol(path)
        try:
            infos = [self._info(entry.path, entry) for entry in self.native.scandir(path)]
        except NotADirectoryError:
            infos = [self.info(path)]
        return infos if detail else [info["name"] for info in infos]

    def mkdir(self, path: str, create_parents: bool = True, **_options: Any) -> None:
        path = self._new_directory(path)
        try:
            self.native.mkdir(path)
        except FileNotFoundError:
            if not create_parents:
                raise
            self.native.makedirs(path)

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        self.native.makedirs(self._new_directory(path), exist_ok=exist_ok)

    def _new_directory(self, path: str) -> str:
        """Refuses `HOST:PORT/path`, which Ray Data makes of `eggsfs://HOST:PORT/path`."""
        name: str = self._strip_protocol(path)
        if name.split("/")[1] == self.native.registry:
            raise ValueError(f"{path} begins with the address of the registry: leave it out, or use fsspec+eggsfs://")
        return name

    def rmdir(self, path: str) -> None:
        self.native.rmdir(self._strip_protocol(path))

    def rm_file(self, path: str) -> None:
        self.native.remove(self._strip_protocol(path))

    def rm(self, path: Any, recursive: bool = False, maxdepth: int | None = None) -> None:
        """Deletes a path, the matches of a glob, or a list of either. Refuses `maxdepth`.

        Brackets alone make no glob: a mapper deletes its keys through this method.
        """
        _refuse_maxdepth(maxdepth)
        for name in _outermost(self._expand(path)):
            if not self._is_real_directory(name):
                self.native.remove(name)
            elif recursive:
                self.native.rmtree(name)
            else:
                raise IsADirectoryError(errno.EISDIR, "Is a directory: set recursive=True", name)

    def _expand(self, paths: Any) -> list[str]:
        """Expands globs, which have a `*` or a `?`. An existing name stands for itself.

        Raises FileNotFoundError if a glob has no match.
        """
        names: list[str] = []
        for path in [paths] if _is_one_path(paths) else paths:
            found = self.glob(stringify_path(path)) if self._is_glob(path) else [self._strip_protocol(path)]
            if not found:
                raise _os_error(errno.ENOENT, path)
            names += found
        return names

    def _is_glob(self, path: Any) -> bool:
        return any(sign in self._strip_protocol(path) for sign in "*?") and not self.exists(path)

    def _is_real_directory(self, path: str) -> bool:
        """Returns false for a symlink. Raises FileNotFoundError for a missing path."""
        return self.native.entry(path, follow_symlinks=False).is_dir()

    def cp_file(self, path1: str, path2: str, **_options: Any) -> None:
        source, target = self._strip_protocol(path1), self._strip_protocol(path2)
        if self.native.isdir(source):
            self.native.makedirs(target, exist_ok=True)
        else:
            self._with_parents(target, lambda: self.native.copy(source, target))

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **_options: Any) -> None:
        """Renames files and directories to the names that `copy` would give them.

        `path2` is a directory if it exists as one, if it ends with `/`, or if `path1` is a glob or
        a list. Two lists are pairs. A directory moves whole, also without `recursive`, and merges
        with an existing one. Each rename is atomic; a call with several is not.

        Raises before the first rename if a source is missing, or if a move would replace another
        source or the result of another move. Refuses `maxdepth`.
        """
        _refuse_maxdepth(maxdepth)
        moves = [(source, target, self._is_real_directory(source)) for source, target in self._pair(path1, path2)]
        renames = [rename for move in moves for rename in self._plan_renames(*move)]
        uses = collections.Counter(name for rename in renames for name in rename if name is not None)
        for name, count in uses.items():
            if count > 1:
                raise ValueError(f"{count} moves of this call have {name} as source or target")
        for source, target in renames:
            if target is None:
                self.native.rmdir(source)
            else:
                self._with_parents(target, functools.partial(self.native.replace, source, target))

    def _pair(self, path1: Any, path2: Any) -> list[tuple[str, str]]:
        """Returns each source of a move with its new path."""
        if not _is_one_path(path2):
            sources = self._expand(path1) if _is_one_path(path1) else self._strip_protocol(list(path1))
            if len(sources) != len(path2):
                raise ValueError(f"{len(sources)} sources do not fit {len(path2)} targets")
            return list(zip(sources, self._strip_protocol(list(path2)), strict=True))
        sources, target = self._expand(path1), self._strip_protocol(path2)
        if _is_one_path(path1) and self._is_glob(path1):
            targets = dict(zip(sources, other_paths(sources, target, exists=len(sources) == 1), strict=True))
            return [(source, targets[source] or "/") for source in _outermost(sources)]
        if _is_one_path(path1):
            is_content = stringify_path(path1).endswith("/") and self.isdir(path1)
            is_into = stringify_path(path2).endswith("/") or self.isdir(target)
            if is_content or not is_into or sources == [target]:
                return [(sources[0], target)]
        return [(source, os.path.join(target, os.path.basename(source))) for source in _outermost(sources)]

    def _plan_renames(self, source: str, target: str, is_directory: bool) -> Iterator[tuple[str, str | None]]:
        """Yields the renames of one move. A directory that a merge empties has no target."""
        if source == target:
            return
        if PurePosixPath(os.path.normpath(target)).is_relative_to(os.path.normpath(source)):
            raise OSError(errno.EINVAL, "Cannot move a path into itself", source, None, target)
        if not (is_directory and self.isdir(target)):
            yield source, target
            return
        for entry in self.native.scandir(source):
            yield from self._plan_renames(entry.path, os.path.join(target, entry.name), entry.is_dir())
        yield source, None

    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **options: Any) -> Any:
        """Returns the bytes `[start:end]` of a file, by the rules of a slice."""
        with self.open(path, "rb", **options) as file:
            if min(start or 0, end or 0) < 0:
                start, end, _ = slice(start, end).indices(file.seek(0, os.SEEK_END))
            position = file.seek(start or 0)
            return file.read() if end is None else file.read(max(0, end - position))

    def pipe_file(self, path: str, value: Any, mode: str = "overwrite", **options: Any) -> None:
        with self.open(path, "xb" if mode == "create" else "wb", **options) as file:
            file.write(value)

    def cat_ranges(
        self,
        paths: list[str],
        starts: Any,
        ends: Any,
        max_gap: int | None = None,
        on_error: str = "return",
        **options: Any,
    ) -> list[Any]:
        """Reads all ranges at once."""
        count = len(paths)
        starts = starts if isinstance(starts, list) else [starts] * count
        ends = ends if isinstance(ends, list) else [ends] * count
        known = all(start is not None and 0 <= start <= (end or -1) for start, end in zip(starts, ends, strict=True))
        if known:
            ranges = [
                (self._strip_protocol(path), start, end - start) for path, start, end in zip(paths, starts, ends, strict=True)
            ]
            try:
                return [bytes(view) for view in self.native.read_many(ranges)]
            except OSError:
                if on_error != "return":
                    raise
        # One by one: ranges that count from the end of a file, or an error that belongs to one of them.
        return list(super().cat_ranges(paths, starts, ends, None, on_error, **options))

    def created(self, path: str) -> datetime.datetime:
        return _time(self.info(path)["created"])

    def modified(self, path: str) -> datetime.datetime:
        return _time(self.info(path)["mtime"])


class _SelfClosingWriter(FileWriter):
    """A file that is written also if the program drops it, like those of fsspec's file systems."""

    _closes_when_dropped = True


class _DeferredWriter(_SelfClosingWriter):
    """A file of an fsspec transaction: complete when closed, visible when committed."""

    #: The object that the program writes to. It may hold bytes that have not arrived here.
    outermost: Any = None
    _is_pending = True

    def __init__(self, fs: FileSystem, name: str, mode: str) -> None:
        super().__init__(fs, name, mode)
        if mode == "ab":
            # The cluster would show a long append in pieces, before the commit.
            with self._discard_on_error():
                self._spool, self._spool_start = make_spool(), self._size

    def _publish(self) -> None:
        """Leaves that to `commit`."""

    def commit(self) -> None:
        (self.outermost or self).close()
        if self._is_pending:
            self._is_pending = False
            if self.mode == "ab":
                # An earlier file of the transaction may have replaced the one that was opened.
                with self._discard_on_error():
                    self._native.size()  # raises after a failed write
                    self._native.discard()
                    self._native = self._create()
            super()._publish()

    def discard(self) -> None:
        self._is_pending = False
        super().discard()


def _is_one_path(path: Any) -> bool:
    return isinstance(path, (str, os.PathLike))


def _outermost(paths: list[str]) -> list[str]:
    """Drops repeated paths, and those below another one of the list."""
    unique = dict.fromkeys(paths)
    return [path for path in unique if not any(str(above) in unique for above in PurePosixPath(path).parents)]


def _refuse_maxdepth(maxdepth: int | None) -> None:
    if maxdepth is not None:
        raise NotImplementedError("maxdepth: pass the result of `find` instead")


def _raise_unless_missing(error: OSError) -> None:
    if not isinstance(error, (FileNotFoundError, NotADirectoryError)):
        raise error


def _os_error(number: int, path: Any) -> OSError:
    return OSError(number, os.strerror(number), stringify_path(path))


def _time(seconds: float) -> datetime.datetime:
    return datetime.datetime.fromtimestamp(seconds, tz=datetime.UTC)
