"""A quota charges growth once, and refuses in `write`. What `write` has accepted is stored."""
import os
import shutil

from calls import outcome, unique_bytes
from .tools import (OwnMount, append, both, check_in_both_modes, check_with_edit, cli, create,
                    fails, get, inside, local, need_cluster_secret, put, same, there, until)

KIB = 1024


def set_quota(kib):
    """Returns when both mounts know it."""
    need_cluster_secret()
    cli('quota', 'set', inside(), '--bytes', f'{kib}K')
    until(lambda: all(shutil.disk_usage(top).total == kib * KIB for top in ('.', there())))


def wait_for_use(kib):
    until(lambda: shutil.disk_usage(there()).used == kib * KIB)


@check_in_both_modes
def a_log_fills_its_quota_to_the_last_byte():
    set_quota(100)
    for number in range(100):
        append('log', b'x' * KIB)
        if number == 59:
            wait_for_use(60)
    fails('EDQUOT', append, 'log', b'x')
    both('log', b'x' * 100 * KIB)


@check_with_edit('on')
def a_file_that_fills_its_quota_can_be_edited():
    content = unique_bytes(1, 2000 * KIB)
    put('f', content)
    set_quota(2000), wait_for_use(2000)
    writer = os.open('f', os.O_RDWR)
    for offset in 5, 1999 * KIB:
        os.pwrite(writer, b'x', offset), os.fsync(writer)
    fails('EDQUOT', os.pwrite, writer, b'xx', len(content) - 1)
    fails('EDQUOT', os.ftruncate, writer, len(content) + 1)
    os.close(writer)
    same(get(there('f'))[:6], content[:5] + b'x')


@check_in_both_modes
def a_file_that_fills_its_quota_can_be_replaced():
    put('f', unique_bytes(1, 2000 * KIB))
    set_quota(2000), wait_for_use(2000)
    put('f', unique_bytes(3, 2000 * KIB))
    os.unlink('f')
    put('f', unique_bytes(2, 2000 * KIB))
    both('f', unique_bytes(2, 2000 * KIB))


@check_in_both_modes
def open_files_count_with_and_without_a_name():
    set_quota(300)
    put('removed', b'x' * 4 * KIB), wait_for_use(4)
    writers = [create('named'), os.open('.', os.O_TMPFILE | os.O_RDWR), os.open('removed', os.O_WRONLY | os.O_APPEND)]
    os.unlink('removed'), wait_for_use(0)
    for writer in writers:
        os.write(writer, b'x' * 100 * KIB), os.fsync(writer)
    wait_for_use(100)
    until(lambda: shutil.disk_usage('.').free == 0)
    for writer in writers:
        fails('EDQUOT', os.write, writer, b'x')
    os.close(writers[1])
    until(lambda: not outcome(os.write, writers[0], b'x')[0])


@check_in_both_modes
def accepted_bytes_are_stored_after_another_host_has_filled_the_quota():
    set_quota(3000)
    content = unique_bytes(1, 3000 * KIB)
    writer = create('ours', content)
    put(there('theirs'), content), wait_for_use(3000)
    until(lambda: outcome(append, there('theirs'), b'x')[0])
    os.close(writer)
    both('ours', content)


@check_in_both_modes
def a_raised_quota_applies_at_once():
    set_quota(4)
    put('log', b'x' * 4 * KIB), wait_for_use(4)
    fails('EDQUOT', append, 'log', b'x')
    cli('quota', 'set', inside(), '--bytes', '8K')
    append('log', b'x')


@check_in_both_modes
def quotas_above_and_below_the_root_of_an_identity_refuse_in_write():
    os.makedirs('root/below')
    set_quota(100)
    cli('quota', 'set', inside('root/below'), '--bytes', '40K')
    secret = local('secret')
    cli('access', 'identity', 'issue', f'tenant-{os.getpid()}', '--root', inside('root'), '--valid-for', '1d', secret)
    top = OwnMount('--secret-file', secret).log.parent / 'mount'
    writers = [create(top / 'below/f', b'x' * 40 * KIB)]
    fails('EDQUOT', os.write, writers[0], b'x')
    writers.append(create(top / 'f', b'x' * 60 * KIB))
    fails('EDQUOT', os.write, writers[1], b'x')
    os.close(writers[0]), os.close(writers[1])
    same([len(get(name)) for name in ('root/below/f', 'root/f')], [40 * KIB, 60 * KIB])
    assert b'/.. ' in cli('--secret-file', secret, 'quota', 'show', '/below')


@check_with_edit('on')
def a_hard_link_needs_room_in_any_directory():
    os.mkdir('below'), put('f', b'x' * 60 * KIB)
    set_quota(100), wait_for_use(60)
    for name in 'link', 'below/link':
        fails('EDQUOT', os.link, 'f', name)


@check_with_edit('on')
def a_quota_limits_a_new_directory_at_once():
    set_quota(100)
    for number in range(20):
        os.mkdir(str(number))
        fails('EDQUOT', put, f'{number}/f', b'x' * 101 * KIB)
