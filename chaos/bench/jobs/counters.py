"""Reads what a cluster and one of its mounts have done so far, from their metrics."""

import json
import re
import urllib.request
from collections import Counter
from contextlib import suppress
from pathlib import Path

SAMPLE = re.compile(r'^(eggs_\w+)(?:\{\w+="(\w+)"\})? (\d+)$', re.MULTILINE)
# The metrics that count, and what they are called here.
NAMES = {
    "eggs_raft_entries_total": "entries",
    "eggs_raft_deferred_entries_total": "deferred entries",
    "eggs_raft_commands_total": "commands",
    "eggs_shard_client_requests_total": "client",
    "eggs_shard_server_requests_total": "server",
    "eggs_registry_requests_total": "requests",
    "eggs_blocks_requests_total": "disk",
    "eggs_blocks_read_bytes_total": "bytes fetched",
    "eggs_mount_read_bytes_total": "bytes asked",
    "eggs_mount_request_seconds_count": "FUSE",
}
QUERIES = "Lookup Walk Stat List ReadLink Extents Directory Subdirectories GetXattr ListXattrs TestLock Lease Quotas".split()


def fetch(url):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{url}", timeout=60) as reply:
        return reply.read().decode()


def read_counters(dashboard, mount):
    """Returns sums such as "entries" and "FUSE", and their parts such as "FUSE lookup". Both arguments are HOST:PORT."""
    targets = json.loads(fetch(f"{dashboard}/api/v1/targets"))
    sums = Counter()
    for program, address in [("eggsfuse", mount)] + [(it["labels"]["program"], it["targets"][0]) for it in targets]:
        for metric, label, value in SAMPLE.findall(fetch(f"{address}/metrics")):
            if metric in NAMES:
                name = f"registry {NAMES[metric]}" if program == "eggsshuckle" else NAMES[metric]
                sums.update({key: int(value) for key in (name, f"{name} {label}".strip())})
    sums["queries"] = sum(sums[f"client {kind}"] for kind in QUERIES)
    sums["block requests"] = sums["disk read"] + sums["disk write"]
    sums["FUSE requests"] = sums["FUSE"] - sums["FUSE forget"]  # the kernel sends those in batches, and awaits no answer
    return sums


def read_wakeups(cluster):
    """How often each thread of the servers has slept so far. `cluster` is the folder of `eggsrun`."""
    counts = Counter()
    for process in cluster.glob("run/*.pid"):
        for status in Path("/proc", process.read_text().strip()).glob("task/*/status"):
            with suppress(OSError):  # the thread has ended
                counts[status] = int(re.search(r"^voluntary_ctxt_switches:\s*(\d+)", status.read_text(), re.MULTILINE)[1])
    return counts
