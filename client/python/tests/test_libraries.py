"""What people read training sets and market data with. Each test is skipped without its library."""

from __future__ import annotations

from typing import Any

import numpy as np
import pytest

import eggsfs

pytest.importorskip("fsspec")


@pytest.fixture
def url(home: str) -> str:
    return f"eggsfs://{home}"


def test_pandas(url: str) -> None:
    pd = pytest.importorskip("pandas")
    pytest.importorskip("pyarrow")
    prices = pd.DataFrame({"symbol": ["a", "b"] * 50_000, "price": np.arange(100_000) / 7})
    prices.to_parquet(f"{url}/new/prices.parquet")
    assert pd.read_parquet(f"{url}/new/prices.parquet").equals(prices)
    found = pd.read_parquet(f"{url}/new/prices.parquet", columns=["price"], filters=[("symbol", "==", "a")])
    assert len(found) == 50_000
    prices.head(100).to_csv(f"{url}/prices.csv.gz", index=False)
    pd.testing.assert_frame_equal(pd.read_csv(f"{url}/prices.csv.gz"), prices.head(100))


def test_pyarrow_dataset(fs: eggsfs.FileSystem, home: str) -> None:
    pa = pytest.importorskip("pyarrow")
    import fsspec
    import pyarrow.dataset as ds

    spec = fsspec.filesystem("eggsfs")
    table = pa.table({"day": [1] * 1000 + [2] * 1000, "price": np.arange(2000.0)})
    partitions = ds.partitioning(pa.schema([("day", pa.int64())]), flavor="hive")
    ds.write_dataset(table, f"{home}/set", format="parquet", filesystem=spec, partitioning=partitions)
    assert sorted(fs.listdir(f"{home}/set")) == ["day=1", "day=2"]
    found = ds.dataset(f"{home}/set", filesystem=spec, partitioning="hive")
    assert found.to_table(filter=ds.field("day") == 2)["price"].to_numpy().tolist() == list(range(1000, 2000))


def test_polars(url: str, fs: eggsfs.FileSystem, home: str) -> None:
    pl = pytest.importorskip("polars")
    frame = pl.DataFrame({"symbol": ["a", "b"] * 500, "price": np.arange(1000.0)})
    with fs.open(f"{home}/frame.parquet", "wb") as file:
        frame.write_parquet(file)
    with fs.open(f"{home}/frame.parquet", "rb") as file:
        assert pl.read_parquet(file).equals(frame)
    with fs.open(f"{home}/frame.parquet", "rb") as file:
        assert pl.scan_parquet(file).filter(pl.col("price") > 990).collect().height == 9


def test_zarr(url: str) -> None:
    zarr = pytest.importorskip("zarr")
    numbers = np.arange(1_000_000).reshape(1000, 1000)
    array = zarr.create_array(f"{url}/array.zarr", shape=numbers.shape, chunks=(100, 1000), dtype=numbers.dtype)
    array[:] = numbers
    found = zarr.open_array(f"{url}/array.zarr", mode="r")
    assert (found[150:250, ::7] == numbers[150:250, ::7]).all()


def test_xarray(url: str, fs: eggsfs.FileSystem, home: str) -> None:
    xr = pytest.importorskip("xarray")
    pytest.importorskip("zarr")
    weather = xr.Dataset({"wind": (("day", "hour"), np.arange(240.0).reshape(10, 24))})
    weather.to_zarr(f"{url}/weather.zarr", consolidated=False)
    xr.testing.assert_identical(xr.open_zarr(f"{url}/weather.zarr", consolidated=False).load(), weather)
    pytest.importorskip("h5netcdf")
    with fs.open(f"{home}/weather.nc", "wb") as file:
        weather.to_netcdf(file, engine="h5netcdf")
    with fs.open(f"{home}/weather.nc", "rb") as file:
        xr.testing.assert_identical(xr.open_dataset(file, engine="h5netcdf").load(), weather)


