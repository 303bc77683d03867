"""A write arrives, or the program hears of it: seeking, compression, and files that stay open."""

from __future__ import annotations

import errno
import gc
import io
import json
import os
import random
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

import eggsfs

LAYERS = [("wb", None), ("w", None), ("wb", "gzip"), ("wt", "gzip"), ("wt", "bz2"), ("wt", "xz"), ("wb", "zip")]


def content_for(mode: str) -> Any:
    return b"1,2,3\n" if "b" in mode else "1,2,3\n"


@pytest.mark.parametrize(("mode", "compression"), LAYERS)
@pytest.mark.parametrize("end", ["with", "drop", "cycle", "transaction"])
def test_fsspec_writes_however_the_file_ends(spec: Any, home: str, mode: str, compression: str | None, end: str) -> None:
    if end == "transaction":
        spec.start_transaction()
    file = spec.open(f"{home}/file", mode, compression=compression)
    file.write(content_for(mode))
    if end == "with":
        with file:
            pass
    elif end == "transaction":
        assert spec.ls(home) == []
        spec.end_transaction()
    else:
        file.itself = file if end == "cycle" else None
        del file
        gc.collect(1 if end == "drop" else 2)
    assert spec.cat_file(f"{home}/file", compression=compression) == b"1,2,3\n"


@pytest.mark.parametrize(("mode", "compression"), LAYERS)
def test_an_exception_keeps_the_old_file(spec: Any, home: str, mode: str, compression: str | None) -> None:
    spec.pipe(f"{home}/file", b"old")
    with pytest.raises(RuntimeError), spec.open(f"{home}/file", mode, compression=compression) as file:
        file.write(content_for(mode))
        raise RuntimeError
    del file
    gc.collect()
    assert spec.cat(f"{home}/file") == b"old"


def test_a_refused_open_keeps_the_old_file(spec: Any, home: str) -> None:
    spec.pipe(f"{home}/file", b"old")
    for options in ({"encoding": "none"}, {"compression": "none"}, {"encoding": "none", "compression": "gzip"}):
        with pytest.raises((LookupError, ValueError)):
            spec.open(f"{home}/file", "w", **options)
    with pytest.raises(IsADirectoryError):
        spec.open(f"{home}/file/", "w")
    gc.collect()
    assert spec.cat(f"{home}/file") == b"old"


def test_fsspec_open_publishes_despite_an_exception(spec: Any, home: str) -> None:
    """The documentation warns of this, and recommends a transaction."""
    import fsspec

    with pytest.raises(RuntimeError), fsspec.open(f"eggsfs://{home}/half", "w") as file:
        file.write("half")
        raise RuntimeError
    with pytest.raises(RuntimeError), spec.transaction, fsspec.open(f"eggsfs://{home}/none", "w") as file:
        file.write("half")
        raise RuntimeError
    assert spec.cat(f"{home}/*") == {f"{home}/half": b"half"}


def test_a_dropped_file_reports_its_error(spec: Any, home: str, monkeypatch: pytest.MonkeyPatch) -> None:
    reported = []
    monkeypatch.setattr(sys, "unraisablehook", lambda error: reported.append(error.exc_type))
    file = spec.open(f"{home}/file", "x")
    json.dump("late", file)
    spec.pipe(f"{home}/file", b"early")
    del file
    assert reported == [FileExistsError]


LEAVES_FILES_OPEN = """
import bz2, eggsfs, fsspec, sys
def keeps_the_globals_in_a_cycle(): pass
home, spec = sys.argv[1], fsspec.filesystem("eggsfs")
files = [spec.open(f"{home}/text", "w"), spec.open(f"{home}/ours.gz", "wt", compression="infer")]
files += [bz2.open(spec.open(f"{home}/theirs.bz2", "wb"), "wt"), eggsfs.connect().open(f"{home}/native", "w")]
for file in files:
    file.write("x" * 10_000_000)
    file.write("end")
"""


def test_files_that_are_open_at_exit_are_written_or_reported(spec: Any, home: str) -> None:
    done = subprocess.run([sys.executable, "-c", LEAVES_FILES_OPEN, home], capture_output=True, text=True, check=True)
    assert "native was not closed, so it was not written" in done.stderr
    assert "Exception" not in done.stderr
    for name in ("text", "ours.gz", "theirs.bz2"):
        assert spec.cat_file(f"{home}/{name}", compression="infer") == b"x" * 10_000_000 + b"end"
    assert not spec.exists(f"{home}/native")


