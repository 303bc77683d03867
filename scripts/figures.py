#!/usr/bin/env python3
"""Saves the results of benchmarks, and writes the published tables from them.

A page has a table between the lines `<!-- figures: NAME -->` and `<!-- end -->`. TABLES below defines it.
"""

import argparse
import json
import re
import statistics
import subprocess
import sys
from functools import cached_property
from pathlib import Path

from provenance import ROOT, format_table, name_commit, name_date, name_processor

RESULTS = ROOT / "docs/benchmarks/results"
CHART = RESULTS / "jobs.png"
PAGES = [ROOT / "README.md", *sorted(RESULTS.parent.glob("*.md"))]


def make_command(target):
    return "make bench" + ("" if target == "bench" else " WHAT=" + target.removeprefix("bench-"))


class SavedRun:
    """The last results of a make target with one build."""

    def __init__(self, target, build="dist"):
        self.target, self.path = target, RESULTS / f"{target}-{build}.tsv"
        if not self.path.exists():
            sys.exit(f"{self.path.relative_to(ROOT)} is missing: run `{make_command(target)} MEASURED={build}`")
        rows = [line.split("\t") for line in self.path.read_text().splitlines()]
        self.facts = {row[0][2:]: row[1] for row in rows if row[0].startswith("# ")}
        self.header, *self.rows = rows[len(self.facts) :]

    @cached_property
    def figures(self):
        return {what: (float(value), unit) for what, value, unit in self.rows}

    def __getitem__(self, what):
        return self.figures[what][0]

    def cite(self, page):
        link = f"[`{make_command(self.target)}`]({self.path.relative_to(page.parent)})"
        return "\n{}, build `{build}`, commit `{commit}`, {date}, {processor}.\n".format(link, **self.facts)


def format_figure(value, unit=""):
    rounded = float(f"{value:.3g}")
    digits = 0 if rounded >= 100 or rounded == 0 or (not unit and float(value).is_integer()) else 1 if rounded >= 10 else 2
    return f"{rounded:,.{digits}f} {unit}".replace(" 1/s", "/s").replace(" us/", " µs/").strip()


def compare_with_target(value, target, unit=""):
    """The cells for a figure and its target. A rate has to reach the target, all else must stay below it."""
    shown = format_figure(value, unit)
    if target is None:
        return [shown, ""]
    is_missed = value < target if unit.endswith("/s") else value > target
    return [f"**{shown}**" if is_missed else shown, format_figure(target, unit)]


def tabulate_figures(page, target, wanted):
    run = SavedRun(target)
    rows = ([what, *compare_with_target(run[what], goal, run.figures[what][1])] for what, goal in wanted.items())
    return format_table(["what", "result", "target"], rows) + run.cite(page)


def tabulate_builds(page):
    dist, quick = SavedRun("bench"), SavedRun("bench", "quick")
    rows = []
    for job in "library: read", "library: write", "mount: read", "mount: write":
        costs = [run[f"{job}: all CPU"] for run in (dist, quick)]
        rows.append([job, *(f"{cost:.2f}" for cost in costs), *compare_with_target(costs[1] / costs[0], 1.3)])
    return format_table(["CPU-s/GB, all processes", "`make dist`", "`make run`", "ratio", "target"], rows) + dist.cite(page) + quick.cite(page)


def tabulate_links(page):
    run, rows = SavedRun("bench-links", "quick"), []
    for job in dict.fromkeys(what.rpartition(": ")[0] for what in run.figures):
        rate, traffic, stat = (run[f"{job}: {what}"] for what in ("rate", "traffic", "slowest stat"))
        cells = (rate, rate < 0.85), (traffic, traffic > 1.15), (stat, stat > 1)
        rows.append([job, *(f"**{value:.2f}**" if is_missed else f"{value:.2f}" for value, is_missed in cells)])
    header = ["job and number of files", "rate ÷ TCP (target 0.85)", "traffic ÷ bytes needed (1.15)", "slowest `stat` in s (1)"]
    return format_table(header, rows) + run.cite(page)


