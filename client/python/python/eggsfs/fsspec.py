"""`eggsfs://` for everything that reads and writes through fsspec: pandas, pyarrow, zarr, xarray, dask and others.

>>> import pandas as pd
>>> prices.to_parquet("eggsfs:///market/prices.parquet")     # as EGGS_REGISTRY and EGGS_SECRET_FILE say
>>> pd.read_parquet("eggsfs://127.0.0.1:10001/market/prices.parquet")

The part after `//` names a registry if it has a port. Otherwise the path begins there.
"""

from __future__ import annotations

import contextlib
import datetime
import os
import re
import stat
from typing import Any

from fsspec.spec import AbstractFileSystem
from fsspec.utils import stringify_path

from ._files import FileWriter, TextWriter
from ._filesystem import DirEntry, FileSystem

_KINDS = {stat.S_IFDIR: "directory", stat.S_IFREG: "file"}
_REGISTRY = re.compile(r"[^/]+:\d+(?=/|$)")


class EggsFileSystem(AbstractFileSystem):
    """A cluster for fsspec. `native` has what fsspec has no word for.

    registry, secret_file, timeout: as for `eggsfs.connect`.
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
        **options: Any,
    ) -> None:
        super().__init__(**options)
        self.native = FileSystem(registry, secret_file, timeout=timeout)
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
            path = _REGISTRY.sub("", path.removeprefix("eggsfs://"), count=1)
        return "/" + path.strip("/")

    @staticmethod
    def _get_kwargs_from_urls(path: str) -> dict[str, Any]:
        found = _REGISTRY.match(path.removeprefix("eggsfs://"))
        return {"registry": found[0]} if found else {}

    def open(self, path: str, mode: str = "rb", **options: Any) -> Any:
        if "b" in mode or "r" in mode:
            return super().open(path, mode, **options)
        # Text: an exception has to reach the file below.
        text = {key: options.pop(key) for key in ("encoding", "errors", "newline") if key in options}
        return TextWriter(super().open(path, mode.replace("t", "") + "b", **options), **text)

    def _open(self, path: str, mode: str = "rb", autocommit: bool = True, **options: Any) -> Any:
        if mode == "rb":
            return self.native.open(path, mode)
        file = self._with_parents(path, lambda: self.native.open(path, mode))
        return file if autocommit else _DeferredWriter(file)

    def _with_parents(self, path: str, make: Any) -> Any:
        """Makes the directories above only when they turn out to be missing."""
        try:
            return make()
        except FileNotFoundError:
            if not self.auto_mkdir:
                raise
            self.native.makedirs(self._parent(path), exist_ok=True)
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

    def ls(self, path: str, detail: bool = True, **_options: Any) -> list[Any]:
        path = self._strip_protocol(path)
        try:
            infos = [self._info(entry.path, entry) for entry in self.native.scandir(path)]
        except NotADirectoryError:
            infos = [self.info(path)]
        return infos if detail else [info["name"] for info in infos]

    def mkdir(self, path: str, create_parents: bool = True, **_options: Any) -> None:
        path = self._strip_protocol(path)
        try:
            self.native.mkdir(path)
        except FileNotFoundError:
            if not create_parents:
                raise
            self.native.makedirs(path)

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        self.native.makedirs(self._strip_protocol(path), exist_ok=exist_ok)

    def rmdir(self, path: str) -> None:
        self.native.rmdir(self._strip_protocol(path))

    def rm_file(self, path: str) -> None:
        self.native.remove(self._strip_protocol(path))

    def rm(self, path: Any, recursive: bool = False, maxdepth: int | None = None) -> None:
        if maxdepth is not None:
            raise NotImplementedError("maxdepth: remove the directories one by one")
        for one in [path] if isinstance(path, (str, os.PathLike)) else path:
            for name in self.expand_path(one):
                if not stat.S_ISDIR(self.native.stat(name, follow_symlinks=False).st_mode):
                    self.native.remove(name)
                elif recursive:
                    self.native.rmtree(name)
                else:
                    raise IsADirectoryError(f"{name} is a directory: set recursive=True")

    def cp_file(self, path1: str, path2: str, **_options: Any) -> None:
        source, target = self._strip_protocol(path1), self._strip_protocol(path2)
        if self.native.isdir(source):
            self.native.makedirs(target, exist_ok=True)
        else:
            self._with_parents(target, lambda: self.native.copy(source, target))

    def mv(self, path1: str, path2: str, recursive: bool = False, maxdepth: int | None = None, **_options: Any) -> None:
        """Renames a file or directory, at once for everybody. Into a directory if `path2` is one."""
        source, target = self._strip_protocol(path1), self._strip_protocol(path2)
        if self.native.isdir(target):
            target = os.path.join(target, os.path.basename(source))
        self._with_parents(target, lambda: self.native.replace(source, target))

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


class _DeferredWriter(FileWriter):
    """A file of an fsspec transaction: complete when closed, visible when committed."""

    def __init__(self, file: FileWriter) -> None:
        super().__init__(file.detach(), file.name, file.mode)
        self._is_complete = False

    def close(self) -> None:
        self._is_complete = True

    def write(self, data: Any, /) -> int:
        if self._is_complete:
            raise ValueError("I/O operation on closed file")
        return super().write(data)

    def commit(self) -> None:
        super().close()


def _time(seconds: float) -> datetime.datetime:
    return datetime.datetime.fromtimestamp(seconds, tz=datetime.UTC)
