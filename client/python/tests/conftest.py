"""A small cluster of real programs, for all tests of one run. Gone afterwards, whatever happened."""

from __future__ import annotations

import ctypes
import functools
import os
import signal
import socket
import subprocess
import tempfile
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import eggsfs

PROGRAMS = Path(os.environ.get("EGGSFS_PROGRAMS", "/usr/local/bin"))
#: Kinds of storage need 11 failure domains by default; the cluster of the tests has 5.
SMALL = "64K=1+2,20M=3+2"


def _die_with_parent() -> None:
    """Ends the cluster also when pytest is killed."""
    pr_set_pdeathsig = 1
    ctypes.CDLL(None).prctl(pr_set_pdeathsig, signal.SIGTERM)


def _free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


@pytest.fixture(scope="session")
def cluster() -> Iterator[Path]:
    """The directory of a running cluster. The environment says how to reach it."""
    with tempfile.TemporaryDirectory(prefix="eggsfs-python-") as directory:
        yield from run(Path(directory))


def run(directory: Path) -> Iterator[Path]:
    environment = {"XDG_CONFIG_HOME": str(directory / "config")}  # the programs remember clusters there
    registry = f"127.0.0.1:{_free_port()}"
    shape = ["--no-mount", "--meta-replicas=1", "--failure-domains=5"]
    ports = [f"--registry-port={registry.split(':')[1]}", f"--http-port={_free_port()}"]
    command = [PROGRAMS / "eggsrun", "--dir", directory, *shape, *ports]
    running = subprocess.Popen(
        command, stdout=subprocess.PIPE, env=os.environ | environment, text=True, preexec_fn=_die_with_parent
    )
    try:
        assert any("is running" in line for line in running.stdout), "the cluster did not start"
        os.environ["EGGS_REGISTRY"] = registry
        os.environ["EGGS_SECRET_FILE"] = str(directory / "secret/client")
        policy = [PROGRAMS / "eggscli", "policy", "set", "/", "extent", SMALL]
        subprocess.run(policy, check=True, stdout=subprocess.DEVNULL, env=os.environ | environment)
        yield directory
    finally:
        running.terminate()
        running.wait(timeout=60)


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
