"""What `fsync` has acknowledged is in the file. After a `close` it is there, or in an old version."""
import logging
import os
import signal
import socket
import subprocess

from calls import link_descriptor, outcome, unique_bytes
from .tools import (OwnMount, both, check, check_in_both_modes, cli, crash, create, fails, get,
                    inside, kill, need_cluster_secret, need_root, old_sizes, paused, put, restorable, same, sh,
                    there, until)


def is_published(name, content):
    found = get(name)
    assert found in (None, b'old', content), f'{name} is torn: it has {len(found)} bytes'
    return found == content


@check
def a_killed_mount_loses_nothing_that_it_acknowledged():
    mount, large = OwnMount(), unique_bytes(1, 2_500_000)
    for name in 'replaced', 'half':
        put(name, b'old')
    for name in 'new', 'replaced':
        os.close(os.dup(create(f'{mount.here}/{name}', large)))
    os.fsync(create(f'{mount.here}/synced', b'synced'))
    create(f'{mount.here}/half', large)
    create(f'{mount.here}/log', flags=os.O_APPEND)
    os.close(create(f'{mount.here}/log', b'record', os.O_APPEND))
    mount.kill()
    both('log', b'record')
    both('synced', b'synced')
    for name, content in ('new', large), ('replaced', large):
        until(lambda: is_published(name, content) or len(content) in old_sizes(name))
        if get(name) != content:
            restorable(name, content)
    both('half', b'old')


@check
def a_quota_refuses_later_writes_and_keeps_earlier_ones():
    need_cluster_secret()
    hosts = ['.'] + ([] if os.geteuid() else [OwnMount(is_contained=True).here])
    os.mkdir('full')
    put('full/ballast', bytes(range(256)) * 1000)
    opened = []
    for number, top in enumerate(hosts):
        for name in 'replaced', 'log', 'target':
            put(f'full/{name}{number}', b'old')
        flags = {'new': os.O_TRUNC, 'replaced': os.O_TRUNC, 'log': os.O_APPEND, 'moved': os.O_EXCL}
        opened.append({name: create(f'{top}/full/{name}{number}', b'accepted', flags=flags[name]) for name in flags})
    unnamed = os.open('full', os.O_TMPFILE | os.O_WRONLY)
    os.write(unnamed, b'accepted')
    cli('quota', 'set', inside('full'), '--bytes', '100K')
    probes = (f'full/probe{number}' for number in range(100_000))
    for top in hosts:  # each mount learns of the quota by itself
        until(lambda: outcome(put, f'{top}/{next(probes)}', b'probe')[0] == 'EDQUOT')
    for number, (top, files) in enumerate(zip(hosts, opened)):
        os.rename(f'{top}/full/moved{number}', f'{top}/full/target{number}')
        for descriptor in files.values():
            fails('EDQUOT', os.write, descriptor, b'does not fit')
            os.close(descriptor)
        for name in 'new', 'replaced', 'target':
            both(f'full/{name}{number}', b'accepted')
        both(f'full/log{number}', b'oldaccepted')
    link_descriptor(unnamed, b'full/linked')
    both('full/linked', b'accepted')
    cli('quota', 'clear', inside('full'))
    until(lambda: not outcome(put, 'full/replaced0', b'fits at last')[0])
    both('full/replaced0', b'fits at last')


@check
def handled_signals_fail_no_call_and_lose_no_file_in_a_container():
    need_root()
    hosts = {'outside': '.', 'contained': OwnMount(is_contained=True).here}
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, 0.002, 0.002)
    for host, top in hosts.items():
        for number in range(40):
            os.close(create(f'{top}/{host}{number}', b'result'))
            os.stat(f'{top}/{host}{number}')
    signal.setitimer(signal.ITIMER_REAL, 0)
    same([get(there(name)) for name in os.listdir(there())], [b'result'] * 80)


@check_in_both_modes
def a_terminated_recorder_keeps_what_it_synced():
    batches = [unique_bytes(batch, 1_100_000) for batch in range(4)]

    def record(name):
        descriptor = create(name)
        for batch in batches:
            os.write(descriptor, batch)
            os.fsync(descriptor)
    put('replaced', b'old')
    for name in 'new', 'replaced':
        kill(paused(lambda: record(name)), signal.SIGTERM)
        both(name, b''.join(batches))
    restorable('replaced', b'old')


@check
def a_rename_or_link_after_fsync_outlasts_the_writer():
    sh('mkdir d; echo stale > stale; touch empty')
    for temporary, commit, name in [
        ('new', os.rename, 'a'), ('stale', os.rename, 'a'), ('empty', os.rename, 'a'),
        ('near', os.link, 'b'), ('far', os.rename, 'd/c'), ('far', os.link, 'd/e'),
    ]:
        crash(lambda: (os.fsync(create(temporary, temporary.encode())), commit(temporary, name)))
        both(name, temporary.encode())


@check
def a_log_outlasts_its_killed_writer():
    crash(lambda: (logging.basicConfig(filename='log'), logging.error('why')))
    both('log', b'ERROR:root:why\n')


@check
def a_killed_writer_keeps_what_it_closed_through_a_second_open():
    crash(lambda: (create('f', flags=0), put('f', b'closed')))
    until(lambda: get(there('f')) or old_sizes('f'))
    if get(there('f')) != b'closed':
        restorable('f', b'closed')


@check
def a_descriptor_that_went_through_a_socket_loses_nothing():
    sender, receiver = socket.socketpair()
    descriptor = create('f', b'one ')
    socket.send_fds(sender, [b'.'], [descriptor])
    os.close(descriptor)
    same([get('f'), get(there('f'))], [b'one ', None])
    descriptor, = socket.recv_fds(receiver, 1, 1)[1]
    os.write(descriptor, b'two')
    socket.send_fds(sender, [b'.'], [descriptor])
    os.close(descriptor)
    # The last reference goes without a FLUSH.
    receiver.close()
    until(lambda: get(there('f')))
    both('f', b'one two')


@check
def the_log_of_the_mount_says_how_to_restore_a_killed_writer():
    mount = OwnMount()
    crash(lambda: create(f'{mount.here}/precious', b'half'))
    until(lambda: any('undelete' in line and 'precious' in line for line in open(mount.log)))
    restorable('precious', b'half')


@check
def a_terminated_mount_shows_what_was_closed():
    mount = OwnMount()
    subprocess.run(['sh', '-c', f'for i in 1 2 3; do echo $i > {mount.here}/$i; done'], check=True)
    mount.process.terminate()
    same(mount.process.wait(), 0)
    same([get(name) for name in '123'], [b'1\n', b'2\n', b'3\n'])
