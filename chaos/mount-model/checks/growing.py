"""The policy `edit`: files can grow by default, and stored bytes change only with `on`."""
import os
import sqlite3
import subprocess

from calls import outcome, unique_bytes
from .tools import (OwnMount, append, both, check, check_with_edit, cli, create, fails, get, inside, kill, local,
                    old_sizes, put, same, sh, there, totals, until)


def write_at(path, flags, offset):
    descriptor = os.open(path, flags)
    try:
        os.pwrite(descriptor, b'X', offset)
    finally:
        os.close(descriptor)


def stored_bytes_stay():
    put('f', b'content')
    fails('EROFS', write_at, 'f', os.O_RDWR, 6)
    fails('EROFS', write_at, 'f', os.O_WRONLY, 0)
    fails('EROFS', os.truncate, 'f', 3)
    os.truncate('f', 7)
    both('f', b'content')


def files_are_replaced_and_filled():
    # Vim and `sort -o` open a file first, and cut it afterwards.
    sh('''printf 'b\\na\\n' > f; sort -o f f; both f 'a\\nb'
        truncate -s 0 f; both f ''; echo filled >> f; both f filled
        f=$(mktemp -p .); echo temporary > $f; both $f temporary
        fallocate -l 3000000 allocated; : > longer; truncate -s 3000000 longer''')
    content = unique_bytes(1, 3_000_000)
    for name in 'allocated', 'longer':
        both(name, bytes(3_000_000))
        with open(name, 'r+b', 0) as file:
            for offset in range(0, len(content), 300_000):
                file.write(content[offset:offset + 300_000])
        both(name, content)


@check
def the_default_allows_appends_and_no_overwriting():
    stored_bytes_stay()
    append(there('f'), b' and more')
    both('f', b'content and more')
    files_are_replaced_and_filled()


@check
def a_write_at_the_end_needs_no_o_append():
    """It lands at its offset, or fails."""
    for flags in os.O_RDWR, os.O_WRONLY:
        put('f', b'header')
        descriptor = os.open(OwnMount('--spool-dir', local()).here + '/f', flags)
        os.pwrite(descriptor, b' one', 6), os.fsync(descriptor)
        both('f', b'header one')
        append(there('f'), b' theirs')
        fails('EROFS', os.pwrite, descriptor, b' two', 10)
        os.pwrite(descriptor, b' two', 17)
        append(there('f'), b' again')
        fails('EROFS', os.close, descriptor)
        same(get(there('f')), b'header one theirs again')


@check_with_edit('off')
def the_policy_off_allows_no_append():
    stored_bytes_stay()
    fails('EROFS', os.open, 'f', os.O_WRONLY | os.O_APPEND)
    files_are_replaced_and_filled()


@check
def a_new_policy_reaches_existing_files():
    put('f', b'content')
    fails('EROFS', write_at, 'f', os.O_RDWR, 0)
    cli('policy', 'set', inside(), 'edit', 'on')
    until(lambda: outcome(write_at, 'f', os.O_RDWR, 0)[0] is None)
    both('f', b'Xontent')


@check
def appends_of_any_size_arrive():
    content = b''
    for number, size in enumerate([1, 4095, 1, 70_000, 5, 1_200_000, 3, 65_536, 4096, 3_000_000, 1]):
        part = unique_bytes(number, size)
        append(['f', there('f')][number % 3 == 2], part)
        content += part
        both('f', content)
    same(cli('cat', inside('f')), content)


@check
def many_appends_take_little_space():
    content = unique_bytes(1, 3_000_000)
    put('log', content)
    for number in range(230):
        content += b'%49d\n' % number
        append('log', content[-50:])
    both('log', content)
    until(lambda: totals()['current']['bytes'] == len(content))
    same(old_sizes('log'), [])
    used = sum(sums['physical_bytes'] for sums in totals().values())
    assert used < 3 * len(content), used


@check_with_edit('on')
def many_commits_of_a_database_take_little_space():
    database = sqlite3.connect('db', isolation_level=None)
    database.execute('create table t as select randomblob(900000) as x')
    for row in range(30):
        database.execute('insert into t values (?)', [row])
    database.close()
    answers = sqlite3.connect(there('db')).execute('select count(*) from t').fetchall()
    same(answers, [(31,)])
    size = os.path.getsize('db')
    until(lambda: totals()['current']['bytes'] == size)
    assert totals()['old_versions']['bytes'] < 4 * size, totals()


@check
def another_host_follows_a_running_job():
    with open('job.out', 'ab') as output:
        job = subprocess.Popen(['cat'], stdin=subprocess.PIPE, stdout=output, bufsize=0)
    options = '-n+1', '-f', '-s0.1'
    tails = [subprocess.Popen(['tail', *options, f'{top}/job.out'], stdout=-1) for top in ('.', there())]
    for line in b'one\n', b'two' * 2000 + b'\n', b'three\n':
        job.stdin.write(line)
        same([tail.stdout.readline() for tail in tails], [line] * 2)
    for process in job, *tails:
        kill(process.pid)


@check
def a_reader_on_another_host_reads_on_after_each_flush():
    """TensorBoard's writer opens its log anew for each flush."""
    put('events', b'')
    with open(there('events'), 'rb', 0) as reader:
        for number in range(4):
            event, seen = unique_bytes(number, 1500), bytearray()
            append('events', event)
            until(lambda: seen.extend(reader.readall()) or len(seen) >= len(event))
            same(bytes(seen), event)


@check
def fsync_shows_an_append_to_other_hosts():
    descriptor = create('f', flags=os.O_APPEND)
    for lines in range(1, 5):
        os.write(descriptor, b'line\n')
        os.fsync(descriptor)
        same(get(there('f')), b'line\n' * lines)


@check
def git_commits_again_and_again():
    sh('''export HOME=$LOCAL; git config --global user.name n; git config --global user.email e
        git init -q --template= .; for i in 1 2; do echo $i >> f; git add f; git commit -qm $i; done
        cd $THERE; git fsck --strict
        test $(git reflog | wc -l) = 2; test -z "$(git status --porcelain)"''')
