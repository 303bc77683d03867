"""Runs a release under all kinds of load at once, while faults take turns: docs/develop/soak.md."""
import argparse
import json
import random
import re
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from delay import DELAY_SECONDS
from deployment import BUCKET, ENVIRONMENT, HOSTS, SoakSite, retry
from hosts import PACKAGES, base, start_hosts, told
from measures import LATENCY, TOLERANCES, Timeline
from nemeses import NEMESES
from provenance import name_date, name_processor
from report import write_report

SAMPLE_SECONDS = 20
CALM_SECONDS = 30
# A call may meet one fault: it has to notice that, find another way, and do its work.
CALL_SECONDS_MAX = 30
# Blocks of unfinished writes stay for ten minutes, and their capabilities for five more.
EMPTYING_SECONDS_MAX = 25 * 60
# Otherwise glibc keeps the memory of a workload's own copies of large files, which would count as that of our library.
WORKLOAD_ALLOCATOR = 'MALLOC_MMAP_THRESHOLD_=8388608'


class Worker:
    """A workload on a host."""

    def __init__(self, host, kind, seed, timeline):
        self.name, self.timeline, self.failures, self.expected = f'{kind}-{host.name}', timeline, [], None
        command = host.command('bash', '-c', f'cd; {ENVIRONMENT} {WORKLOAD_ALLOCATOR} exec python3 workloads.py {kind} {self.name} {seed}')
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.listener = threading.Thread(target=self.listen, daemon=True)
        self.listener.start()

    def listen(self):
        for line in map(json.loads, self.process.stdout):
            self.expected = line.get('expected')
            if 'seconds' in line:
                self.timeline.add(LATENCY, self.name, line['seconds'] * 1000)
                if line['seconds'] > CALL_SECONDS_MAX:
                    line.setdefault('failure', f'a call took {line["seconds"]:.0f} s')
            if failure := line.get('failure'):
                self.failures.append(f'minute {self.timeline.now():.1f}, {self.name}: {failure}')
                told(self.failures[-1])

    def finish(self):
        """Returns all failures."""
        self.process.stdin.close()
        self.listener.join(300)
        return self.failures + [f'{self.name} has crashed or hangs'] * (self.expected is None)


