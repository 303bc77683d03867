"""One program for each database: engines.py create|write|read ENGINE FOLDER.

Commit number N adds the record N, and sets the record 0 to N, in one transaction. `write` prints the number of each
commit that the database has acknowledged, until it fails. `read` checks all records, and prints the last number.
"""
import contextlib
import glob
import hashlib
import itertools
import os
import pwd
import subprocess
import sys
import tempfile
import time

VALUE_BYTES = 20_000


def value_of(number):
    return hashlib.shake_128(b'%d' % number).digest(VALUE_BYTES)


class SqlEngine:
    """A subclass has `run`, which returns the rows of a statement."""
    marks = '?', '?'

    def create(self):
        self.run('create table records (number integer primary key, value bytea)')
        self.run('insert into records values ({}, {})'.format(*self.marks), 0, b'0')

    def commit(self, number):
        self.run('begin')
        self.run('insert into records values ({}, {})'.format(*self.marks), number, value_of(number))
        self.run(f'update records set value = {self.marks[0]} where number = 0', b'%d' % number)
        self.run('commit')

    def records(self):
        return self.run('select number, value from records order by number')


class Sqlite(SqlEngine):
    def __init__(self, folder, journal):
        import sqlite3
        self.base = sqlite3.connect(f'{folder}/db', isolation_level=None)
        self.base.executescript(f'pragma journal_mode={journal}; pragma synchronous=extra')

    def run(self, statement, *values):
        return self.base.execute(statement, values).fetchall()

    def records(self):
        assert (verdict := self.run('pragma integrity_check')) == [('ok',)], verdict
        return super().records()


class DuckDb(SqlEngine):
    def __init__(self, folder):
        import duckdb
        self.base = duckdb.connect(f'{folder}/db', config={'checkpoint_threshold': '300KB'})

    def run(self, statement, *values):
        return self.base.execute(statement, values).fetchall()


class Postgres(SqlEngine):
    marks = ':a', ':b'

    def __init__(self, folder):
        import pg8000.native
        programs, user = max(glob.glob('/usr/lib/postgresql/*/bin')), pwd.getpwnam('nobody')
        as_user = {'user': user.pw_uid, 'group': user.pw_gid, 'extra_groups': [], 'cwd': '/', 'stdout': sys.stderr}
        if not os.listdir(folder):
            os.chown(folder, user.pw_uid, user.pw_gid)
            subprocess.run([f'{programs}/initdb', '--data-checksums', '--wal-segsize=1', '--auth=trust', folder],
                           check=True, **as_user)
        sockets = tempfile.mkdtemp()
        os.chmod(sockets, 0o777)
        # Small logs cause many checkpoints. The shared memory ends with the namespace of this program.
        settings = 'listen_addresses=', 'dynamic_shared_memory_type=sysv', 'min_wal_size=2MB', 'max_wal_size=2MB'
        server = subprocess.Popen([f'{programs}/postgres', '-D', folder, '-k', sockets,
                                   *(f'--{setting}' for setting in settings)], **as_user)
        while server.poll() is None:
            with contextlib.suppress(pg8000.native.Error):
                self.base = pg8000.native.Connection('nobody', database='postgres', unix_sock=f'{sockets}/.s.PGSQL.5432')
                return
            time.sleep(0.2)
        raise SystemExit('the server has ended')

    def run(self, statement, *values):
        return self.base.run(statement, **dict(zip('ab', values)))


class KeyEngine:
    """A subclass has `put`, which stores pairs in one transaction, and `items`."""

    def create(self):
        self.put([(bytes(4), b'0')])

    def commit(self, number):
        self.put([(number.to_bytes(4, 'big'), value_of(number)), (bytes(4), b'%d' % number)])

    def records(self):
        return [(int.from_bytes(key, 'big'), value) for key, value in self.items()]


class RocksDb(KeyEngine):
    def __init__(self, folder):
        import rocksdict
        options, self.synced = rocksdict.Options(raw_mode=True), rocksdict.WriteOptions()
        options.set_write_buffer_size(300_000)
        self.synced.sync = True
        self.base, self.batch_type = rocksdict.Rdict(folder, options), rocksdict.WriteBatch

    def put(self, pairs):
        batch = self.batch_type(raw_mode=True)
        for key, value in pairs:
            batch.put(key, value)
        self.base.write(batch, self.synced)

    def items(self):
        return self.base.items()


class Lmdb(KeyEngine):
    def __init__(self, folder):
        import lmdb
        self.base = lmdb.open(folder, map_size=1 << 32)

    def put(self, pairs):
        with self.base.begin(write=True) as transaction:
            for key, value in pairs:
                transaction.put(key, value)

    def items(self):
        with self.base.begin() as transaction:
            return list(transaction.cursor())


ENGINES = {
    'sqlite-journal': lambda folder: Sqlite(folder, 'delete'),
    'sqlite-wal': lambda folder: Sqlite(folder, 'wal'),
    'rocksdb': RocksDb,
    'lmdb': Lmdb,
    'duckdb': DuckDb,
    'postgres': Postgres,
}


def last_commit(engine):
    (_, last), *records = engine.records()
    numbers = [number for number, _ in records]
    assert numbers == list(range(1, int(last) + 1)), f'the last commit is {int(last)}, but the records are {numbers}'
    for number, value in records:
        assert value == value_of(number), f'record {number} has other bytes'
    return int(last)


def main(action, name, folder):
    engine = ENGINES[name](folder)
    if action == 'create':
        engine.create()
    print(last := last_commit(engine), flush=True)
    if action == 'write':
        for number in itertools.count(last + 1):
            engine.commit(number)
            print(number, flush=True)


if __name__ == '__main__':
    main(*sys.argv[1:])
