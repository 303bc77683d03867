"""Times whole jobs, one program at a time, on mounts that take turns. Each job checks its result.

A mount is PREFIX=PATH. The CPU time of a job is that of the processes whose names begin with the prefix, and its flushes are
those of all disks. Needs root, to empty the kernel's caches.
"""

import argparse
import json
import mmap
import os
import random
import signal
import sqlite3
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, nullcontext
from pathlib import Path

from counters import read_counters
from training import COMPUTE_SECONDS, TRAINING_JOBS

NOISE = random.Random(1).randbytes(8 << 20)
SAMPLES, SAMPLE_BYTES, CLASSES, THREADS = 2000, 110_000, 20, 8
TENSORS = 64  # of the size of NOISE
ROWS, COMMITS = 64_000, 200  # a row has 1,000 bytes
IDLE_SECONDS = 30
COUNTS = "entries", "queries", "block requests", "FUSE requests", "bytes fetched"
DISK_SERVERS = {"eggs": "eggsblocks", "mfs": "mfschunkserver", "ceph": "ceph-osd"}


def run(command, **environment):
    return subprocess.check_output(command, shell=True, text=True, env=os.environ | environment)


class Jobs:
    """The jobs of one mount in the folder `top`. Later ones use the files of earlier ones."""

    def __init__(self, top, archive, files):
        self.top, self.site, self.archive, self.files = top, top / "site", archive, files

    def unpack(self):
        run(f"mkdir {self.site} && tar xf {self.archive} -C {self.site}")

    def import_numpy(self):
        found = run(f"{sys.executable} -B -c 'import numpy; print(numpy.__file__)'", PYTHONPATH=str(self.site))
        assert found.startswith(str(self.site)), found

    def find(self):
        assert run(f"find {self.site} -type f -printf '%s\\n'").count("\n") == self.files

    def grep(self):
        assert run(f"grep -rl ndarray {self.site}").count("\n") > 100

    def remove(self):
        run(f"rm -r {self.site}")

    def sample(self, number):
        return self.top / f"class{number % CLASSES}/{number}", NOISE[number * 1000 : number * 1000 + SAMPLE_BYTES]

    def write_samples(self):
        for number in range(CLASSES):
            (self.top / f"class{number}").mkdir()
        with ThreadPoolExecutor(THREADS) as pool:
            list(pool.map(lambda number: Path.write_bytes(*self.sample(number)), range(SAMPLES)))

    def read_samples(self):
        def is_intact(number):
            path, content = self.sample(number)
            return path.read_bytes() == content

        with ThreadPoolExecutor(THREADS) as pool:
            assert all(pool.map(is_intact, random.sample(range(SAMPLES), SAMPLES)))

    def save(self):
        with open(self.top / "model.tmp", "wb") as file:
            file.writelines([NOISE] * TENSORS)
            os.fsync(file.fileno())
        (self.top / "model.tmp").rename(self.top / "model")

    def load(self):
        with open(self.top / "model", "rb") as file:
            assert all(file.read(len(NOISE)) == NOISE for _ in range(TENSORS))

    def load_mapped(self):
        with open(self.top / "model", "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as model:
            for start in random.sample(range(0, len(model), len(NOISE)), TENSORS):
                assert model[start : start + len(NOISE)] == NOISE

    def fill_database(self):
        with closing(sqlite3.connect(self.top / "edited/db")) as database, database:
            database.execute("create table rows (number integer primary key, content)")
            database.executemany("insert into rows values (?, ?)", ((row, NOISE[row : row + 1000]) for row in range(ROWS)))

    def commit_rows(self, journal):
        with closing(sqlite3.connect(self.top / "edited/db", isolation_level=None)) as database:
            assert database.execute(f"pragma journal_mode={journal}").fetchone() == (journal,)
            database.execute("pragma synchronous=full")
            for row in random.sample(range(ROWS), COMMITS):
                changed = database.execute("update rows set content = randomblob(1000) where number = ?", [row])
                assert changed.rowcount == 1


def cold_and_again(name, job):
    return [(f"{name}, cold", job), (f"{name}, again", job)]


JOBS = [
    ("tar x", Jobs.unpack),
    *cold_and_again("import numpy", Jobs.import_numpy),
    *cold_and_again("find -printf", Jobs.find),
    *cold_and_again("grep -r", Jobs.grep),
    ("rm -r", Jobs.remove),
    ("write samples", Jobs.write_samples),
    *cold_and_again("read samples", Jobs.read_samples),
    ("tar x, delegated", Jobs.unpack),
    ("rm -r, delegated", Jobs.remove),
    ("write samples, delegated", Jobs.write_samples),
    ("save model", Jobs.save),
    ("load model, cold", Jobs.load),
    ("load model by mmap, cold", Jobs.load_mapped),
    ("SQLite, fill", Jobs.fill_database),
    ("SQLite, commits with a journal", lambda jobs: jobs.commit_rows("delete")),
    ("SQLite, commits with WAL", lambda jobs: jobs.commit_rows("wal")),
    *TRAINING_JOBS,
]


def counters(prefix):
    """The time, the CPU seconds of the processes with this prefix, and the flushes of all disks."""
    ticks = 0
    for path in Path("/proc").glob("[0-9]*/stat"):
        try:
            name, _, rest = path.read_text().partition("(")[2].rpartition(")")
        except OSError:
            continue  # the process has ended
        if name.startswith(prefix):
            ticks += sum(map(int, rest.split()[11:13]))
    flushes = sum(int(path.read_text().split()[15]) for path in Path("/sys/block").glob("*/stat"))
    return time.monotonic(), ticks / os.sysconf("SC_CLK_TCK"), flushes


def own_counts(prefix):
    """What only EggsFS counts. `run.sh` names the dashboard and the metrics of the mount."""
    if prefix != "eggs" or "EGGS_COUNTERS" not in os.environ:
        return []
    found = read_counters(*os.environ["EGGS_COUNTERS"].split())
    return [found[name] for name in COUNTS]


def measure(prefix, work):
    counts = own_counts(prefix)
    before = [*counters(prefix), *counts]
    work()
    return [after - earlier for after, earlier in zip([*counters(prefix), *own_counts(prefix)], before)]


def sync_directories(top):
    """`sync` never reaches a FUSE mount."""
    for path, _, _ in os.walk(top):
        descriptor = os.open(path, os.O_RDONLY)
        os.fsync(descriptor)
        os.close(descriptor)


def make_folder(prefix, jobs, name, policy):
    if not (jobs.top / name).exists():
        (jobs.top / name).mkdir()
        if prefix == "eggs":
            run(f"eggscli policy set /{jobs.top.name}/{name} {policy}")
    return jobs.top / name


def measure_job(prefix, jobs, name, job):
    """The jobs that change many names run once more in a delegated directory, where the time includes a final fsync."""
    if name.startswith("SQLite"):
        make_folder(prefix, jobs, "edited", "edit on")
    if not name.endswith("delegated"):
        return measure(prefix, lambda: job(jobs))
    delegated = Jobs(make_folder(prefix, jobs, "delegated", "durability fsync"), jobs.archive, jobs.files)
    return measure(prefix, lambda: (job(delegated), sync_directories(delegated.top)))


@contextmanager
def hung_disk(prefix):
    """Stops one server of disks. Its connections stay open, so each system has to notice that by itself."""
    names = {path.parent: path.read_text().strip() for path in Path("/proc").glob("[0-9]*/comm")}
    server = min(int(path.name) for path, name in names.items() if name == DISK_SERVERS[prefix])
    os.kill(server, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(server, signal.SIGCONT)


def measure_jobs(mounts, packages, only, hangs):
    """Returns seconds, CPU seconds and flushes, by job and mount. The files stay, so that no system is busy deleting them."""
    results = defaultdict(dict)
    files = sum(path.is_file() for path in packages.rglob("*"))
    with tempfile.NamedTemporaryFile(suffix=".tar") as archive:
        run(f"tar cf {archive.name} -C {packages} .")
        for prefix, mount in mounts:
            jobs = Jobs(Path(tempfile.mkdtemp(dir=mount)), archive.name, files)
            for name, job in (pair for pair in JOBS if pair[0].startswith(only)):
                if name.endswith("cold"):
                    os.sync()
                    Path("/proc/sys/vm/drop_caches").write_text("3")
                with hung_disk(prefix) if hangs and name.endswith(("cold", "again")) else nullcontext():
                    results[name][prefix] = measure_job(prefix, jobs, name, job)
                print(f"{prefix}: {name}: {results[name][prefix][0]:.2f} s", file=sys.stderr)
    return results


def measure_idle(prefixes):
    time.sleep(IDLE_SECONDS)  # for the work that the jobs have left
    with ThreadPoolExecutor(len(prefixes)) as pool:
        return dict(zip(prefixes, pool.map(lambda prefix: measure(prefix, lambda: time.sleep(IDLE_SECONDS)), prefixes)))


def print_table(results, prefixes):
    print(f"| job: seconds (CPU seconds, flushes) | {' | '.join(prefixes)} | first ÷ last | {', '.join(COUNTS)} |")
    print("|---" * (len(prefixes) + 3) + "|")
    for name, by_mount in results.items():
        cells = (f"{seconds:.2f} ({cpu:.2f}, {flushes:.0f})" for seconds, cpu, flushes, *_ in by_mount.values())
        times = [seconds for seconds, *_ in by_mount.values()]
        if name in COMPUTE_SECONDS:
            cells = (f"{cell}, {COMPUTE_SECONDS[name] / seconds:.0%} busy" for cell, seconds in zip(list(cells), times))
        counts = ", ".join(f"{count:.0f}" for count in by_mount[prefixes[0]][3:])
        print(f"| {name} | {' | '.join(cells)} | {times[0] / times[-1]:.2f} | {counts} |")


def list_figures(results):
    """The rows that `eggsbench --json` prints, too."""
    for name, by_mount in results.items():
        for prefix, values in by_mount.items():
            for value, (what, unit) in zip(values, [("time", "s"), ("CPU", "s"), *((it, "") for it in ("flushes", *COUNTS))]):
                yield {"what": f"{name}: {prefix}: {what}", "value": value, "unit": unit}
            if name in COMPUTE_SECONDS:
                yield {"what": f"{name}: {prefix}: busy", "value": 100 * COMPUTE_SECONDS[name] / values[0], "unit": "%"}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mounts", nargs="+", type=lambda text: text.split("=", 1), metavar="PREFIX=PATH")
    parser.add_argument("--packages", type=Path, required=True, help="a folder into which pip has installed numpy")
    parser.add_argument("--only", type=lambda text: tuple(text.split(",")), default="", help="jobs whose names begin so")
    parser.add_argument("--hung-disk", action="store_true", help="one server of disks hangs during each job that reads")
    parser.add_argument("--json", action="store_true")
    args = parser.parse_args()
    if args.hung_disk:
        os.environ.pop("EGGS_COUNTERS", None)  # the server that hangs has no metrics either
    results = measure_jobs(args.mounts, args.packages, args.only, args.hung_disk)
    if "idle".startswith(args.only):
        results["idle"] = measure_idle([prefix for prefix, _ in args.mounts])
    if args.json:
        print(json.dumps(list(list_figures(results))))
    else:
        print_table(results, [prefix for prefix, _ in args.mounts])


if __name__ == "__main__":
    main()
