"""A snapshot reads like any tree, and refuses changes."""

from __future__ import annotations

import errno
import os
from typing import Any

import pytest

import eggsfs


def test_a_snapshot_keeps_its_content_and_refuses_changes(fs: eggsfs.FileSystem, spec: Any, home: str) -> None:
    large = os.urandom(300_000)
    spec.pipe({f"{home}/small": b"old", f"{home}/dir/large": large})
    assert fs.snapshots(home) == [] and not spec.exists(f"{home}/.snapshots")
    monday = fs.create_snapshot(home, "monday")
    spec.pipe(f"{home}/small", b"new")
    fs.rmtree(f"{home}/dir")

    assert (monday.files, monday.size, monday.path) == (2, 300_003, f"{home}/.snapshots/{monday.digest}")
    assert monday.digest and fs.snapshots(home) == [monday] == [fs.snapshot(home, monday.digest)]
    assert fs.listdir(home) == ["small"] and fs.listdir(f"{home}/.snapshots") == ["monday"]
    for root in (monday.path, f"{home}/.snapshots/monday"):
        assert spec.cat(root, recursive=True, on_error="omit") == {f"{root}/small": b"old", f"{root}/dir/large": large}
        assert fs.read_many([(f"{root}/dir/large", 70_000, 9)]) == [large[70_000:70_009]]
    for change in (
        lambda: fs.open(f"{monday.path}/new", "wb"),
        lambda: fs.open(f"{monday.path}/small", "ab"),
        lambda: fs.mkdir(f"{home}/.snapshots/new"),
        lambda: fs.rename(f"{monday.path}/small", f"{home}/moved"),
        lambda: spec.rm(monday.path, recursive=True),
    ):
        with pytest.raises(OSError) as refused:
            change()
        assert refused.value.errno == errno.EROFS
    with pytest.raises(FileExistsError):
        fs.create_snapshot(home, "monday")

    fs.delete_snapshot(home, "monday")
    again = fs.create_snapshot(home, "monday")
    assert spec.cat(f"{home}/.snapshots/monday/small") == b"new"
    assert again.digest != monday.digest and not fs.exists(monday.path)
    fs.delete_snapshot(home, "monday")
    with pytest.raises(FileNotFoundError):
        fs.snapshot(home, "monday")
