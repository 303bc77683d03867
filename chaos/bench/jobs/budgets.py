"""Runs programs on a mount of an otherwise idle cluster, and fails if one costs more requests or commits than its budget.

Timers add to the counts, so each budget has an allowance for each second. Load can only add further, so a group of jobs
passes if it keeps its budgets in one of three attempts.
"""

import argparse
import mmap
import os
import random
import re
import sqlite3
import sys
import tempfile
import time
from collections import Counter
from contextlib import closing
from pathlib import Path

from counters import read_counters, read_wakeups
from jobs import NOISE, SAMPLES, Jobs, run

COLUMNS = "entries", "queries", "block requests", "FUSE requests"
# For each second: a late draft, renewals of leases and policies, and the lookups of a path after each time-out of the kernel.
TIMERS = 1, 30, 0, 120
# A delegation also sends five batches in a second, and threads keep twenty directories in use, whose leases last 0.1 s.
# A group of uploads waits for at most 50 ms, so it splits on a slow machine.
DELEGATED_TIMERS, THREAD_TIMERS, DELEGATED_THREAD_TIMERS = (6, 30, 40, 120), (1, 100, 40, 500), (6, 60, 40, 500)
# A walk has listed up to twenty directories that it has not entered yet. After each time-out, the kernel asks for them again.
WALK_TIMERS = 1, 30, 0, 500
CALLS, ATTEMPTS = 200, 3
# After a change of a directory, Linux 6.18 forgets its mode, and asks for it before the next path leads through it. Linux 7.3 keeps
# the mode. No mount can save this request.
KERNEL_FORGETS_MODE = [int(number) for number in re.findall(r"\d+", os.uname().release)[:2]] < [7, 3]
# Linux 7.3 reads a record in one request if the mount could raise the size of requests, which needs root (`docs/design/performance.md`).
KERNEL_READS_RECORDS_WHOLE = not KERNEL_FORGETS_MODE and os.access("/proc/sys/fs/fuse/max_pages_limit", os.W_OK)


class Meter:
    def __init__(self, args):
        self.addresses, self.misses = (args.dashboard, args.metrics), []
        self.cluster, self.packages = args.cluster, args.packages

    def count(self, work):
        before, began = read_counters(*self.addresses), time.monotonic()
        work()
        seconds, counts = time.monotonic() - began, read_counters(*self.addresses) - before
        # These come from timers: the end of a deferral, and totals.
        counts["entries"] -= counts["deferred entries"] + counts["server ReportTrees"] + counts["server SettleTrees"]
        return counts, seconds

    def demand(self, name, what, value, limit, counts):
        print(f"{name}: {what}: {value} of {limit:.0f}")
        if value > limit:
            self.misses.append(f"{name}: {value} {what} exceed {limit:.0f}: {dict(sorted(counts.items()))}")

    def job(self, name, budget, work, timers=TIMERS, changes=0):
        """`changes` counts the changes of a directory that cost an older kernel one more request."""
        counts, seconds = self.count(work)
        for what, limit, each_second in zip(COLUMNS, budget, timers):
            if what == "FUSE requests" and KERNEL_FORGETS_MODE:
                limit += changes
            self.demand(name, what, counts[what], limit + each_second * (seconds + 0.2), counts)
        self.demand(name, "registry entries", counts["registry entries"], 2 * (seconds + 2), counts)

    def calls(self, name, budget, call, changes=1):
        self.job(name, [CALLS * each for each in budget], lambda: [call(number) for number in range(CALLS)], changes=CALLS * changes)


def write(path, size, flags=0, mode=None):
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | flags)
    os.write(descriptor, NOISE[:size])
    if mode:
        os.fchmod(descriptor, mode)
        os.utime(descriptor, (1, 1))
    os.close(descriptor)


