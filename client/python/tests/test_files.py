"""Files and directories, as a program sees them."""

from __future__ import annotations

import errno
import gc
import io
import os
import stat

import numpy as np
import pytest

import eggsfs


def noise(count: int, seed: int = 1) -> bytes:
    return np.random.default_rng(seed).bytes(count)


@pytest.mark.parametrize("size", [0, 1, 4096, 100_000, 9_000_001])
def test_what_was_written_is_read(fs: eggsfs.FileSystem, home: str, size: int) -> None:
    content = noise(size)
    with fs.open(f"{home}/file", "wb") as file:
        for start in range(0, size, 1_000_003):
            file.write(content[start : start + 1_000_003])
    with fs.open(f"{home}/file", "rb") as file:
        assert file.read() == content
        assert (file.size, file.tell(), file.read(), file.read(5)) == (size, size, b"", b"")
    assert fs.stat(f"{home}/file").st_size == size


def test_any_part_is_read_like_that_of_a_local_file(fs: eggsfs.FileSystem, home: str) -> None:
    content = noise(3_000_000)
    with fs.open(f"{home}/file", "wb") as file:
        file.write(content)
    local = io.BytesIO(content)
    random = np.random.default_rng(5)
    for buffering in (-1, 0, 5000):
        with fs.open(f"{home}/file", "rb", buffering) as file:
            for _ in range(100):
                offset, count = (int(random.integers(0, limit)) for limit in (3_100_000, 200_000))
                whence = int(random.integers(0, 3))
                if whence == os.SEEK_CUR:
                    offset -= 1_500_000
                if whence == os.SEEK_END:
                    offset = -offset
                try:
                    expected = local.seek(offset, whence)
                except ValueError:
                    continue  # before the beginning
                if offset + (0, file.tell(), 3_000_000)[whence] < 0:
                    local.seek(file.tell())  # BytesIO stops at the beginning
                    with pytest.raises(ValueError):
                        file.seek(offset, whence)
                    continue
                assert file.seek(offset, whence) == expected
                assert file.read(count) == local.read(count)


def test_arrays_are_filled_in_place(fs: eggsfs.FileSystem, home: str) -> None:
    numbers = np.arange(1_000_000, dtype=np.float64)
    with fs.open(f"{home}/numbers", "wb") as file:
        file.write(numbers)
    found = np.empty_like(numbers)
    with fs.open(f"{home}/numbers", "rb") as file:
        assert file.readinto(found) == numbers.nbytes
    assert (found == numbers).all()
    with fs.open(f"{home}/numbers", "rb", 0) as file, pytest.raises(ValueError, match="read-only"):
        file.readinto(bytes(5))


def test_text(fs: eggsfs.FileSystem, home: str) -> None:
    with fs.open(f"{home}/text", "w", encoding="utf-8") as file:
        print("größer", file=file)
        print("second", file=file)
    with fs.open(f"{home}/text", encoding="utf-8") as file:
        assert list(file) == ["größer\n", "second\n"]


def test_nothing_is_seen_before_the_end_and_nothing_after_an_exception(fs: eggsfs.FileSystem, home: str) -> None:
    for mode, content in (("wb", b"x" * 3_000_000), ("w", "x" * 3_000_000)):
        with pytest.raises(RuntimeError), fs.open(f"{home}/file", mode) as file:
            file.write(content)
            assert fs.listdir(home) == []
            raise RuntimeError
        assert file.closed
        assert fs.listdir(home) == []


def test_a_file_that_nobody_closed_is_not_written(fs: eggsfs.FileSystem, home: str) -> None:
    for mode, content in (("wb", b"x"), ("w", "x")):
        with pytest.warns(RuntimeWarning, match="was not closed"):
            fs.open(f"{home}/file", mode).write(content)
            gc.collect()
    assert fs.listdir(home) == []


def test_readers_keep_what_was_replaced(fs: eggsfs.FileSystem, home: str) -> None:
    path = f"{home}/file"
    with fs.open(path, "wb") as file:
        file.write(b"old" * 2000)
    with fs.open(path, "rb") as old:
        with fs.open(path, "wb") as file:
            file.write(b"new")
            assert fs.open(path, "rb").read() == b"old" * 2000
        assert old.read() == b"old" * 2000
    assert fs.open(path, "rb").read() == b"new"


def test_modes(fs: eggsfs.FileSystem, home: str) -> None:
    path = f"{home}/file"
    with fs.open(path, "xb") as file:
        file.write(b"one")
    with pytest.raises(FileExistsError):
        fs.open(path, "xb")
    with fs.open(path, "ab") as file:
        file.write(b" two")
    with fs.open(f"{home}/other", "a") as file:
        file.write("first")
    assert (fs.open(path).read(), fs.open(f"{home}/other").read()) == ("one two", "first")
    for mode in ("r+", "rw", "", "bt", "rbt"):
        with pytest.raises(ValueError, match="mode"):
            fs.open(path, mode)


def test_no_append_is_lost(fs: eggsfs.FileSystem, home: str) -> None:
    path = f"{home}/log"
    fs.open(path, "w").close()
    with fs.open(path, "a") as file:
        file.write("first")
        with fs.open(path, "a") as other:
            other.write("second")
    assert fs.open(path).read() == "secondfirst"