@pytest.mark.parametrize("streamed", [0, 5000, 25_000_000])
def test_seeks_writes_and_reads_match_a_local_file(fs: eggsfs.FileSystem, home: str, tmp_path: Path, streamed: int) -> None:
    dice = random.Random(streamed)
    steps: list[tuple] = [("write", dice.randbytes(streamed)), ("seek", streamed // 3), ("read", 100)]
    for _ in range(100):
        place, count = dice.randrange(streamed + 10_000), dice.randrange(3000)
        steps.append(dice.choice([("seek", place), ("seek", 0, os.SEEK_END), ("write", dice.randbytes(count)), ("read", count)]))
    steps += [("truncate", streamed + 2000), ("truncate", streamed + 90_000), ("seek", 1 << 30), ("write", b"")]
    with open(tmp_path / "file", "w+b", 0) as local, fs.open(f"{home}/file", "w+b") as file:
        for name, *arguments in steps:
            assert getattr(file, name)(*arguments) == getattr(local, name)(*arguments)
            assert file.tell() == local.tell()
        assert fs.listdir(home) == []
    assert fs.open(f"{home}/file", "rb").read() == (tmp_path / "file").read_bytes()


def test_a_full_spool_disk_publishes_nothing(fs: eggsfs.FileSystem, home: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_arguments: object) -> None:
        raise OSError(errno.ENOSPC, "full")

    file = fs.open(f"{home}/file", "wb")
    monkeypatch.setattr(os, "pwrite", fail)
    file.write(b"in order, so without a spool file")
    file.seek(0)
    with pytest.raises(OSError, match="TMPDIR"):
        file.write(b"head")
    with pytest.raises(OSError):
        file.close()
    assert fs.listdir(home) == []


def test_append_mode_counts_the_old_bytes(fs: eggsfs.FileSystem, home: str) -> None:
    for size in (0, 4):  # the byte order mark and one character
        with fs.open(f"{home}/file", "a", encoding="utf-16") as text:
            assert text.tell() == size
            text.write("a")
    assert fs.open(f"{home}/file", "rb").read() == "aa".encode("utf-16")
    with fs.open(f"{home}/file", "ab") as file:
        assert (file.tell(), file.seek(0), file.write(b"bc"), file.tell()) == (6, 0, 2, 8)
        with pytest.raises(io.UnsupportedOperation):
            file.truncate(0)
    assert fs.open(f"{home}/file", "rb").read()[6:] == b"bc"


@pytest.mark.parametrize("is_from_another_shard", [False, True])
def test_an_append_to_a_replaced_file_raises(spec: Any, home: str, is_from_another_shard: bool) -> None:
    path = f"{home}/log"
    first = f"{home}.log" if is_from_another_shard else f"{path}.first"
    spec.pipe(first, b"old")
    spec.mv(first, path)
    file = spec.open(path, "ab")
    file.write(b"more")
    spec.pipe(path, b"new")
    with pytest.raises(OSError) as raised:
        file.close()
    assert (raised.value.errno, spec.cat(path)) == (errno.ESTALE, b"new")


def test_an_append_in_a_transaction_follows_its_earlier_writes(spec: Any, home: str) -> None:
    path = f"{home}/table"
    spec.pipe(path, b"the old table")
    with spec.transaction:
        spec.pipe(path, b"head")
        with spec.open(path, "ab") as file:
            file.write(b"rows")
    assert spec.cat(path) == b"headrows"


def test_a_long_append_waits_for_the_end_of_its_transaction(spec: Any, home: str) -> None:
    path = f"{home}/table"
    spec.pipe(path, b"old")
    with pytest.raises(RuntimeError), spec.transaction, spec.open(path, "ab") as file:
        file.write(bytes(17 << 20))
        file.write(b"more")
        raise RuntimeError
    assert spec.size(path) == 3


def test_compressed_text_has_its_byte_order_mark(spec: Any, home: str) -> None:
    options = {"compression": "gzip", "encoding": "utf-16"}
    with spec.open(f"{home}/text", "wt", **options) as file:
        file.write("text")
    with spec.open(f"{home}/text", "rt", **options) as file:
        assert file.read() == "text"