def single_calls(meter, top):
    os.chdir(top)
    for name in range(10):
        os.mkdir(str(name))
        os.listdir(str(name))

    def write_and_rename(number):
        write("3/temporary", 1000, os.O_EXCL, 0o644)
        os.rename("3/temporary", f"3/{number}")

    def write_and_link(number):
        write("4/temporary", 1000, os.O_EXCL, 0o444)
        os.link("4/temporary", f"4/{number}")
        os.unlink("4/temporary")

    meter.calls("create", (1.05, 0, 0, 5), lambda it: write(f"0/{it}", 1000))
    meter.calls("create with O_EXCL", (2.05, 0, 0, 5), lambda it: write(f"1/{it}", 1000, os.O_EXCL))
    meter.calls("create 110 KB", (1.1, 0, 8, 5), lambda it: write(f"2/{it}", 110_000))
    meter.calls("chmod", (1, 0, 0, 2), lambda it: os.chmod(f"0/{it}", 0o600), changes=0)
    meter.calls("rename", (1, 0, 0, 3), lambda it: os.rename(f"0/{it}", f"0/new{it}"))
    meter.calls("rename between directories", (1, 0, 0, 3), lambda it: os.rename(f"0/new{it}", f"1/new{it}"), changes=2)
    meter.calls("unlink", (1, 0, 0, 2), lambda it: os.unlink(f"2/{it}"))
    # A shard keeps 15 empty directories in a row. So each later parent is the first on its shard, and needs a lease.
    for name in range(30):
        os.mkdir(f"parent{name}")
        os.listdir(f"parent{name}")
    meter.calls("mkdir", (1, 1 / 15, 0, 2), lambda it: os.mkdir(f"parent{15 + it // 15}/below{it}"))
    meter.calls("rmdir", (1, 1 + 1 / 15, 0, 3), lambda it: os.rmdir(f"parent{15 + it // 15}/below{it}"), changes=0)
    meter.calls("temporary name, attributes, rename", (4.05, 0, 0, 10), write_and_rename, changes=2)
    meter.calls("temporary name, attributes, link", (5.05, 3, 0, 13), write_and_link)
    os.chdir("/")


def pack_numpy(meter, top):
    archive = meter.cluster / "numpy.tar"
    run(f"tar cf {archive} -C {meter.packages} .")
    return Jobs(top, archive, sum(path.is_file() for path in meter.packages.rglob("*")))


def whole_jobs(meter, top):
    jobs = pack_numpy(meter, top)
    # The kernel asks for the mode before each `chown`, to clear set-id bits (`docs/design/performance.md`).
    meter.job("tar x", (3850, 400, 3852, 22_000 + jobs.files), jobs.unpack, changes=jobs.files)
    # The kernel forgets a tree that another client has moved, so the first import is cold.
    run(f"eggscli mv /{top.name}/site /{top.name}/moved && ! test -e {jobs.site}")
    jobs.site = top / "moved"
    time.sleep(2)  # a directory gets no lease right after a change by another client
    meter.job("import numpy", (2, 50, 331, 700), jobs.import_numpy)
    meter.job("import numpy again", (2, 20, 0, 450), jobs.import_numpy)
    for name in "find", "find again":
        meter.job(name, (2, 180, 0, 720), jobs.find, WALK_TIMERS)
    assert not run(f"find {jobs.site} -newer {jobs.archive}"), "a late close has changed the time of a directory"
    meter.job("rm -r", (1720, 200, 0, 4800), jobs.remove, changes=jobs.files)


def threads(meter, top):
    # A quarter of the samples lie on a second shard, which makes its own commits (ADR 105).
    meter.job("samples", (700 * 5 / 4, 200, 4000, 12_500), Jobs(top, None, 0).write_samples, THREAD_TIMERS, changes=SAMPLES)


def delegated_jobs(meter, top):
    run(f"eggscli policy set /{top.name} durability fsync")

    def synced(work):
        """A shard applies the changes in order, and the last ones of each job are at the top."""
        return lambda: (work(), run(f"sync {top} $(find {top} -mindepth 1 -maxdepth 1)"))

    jobs = pack_numpy(meter, top)
    meter.job("tar x, delegated", (150, 200, 600, 22_000 + jobs.files), synced(jobs.unpack), DELEGATED_TIMERS, changes=jobs.files)
    run(f"eggscli ls /{top.name}/site")  # another client ends the delegation
    assert not run(f"find {jobs.site} -newer {jobs.archive}"), "a batch has changed the time of a directory"
    time.sleep(2)  # the mount does not acquire a recalled directory at once
    meter.job("rm -r, delegated", (50, 200, 0, 4800), synced(jobs.remove), DELEGATED_TIMERS, changes=jobs.files)
    # The second shard has its own batches and reserved blocks.
    meter.job("samples, delegated", (150 + 25, 200, 1000 + 50, 12_500), synced(jobs.write_samples), DELEGATED_THREAD_TIMERS, changes=SAMPLES)