class SoakRun:
    """Each check returns or yields its failures."""

    def __init__(self, site, options):
        self.site, self.options, self.timeline, self.verdicts = site, options, Timeline(), {}
        self.round_trip_seconds = site.measure_round_trip()
        first, second = site.clients
        kinds = {first: ['mount', 'database', 'python', 's3'], second: ['mount', 'database'], site.servers[0]: ['snapshots']}
        self.workers = [Worker(host, kind, options.seed, self.timeline) for host in kinds for kind in kinds[host]]

    def judge(self, what, check, *arguments):
        try:
            found = list(check(*arguments) or [])
        except subprocess.SubprocessError as error:
            found = [f'{error.cmd[-1]}\n{error.stdout}{error.stderr or ""}'[-2000:]]
        except (AssertionError, OSError, SystemExit) as error:
            found = [str(error)]
        self.verdicts[what] = found
        told('\n    '.join([f'{what}: {"FAILED" if found else "passed"}', *found[:10]]))

    def sample_until(self, ended):
        while not ended.wait(SAMPLE_SECONDS):
            self.timeline.sample(self.site)

    def cause_faults(self, out):
        dice, waiting = random.Random(self.options.seed), []
        self.site.convert_inherited()
        time.sleep(2 * CALM_SECONDS)
        while (began := self.timeline.now()) < self.options.minutes:
            assert all(worker.listener.is_alive() for worker in self.workers), 'a workload has crashed'
            if not waiting:
                write_report(out / 'report.html', self.list_facts(), {}, self.timeline)
                waiting = dice.sample(NEMESES, len(NEMESES))
            nemesis = waiting.pop()
            name, victim = nemesis.__name__.replace('_', ' '), nemesis(self.site, random.Random(dice.random()))
            self.timeline.faults.append((began, self.timeline.now(), name, victim))
            told(f'minute {began:.0f} of {self.options.minutes}: {name}: {victim}')
            time.sleep(CALM_SECONDS)
            self.site.wait_until_healthy()

    def compare_tree(self, host, top):
        expected = [worker.expected for worker in self.workers if worker.expected]
        assert expected, 'no workload has finished'
        return host.sh(f'python3 workloads.py check {top}', input=json.dumps(expected), stderr=subprocess.PIPE).splitlines()

    def check_metadata(self):
        self.site.operate('eggscli fsck; eggscli meta verify')

    def check_mirror(self):
        self.site.operate('eggscli policy clear /soak snapshots; eggscli snapshot create /soak last')
        restore = f'set -a; . /etc/eggsfs/s3.env; eggscli mirror {BUCKET} /restored --snapshot last'
        retry(lambda: self.site.far.sh(restore, stderr=subprocess.PIPE), seconds=600)
        return self.compare_tree(self.site.far, '/var/lib/eggsfs/far/mnt/restored')

    def check_emptying(self):
        def check_disks():
            disks = [disk for host in self.site.servers for disk in self.site.list_disks(host)]
            files = sum(len([*disk.glob('blocks/*/*'), *disk.glob('packs/*')]) for disk in disks)
            blocks = sum(disk['blocks'] for disk in self.site.ask('disk list'))
            assert files == blocks == 0, f'the servers count {blocks} blocks, and their disks have {files} files of blocks and packs'

        self.site.clients[1].sh('systemctl stop eggsmirror')
        self.site.operate('for tree in /soak /inherited; do eggscli snapshot delete --force $tree $(ls /data$tree/.snapshots); eggscli rm -r $tree; done')
        told('all files are removed; waiting for the collectors')
        retry(check_disks, EMPTYING_SECONDS_MAX)

    def check_logs(self, out):
        for host in self.site.hosts:
            (out / f'{host.name}.log').write_text(log := self.site.read_log(host))
            # Only the nemeses kill, and a mount that hands over exits with 75.
            for line in re.findall(r'^(?:\S+ +ERROR |.*Main process exited, code=\w+, status=(?!9/|75/)).*', log, re.MULTILINE):
                yield f'{host.name}: {line}'

    def run_checks(self, out):
        ended = threading.Event()
        sampling = ThreadPoolExecutor().submit(self.sample_until, ended)
        try:
            self.judge('health names each culprit, and is ok after each fault', self.cause_faults, out)
            self.judge(f'no call fails, returns wrong data or takes over {CALL_SECONDS_MAX} s', lambda: [it for worker in self.workers for it in worker.finish()])
            self.judge('another host finds each acknowledged write', self.compare_tree, self.site.servers[0], '/data/soak')
            self.judge('the files of the last release are converted and unchanged', self.site.check_inherited)
            self.judge('fsck is clean, and the replicas agree', self.check_metadata)
            self.judge('the mirror restores each acknowledged write', self.check_mirror)
            self.judge('the disks are empty after everything is removed', self.check_emptying)
        finally:
            ended.set()
        self.judge('the samples are complete', sampling.result)
        self.judge('no process logs an error or ends by itself', self.check_logs, out)
        for measure in TOLERANCES:
            self.judge(f'no growth of {measure.split(",")[0]}', self.timeline.find_growth, measure, self.options.minutes)

    def list_facts(self):
        return {
            'programs': self.site.operate('eggscli --version').split(' ', 1)[1].strip(),
            'cluster': f'founded with {self.site.older_version}, and upgraded',
            'run': f'{self.options.minutes} minutes with the seed {self.options.seed}, on {name_date()}',
            'machine': f'{name_processor()}, with {HOSTS} hosts in namespaces',
            'delay between hosts': f'{DELAY_SECONDS * 1000:.0f} ms each way; the fastest of nine round trips took {self.round_trip_seconds * 1000:.1f} ms',
            'disks of each server': ' and '.join(self.site.file_systems),
            'operations': ', '.join(f'{name}: {len(points):,}' for name, points in sorted(self.timeline.series[LATENCY].items())),
        }


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('release', type=Path, help='the files of `make release`')
    parser.add_argument('older', type=Path, help='the programs of the last release')
    parser.add_argument('cache', type=Path, help='gets the system of the hosts, and the report and logs of each seed')
    parser.add_argument('--seed', type=int, default=0)
    parser.add_argument('--minutes', type=int, default=120, help='of load and faults; the checks take 2 to 30 more')
    options = parser.parse_args()
    hosts = start_hosts(HOSTS, base(options.cache, f'{PACKAGES},python3,python3-boto3'))
    out = options.cache / f'seed-{options.seed}'
    out.mkdir(exist_ok=True)
    try:
        soak = SoakRun(SoakSite(hosts, options.release, options.older), options)
    except subprocess.SubprocessError as error:
        for host in hosts:
            host.tell_log()
        sys.exit(f'cannot deploy the cluster: {error}\n{error.stdout}{error.stderr or ""}')
    soak.run_checks(out)
    write_report(out / 'report.html', soak.list_facts(), soak.verdicts, soak.timeline)
    print(f'the report is {out}/report.html')
    sys.exit(any(soak.verdicts.values()))


main()