def list_systems(run):
    return [name for name, key in SYSTEMS.items() if any(what.endswith(f": {key}: time") for what in run.figures)]


def collect_main_times(run):
    """The seconds of each system in the run, by job."""
    return {job: {name: run[f"{job}: {SYSTEMS[name]}: time"] for name in list_systems(run)} for job in MAIN_JOBS}


def link_chart(page):
    run = SavedRun("bench-jobs")
    won = sum(min(times, key=times.get) == "EggsFS" for times in collect_main_times(run).values())
    return f"![Times of {len(MAIN_JOBS)} jobs. EggsFS is fastest in {won}.]({CHART.relative_to(page.parent)})\n" + run.cite(page)


def tabulate_jobs(page):
    run, rows = SavedRun("bench-jobs"), []
    columns = [(measure, name) for measure in ("time", "CPU", "flushes") for name in list_systems(run)]
    for job in JOBS:
        cells = [format_figure(*run.figures[f"{job}: {SYSTEMS[name]}: {measure}"]) for measure, name in columns]
        rows.append([job, *compare_with_target(run[f"{job}: eggs: time"] / run[f"{job}: mfs: time"], JOBS[job]), *cells])
    return format_table(["job", "our time ÷ MooseFS's", "target", *map(", ".join, columns)], rows) + run.cite(page)


def tabulate_training(page, target, wanted):
    """Compares EggsFS with the fastest other system of a run."""
    run, rows = SavedRun(target), []
    for job, goal in wanted.items():
        own, *others = times = [run[f"training: {job}: {SYSTEMS[name]}: time"] for name in list_systems(run)]
        rows.append([job, *(format_figure(it, "s") for it in times), *compare_with_target(own / min(others), goal)])
    _, *names = list_systems(run)
    ratio = f"EggsFS ÷ {names[0] if len(names) == 1 else 'the fastest other'}"
    columns = ["job", "EggsFS", *names, ratio, *(["target"] if any(wanted.values()) else [])]
    return format_table(columns, [row[: len(columns)] for row in rows]) + run.cite(page)


def tabulate_s3(page):
    run, rows = SavedRun("bench-s3"), []
    for job in S3_JOBS:
        own, *others = times = [run[f"{job}: {key}: time"] for key in S3_SERVERS.values()]
        rows.append([job, *(format_figure(it, "s") for it in times), *compare_with_target(own / min(others), 0.8)])
    return format_table(["job", *S3_SERVERS, "EggsFS ÷ the faster peer", "target"], rows) + run.cite(page)


def tabulate_accelerators(page):
    runs = {"loopback": SavedRun("bench-jobs"), "2 ms": SavedRun("bench-jobs-delayed"), "a hung disk": SavedRun("bench-jobs-hung")}
    rows = (
        [f"{name}, {case}", *(f"{run[f'accelerators: {workload}, cold: {SYSTEMS[name]}: busy']:.0f} %" for workload in WORKLOADS)]
        for case, run in runs.items()
        for name in list_systems(run)
    )
    return format_table(["system and case", *WORKLOADS], rows) + "".join(run.cite(page) for run in runs.values())


def tabulate_counts(page):
    run, counts = SavedRun("bench-jobs"), ["entries", "queries", "block requests", "FUSE requests"]
    rows = ([job, *(f"{run[f'{job}: eggs: {count}']:,.0f}" for count in counts)] for job in JOBS)
    return format_table(["job", *counts], rows) + run.cite(page)


def tabulate_ci(page, what, unit):
    run = SavedRun("bench-ci", "quick")
    rows = ([name, f"{value:.1f}"] for name, (value, own) in run.figures.items() if own == unit)
    return format_table([what, unit], rows) + run.cite(page)


def copy_table(page, target, build):
    run = SavedRun(target, build)
    return format_table(run.header, run.rows) + run.cite(page)