def large_reads(meter, top):
    size, dice = 32 * len(NOISE), random.Random(1)
    (top / "model").write_bytes(NOISE * 32)
    borders = [0, *sorted(dice.sample(range(0, size, 2 << 20), 24)), size]
    tensors = dice.sample(list(zip(borders, borders[1:])), 25)
    rows = [(start, start + 4096) for start in dice.sample(range(0, size, 4096), 60)]

    def read(pieces, is_mapped):
        with open(top / "model", "rb", buffering=0) as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as model:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            for start, end in pieces:
                piece = model[start:end] if is_mapped else os.pread(file.fileno(), end - start, start)
                assert len(piece) == end - start and NOISE.startswith(piece[:4096], start % len(NOISE))

    for is_mapped, how in enumerate(["by read", "by mmap"]):
        counts, _ = meter.count(lambda: read(tensors, is_mapped))
        assert counts["bytes asked"] > size / 2, "the kernel has kept the pages"
        meter.demand(f"all pieces {how}", "bytes fetched", counts["bytes fetched"], 1.1 * size, counts)
        counts, _ = meter.count(lambda: read(rows, is_mapped))
        limit = counts["bytes asked"] + len(rows) * (128 << 10)
        meter.demand(f"random rows {how}", "bytes fetched", counts["bytes fetched"], limit, counts)


def training_reads(meter, top):
    extents, dice, mebibyte = 16, random.Random(1), 1 << 20
    (top / "shard").write_bytes(NOISE * (extents * 20 // 8))

    def read(pieces):
        with open(top / "shard", "rb", buffering=0) as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            assert all(len(os.pread(file.fileno(), mebibyte, start)) == mebibyte for start in pieces)

    counts, _ = meter.count(lambda: read(range(0, extents * 20 * mebibyte, mebibyte)))
    meter.demand("stream", "block requests", counts["block requests"], 15 * extents, counts)
    if KERNEL_READS_RECORDS_WHOLE:
        records = [start * mebibyte + dice.randrange(mebibyte) for start in dice.sample(range(0, extents * 20, 8), 30)]
        counts, _ = meter.count(lambda: read(records))
        meter.demand("records", "block requests", counts["block requests"], 3 * len(records), counts)
        meter.demand("records", "bytes fetched", counts["bytes fetched"], 1.3 * mebibyte * len(records), counts)


def launcher(meter, top):
    workers = [top / f"job/worker{number}" for number in range(32)]
    for path in workers:
        path.mkdir(parents=True)
    shards = Counter(path.stat().st_ino % 256 for path in workers)
    meter.demand("directories of 32 workers", "on the fullest shard", max(shards.values()), 16, shards)


def database(meter, top):
    run(f"eggscli policy set /{top.name} edit on")
    with closing(sqlite3.connect(top / "db", isolation_level=None)) as connection:
        connection.executescript("pragma journal_mode=wal; pragma synchronous=full; create table rows (content)")
        counts, _ = meter.count(lambda: [connection.execute("insert into rows values (randomblob(1000))") for _ in range(CALLS)])
    meter.demand("transactions with WAL", "entries", counts["entries"], 2 * CALLS, counts)


def idle(meter, _top):
    """Each loop of the collector has to see a shard at rest once. So this waits for the first calm 20 seconds."""
    budgets = {"server": 1, "registry requests": 30, "registry entries": 2, "wake-ups": 400}
    readings, wakeups = [], Counter()
    for _ in range(13):
        readings = [*readings[-4:], (time.monotonic(), read_counters(*meter.addresses) + wakeups)]
        seconds, counts = (last - first for first, last in zip(readings[0], readings[-1]))
        if len(readings) == 5 and all(counts[what] <= limit * seconds for what, limit in budgets.items()):
            break
        # The requests for the metrics wake the servers, too. So the rate of the pause counts for the whole period.
        before = read_wakeups(meter.cluster)
        time.sleep(5)
        rate = (read_wakeups(meter.cluster) - before).total() / 5
        wakeups["wake-ups"] += round(rate * (time.monotonic() - readings[-1][0]))
    for what, limit in budgets.items():
        assert counts[what], f"nothing counts {what}"
        meter.demand("idle", what, counts[what], limit * seconds, counts)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mount", type=Path)
    parser.add_argument("dashboard", help="HOST:PORT")
    parser.add_argument("metrics", help="HOST:PORT of `eggsfuse --http`")
    parser.add_argument("cluster", type=Path, help="the folder of `eggsrun`")
    parser.add_argument("packages", type=Path, help="a folder into which pip has installed numpy")
    args, misses = parser.parse_args(), []
    for group in idle, single_calls, whole_jobs, threads, delegated_jobs, large_reads, training_reads, launcher, database:
        for _ in range(ATTEMPTS):
            meter = Meter(args)
            group(meter, Path(tempfile.mkdtemp(dir=args.mount)))
            if not meter.misses:
                break
        misses += meter.misses
        if group is idle:
            # The collector would clean up after one job while the next one is being counted.
            run(f"eggscli --cluster-secret-file {args.cluster}/secret/cluster gc pause collect")
    sys.exit("\n".join(misses) or None)


if __name__ == "__main__":
    main()