@pytest.mark.parametrize("mode", ["wb", "w+b"])
def test_h5py_writes_directly(fs: eggsfs.FileSystem, home: str, mode: str) -> None:
    h5py = pytest.importorskip("h5py")
    with fs.open(f"{home}/file.h5", mode) as file, h5py.File(file, "w") as new:
        numbers = new.create_dataset("numbers", data=np.arange(300_000), chunks=(10_000,), compression="gzip")
        new.flush()
        numbers[5] = -numbers[6]
        new.create_dataset("sparse", shape=(1_000_000,), dtype="i4")[500_000] = 7
    with fs.open(f"{home}/file.h5", "rb") as file, h5py.File(file) as found:
        assert (found["numbers"][123_456], found["numbers"][5], found["sparse"][500_000]) == (123_456, -6, 7)


def test_numpy(fs: eggsfs.FileSystem, home: str) -> None:
    numbers = np.arange(100_000.0)
    with fs.open(f"{home}/numbers.npy", "wb") as file:
        np.save(file, numbers)
    with fs.open(f"{home}/numbers.npy", "rb") as file:
        assert (np.load(file) == numbers).all()


def test_numpy_writes_to_files_that_stay_open(spec: Any, home: str) -> None:
    numbers = np.arange(100_000.0)
    np.save(spec.open(f"{home}/one.npy", "wb"), numbers)
    np.savez(spec.open(f"{home}/two.npz", "wb"), a=numbers, b=-numbers)
    assert (np.load(spec.open(f"{home}/one.npy")) == numbers).all()
    assert (np.load(spec.open(f"{home}/two.npz"))["b"] == -numbers).all()


def test_torch_saves_to_a_file_that_stays_open(spec: Any, home: str) -> None:
    torch = pytest.importorskip("torch")
    torch.save({"weights": torch.arange(1000)}, spec.open(f"{home}/model.pt", "wb"))
    assert torch.load(spec.open(f"{home}/model.pt"))["weights"][999] == 999


def test_pandas_appends_and_writes_archives(url: str) -> None:
    pd = pytest.importorskip("pandas")
    frame = pd.DataFrame({"price": [1, 2]})
    for name, encoding in (("plain.csv", "utf-8-sig"), ("packed.csv.gz", "utf-8")):
        frame.to_csv(f"{url}/{name}", index=False, encoding=encoding)
        frame.to_csv(f"{url}/{name}", index=False, encoding=encoding, header=False, mode="a")
        assert pd.read_csv(f"{url}/{name}")["price"].tolist() == [1, 2, 1, 2]
    for name in ("frame.zip", "frame.tar.gz", "frame.xz"):
        frame.to_pickle(f"{url}/{name}")
        assert pd.read_pickle(f"{url}/{name}").equals(frame)


def test_pandas_publishes_half_a_file_unless_it_gets_an_open_one(spec: Any, home: str) -> None:
    """The documentation warns of this."""

    class Unprintable:
        def __str__(self) -> str:
            raise RuntimeError

    frame = pytest.importorskip("pandas").DataFrame({"price": [1, Unprintable()]})
    with pytest.raises(RuntimeError):
        frame.to_csv(f"eggsfs://{home}/half", index=False)
    with pytest.raises(RuntimeError), spec.open(f"{home}/none", "w") as file:
        frame.to_csv(file, index=False)
    assert spec.cat(f"{home}/*") == {f"{home}/half": b"price\n1\n"}


def test_pyarrow_moves_and_deletes(spec: Any, home: str) -> None:
    arrow = pytest.importorskip("pyarrow.fs")
    files = arrow.PyFileSystem(arrow.FSSpecHandler(spec))
    with files.open_output_stream(f"{home}/new/part[0].gz") as file:
        file.write(b"rows")
    files.move(f"{home}/new/part[0].gz", f"{home}/new/part[1].gz")
    files.move(f"{home}/new", f"{home}/done")
    assert files.open_input_stream(f"{home}/done/part[1].gz").read() == b"rows"
    files.delete_dir_contents(f"{home}/done")
    assert spec.find(home) == []
