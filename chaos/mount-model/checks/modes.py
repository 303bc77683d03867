"""The two modes: `fsync` publishes a file for good, and `edit on` hides nothing."""
import contextlib
import fcntl
import os
import shutil
import signal
import sqlite3
import zipfile

from calls import outcome, unique_bytes
from .tools import (OwnMount, append, become_user, both, check, check_in_both_modes, check_with_edit,
                    cli, crash, create, fails, finish, get, inside, local, need_cluster_secret,
                    need_root, old_sizes, paused, put, same, save, start, there, until)

TEAM = 2000


@check
def a_synced_file_is_an_ordinary_one():
    for name, old in ('new', None), ('empty', b''), ('full', b'old content'):
        if old is not None:
            put(name, old)

        def work():
            descriptor = create(name, b'one ')
            same(get(there(name)), old)
            os.fsync(descriptor)
            both(name, b'one ')
            os.write(descriptor, b'two')
            os.pwrite(descriptor, b'O', 0)
        crash(work)
        both(name, b'One two')
        fails('EROFS', os.pwrite, os.open(name, os.O_RDWR), b'x', 0)


@check_in_both_modes
def a_file_that_was_locked_or_synced_while_empty_keeps_later_writes():
    """HDF5 locks its new file before it writes."""
    for name, publish in ('locked', lambda file: fcntl.flock(file, fcntl.LOCK_EX)), ('synced', os.fsync):
        def work():
            descriptor = create(name)
            publish(descriptor)
            both(name, b'')
            os.write(descriptor, b'kept')
        crash(work)
        both(name, b'kept')


@check_in_both_modes
def a_log_has_each_record_after_its_fsync():
    descriptor, content = create('log'), b''
    for number, size in enumerate([1, 300, 5000, 70_000, 7, 1_200_000, 7, 4096]):
        content += unique_bytes(number, size)
        os.write(descriptor, content[-size:])
        os.fsync(descriptor)
        both('log', content)
    same(old_sizes('log'), [])


@check_in_both_modes
def a_full_quota_takes_no_synced_record_back():
    need_cluster_secret()
    cli('quota', 'set', inside(), '--bytes', '300K')
    descriptor, synced = create('log'), b''

    def is_full():
        nonlocal synced
        record = unique_bytes(len(synced), 50_000)
        error = outcome(os.write, descriptor, record)[0] or outcome(os.fsync, descriptor)[0]
        assert error in (None, 'EDQUOT'), error
        synced += b'' if error else record
        return error
    until(is_full)
    outcome(os.close, descriptor)
    assert synced and get(there('log')).startswith(synced)


@check_with_edit('on')
def open_makes_the_name_and_truncation_acts_in_its_call():
    descriptor = create('f', b'content', os.O_EXCL)
    same(os.listdir(there()), ['f'])
    crash(lambda: None)  # this child closes the descriptor, too
    both('f', b'content')
    for size in 9, 3, 0:
        os.ftruncate(descriptor, size)
        both('f', b'content\0\0'[:size])
    append(there('f'), b'theirs')
    os.posix_fallocate(descriptor, 0, 2)
    both('f', b'theirs')
    create('f')
    both('f', b'')


@check_with_edit('on')
def emptying_a_file_removes_what_another_host_has_written():
    descriptor = create('f', b'ours')
    put(there('f'), b'theirs')
    os.ftruncate(descriptor, 0)
    both('f', b'')


@check
def a_truncation_cuts_no_append_of_another_host():
    put('f', b'first')
    descriptor = os.open('f', os.O_WRONLY)
    append(there('f'), b' second')
    fails('EROFS', os.ftruncate, descriptor, 5)
    both('f', b'first second')


@check_with_edit('on')
def a_refused_allocation_leaves_no_trace():
    need_cluster_secret()
    cli('quota', 'set', inside(), '--bytes', '1M')
    until(lambda: shutil.disk_usage('.').total == 1 << 20)
    descriptor = create('f', b'before ')
    fails('EDQUOT', os.posix_fallocate, descriptor, 0, 1 << 30)
    os.write(descriptor, b'after'), os.close(descriptor)
    both('f', b'before after')


