#!/usr/bin/env python3
"""Runs .ci/run. Prints the minutes of its stages and the seconds of its slowest tests, as `eggsbench --json` prints figures."""

import json
import os
import re
import subprocess
import sys
import time
from collections import Counter
from xml.etree import ElementTree

from provenance import ROOT

SLOWEST_TESTS = 20
# Their minutes depend on what was built before.
BUILDING_STAGES = {"deps-test", "test-programs", "checked-programs", "check", "doc-test"}


def run_ci():
    """Returns the output, and shows it on the standard error."""
    lines = []
    with subprocess.Popen([".ci/run"], cwd=ROOT, env=os.environ | {"CI": "true"}, stdout=subprocess.PIPE, text=True, errors="replace") as run:
        for line in run.stdout:
            lines.append(line)
            print(line, end="", file=sys.stderr, flush=True)
    if run.returncode != 0:
        sys.exit(run.returncode)
    return "".join(lines)


def list_stages(output):
    stages = re.findall(r"^== (\S+) +([0-9.]+) min  passed(.*)", output, re.MULTILINE)
    return [(f"`{name}`{where}", float(minutes), "minutes") for name, minutes, where in stages if name not in BUILDING_STAGES]


def list_slowest_tests(since):
    reports = (report for report in ROOT.glob("target/nextest/*/junit.xml") if report.stat().st_mtime > since)
    cases = (case for report in reports for case in ElementTree.parse(report).iter("testcase"))
    tests = Counter({f"`{case.get('name')}`": float(case.get("time")) for case in cases})
    return [(test, seconds, "s") for test, seconds in tests.most_common(SLOWEST_TESTS)]


began = time.time()
figures = list_stages(run_ci()) + list_slowest_tests(began)
json.dump([dict(zip(["what", "value", "unit"], figure)) for figure in figures], sys.stdout)