# The published figures, each with its target.
OVERVIEW = {
    "create with 100 bytes in 64 directories, 64 clients": None,
    "create with 100 bytes in 64 directories, 64 clients: server CPU": 250,
    "create with 100 bytes in one directory, 64 clients": None,
    "create with 100 bytes in one directory, 64 clients: server CPU": 60,
    "stat, 64 clients": 50_000,
    "stat, 64 clients: server CPU": 15,
    "lookup, 64 clients": 50_000,
    "lookup, 64 clients: server CPU": 15,
    "listing of 40000 entries with attributes, 64 clients": 500_000,
    "mkdir in one directory, 64 clients": 1500,
    "rename across directories, 64 clients": 1000,
    "library: write": None,
    "library: write: all CPU": 0.9,
    "library: read": None,
    "library: read: all CPU": None,
    "mount: write": None,
    "mount: read": None,
    "idle: the whole cluster": 5,
    "resident memory of all processes, idle": None,
    "second start until healthy and mounted": None,
}
JOBS = {
    "SQLite, commits with a journal": 1,
    "SQLite, commits with WAL": 1,
    "save model": 0.3,
    "load model, cold": 0.7,
    "load model by mmap, cold": 0.6,
    "read samples, cold": 0.7,
    "read samples, again": 0.6,
    "write samples": 0.6,
    "write samples, delegated": 0.4,
    "tar x": 1.1,
    "tar x, delegated": 0.3,
    "rm -r": 3,
    "rm -r, delegated": 0.75,
    "find -printf, cold": 0.6,
    "find -printf, again": 0.9,
    "import numpy, cold": 0.9,
    "import numpy, again": 0.9,
    "grep -r, cold": 0.6,
    "grep -r, again": 0.3,
}
TRAINING = {
    "write samples": 0.9,
    "ls -l, cold": 0.2,
    "epoch, cold": 0.6,
    "epoch, again": 0.5,
    "later epoch, cold": None,
    "save from 16 ranks": 0.6,
    "load by 16 ranks, cold": 0.85,
    "stream beside paused readers, cold": 0.8,
    "records of 1 MiB, cold": 0.8,
    "sample mapped files, cold": None,
}
READING = [job for job in TRAINING if job.endswith(("cold", "again"))]
WORKLOADS = ["volumes", "packed images", "cubes"]
SYSTEMS = {"EggsFS": "eggs", "MooseFS": "mfs", "CephFS": "ceph", "local disk": "local"}
S3_SERVERS = {"EggsFS": "eggs", "SeaweedFS": "seaweedfs", "MinIO": "minio"}
S3_JOBS = ["large upload", "large download", "GET of 110 KB", "listing"]
MAIN_JOBS = [
    "training: epoch, cold",
    "training: save from 16 ranks",
    "training: load by 16 ranks, cold",
    "training: sample mapped files, cold",
    "save model",
    "load model, cold",
    "write samples",
    "read samples, cold",
    "tar x",
    "rm -r",
    "import numpy, cold",
    "SQLite, commits with WAL",
]
TABLES = {
    "overview": lambda page: tabulate_figures(page, "bench", OVERVIEW),
    "builds": tabulate_builds,
    "links": tabulate_links,
    "jobs": tabulate_jobs,
    "counts of jobs": tabulate_counts,
    "main jobs": link_chart,
    "training": lambda page: tabulate_training(page, "bench-jobs", TRAINING),
    "delayed training": lambda page: tabulate_training(page, "bench-jobs-delayed", dict.fromkeys(TRAINING)),
    "training with a hung disk": lambda page: tabulate_training(page, "bench-jobs-hung", dict.fromkeys(READING)),
    "cached training": lambda page: tabulate_training(page, "bench-jobs-cached", {"epoch, cold": None, "later epoch, cold": 2.5}),
    "accelerators": tabulate_accelerators,
    "object jobs": tabulate_s3,
    "kernel client": lambda page: copy_table(page, "bench-kmod", "dist"),
    "stages": lambda page: tabulate_ci(page, "stage", "minutes"),
    "slowest tests": lambda page: tabulate_ci(page, "test", "s"),
    "repair": lambda page: copy_table(page, "sim-repair", "quick"),
    "durability": lambda page: copy_table(page, "sim-durability", "quick"),
}


