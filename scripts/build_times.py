#!/usr/bin/env python3
"""Times builds or CI in a fresh clone of the last commit, with an empty build directory. Prints figures as `eggsbench --json` does.

  build_times.py builds DIR    the CPU time of `make run` and `make dist`
  build_times.py ci DIR        the minutes of each stage of .ci/run, and the seconds of its slowest tests

DIR is emptied first. It keeps the clone, in case something fails.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections import Counter
from pathlib import Path
from xml.etree import ElementTree

from provenance import ROOT

SLOWEST_TESTS = 20
CHANGED_FILE = "client/fuse/src/lib.rs"


def clone_commit(work):
    """Makes the clone the working directory of all later commands."""
    shutil.rmtree(work, ignore_errors=True)
    subprocess.run(["git", "clone", "--quiet", ROOT, work / "clone"], check=True)
    os.chdir(work / "clone")
    os.environ["CARGO_TARGET_DIR"] = str(work / "target")
    for name in "MAKEFLAGS", "MAKELEVEL":
        os.environ.pop(name, None)


def run_and_show(*command):
    """Returns the output of a command, and shows it on the standard error."""
    lines = []
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, errors="replace") as run:
        for line in run.stdout:
            lines.append(line)
            print(line, end="", file=sys.stderr, flush=True)
    if run.returncode != 0:
        sys.exit(f"`{' '.join(command)}` has failed in {Path.cwd()}")
    return "".join(lines)


def count_cpu_minutes(target):
    before = os.times()
    run_and_show("make", target)
    after = os.times()
    return (after.children_user + after.children_system - before.children_user - before.children_system) / 60


def time_builds():
    run_and_show("make", "deps")
    rocksdb = "a ready-made" if Path(".cargo/rocksdb.toml").exists() else "compiled"
    yield f"`make run`, with {rocksdb} RocksDB", count_cpu_minutes("run-programs"), "CPU minutes"
    yield "`make dist`, with compiled RocksDB", count_cpu_minutes("dist"), "CPU minutes"
    Path(CHANGED_FILE).touch()
    yield f"`make dist` again, after a change of `{CHANGED_FILE}`", count_cpu_minutes("dist"), "CPU minutes"


def time_ci():
    began = time.monotonic()
    output = run_and_show(".ci/run")
    whole = (time.monotonic() - began) / 60
    stages = Counter()
    for name, minutes, where in re.findall(r"^== (\S+) +([0-9.]+) min  passed(.*)", output, re.MULTILINE):
        stages[f"`{name}`{where}"] += float(minutes)
    yield from ((stage, minutes, "minutes") for stage, minutes in stages.items())
    yield "all of `.ci/run`", whole, "minutes"
    cases = (case for report in Path("target/nextest").glob("*/junit.xml") for case in ElementTree.parse(report).iter("testcase"))
    tests = Counter({f"`{case.get('name')}`": float(case.get("time")) for case in cases})
    yield from ((test, seconds, "s") for test, seconds in tests.most_common(SLOWEST_TESTS))


match sys.argv[1:]:
    case [("builds" | "ci") as what, work]:
        clone_commit(Path(work).resolve())
        figures = time_builds() if what == "builds" else time_ci()
        json.dump([dict(zip(["what", "value", "unit"], figure)) for figure in figures], sys.stdout)
    case _:
        sys.exit(__doc__)