@check_in_both_modes
def a_preallocated_file_needs_no_local_disk():
    os.mkdir(local('spool'))
    mount, content = OwnMount('--spool-dir', local('spool')), unique_bytes(1, 3_000_000)
    os.rmdir(local('spool'))
    descriptor = create(f'{mount.here}/f')
    os.posix_fallocate(descriptor, 0, 4_000_000)
    same(os.write(descriptor, content), len(content))
    os.close(descriptor)
    both('f', content + bytes(1_000_000))


@check_with_edit('on')
def two_ranks_fill_a_file_that_one_has_emptied():
    half = 100_000
    for flags in os.O_TRUNC, 0:
        put('f', b'o' * 2 * half)
        first = create('f', flags=flags)
        if not flags:
            os.ftruncate(first, 0)
        second = os.open(there('f'), os.O_RDWR)
        os.pwrite(first, b'a' * half, 0), os.pwrite(second, b'b' * half, half)
        os.close(second), os.close(first)
        both('f', b'a' * half + b'b' * half)


@check_with_edit('on')
def a_killed_writer_leaves_its_bytes():
    put('replaced', b'old')
    for name, size in ('new', 100), ('replaced', 1_500_000):
        crash(lambda: create(name, unique_bytes(1, size)))
        both(name, unique_bytes(1, size))


@check_with_edit('on')
def a_removed_scratch_file_stays_on_its_host():
    descriptor, content = create('scratch', flags=os.O_EXCL), unique_bytes(1, 50_000)
    os.unlink('scratch')
    os.write(descriptor, content), os.ftruncate(descriptor, 40_000), os.fsync(descriptor)
    same(os.pread(descriptor, len(content), 0), content[:40_000])
    os.close(descriptor)
    same([size for size in old_sizes('scratch') if size], [])


@check_with_edit('on')
def another_host_rolls_back_the_transaction_of_a_killed_database():
    def begin(name):
        database = sqlite3.connect(name, isolation_level=None)
        database.executescript('pragma synchronous=full; pragma cache_size=20; begin; update t set v = 1')
        return database
    for name in 'ab':
        with contextlib.closing(sqlite3.connect(name)) as database, database:
            database.execute('create table t (v, pad)')
            database.executemany('insert into t values (0, zeroblob(900))', [()] * 300)
        with contextlib.closing(sqlite3.connect(there(name), timeout=60)) as database, database:
            writer = paused(lambda: begin(name))
            assert get(there(f'{name}-journal')), 'the other host cannot see the journal'
            os.kill(writer, signal.SIGKILL)
            database.execute('insert into t values (0, 0)')
            same(database.execute('select count(*), sum(v) from t').fetchall(), [(301, 0)])
        os.waitpid(writer, 0)


@check_with_edit('on')
def a_snapshot_has_each_commit_of_a_running_database():
    need_cluster_secret()
    database = sqlite3.connect('db', isolation_level=None)
    database.executescript('pragma journal_mode=wal; pragma synchronous=full; create table t (v)')
    for row in range(20):
        database.execute('insert into t values (?)', [row])
    cli('snapshot', 'create', inside(), 'running')
    for name in 'db', 'db-wal':
        shutil.copy(there(f'.snapshots/running/{name}'), local(name))
    same(sqlite3.connect(local('db')).execute('select count(*) from t').fetchall(), [(20,)])


@check_with_edit('off', 'default')
def adding_to_a_zip_archive_fails_and_the_log_names_the_remedy():
    def add(path, mode, name):
        with zipfile.ZipFile(path, mode) as archive:
            archive.writestr(name, 'rows')
    add('all.zip', 'w', 'first')
    content, mount = get('all.zip'), OwnMount()
    fails('EROFS', add, f'{mount.here}/all.zip', 'a', 'second')
    both('all.zip', content)
    until(lambda: f'eggscli policy set {inside()} edit on' in mount.log.read_text())


