"""Says on which source and machine a result came about."""

import hashlib
import os
import platform
import re
import subprocess
from datetime import datetime, timezone
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# These pages change after the tests of a release, so they are no part of the source. Tests and
# benchmarks write the first three, and the changelog gets its date. `make check` checks them.
SOURCE = ["--", ":!docs/develop/test-results.md", ":!docs/benchmarks", ":!README.md", ":!CHANGELOG.md"]


def run_git(*words):
    return subprocess.check_output(["git", *words], cwd=ROOT, text=True)


def name_commit():
    """The short name of the commit, with a + if the source differs from it."""
    return run_git("rev-parse", "--short=8", "HEAD").strip() + ("+" if run_git("status", "--porcelain", *SOURCE) else "")


def hash_source():
    """A digest of all files that git does not ignore. Committing them does not change it."""
    digest = hashlib.sha256()
    for name in sorted(set(run_git("ls-files", "-z", "--cached", "--others", "--exclude-standard", *SOURCE).split("\0"))):
        path = ROOT / name
        if path.is_file():
            digest.update(f"{name}\0{path.stat().st_mode & 0o100}\0".encode() + hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()[:12]


def name_processor():
    model = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    name = re.sub(r"\((R|TM)\)| Processor| CPU| @", "", model[1]) if model else platform.machine()
    return f"{len(os.sched_getaffinity(0))} cores of {name}"


def name_date():
    return datetime.now(timezone.utc).date().isoformat()


def format_table(header, rows):
    """A table in Markdown."""
    lines = ["| " + " | ".join(cells) + " |" for cells in [header, *rows]]
    return "\n".join([lines[0], "|---" * len(header) + "|", *lines[1:]]) + "\n"
