"""Two hosts never lose each other's writes."""
import itertools
import logging
import os
import subprocess
from pathlib import Path

from calls import outcome, unique_bytes
from .tools import (append, both, check, check_in_both_modes, check_with_edit, create, finish, get,
                    kill, old_sizes, on_both_hosts, put, restorable, same, save, sh, start, there, until)


def has_lines_in_order(content, writers, count, line):
    lines = content.splitlines(keepends=True)
    for rank in range(writers):
        own = [each for each in lines if each.startswith(b'%d ' % rank)]
        assert own == [line(rank, number) for number in range(count)], (rank, len(own))
    same(len(lines), writers * count)


@check_in_both_modes
def appends_of_two_hosts_arrive_each_in_one_piece():
    def line(rank, number):
        return b'%d %d %s\n' % (rank, number, b'x' * [5, 3000, 5, 90_000][number % 4])

    def work(top, rank):
        for number in range(20):
            os.close(create(f'{top}/log', line(rank, number), os.O_APPEND))
    on_both_hosts(work, each=2)
    has_lines_in_order(get('log'), 4, 20, line)
    both('log', get('log'))


@check_in_both_modes
def a_writer_that_reads_across_the_end_sees_the_append_of_another_host():
    put('f', b'first')
    descriptor = os.open('f', os.O_RDWR | os.O_APPEND)
    same(os.pread(descriptor, 99, 0), b'first')
    append(there('f'), b' second')
    same(os.pread(descriptor, 99, 0), b'first second')
    os.close(descriptor)


@check_in_both_modes
def ranks_log_to_one_file():
    def work(top, rank):
        logging.basicConfig(filename=f'{top}/log', format='%(message)s')
        for number in range(200):
            logging.error('%d %d', rank, number)
    on_both_hosts(work, each=2)
    has_lines_in_order(get('log'), 4, 200, lambda *numbers: b'%d %d\n' % numbers)


@check_in_both_modes
def ranks_fill_parts_of_one_file():
    for size in 5, 5000, 1_500_000:
        for name, prepare in ('empty', ': >'), ('allocated', f'truncate -s {2 * size}'):
            sh(f'rm -f {name}; {prepare} {name}')
            ranks = [os.open(path, os.O_CREAT | os.O_WRONLY) for path in (name, there(name))]
            parts = [unique_bytes(rank, size) for rank in range(2)]
            for rank in 0, 1:
                os.pwrite(ranks[rank], parts[rank], rank * size)
            for descriptor in ranks if size == 5000 else reversed(ranks):
                os.close(descriptor)
            both(name, b''.join(parts))


@check_with_edit('on')
def edits_at_different_offsets_all_arrive():
    content = bytearray(unique_bytes(1, 2_000_000))
    put('f', content)

    def work(top, rank):
        for number in range(10):
            with open(f'{top}/f', 'r+b', 0) as file:
                os.pwrite(file.fileno(), b'%d' % rank * 100, number * 150_000 + rank * 100)
    on_both_hosts(work, each=2)
    for rank, number in itertools.product(range(4), range(10)):
        offset = number * 150_000 + rank * 100
        content[offset:offset + 100] = b'%d' % rank * 100
    both('f', bytes(content))


@check_with_edit('on')
def an_edit_keeps_an_append_of_another_host():
    put('f', b'content')
    editor = create('f', b'C', 0)
    append(there('f'), b' appended')
    os.close(editor)
    both('f', b'Content appended')
    appender = create('f', b' again', os.O_APPEND)
    os.close(create(there('f'), b'K', 0))
    os.close(appender)
    both('f', b'Kontent appended again')


@check
def the_last_of_two_replacements_wins_and_the_other_is_kept():
    for name, is_saved in itertools.product(['new', 'existing'], [False, True]):
        path = f'{name}-{is_saved}'
        if name == 'existing':
            put(path, b'old')
        winner, loser = create(path, b'wins'), create(there(path), b'closes first')
        if is_saved:
            save(winner), save(loser)
        os.close(loser)
        same(get(there(path)), b'closes first')
        os.close(winner)
        both(path, b'wins')
        restorable(path, b'closes first')


@check
def racing_replacements_are_never_blended_or_lost():
    sizes = [range(5000 + rank, 5040, 2) for rank in range(2)]

    def work(top, rank):
        for size in sizes[rank]:
            put(f'{top}/f', unique_bytes(size, size))
    on_both_hosts(work)
    size = len(get('f'))
    both('f', unique_bytes(size, size))
    # If both hosts create the name at once, the later one keeps its first content twice.
    until(lambda: {size, *old_sizes('f')} == set(range(5000, 5040)))


@check_in_both_modes
def creating_a_file_without_writing_keeps_what_another_host_wrote():
    descriptor = os.open('f', os.O_CREAT | os.O_WRONLY)
    put(there('f'), b'theirs')
    os.close(descriptor)
    both('f', b'theirs')


@check_with_edit('on')
def an_idle_descriptor_hides_no_change_of_another_host():
    for name, old, new in ('a', b'old', b'new'), ('b', b'', b'new'), ('c', b'old', None):
        put(name, old)
        idle = os.open(name, os.O_RDWR)
        put(there(name), new) if new else os.unlink(there(name))
        both(name, new)
        append(name, b'+')
        os.close(idle)
        both(name, (new or b'') + b'+')


@check
def a_job_appends_to_a_log_that_another_host_moves():
    os.mkdir('old')
    for target in 'log.1', 'old/log':
        put('log', b'start\n')
        script = '{ seq 1000; echo >&2; read go; echo end; } >> log'
        job = subprocess.Popen(['bash', '-c', script], stdin=-1, stderr=-1)
        job.stderr.readline()
        os.rename(there('log'), there(target))
        put(there('log'), b'next\n')
        job.communicate(b'\n')
        same((job.returncode, len(get(there(target)).split())), (0, 1002))
        both('log', b'next\n')


@check
def a_replacement_follows_a_file_that_another_host_moves_or_removes():
    os.mkdir('d')
    for name in 'moved', 'removed':
        put(name, b'old')
    writers = create('moved', b'new'), create('removed', b'newer')
    os.rename(there('moved'), there('d/moved'))
    os.unlink(there('removed'))
    for descriptor in writers:
        os.close(descriptor)
    both('moved', None)
    both('d/moved', b'new')
    both('removed', None)


@check_in_both_modes
def rotating_a_log_into_another_directory_loses_no_line():
    os.mkdir('old')

    def rotate():
        for number in itertools.count():
            top = ['.', there()][number % 2]
            error, _ = outcome(os.rename, f'{top}/log', f'{top}/old/{number}')
            assert error in (None, 'ENOENT'), error

    def work(top, rank):
        for number in range(40):
            append(f'{top}/log', b'%d-%d\n' % (rank, number))
    rotator = start(rotate)
    finish(*[start(work, top, rank) for rank, top in enumerate(['.', '.', '.', there()])])
    kill(rotator)
    # A rename of the killed process may still arrive, so the old logs are read last.
    lines = set((get(there('log')) or b'').split())
    lines.update(*(path.read_bytes().split() for path in Path(there('old')).iterdir()))
    same(len(lines), 160)