def test_errors_are_those_of_local_files(fs: eggsfs.FileSystem, home: str) -> None:
    fs.mkdir(f"{home}/dir")
    fs.open(f"{home}/dir/file", "w").close()
    calls = [
        (FileNotFoundError, errno.ENOENT, lambda: fs.open(f"{home}/none")),
        (FileNotFoundError, errno.ENOENT, lambda: fs.open(f"{home}/none/file", "w")),
        (FileNotFoundError, errno.ENOENT, lambda: fs.remove(f"{home}/none")),
        (FileExistsError, errno.EEXIST, lambda: fs.mkdir(f"{home}/dir")),
        (IsADirectoryError, errno.EISDIR, lambda: fs.open(f"{home}/dir")),
        (IsADirectoryError, errno.EISDIR, lambda: fs.open(f"{home}/dir", "w")),
        (NotADirectoryError, errno.ENOTDIR, lambda: fs.listdir(f"{home}/dir/file")),
        (OSError, errno.ENOTEMPTY, lambda: fs.rmdir(f"{home}/dir")),
        (OSError, errno.ENAMETOOLONG, lambda: fs.stat(f"{home}/{'x' * 256}")),
    ]
    for kind, number, call in calls:
        with pytest.raises(kind) as raised:
            call()
        assert raised.value.errno == number
        assert raised.value.filename.startswith(home)
        if number != errno.ENAMETOOLONG:
            assert raised.value.strerror == os.strerror(number)
    with pytest.raises(FileExistsError) as raised:
        fs.rename(f"{home}/dir/file", f"{home}/dir")
    assert raised.value.filename2 == f"{home}/dir"


def test_connect_reports_bad_secrets_and_a_missing_cluster(cluster: object, tmp_path: os.PathLike[str]) -> None:
    secret = os.path.join(tmp_path, "secret")
    with open(os.environ["EGGS_SECRET_FILE"]) as file:
        text = file.read()
    with open(secret, "w") as file:
        file.write(text)
    os.chmod(secret, 0o644)
    with pytest.raises(PermissionError, match="chmod"):
        eggsfs.connect(secret_file=secret)
    with open(secret, "w") as file:
        file.write(text.translate(str.maketrans("0123456789", "1234567890")))
    os.chmod(secret, 0o600)
    with pytest.raises(ValueError, match="damaged"):
        eggsfs.connect(secret_file=secret)
    with pytest.raises(FileNotFoundError):
        eggsfs.connect(secret_file=secret + "?")
    with pytest.raises(TimeoutError, match="cannot be reached"):
        eggsfs.connect("127.0.0.1:1", timeout=1)


def test_directories(fs: eggsfs.FileSystem, home: str) -> None:
    fs.makedirs(f"{home}/a/b/c")
    fs.makedirs(f"{home}/a/b/c", exist_ok=True)
    with pytest.raises(FileExistsError):
        fs.makedirs(f"{home}/a/b/c")
    for number in range(3):
        fs.open(f"{home}/a/{number}", "w").close()
    assert sorted(fs.listdir(f"{home}/a")) == ["0", "1", "2", "b"]
    assert [(path, sorted(dirs), sorted(files)) for path, dirs, files in fs.walk(home)] == [
        (home, ["a"], []),
        (f"{home}/a", ["b"], ["0", "1", "2"]),
        (f"{home}/a/b", ["c"], []),
        (f"{home}/a/b/c", [], []),
    ]
    entries = {entry.name: entry for entry in fs.scandir(f"{home}/a")}
    assert (entries["b"].is_dir(), entries["0"].is_file(), entries["0"].path) == (True, True, f"{home}/a/0")
    assert entries["0"].stat() == fs.stat(f"{home}/a/0")


def test_names(fs: eggsfs.FileSystem, home: str) -> None:
    for name, text in (("a", "1"), ("b", "2"), ("\udcff-not-utf-8", "3")):
        with fs.open(f"{home}/{name}", "w") as file:
            file.write(text)
    with pytest.raises(FileExistsError):
        fs.rename(f"{home}/a", f"{home}/b")
    fs.replace(f"{home}/a", f"{home}/b")
    fs.copy(f"{home}/b", f"{home}/c")
    assert sorted(fs.listdir(home)) == ["b", "c", "\udcff-not-utf-8"]
    assert [fs.open(f"{home}/{name}").read() for name in "bc"] == ["1", "1"]
    assert (fs.exists(f"{home}/a"), fs.isfile(f"{home}/b"), fs.isdir(home)) == (False, True, True)


def test_attributes(fs: eggsfs.FileSystem, home: str) -> None:
    with fs.open(f"{home}/file", "w", permissions=0o640) as file:
        file.write("12345")
    found = fs.stat(f"{home}/file")
    assert (stat.filemode(found.st_mode), found.st_size, found.st_uid) == ("-rw-r-----", 5, os.getuid())
    assert found.st_mtime == pytest.approx(found.st_mtime_ns / 1e9)
    with fs.open(f"{home}/file", "w") as file:
        file.write("1")
    assert stat.filemode(fs.stat(f"{home}/file").st_mode) == "-rw-r-----", "a new version keeps its permissions"
