"""Connections and open files travel to other processes: by pickle, with Dask and with Ray."""

from __future__ import annotations

import copy
import os
import pickle
import shutil
import tempfile
from pathlib import Path
from typing import Any

import numpy as np
import pytest

import eggsfs


def copy_of(value: Any) -> Any:
    return pickle.loads(pickle.dumps(value))


@pytest.mark.parametrize(("mode", "buffering"), [("rb", -1), ("rb", 0), ("r", -1)])
def test_a_pickled_reader_keeps_position_and_version(fs: eggsfs.FileSystem, home: str, mode: str, buffering: int) -> None:
    with fs.open(f"{home}/file", "w") as file:
        file.write("größer\n" * 50_000)
    reader = fs.open(f"{home}/file", mode, buffering)
    reader.read(3)
    copy.copy(reader).close()
    pickled, rest = pickle.dumps(reader), reader.read()
    assert len(pickled) < 1000
    for change in ("a", "w"):
        with fs.open(f"{home}/file", change) as file:
            file.write("new")
        assert pickle.loads(pickled).read() == rest
    fs.remove(f"{home}/file")
    assert copy_of(pickle.loads(pickled)).read() == rest


def test_files_of_fsspec_are_pickled(spec: Any, home: str) -> None:
    import fsspec

    spec.pipe(f"{home}/file", b"one\r\ntwo")
    assert copy_of(spec.open(f"{home}/file")).read() == b"one\r\ntwo"
    assert copy_of(spec.open(f"{home}/file", "r", newline="")).read() == "one\r\ntwo"
    assert copy_of(fsspec.open(f"eggsfs://{home}/file", "rb").open()).read() == b"one\r\ntwo"
    with spec.open(f"{home}/new", "w") as file, pytest.raises(TypeError, match="being written"):
        pickle.dumps(file)


def test_a_pickle_has_no_secret_and_finds_that_of_the_worker(home: str, tmp_path: Path) -> None:
    secret = Path(shutil.copy(os.environ["EGGS_SECRET_FILE"], tmp_path))
    fs = eggsfs.connect(secret_file=secret)
    fs.open(f"{home}/file", "w").close()
    pickled = pickle.dumps((fs, fs.open(f"{home}/file")))
    assert max(secret.read_bytes().split(), key=len) not in pickled
    secret.unlink()
    other, reader = pickle.loads(pickled)
    assert (other.isdir(home), reader.read()) == (True, "")
    assert pickle.loads(pickled)[0] is other, "pickles share a connection"


def test_xarray_and_data_frames_on_dask_processes(spec: Any, home: str) -> None:
    distributed, xr = pytest.importorskip("distributed"), pytest.importorskip("xarray")
    frames = pytest.importorskip("dask.dataframe")
    weather = xr.Dataset({"wind": (("day", "hour"), np.arange(2400.0).reshape(100, 24))})
    with spec.open(f"{home}/weather.nc", "wb") as file:
        weather.to_netcdf(file, engine="h5netcdf")
    with distributed.Client(n_workers=2, threads_per_worker=2, processes=True, dashboard_address=None):
        opened = xr.open_dataset(spec.open(f"{home}/weather.nc"), engine="h5netcdf", chunks={"day": 25})
        spec.pipe(f"{home}/weather.nc", b"the workers must not see this")
        (opened * 2).to_zarr(f"eggsfs://{home}/double.zarr", consolidated=False)
        double = xr.open_zarr(f"eggsfs://{home}/double.zarr", consolidated=False)
        xr.testing.assert_equal(double.compute(), weather * 2)

        frames.from_dict({"price": range(1000)}, npartitions=4).to_parquet(f"eggsfs://{home}/prices")
        frames.read_parquet(f"eggsfs://{home}/prices").to_csv(f"eggsfs://{home}/csv/*.csv.gz", compression="gzip")
        assert frames.read_csv(f"eggsfs://{home}/csv/*.csv.gz", blocksize=None)["price"].sum().compute() == 499_500


@pytest.mark.timeout(600)
def test_ray_data_writes_and_reads(spec: Any, home: str, monkeypatch: pytest.MonkeyPatch) -> None:
    ray = pytest.importorskip("ray")
    with tempfile.TemporaryDirectory(prefix="ray-") as own:
        monkeypatch.setenv("HOME", own)  # Ray keeps a token there
        ray.init(num_cpus=2, include_dashboard=False, object_store_memory=200 << 20, _temp_dir=own)
        try:
            ray.data.range(1000, override_num_blocks=4).write_parquet(f"eggsfs://{home}/numbers", filesystem=spec)
            numbers = ray.data.read_parquet(f"eggsfs://{home}/numbers", filesystem=spec)
            numbers.write_csv(f"fsspec+eggsfs://{spec.native.registry}{home}/csv")
            rows = ray.data.read_csv(f"fsspec+eggsfs://{home}/csv").take_all()
        finally:
            ray.shutdown()
    assert sorted(row["id"] for row in rows) == list(range(1000))
