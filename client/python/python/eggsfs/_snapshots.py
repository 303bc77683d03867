"""What a program knows about a snapshot."""

from __future__ import annotations

import dataclasses
import datetime
import os

from . import _native


@dataclasses.dataclass(frozen=True)
class Snapshot:
    """A directory tree at one moment. Read it below `path`."""

    directory: str
    name: str
    digest: str | None
    """64 hexadecimal digits that identify its names, modes and contents. None until a client has computed them."""
    created: datetime.datetime
    files: int
    size: int
    """The bytes of its files."""

    @property
    def path(self) -> str:
        """Names the snapshot by its digest if it has one, because another snapshot may get the same name later."""
        return os.path.join(self.directory, ".snapshots", self.digest or self.name)


def to_snapshot(directory: str | os.PathLike[str], row: _native.SnapshotRow) -> Snapshot:
    name, digest, created, files, size = row
    time = datetime.datetime.fromtimestamp(created / 1e9, tz=datetime.UTC)
    return Snapshot(os.fspath(directory), os.fsdecode(name), digest, time, files, size)
