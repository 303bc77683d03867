"""A program that ignores the result of `close` loses nothing silently (ADR 122)."""
import json
import mmap
import os
import subprocess
import threading
import time
from pathlib import Path

from calls import outcome, unique_bytes
from .quotas import KIB, set_quota, wait_for_use
from .tools import (USER, OwnMount, become_user, both, check, check_in_both_modes, check_with_edit, cli, create, fails,
                    finish, get, inside, local, need_cluster_secret, need_root, old_sizes, on_both_hosts, put, same,
                    save, start, there, until)


@check_in_both_modes
def refused_bytes_stay_on_the_host_and_the_next_write_fails():
    os.mkdir(local('spool'))
    mount, content = OwnMount('--spool-dir', local('spool')), unique_bytes(1, 20_000)
    cli('policy', 'set', inside(), 'extent', '20M=16+16', '--yes')  # more blocks than the cluster has disks

    def is_refused_at_close():
        descriptor = create(f'{mount.here}/first', content)
        return outcome(os.close, descriptor)[0] == 'ENOSPC'
    until(is_refused_at_close)
    until(lambda: 'the bytes are in' in mount.log.read_text())
    folder, = Path(local('spool')).iterdir()
    assert str(folder) in mount.log.read_text()
    same(get(folder / 'content'), content)
    about = json.loads(get(folder / 'about.json'))
    same([about['path'], about['size'], folder.stat().st_mode & 0o777], [inside('first'), len(content), 0o700])
    until(lambda: b'WRITES_REFUSED' in subprocess.run(['eggscli', 'status'], capture_output=True).stdout)

    fails('ENOSPC', create, f'{mount.here}/second', content)
    cli('policy', 'clear', inside(), 'extent')
    until(lambda: outcome(put, f'{mount.here}/third', content)[0] is None)
    same(get('third'), content)


@check
def a_refused_file_never_reads_as_empty():
    mount, content = OwnMount(), unique_bytes(1, 20_000)
    cli('policy', 'set', inside(), 'durability', 'fsync')
    cli('policy', 'set', inside(), 'extent', '20M=16+16', '--yes')
    for number in range(100):  # until the mount knows both policies
        writer = create(path := f'{mount.here}/{number}', content)
        reader = os.open(path, os.O_RDONLY)
        refusals = [outcome(os.close, writer)[0], outcome(os.fsync, reader)[0]]
        error, found = outcome(os.pread, reader, len(content), 0)
        outcome(os.close, reader)
        assert error or found == content, f'it has {len(found)} bytes'
        if any(refusals):
            return until(lambda: 'the bytes are in' in mount.log.read_text())
    raise AssertionError('the cluster has refused no file')


@check
def a_replacement_that_meets_a_new_retention_lock_stays_in_the_cluster():
    need_cluster_secret()
    put('f', b'old')
    mount = OwnMount()
    save(descriptor := create(f'{mount.here}/f', b'newer'))
    cli('retention', 'lock', inside(), '--keep', '1d', '--yes')
    outcome(os.close, descriptor)
    until(lambda: 'eggscli history' in mount.log.read_text() and old_sizes('f'))
    same({len(get(there('f'))), *old_sizes('f')}, {len(b'old'), len(b'newer')})


@check
def a_directory_stays_from_the_moment_in_which_a_job_opens_its_output():
    for number in range(10):
        os.mkdir(there(name := str(number)))
        descriptor = create(f'{name}/output', b'result')
        fails('ENOTEMPTY', os.rmdir, there(name))
        os.close(descriptor)
        both(f'{name}/output', b'result')


@check
def an_identity_that_lacks_a_group_is_refused_in_open():
    need_root(), need_cluster_secret()
    os.mkdir('shared'), os.chown('shared', 0, USER + 1), os.chmod('shared', 0o770)
    secret = local('secret')
    cli('access', 'identity', 'issue', f'user-{os.getpid()}', '--root', inside(), '--uid', str(USER), secret)
    top = OwnMount('--secret-file', secret).log.parent / 'mount'
    os.chmod(local(), 0o755), os.chmod(top.parent, 0o755)
    finish(start(lambda: (become_user([USER + 1]), os.stat(top / 'shared'), fails('EACCES', create, top / 'shared/f'))))


@check_with_edit('on')
def a_mapping_changes_a_file_that_fills_its_quota():
    put('f', content := unique_bytes(1, 200 * KIB))
    set_quota(200), wait_for_use(200)
    with open('f', 'r+b') as file, mmap.mmap(file.fileno(), 0) as pages:
        pages[:] = content[::-1]
    both('f', content[::-1])


@check_in_both_modes
def a_large_append_is_not_torn_by_readers_and_other_hosts():
    put('log', b'')
    sizes = 70 << 20, 100

    def work(top, rank):
        log = os.open(f'{top}/log', os.O_WRONLY | os.O_APPEND)
        if rank == 1:
            while not os.path.exists('done'):
                os.write(log, b'b' * sizes[1]), os.fsync(log)
            return
        writer = threading.Thread(target=os.write, args=(log, b'a' * sizes[0]))
        writer.start()
        while writer.is_alive():
            os.close(os.dup(log)), os.pread(os.open('log', os.O_RDONLY), 1, os.stat('log').st_size)
            time.sleep(0.02)
        os.close(log), put('done', b'')
    on_both_hosts(work)
    content = get(there('log'))
    same(content.rindex(b'a') + 1 - content.index(b'a'), sizes[0])


@check_in_both_modes
def a_time_that_any_thread_has_seen_stays():
    descriptor, seen = create('f', b'content'), []
    asker = threading.Thread(target=lambda: seen.append(os.fstat(descriptor).st_mtime_ns))
    asker.start(), asker.join()
    os.close(descriptor)
    same([os.stat(path).st_mtime_ns for path in ('f', there('f'))], seen * 2)
