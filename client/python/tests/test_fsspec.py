"""What fsspec expects of a file system: its own tests, and ours of what they leave out."""

from __future__ import annotations

import itertools
import os
from collections.abc import Callable

import pytest

fsspec = pytest.importorskip("fsspec")

from fsspec.callbacks import Callback, TqdmCallback  # noqa: E402
from fsspec.tests import abstract  # noqa: E402

from eggsfs.fsspec import EggsFileSystem  # noqa: E402


class EggsFixtures(abstract.AbstractFixtures):
    @pytest.fixture
    def fs(self, cluster: object) -> EggsFileSystem:
        return fsspec.filesystem("eggsfs")

    @pytest.fixture
    def fs_path(self, home: str) -> str:
        return home

    @pytest.fixture
    def fs_join(self) -> Callable[..., str]:
        return lambda *parts: "/".join(parts)


class TestCopy(abstract.AbstractCopyTests, EggsFixtures):
    pass


class TestGet(abstract.AbstractGetTests, EggsFixtures):
    pass


class TestPut(abstract.AbstractPutTests, EggsFixtures):
    pass


class TestOpen(abstract.AbstractOpenTests, EggsFixtures):
    pass


class TestPipe(abstract.AbstractPipeTests, EggsFixtures):
    pass


def test_urls(cluster: object, home: str) -> None:
    registry = os.environ["EGGS_REGISTRY"]
    with fsspec.open(f"eggsfs://{home}/new/file", "w") as file:
        file.write("text")
    for url in (f"eggsfs://{registry}{home}/new/file", f"eggsfs://{home[1:]}/new/file"):
        with fsspec.open(url, "r") as file:
            assert file.read() == "text"
        fs, path = fsspec.url_to_fs(url)
        assert (fs.native.registry, path) == (registry, f"{home}/new/file")
    assert EggsFileSystem._strip_protocol("eggsfs:///") == "/"
    assert fs.unstrip_protocol("/a") == "eggsfs:///a"
    assert fs._strip_protocol("eggsfs:///logs/12:30/a") == "/logs/12:30/a"
    for write in (fs.mkdir, fs.touch):
        with pytest.raises(ValueError, match="address of the registry"):
            write(f"{registry}{home}/stray")


def test_a_transaction_shows_all_files_or_none(spec: EggsFileSystem, home: str) -> None:
    for names, error in (("ab", RuntimeError), ("cd", None)):
        try:
            with spec.transaction:
                for name in names:
                    with spec.open(f"{home}/{name}", "wb") as file:
                        file.write(name.encode())
                assert not spec.exists(f"{home}/{names[0]}")
                if error:
                    raise error
        except RuntimeError:
            pass
    assert sorted(spec.ls(home, detail=False)) == [f"{home}/c", f"{home}/d"]
    assert spec.cat(f"{home}/d") == b"d"


def test_ranges(spec: EggsFileSystem, home: str) -> None:
    spec.pipe({f"{home}/a": b"0123456789", f"{home}/b": b"abc"})
    paths = [f"{home}/a", f"{home}/b", f"{home}/none"]
    assert spec.cat_ranges(paths[:2], [2, 0], [5, 100]) == [b"234", b"abc"]
    assert spec.cat_ranges(paths[:2], -2, None) == [b"89", b"bc"]
    *found, missing = spec.cat_ranges(paths, 0, 2)
    assert found == [b"01", b"ab"]
    assert isinstance(missing, FileNotFoundError)
    with pytest.raises(FileNotFoundError):
        spec.cat_ranges(paths, 0, 2, on_error="raise")


def test_cat_file_follows_the_rules_of_a_slice(spec: EggsFileSystem, home: str) -> None:
    content = b"0123456789"
    spec.pipe(f"{home}/a", content)
    bounds = [None, -20, -3, 0, 2, 7, 10, 1 << 50]
    for start, end in itertools.product(bounds, bounds):
        assert spec.cat_file(f"{home}/a", start, end) == content[start:end], (start, end)
        assert spec.cat_ranges([f"{home}/a"], start, end) == [content[start:end]], (start, end)


def test_a_time_out_is_not_a_missing_file(spec: EggsFileSystem, home: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def time_out(*_arguments: object, **_options: object) -> None:
        raise TimeoutError

    monkeypatch.setattr(spec.native, "scandir", time_out)
    with pytest.raises(TimeoutError):
        spec.copy(home, f"{home}/copy", recursive=True)
    monkeypatch.setattr(spec.native, "stat", time_out)
    for ask in (spec.exists, spec.isfile, spec.isdir):
        with pytest.raises(TimeoutError):
            ask(home)


def test_moving_and_removing(spec: EggsFileSystem, home: str) -> None:
    spec.pipe(f"{home}/dir/a", b"a")
    inode = spec.info(f"{home}/dir/a")["ino"]
    spec.mv(f"{home}/dir", f"{home}/moved")
    spec.mv(f"{home}/moved/a", f"{home}/new/b")
    assert spec.info(f"{home}/new/b")["ino"] == inode
    assert sorted(spec.find(home, withdirs=True)) == [home, f"{home}/moved", f"{home}/new", f"{home}/new/b"]
    with pytest.raises(IsADirectoryError):
        spec.rm(f"{home}/new")
    spec.rm([f"{home}/new", f"{home}/moved"], recursive=True)
    assert spec.ls(home) == []


class Progress(Callback):
    """Remembers what it was told."""


def test_progress(spec: EggsFileSystem, home: str, tmp_path: os.PathLike[str]) -> None:
    local = os.path.join(tmp_path, "file")
    with open(local, "wb") as file:
        file.write(bytes(10_000_000))
    up, down = Progress(), Progress()
    spec.put_file(local, f"{home}/file", callback=up)
    spec.get_file(f"{home}/file", local + "2", callback=down)
    assert [(one.size, one.value) for one in (up, down)] == [(10_000_000, 10_000_000)] * 2
    pytest.importorskip("tqdm")
    spec.get(f"{home}/file", local + "3", callback=TqdmCallback(tqdm_kwargs={"disable": True}))
    assert os.path.getsize(local + "3") == 10_000_000


def test_info_has_the_version_of_the_content(spec: EggsFileSystem, home: str) -> None:
    spec.pipe_file(f"{home}/file", b"one")
    first = spec.info(f"{home}/file")
    assert spec.ls(home) == [first]
    spec.pipe_file(f"{home}/file", b"two")
    assert spec.info(f"{home}/file")["version"] != first["version"]
