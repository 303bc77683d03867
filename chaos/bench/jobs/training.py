"""The jobs of a training cluster, for jobs.py: one large directory, many ranks, seeks, and simulated accelerators.

The accelerators read like three workloads of MLPerf Storage 2.0, with far less data and at a lower rate. This is no MLPerf result.
"""

import mmap
import os
import queue
import random
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import NamedTuple

NOISE = random.Random(2).randbytes(8 << 20)
MIB = 1 << 20
SAMPLES, SAMPLE_BYTES = 6000, 110_000
RANKS, RANK_BYTES, CALL_BYTES = 16, 6 * len(NOISE), 128 << 10
ACCELERATORS, LOADERS, ACCELERATOR_BYTES_PER_SECOND = 2, 4, 75e6


class Workload(NamedTuple):
    files: int
    samples_in_file: int
    sample_bytes: int
    samples_in_batch: int

    def compute_seconds(self):
        """How long each accelerator computes in an epoch."""
        return self.files * self.samples_in_file * self.sample_bytes / ACCELERATORS / ACCELERATOR_BYTES_PER_SECOND


# They stand for 3D U-Net, ResNet-50 and CosmoFlow.
WORKLOADS = {
    "volumes": Workload(files=24, samples_in_file=1, sample_bytes=36_000_000, samples_in_batch=1),
    "packed images": Workload(files=8, samples_in_file=800, sample_bytes=115_000, samples_in_batch=100),
    "cubes": Workload(files=280, samples_in_file=1, sample_bytes=2_800_000, samples_in_batch=1),
}


def in_threads(count, work, items):
    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(work, items))


def write_noise(path, size):
    with open(path, "wb") as file:
        file.writelines(NOISE[: size - start] for start in range(0, size, len(NOISE)))
        file.flush()
        os.fsync(file.fileno())


def is_noise(piece, start):
    at = start % len(NOISE)
    return NOISE.startswith(piece[: min(4096, len(NOISE) - at)], at)


def stream(file, size):
    for start in range(0, size, CALL_BYTES):
        piece = file.read(CALL_BYTES)
        assert len(piece) == CALL_BYTES and is_noise(piece, start)


def sample(jobs, number):
    return jobs.top / f"samples/{number}.jpg", NOISE[number * 1000 : number * 1000 + SAMPLE_BYTES]


def write_samples(jobs):
    def write(number):
        path, content = sample(jobs, number)
        path.write_bytes(content)

    (jobs.top / "samples").mkdir()
    in_threads(8, write, range(SAMPLES))


def list_samples(jobs):
    assert subprocess.check_output(["ls", "-l", jobs.top / "samples"]).count(b"\n") == SAMPLES + 1


def read_epoch(jobs):
    def is_intact(number):
        path, content = sample(jobs, number)
        return path.read_bytes() == content

    assert all(in_threads(8, is_intact, random.sample(range(SAMPLES), SAMPLES)))


def open_rank(jobs, rank):
    return open(jobs.top / f"rank{rank}", "rb", buffering=0)


def save_ranks(jobs):
    in_threads(RANKS, lambda rank: write_noise(jobs.top / f"rank{rank}", RANK_BYTES), range(RANKS))


def load_rank(jobs, rank):
    with open_rank(jobs, rank) as file:
        stream(file, RANK_BYTES)


def load_ranks(jobs):
    in_threads(RANKS, lambda rank: load_rank(jobs, rank), range(RANKS))


def stream_beside_pauses(jobs):
    with ExitStack() as paused:
        for rank in range(4):
            stream(paused.enter_context(open_rank(jobs, rank)), RANK_BYTES // 2)
        for rank in range(4, RANKS):
            load_rank(jobs, rank)


def draw_places(rank):
    """One place in each 8 MiB of a rank's file, in any order."""
    dice = random.Random(rank)
    parts = range(0, RANK_BYTES, len(NOISE))
    return [part + dice.randrange(len(NOISE) - MIB) for part in dice.sample(parts, len(parts))]


def read_records(jobs):
    def read(rank):
        with open_rank(jobs, rank) as file:
            for start in draw_places(rank):
                record = os.pread(file.fileno(), MIB, start)
                assert len(record) == MIB and is_noise(record, start)

    in_threads(4, read, range(RANKS))


def sample_mappings(jobs):
    for rank in range(RANKS):
        with open_rank(jobs, rank) as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as tokens:
            for start in random.Random(rank).sample(range(RANK_BYTES - 4096), 30):
                assert is_noise(tokens[start : start + 4096], start)


def write_workloads(jobs):
    for name, workload in WORKLOADS.items():
        (jobs.top / name).mkdir()
        size = workload.samples_in_file * workload.sample_bytes
        in_threads(4, lambda number: write_noise(jobs.top / f"{name}/{number}", size), range(workload.files))


def train(jobs, name):
    """Each accelerator sleeps for the time of a batch, while its loaders read the next ones."""
    workload = WORKLOADS[name]
    batch_bytes = workload.samples_in_batch * workload.sample_bytes
    batches_in_file = workload.samples_in_file // workload.samples_in_batch

    def accelerate(numbers):
        batches = queue.Queue(2 * LOADERS)

        def load(number):
            with open(jobs.top / f"{name}/{number}", "rb", buffering=0) as file:
                for _ in range(batches_in_file):
                    batches.put(sum(len(file.read(workload.sample_bytes)) for _ in range(workload.samples_in_batch)))

        with ThreadPoolExecutor(LOADERS) as loaders:
            for number in numbers:
                loaders.submit(load, number).add_done_callback(lambda it: it.exception() and batches.put(it.exception()))
            loaded = []
            while len(loaded) < len(numbers) * batches_in_file:
                loaded.append(batches.get())
                if loaded[-1] != batch_bytes:
                    batches.maxsize = 0  # no loader may wait for room any more
                    while not batches.empty():
                        batches.get()
                    raise AssertionError(loaded[-1])
                time.sleep(batch_bytes / ACCELERATOR_BYTES_PER_SECOND)

    order = random.sample(range(workload.files), workload.files)
    in_threads(ACCELERATORS, accelerate, [order[first::ACCELERATORS] for first in range(ACCELERATORS)])


TRAINING_JOBS = [
    ("training: write samples", write_samples),
    ("training: ls -l, cold", list_samples),
    ("training: epoch, cold", read_epoch),
    ("training: epoch, again", read_epoch),
    ("training: later epoch, cold", read_epoch),
    ("training: save from 16 ranks", save_ranks),
    ("training: load by 16 ranks, cold", load_ranks),
    ("training: stream beside paused readers, cold", stream_beside_pauses),
    ("training: records of 1 MiB, cold", read_records),
    ("training: sample mapped files, cold", sample_mappings),
    ("accelerators: write their data", write_workloads),
    *((f"accelerators: {name}, cold", lambda jobs, name=name: train(jobs, name)) for name in WORKLOADS),
]
# The time for which the accelerators of a job compute. The rest of its time, they wait for data.
COMPUTE_SECONDS = {f"accelerators: {name}, cold": workload.compute_seconds() for name, workload in WORKLOADS.items()}
