"""A small cluster of real programs, for all tests of one run. Gone afterwards, whatever happened."""

from __future__ import annotations

import functools
import os
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from local_cluster import LocalCluster

import eggsfs

PROGRAMS = Path(os.environ.get("EGGSFS_PROGRAMS", "/usr/local/bin"))
#: Kinds of storage need 11 failure domains by default; the cluster of the tests has 5.
SMALL = "64K=1+2,20M=3+2"


@pytest.fixture(scope="session")
def cluster() -> Iterator[Path]:
    """The directory of a running cluster. The environment says how to reach it."""
    with LocalCluster(PROGRAMS, "--no-mount", "--meta-replicas=1", "--failure-domains=5") as running:
        running.cli("policy", "set", "/", "extent", SMALL)
        yield running.directory


@functools.cache
def connected() -> eggsfs.FileSystem:
    return eggsfs.connect()


@pytest.fixture
def fs(cluster: Path) -> eggsfs.FileSystem:
    return connected()


@pytest.fixture
def home(cluster: Path) -> Iterator[str]:
    """An empty directory for one test."""
    fs = connected()
    path = f"/{uuid.uuid4().hex}"
    fs.mkdir(path)
    yield path
    fs.rmtree(path)


@pytest.fixture
def spec(cluster: Path) -> Any:
    """The cluster as a file system of fsspec."""
    return pytest.importorskip("fsspec").filesystem("eggsfs")