@check
def a_new_file_joins_only_a_file_that_its_creator_may_write():
    need_root()
    os.chmod('.', 0o1777)
    for number, (mode, groups, error) in enumerate([
        (0o400, [TEAM], 'EACCES'), (0o664, [], 'EACCES'), (0o4666, [], 'EACCES'),
        (0o606, [TEAM], 'EACCES'), (0o660, [TEAM], None), (0o606, [], None),
    ]):
        name, (waits, go) = str(number), os.pipe()

        def work():
            become_user(groups)
            descriptor = create(name, b'from the job')
            if number % 2:
                save(descriptor)
            os.write(ready, b'.'), os.read(waits, 1)
            same(outcome(os.close, descriptor)[0], error)
        has_created, ready = os.pipe()
        job = start(work)
        os.read(has_created, 1)
        put(there('cached'), b'cached')
        os.chown(there('cached'), 0, TEAM), os.chmod(there('cached'), mode)
        os.rename(there('cached'), there(name))
        os.write(go, b'.')
        finish(job)
        both(name, b'cached' if error else b'from the job')


@check_with_edit('on')
def each_change_of_content_clears_set_id_bits():
    need_root()
    put('source', b'content')
    source = os.open('source', os.O_RDONLY)
    for number, change in enumerate([
        lambda file: os.write(file, b'x'), lambda file: os.posix_fallocate(file, 0, 100),
        lambda file: os.posix_fallocate(file, 0, 1), lambda file: os.ftruncate(file, 1),
        lambda file: os.copy_file_range(source, file, 7), lambda _: create(name),
    ]):
        name = str(number)
        put(name, b'program')
        os.chmod(name, 0o6777)

        def work():
            become_user()
            change(os.open(name, os.O_RDWR))
        finish(start(work))
        same((number, os.stat(there(name)).st_mode & 0o7777), (number, 0o777))


@check
def a_write_keeps_the_setgid_bit_of_a_data_file_only_for_its_group():
    need_root()
    for name, groups, mode in ('member', [0], 0o2666), ('other', [], 0o666):
        put(name, b'data')
        os.chmod(name, 0o2666)
        finish(start(lambda: (become_user(groups), put(name, b'x', 'ab'))))
        same(os.stat(there(name)).st_mode & 0o7777, mode)


@check_in_both_modes
def an_open_right_after_chmod_knows_the_new_mode():
    for number in range(10):
        name = str(number)
        put(name, b'old')
        held = os.open(name, os.O_RDONLY) if number % 2 else None
        os.chmod(name, 0o600)
        if held:
            os.close(held)
        descriptor = os.open(name, os.O_WRONLY | os.O_TRUNC)
        os.write(descriptor, b'secret')
        same(os.fstat(descriptor).st_mode & 0o777, 0o600)
        os.close(descriptor)
    same({os.stat(there(str(number))).st_mode & 0o777 for number in range(10)}, {0o600})


@check
def an_operator_sees_a_queued_directory():
    need_cluster_secret()
    cli('policy', 'set', inside(), 'durability', 'fsync')
    for top in 'abcd':
        os.mkdir(top)
        for number in range(5):
            put(f'{top}/{number}', b'x' * 900_000)
        os.mkdir(f'{top}/limited')
        cli('quota', 'set', inside(f'{top}/limited'), '--files', '10')


@check_in_both_modes
def a_retention_lock_refuses_the_write_after_an_fsync():
    need_cluster_secret()
    cli('retention', 'lock', inside(), '--keep', '1h', '--yes')
    descriptor = create('f', b'syn')
    save(descriptor)
    os.write(descriptor, b'ced'), os.fsync(descriptor)
    fails('EPERM', os.write, descriptor, b'more')
    fails('EPERM', os.ftruncate, descriptor, 0)
    os.close(descriptor)
    both('f', b'synced')
