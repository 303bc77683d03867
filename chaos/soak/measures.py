"""What a run records over time, and the rule that says whether it has grown."""
import contextlib
import os
import re
import statistics
import time
from collections import Counter, defaultdict
from pathlib import Path

MEMORY, TABLE_FILES, DESCRIPTORS = 'anonymous memory, MiB', 'open table files of RocksDB', 'other open descriptors'
BLOCK_FILES = 'open files of blocks'
LOGS, METADATA = 'log output, KiB per minute', 'Raft logs and metadata, MiB'
LATENCY, BLOCKS = 'latency, ms', 'blocks on disks, MiB'
# A series has grown if it exceeds its earlier level times the factor, plus the constant.
# The speed of a shared machine varies. RocksDB frees its write-ahead logs in large steps.
# Each of its flushes adds some 30 table files, which stay until the next compaction.
# A block server caches 256 open files for each of its two disks, and each read or write has one more. So their limit is fixed.
TOLERANCES = {MEMORY: (1.2, 8), TABLE_FILES: (2, 32), BLOCK_FILES: (0, 2 * 256 + 16), DESCRIPTORS: (1.2, 8), LOGS: (1.5, 2),
              METADATA: (1.2, 128), BLOCKS: (1.5, 64), LATENCY: (2, 5)}


class Timeline:
    """All times are minutes since the load began."""

    def __init__(self):
        self.began = time.monotonic()
        self.series = {measure: defaultdict(list) for measure in TOLERANCES}
        self.faults, self.log_sizes = [], {}

    def now(self):
        return (time.monotonic() - self.began) / 60

    def add(self, measure, name, value):
        self.series[measure][name].append((self.now(), value))

    def sample(self, site):
        self.sample_processes(site)
        for host in site.servers:
            self.add(BLOCKS, host.name, sum(map(count_bytes, site.list_disks(host))) / 2**20)
        for host in site.servers[:3]:
            self.add(METADATA, host.name, sum(map(count_bytes, host.root.glob('var/lib/eggsfs/*/raft'))) / 2**20)
        for host in site.servers[0], *site.clients:
            at, size = self.now(), len(site.read_log(host)) / 2**10
            if before := self.log_sizes.get(host):
                self.add(LOGS, host.name, (size - before[1]) / (at - before[0]))
            self.log_sizes[host] = at, size

    def sample_processes(self, site):
        """The faults restart the servers of other hosts and the mount of the last client, whose memory then shows their age."""
        for host in site.servers[0], *site.clients:
            for process in list_processes(host):
                with contextlib.suppress(OSError):  # a fault has ended it
                    words = (process / 'cmdline').read_text().split('\0')
                    memory = re.search(r'RssAnon:\s*(\d+)', (process / 'status').read_text())
                    if memory and (name := name_program(words)) and (name, host) != ('eggsfuse', site.clients[-1]):
                        self.add(MEMORY, f'{name} on {host.name}', int(memory[1]) / 2**10)
                        counts = Counter(classify_descriptors(process))
                        for measure in TABLE_FILES, BLOCK_FILES, DESCRIPTORS:
                            self.add(measure, f'{name} on {host.name}', counts[measure])

    def find_growth(self, measure, minutes):
        """Compares the end of the second half of the run with the end of the first."""
        factor, constant = TOLERANCES[measure]
        assert self.series[measure], 'there are no samples'
        for name, points in self.series[measure].items():
            quarters = [[value for at, value in points if number <= 4 * at / minutes < number + 1] for number in (1, 3)]
            if not all(quarters):
                yield f'{name} has no samples in a quarter of the run'
                continue
            before, after = (compute_level(measure, values) for values in quarters)
            if after > before * factor + constant:
                yield f'{name} has grown from {before:.1f} to {after:.1f}'


def compute_level(measure, values):
    """Buffers come and go for minutes, so the median of memory jumps. A leak also raises its first decile."""
    return sorted(values)[len(values) // 10] if measure == MEMORY else statistics.median(values)


def list_processes(host):
    try:
        return list(Path(f'/proc/{host.pid}/root/proc').glob('[0-9]*'))
    except OSError:  # the host is down
        return []


def classify_descriptors(process):
    """A deleted file counts with the other descriptors, because its link ends with `(deleted)`."""
    for link in (process / 'fd').iterdir():
        with contextlib.suppress(FileNotFoundError):
            target = os.readlink(link)
            if target.endswith('.sst'):
                yield TABLE_FILES
            else:
                yield BLOCK_FILES if re.search(r'/(blocks/\w+|packs)/[\w.-]+$', target) else DESCRIPTORS


def name_program(words):
    """Returns None unless the command line is that of a long-lived program with code of EggsFS."""
    match [Path(words[0]).name, *words[1:3]]:
        case ['python3', 'workloads.py', 'python']:
            return 'Python'
        case ['eggscli', 'mirror', _]:
            return 'mirror'
        case [program, *_] if re.fullmatch('eggs(shuckle|shard|cdc|blocks|gc|fuse|s3)', program):
            return program
    return None


def count_bytes(folder):
    total = 0
    for parent, _, names in os.walk(folder):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                found = os.stat(f'{parent}/{name}')
                total += min(found.st_size, found.st_blocks * 512)
    return total
