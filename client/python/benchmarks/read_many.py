"""How fast random samples are read: with `read_many`, one after the other, and by 16 threads on a mount.

All ways take turns in one run, each with ranges of its own, so that a busy machine slows them alike; only the ratios say something.

    python benchmarks/read_many.py --mount /mnt/eggsfs      # EGGS_REGISTRY and EGGS_SECRET_FILE name the cluster
"""

from __future__ import annotations

import argparse
import json
import os
import random
import resource
import statistics
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import numpy as np

import eggsfs

THREADS = 16
Ranges = list[tuple[str, int, int]]


def main() -> None:
    options = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    options.add_argument("--mount", help="where the same cluster is mounted")
    options.add_argument("--files", type=int, default=4)
    options.add_argument("--file-bytes", type=int, default=64 << 20)
    options.add_argument("--sample-bytes", type=int, default=100_000)
    options.add_argument("--samples", type=int, default=500, help="for each way in each round")
    options.add_argument("--rounds", type=int, default=7)
    options.add_argument("--json", action="store_true")
    given = options.parse_args()
    fs = eggsfs.connect()
    home = f"/read-many-{uuid.uuid4().hex}"
    fs.mkdir(home)
    try:
        paths = [f"{home}/{number}" for number in range(given.files)]
        for path in paths:
            with fs.open(path, "wb") as file:
                file.write(np.random.default_rng().bytes(given.file_bytes))
        print_results(measure(fs, paths, given), given)
    finally:
        fs.rmtree(home)


def measure(fs: eggsfs.FileSystem, paths: list[str], given: argparse.Namespace) -> dict[str, list[tuple[float, float]]]:
    """Seconds and CPU seconds of this process for each way and round."""
    opened = {path: fs.open(path, "rb", 0) for path in paths}
    buffered = {path: fs.open(path, "rb") for path in paths}
    out = np.empty(given.samples * given.sample_bytes, np.uint8)
    out[:] = 1  # memory that is touched for the first time costs more
    parts = np.split(out, given.samples)

    def many(ranges: Ranges) -> None:
        fs.read_many([(buffered[path], offset, length) for path, offset, length in ranges], out)

    def loop(ranges: Ranges) -> None:
        for (path, offset, _), part in zip(ranges, parts, strict=True):
            opened[path].seek(offset)
            opened[path].readinto(part)

    ways: dict[str, Callable[[Ranges], None]] = {"read_many": many, "loop": loop}
    if given.mount:
        mounted = {path: os.open(given.mount + path, os.O_RDONLY) for path in paths}
        pool = ThreadPoolExecutor(THREADS)

        def threads(ranges: Ranges) -> None:
            for file in mounted.values():
                os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)  # the others have no page cache either

            def read(job: tuple[tuple[str, int, int], np.ndarray]) -> None:
                (path, offset, length), part = job
                assert os.preadv(mounted[path], [part], offset) == length

            list(pool.map(read, zip(ranges, parts, strict=True)))

        ways["threads on the mount"] = threads
    results: dict[str, list[tuple[float, float]]] = {way: [] for way in ways}
    for turn in range(given.rounds + 1):
        order = list(ways)
        random.shuffle(order)
        for way in order:
            ranges = [
                (random.choice(paths), random.randrange(given.file_bytes - given.sample_bytes), given.sample_bytes)
                for _ in range(given.samples)
            ]
            begun, cpu = time.perf_counter(), cpu_seconds()
            ways[way](ranges)
            if turn:  # the first one warms up
                results[way].append((time.perf_counter() - begun, cpu_seconds() - cpu))
    return results


def cpu_seconds() -> float:
    used = resource.getrusage(resource.RUSAGE_SELF)
    return used.ru_utime + used.ru_stime


def print_results(results: dict[str, list[tuple[float, float]]], given: argparse.Namespace) -> None:
    best = results["read_many"]
    rows = []
    for way, rounds in results.items():
        seconds = statistics.median(wall for wall, _ in rounds)
        rows.append(
            {
                "way": way,
                "mb_per_second": given.samples * given.sample_bytes / seconds / 1e6,
                # Of rounds that followed one another.
                "times_read_many": statistics.median(one[0] / other[0] for one, other in zip(rounds, best, strict=True)),
                "cpu_seconds": statistics.median(cpu for _, cpu in rounds),
            }
        )
    if given.json:
        print(json.dumps(rows))
        return
    print(f"{given.samples} samples of {given.sample_bytes} bytes, median of {given.rounds} rounds")
    for row in rows:
        print(f"{row['way']:22} {row['mb_per_second']:8.0f} MB/s   {row['times_read_many']:5.1f} x the time of read_many")


if __name__ == "__main__":
    main()
