"""The workers of a DataLoader share one disk cache."""

from __future__ import annotations

import multiprocessing
import socket
from pathlib import Path

import pytest

import eggsfs

SIZE = 110_000


def read_samples(fs: eggsfs.FileSystem, home: str, numbers: range) -> None:
    for number in numbers:
        with fs.open(f"{home}/{number}", "rb") as file:
            assert file.read() == bytes([number + 1]) * SIZE


def fill(fs: eggsfs.FileSystem, home: str, worker: int) -> None:
    """A worker ends without waiting for the cache, so this one goes on until all have filled it."""
    while len(list(Path(str(fs.cache)).glob("*/*/*"))) < 8:
        read_samples(fs, home, range(worker, 8, 2))


@pytest.mark.parametrize("start", ["fork", "spawn"])
def test_workers_fill_one_cache(home: str, tmp_path: Path, start: str) -> None:
    fs = eggsfs.connect(cache=tmp_path, cache_size=1 << 24)
    for number in range(8):
        with fs.open(f"{home}/{number}", "wb") as file:
            file.write(bytes([number + 1]) * SIZE)
    workers = [multiprocessing.get_context(start).Process(target=fill, args=(fs, home, n), daemon=True) for n in (0, 1)]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join(60)
        assert worker.exitcode == 0
    last_hit = next(tmp_path.glob("*/size"))
    before = last_hit.stat().st_mtime_ns
    read_samples(fs, home, range(8))
    assert last_hit.stat().st_mtime_ns > before


def test_bad_options_are_refused(fs: eggsfs.FileSystem, tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="16 MiB"):
        eggsfs.connect(cache=tmp_path, cache_size=1)
    with pytest.raises(socket.gaierror, match="check its spelling"):
        eggsfs.connect("nowhere.invalid:1")
    assert not list(tmp_path.iterdir())