def render_page(page):
    def render_table(found):
        table = TABLES[found[1]](page)
        if re.search(r"\bnan\b", table):
            sys.exit(f"the saved results lack a figure of the table '{found[1]}': run its benchmark again")
        return f"<!-- figures: {found[1]} -->\n\n{table}\n<!-- end -->"

    text = page.read_text()
    rendered, count = re.subn(r"<!-- figures: ([a-z ]+) -->.*?<!-- end -->", render_table, text, flags=re.DOTALL)
    if text.count("<!--") != 2 * count:
        sys.exit(f"{page.relative_to(ROOT)} has a damaged marker: a table needs `<!-- figures: NAME -->` and `<!-- end -->`")
    return rendered


def write_pages(args):
    if args.target in (None, "bench-jobs"):
        subprocess.run([ROOT / "scripts/deps.sh", "plots"], check=True)
        subprocess.run([ROOT / "scripts/chart.py"], check=True)
    for page in PAGES:
        page.write_text(render_page(page))


def check_pages(_):
    if stale := [str(page.relative_to(ROOT)) for page in PAGES if render_page(page) != page.read_text()]:
        sys.exit(f"the tables of {', '.join(stale)} differ from the saved results: run `scripts/figures.py write`")


def run_and_show(command):
    """Runs a benchmark (JSON) or a simulation (a table in Markdown), prints its results, and returns them as a header and rows."""
    output = ""
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as run:
        for line in run.stdout:
            output += line
            if line.startswith("|"):  # each row may take minutes
                print(line, end="", flush=True)
    if run.returncode != 0:
        sys.exit(f"{output}the benchmark has failed, so the saved results stay as they are")
    if output.startswith("|"):
        return [line.strip("| ").split(" | ") for line in output.splitlines() if not line.startswith("|-")]
    rows = [["what", "value", "unit"]]
    for row in json.loads(output):
        value = float("nan") if row["value"] is None else row["value"]
        rows.append([row["what"], f"{value:.3f}", row["unit"]])
        print(f"{row['what']:<90} {format_figure(value, row['unit'])}")
    return rows


def take_medians(runs):
    """Joins the results of `run_and_show` for the same figures."""
    if len(runs) == 1:
        return runs[0]
    header, *figures = zip(*runs, strict=True)
    return [header[0], *([rows[0][0], f"{statistics.median(float(row[1]) for row in rows):.3f}", rows[0][2]] for rows in figures)]


def record_run(args):
    command = " ".join(Path(word).name if word.startswith("/") else word for word in args.command)
    facts = {"command": command, "commit": name_commit(), "build": args.build, "processor": name_processor(), "date": name_date()}
    rows = take_medians([run_and_show(args.command) for _ in range(args.rounds)])
    lines = [*(f"# {name}\t{fact}" for name, fact in facts.items()), *map("\t".join, rows)]
    path = (args.unpublished or RESULTS) / f"{args.target}-{args.build}.tsv"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("\n".join(lines) + "\n")
    print(f"the results are in {path}")
    if not args.unpublished:
        write_pages(args)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    verbs = parser.add_subparsers(required=True)
    verbs.add_parser("write", help="write the tables and the chart").set_defaults(act=write_pages, target=None)
    verbs.add_parser("check", help="fail if a table differs from the results").set_defaults(act=check_pages)
    record = verbs.add_parser("record", help="run a benchmark, save its results, and write the tables")
    record.add_argument("--unpublished", type=Path, metavar="DIR", help="save the results there, and leave the tables")
    record.add_argument("--rounds", type=int, default=1, help="run it so many times, and save the medians")
    record.add_argument("target", help="the make target that runs it")
    record.add_argument("build", choices=["dist", "quick"])
    record.add_argument("command", nargs="+", help="prints figures as `eggsbench --json` does, or a table in Markdown")
    record.set_defaults(act=record_run)
    args = parser.parse_args()
    args.act(args)


if __name__ == "__main__":
    main()
