#!/usr/bin/env python3
"""time_ci.py DIR: runs .ci/run in a fresh clone of the last commit, with an empty build directory.

Prints the minutes of each stage and the seconds of the slowest tests, as `eggsbench --json` prints figures.
DIR is emptied first. It keeps the clone, in case a stage fails.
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


def run_ci(clone, target):
    """Returns the output, and shows it on the standard error."""
    environment = {name: value for name, value in os.environ.items() if name not in ("MAKEFLAGS", "MAKELEVEL")}
    environment |= {"CI": "true", "CARGO_TARGET_DIR": str(target)}
    lines = []
    with subprocess.Popen([".ci/run"], cwd=clone, env=environment, stdout=subprocess.PIPE, text=True, errors="replace") as run:
        for line in run.stdout:
            lines.append(line)
            print(line, end="", file=sys.stderr, flush=True)
    if run.returncode != 0:
        sys.exit(f".ci/run has failed in {clone}")
    return "".join(lines)


def list_stages(output):
    stages = Counter()
    for name, minutes, where in re.findall(r"^== (\S+) +([0-9.]+) min  passed(.*)", output, re.MULTILINE):
        stages[f"`{name}`{where}"] += float(minutes)
    return [(stage, minutes, "minutes") for stage, minutes in stages.items()]


def list_slowest_tests(clone):
    cases = (case for report in clone.glob("target/nextest/*/junit.xml") for case in ElementTree.parse(report).iter("testcase"))
    tests = Counter({f"`{case.get('name')}`": float(case.get("time")) for case in cases})
    return [(test, seconds, "s") for test, seconds in tests.most_common(SLOWEST_TESTS)]


def main(work):
    clone = work / "clone"
    shutil.rmtree(work, ignore_errors=True)
    subprocess.run(["git", "clone", "--quiet", ROOT, clone], check=True)
    began = time.monotonic()
    stages = list_stages(run_ci(clone, work / "target"))
    figures = [*stages, ("all of `.ci/run`", (time.monotonic() - began) / 60, "minutes"), *list_slowest_tests(clone)]
    json.dump([dict(zip(["what", "value", "unit"], figure)) for figure in figures], sys.stdout)


if len(sys.argv) != 2:
    sys.exit(__doc__)
main(Path(sys.argv[1]).resolve())
