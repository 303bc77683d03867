"""The programs that use the cluster. This file runs on the hosts.

`workloads.py KIND NAME SEED` prints a line of JSON for each operation. When its input ends, it prints what must be stored.
`workloads.py check DIR` reads these expectations, and prints each difference from the tree in DIR.
`workloads.py connect ADDRESS` prints the seconds of the fastest of several round trips to that host.

Each workload has a fixed set of names, so the cluster has no reason to grow.
"""
import hashlib
import itertools
import json
import os
import random
import select
import socket
import sqlite3
import subprocess
import sys
import time
from pathlib import Path

TOP = Path('/data/soak')
DATABASE = 'database/rows.sqlite'
DIRECTORIES, FILES = 6, 60
# Largest sizes, with their weights: inline content, packed blocks, and whole blocks.
SIZES = {200: 2, 50_000: 2, 2_000_000: 1}
# A file of two extents fills the buffer pools of a client. Drawn by chance, the first one may come late, and look like a leak.
LARGE_BYTES, STEPS_PER_LARGE_FILE = 22_000_000, 600


def digest_of(content):
    return None if content is None else hashlib.sha256(content).hexdigest()


class FileWorkload:
    """Writes, compares and removes files. A subclass provides `put`, `get` and `remove`."""
    pause = 0.5
    operations = 'write', 'write', 'read', 'read', 'read', 'delete'

    def __init__(self, name, dice):
        self.dice, self.steps = dice, itertools.count()
        self.paths = [f'{name}/d{number % DIRECTORIES}/f{number}' for number in range(FILES)]
        # The digests that a path may have. There are several only after a failed call. None is an absent file.
        self.allowed = {path: [None] for path in self.paths}
        for path in self.paths:
            (TOP / path).parent.mkdir(parents=True, exist_ok=True)
            self.write(path, LARGE_BYTES if path == self.paths[0] else None)

    def step(self):
        if next(self.steps) % STEPS_PER_LARGE_FILE == 0:
            self.write(path := self.draw_victim(), LARGE_BYTES)
            for operation in sorted(set(self.operations) - {'write', 'delete'}):
                getattr(self, operation)(path)
        operation = self.dice.choice(self.operations)
        getattr(self, operation)(self.dice.choice(self.paths) if operation == 'read' else self.draw_victim())

    def draw_victim(self):
        """The first quarter of the files has to survive all faults."""
        return self.dice.choice(self.paths[FILES // 4:])

    def change(self, contents, call):
        for path, content in contents.items():
            self.allowed[path].append(digest_of(content))
        call()
        self.allowed |= {path: self.allowed[path][-1:] for path in contents}

    def write(self, path, size=None):
        [size_max] = self.dice.choices(list(SIZES), SIZES.values())
        content = self.dice.randbytes(size or self.dice.randrange(size_max))
        self.change({path: content}, lambda: self.put(path, content))

    def read(self, path):
        try:
            content = self.get(path)
        except FileNotFoundError:
            content = None
        assert digest_of(content) in self.allowed[path], f'{path} has {digest_of(content)}, not {self.allowed[path]}'
        return content

    def delete(self, path):
        if self.read(path) is not None:
            self.change({path: None}, lambda: self.remove(path))

    def expect(self):
        return {'files': self.allowed}


class MountWorkload(FileWorkload):
    operations = *FileWorkload.operations, 'append', 'rename'

    def put(self, path, content, mode='wb'):
        with open(TOP / path, mode) as file:
            file.write(content)

    def get(self, path):
        with open(TOP / path, 'rb') as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            return file.read()

    def remove(self, path):
        (TOP / path).unlink()

    def append(self, path):
        tail = self.dice.randbytes(1000)
        self.change({path: (self.read(path) or b'') + tail}, lambda: self.put(path, tail, 'ab'))

    def rename(self, path):
        """By way of a new directory, so that directories come and go, too."""
        def move():
            between = TOP / f'{path}-{self.dice.getrandbits(32)}'
            between.mkdir()
            (TOP / path).rename(between / 'file').rename(TOP / target)
            between.rmdir()

        target, content = self.draw_victim(), self.read(path)
        if content is not None:
            self.change({path: None, target: content}, move)


class PythonWorkload(FileWorkload):
    def __init__(self, name, dice):
        import eggsfs
        self.fs = eggsfs.connect(os.environ['EGGS_REGISTRY'], '/etc/eggsfs/python')
        super().__init__(name, dice)

    def put(self, path, content):
        with self.fs.open(f'/{path}', 'wb') as file:
            file.write(content)

    def get(self, path):
        with self.fs.open(f'/{path}', 'rb') as file:
            return file.read()

    def remove(self, path):
        self.fs.remove(f'/{path}')


class S3Workload(FileWorkload):
    def __init__(self, name, dice):
        import boto3
        import botocore.config
        no_retries = botocore.config.Config(retries={'max_attempts': 0})
        self.s3 = boto3.client('s3', endpoint_url='http://127.0.0.1:9000', config=no_retries)
        super().__init__(name, dice)

    @staticmethod
    def locate(path):
        return dict(zip(('Bucket', 'Key'), path.split('/', 1)))

    def put(self, path, content):
        self.s3.put_object(**self.locate(path), Body=content)

    def get(self, path):
        try:
            return self.s3.get_object(**self.locate(path))['Body'].read()
        except self.s3.exceptions.NoSuchKey:
            return None

    def remove(self, path):
        self.s3.delete_object(**self.locate(path))


class DatabaseWorkload:
    """Several hosts commit to one SQLite file. Each commit replaces the oldest of a writer's 200 rows, and adds one to their sum."""
    pause = 1

    def __init__(self, name, dice):
        self.name, self.dice, self.allowed = name, dice, [0]
        self.database = sqlite3.connect(TOP / DATABASE, timeout=120, isolation_level=None)
        self.database.execute('CREATE TABLE IF NOT EXISTS rows (writer, slot, commits, filling, PRIMARY KEY (writer, slot))')

    def step(self):
        with self.database:
            self.database.execute('BEGIN IMMEDIATE')
            count = count_commits(self.database, self.name)
            assert count in self.allowed, f'the database has {count} commits, not {self.allowed}'
            self.allowed = [count, count + 1]
            row = self.name, count % 200, count // 200 + 1, self.dice.randbytes(1000)
            self.database.execute('REPLACE INTO rows VALUES (?, ?, ?, ?)', row)
        self.allowed = [count + 1]

    def expect(self):
        return {'commits': {self.name: self.allowed}}


class SnapshotWorkload:
    """Takes snapshots of all other workloads. Before it deletes one, it reads it through the mount, and compares the digest."""
    pause = 60

    def __init__(self, _name, dice):
        self.dice, self.kept = dice, []

    @staticmethod
    def ask(*words):
        done = subprocess.run(['eggscli', 'snapshot', *words], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def step(self):
        name = f'taken-{self.dice.getrandbits(32)}'
        self.ask('create', '/soak', name)
        self.kept.append((name, self.ask('digest', '/soak', name)))
        if len(self.kept) > 2:
            name, digest = self.kept.pop(0)
            assert self.ask('digest', '--local', TOP / '.snapshots' / name) == digest, f'the snapshot {name} has changed'
            self.ask('delete', '--force', '--cluster-secret-file=/etc/eggsfs/cluster', '/soak', name)

    def expect(self):
        return {}


KINDS = {'mount': MountWorkload, 'python': PythonWorkload, 's3': S3Workload, 'database': DatabaseWorkload, 'snapshots': SnapshotWorkload}


def count_commits(database, writer):
    return database.execute('SELECT coalesce(sum(commits), 0) FROM rows WHERE writer = ?', [writer]).fetchone()[0]


def work(kind, name, seed):
    workload = KINDS[kind](name, random.Random(f'{seed} {name}'))
    while True:
        began, failure = time.monotonic(), None
        try:
            workload.step()
        except Exception as error:  # each one fails the run, which goes on to show what follows
            failure = f'{type(error).__name__}: {error}'
        print(json.dumps({'seconds': time.monotonic() - began, 'failure': failure}), flush=True)
        if select.select([sys.stdin], [], [], workload.pause)[0]:
            print(json.dumps({'expected': workload.expect()}), flush=True)
            return


def check_tree(top):
    database = sqlite3.connect(f'file:{top / DATABASE}?mode=ro', uri=True)
    if (found := database.execute('PRAGMA integrity_check').fetchall()) != [('ok',)]:
        print(f'the database is damaged: {found}')
    for expected in json.load(sys.stdin):
        for path, allowed in expected.get('files', {}).items():
            if (found := digest_of((top / path).read_bytes() if (top / path).exists() else None)) not in allowed:
                print(f'{path} has {found}, not {allowed}')
        for writer, allowed in expected.get('commits', {}).items():
            if (found := count_commits(database, writer)) not in allowed:
                print(f'{writer} has {found} commits, not {allowed}')


def time_connection(address):
    began = time.monotonic()
    with socket.create_connection((address, 22)):
        return time.monotonic() - began


if sys.argv[1] == 'check':
    check_tree(Path(sys.argv[2]))
elif sys.argv[1] == 'connect':
    print(min(time_connection(sys.argv[2]) for _ in range(9)))
else:
    work(*sys.argv[1:])
