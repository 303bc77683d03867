"""A file keeps its inode. Its own host sees a change at once, and others at their next `open`."""
import ctypes
import mmap
import os
import select
import shutil
import sqlite3
import struct
import subprocess

from calls import EXCHANGE, rename, unique_bytes
from .tools import (append, both, check, check_in_both_modes, check_with_edit, crash, create, fails,
                    finish, get, has_edit_on, kill, local, need_root, old_sizes, put, restorable, same,
                    sh, start, there, totals, until)

LIBC = ctypes.CDLL(None, use_errno=True)
IN_MODIFY, IN_CLOSE_WRITE = 2, 8


def overwrite(path, content, offset):
    with open(path, 'r+b') as file:
        file.seek(offset)
        file.write(content)


def current_bytes(*names):
    return [totals(name)['current']['bytes'] for name in names]


def change_in_all_ways(name, others):
    """Each change reaches all names, and a replaced content stays as an old version."""
    inode = os.stat(name).st_ino

    def shows(content):
        for each in name, *others:
            both(each, content)
            same([os.stat(each).st_ino, os.stat(there(each)).st_ino], [inode] * 2)
    first, second = get(name), unique_bytes(2, 70_000)
    put(name, second)
    shows(second)
    restorable(name, first)
    append(there(name), b'more')
    shows(second + b'more')
    if has_edit_on():
        overwrite(name, b'edit', 0)
        shows(b'edit' + second[4:] + b'more')
        crash(lambda: create(name, b'editor'))
        shows(b'editor')
        os.truncate(there(name), 4)
    else:
        crash(lambda: create(name, b'half'))
        shows(second + b'more')
        restorable(name, b'half')
        put(there(name), b'edit')
    shows(b'edit')
    append(name, b'ed')
    shows(b'edited')


@check_in_both_modes
def a_change_reaches_all_hard_links():
    sh('mkdir a b c; echo first > a/f; ln a/f a/g; ln a/f b/f; ln a/f c/f')
    change_in_all_ways('a/f', ['a/g', 'b/f', 'c/f'])
    change_in_all_ways('b/f', ['a/f', 'a/g', 'c/f'])
    same(os.stat('c/f').st_nlink, 4)


@check_in_both_modes
def a_moved_file_keeps_its_inode_and_totals_follow():
    # Some of these directories are on other shards than the first one.
    sh('mkdir a b c; echo first > a/f')
    for source, target in 'ab', 'bc':
        os.rename(f'{source}/f', f'{target}/f')
        change_in_all_ways(f'{target}/f', [])
        append(f'{target}/f', bytes(1000))
        until(lambda: current_bytes(source, target, '') == [0, 1006, 1006])


@check
def totals_follow_appends_and_replacements():
    os.mkdir('d')
    put('d/f', b'x' * 100)
    append(there('d/f'), b'x' * 100_000)
    until(lambda: current_bytes('') == [100_100])
    put('d/f', b'x' * 7)
    until(lambda: [sums['bytes'] for sums in map(totals().get, ['current', 'old_versions'])]
          == [7, 100_100])


@check
def a_reader_on_another_host_keeps_its_version():
    old, new = unique_bytes(1, 3_000_000), unique_bytes(2, 2_000_000)
    put('f', old)
    inode = os.stat('f').st_ino
    reader, idle = open(there('f'), 'rb', 0), open(there('f'), 'rb', 0)
    pages = mmap.mmap(reader.fileno(), 0, prot=mmap.PROT_READ)
    same(reader.read(10), old[:10])
    for content in new, b'third':
        put('f', content)
        both('f', content)
        same(os.stat(there('f')).st_ino, inode)
    same(reader.readall(), old[10:])
    same(pages[:], old)
    same(idle.readall(), old)
    same((os.fstat(idle.fileno()).st_size, os.fstat(idle.fileno()).st_ino), (len(old), inode))


@check_with_edit('on')
def readers_and_mappings_of_the_same_host_see_each_change():
    put('f', b'a' * 10_000)
    reader = os.open('f', os.O_RDONLY)
    pages = mmap.mmap(reader, 0, prot=mmap.PROT_READ)
    same([os.pread(reader, 2, 5000), pages[5000:5002]], [b'aa'] * 2)
    editor = os.open('f', os.O_WRONLY)
    os.pwrite(editor, b'b', 5001)
    same([os.pread(reader, 2, 5000), pages[5000:5002]], [b'ab'] * 2)
    os.close(editor)
    writer = create('f')
    same(os.fstat(reader).st_size, 0)
    os.write(writer, b'c' * 12_000)
    os.close(writer)
    append('f', b'end')
    same([os.pread(reader, 9, 11_999), pages[5000:5002]], [b'cend', b'cc'])


@check
def inotify_reports_each_change():
    put('f', b'old')
    events = LIBC.inotify_init()
    assert LIBC.inotify_add_watch(events, b'f', IN_MODIFY | IN_CLOSE_WRITE) >= 0
    for change in put, append, put:
        change('f', b'new')
        assert select.select([events], [], [], 0)[0], 'no event'
        masks = {mask for _, mask, _, _ in struct.iter_unpack('iIII', os.read(events, 4096))}
        same(masks, {IN_MODIFY, IN_CLOSE_WRITE})


@check
def a_file_handle_outlasts_changes():
    need_root()
    put('f', b'old')
    handle, top = ctypes.create_string_buffer(bytes([128]), 136), os.open('.', os.O_RDONLY)
    same(LIBC.name_to_handle_at(top, b'f', handle, ctypes.byref(ctypes.c_int()), 0), 0)

    def by_handle(flags, host=top):
        descriptor = LIBC.open_by_handle_at(host, handle, flags)
        assert descriptor >= 0, os.strerror(ctypes.get_errno())
        return descriptor
    put('f', b'1')
    # An NFS server opens the file anew for each request.
    for line in b'2', b'3':
        append(by_handle(os.O_WRONLY | os.O_APPEND), line)
    both('f', b'123')
    for host in top, os.open(there(), os.O_RDONLY):
        same(os.read(by_handle(os.O_RDONLY, host), 9), b'123')


@check_with_edit('on')
def a_read_only_database_connection_sees_each_commit():
    def add():
        database = sqlite3.connect('runs.db', isolation_level=None)
        database.executescript('create table if not exists runs(loss); insert into runs values(1)')
        database.close()
    finish(start(add))
    # Each query takes a lock, so another host sees the commits, too.
    readers = [sqlite3.connect(f'file:{top}/runs.db?mode=ro', uri=True) for top in ('.', there())]
    for rows in 1, 2, 3:
        same([each.execute('select count(*) from runs').fetchall() for each in readers], [[(rows,)]] * 2)
        finish(start(add))


@check_with_edit('on')
def a_running_program_cannot_be_changed():
    shutil.copy(shutil.which('sleep'), 'sleep')
    running = subprocess.Popen(['./sleep', '1000'])
    for flags in os.O_TRUNC, os.O_APPEND, 0:
        fails('ETXTBSY', os.open, 'sleep', os.O_WRONLY | flags)
    kill(running.pid)
    both('sleep', get(shutil.which('sleep')))
    writer = os.open('sleep', os.O_WRONLY)
    fails('ETXTBSY', subprocess.run, ['./sleep', '0'])
    os.close(writer)
    subprocess.run(['./sleep', '0'], check=True)


@check
def new_content_keeps_the_attributes_that_another_host_has_set():
    for flags in os.O_APPEND, os.O_TRUNC:
        put('f', b'old')
        descriptor = create('f', b'new', flags)
        os.chmod(there('f'), 0o600)
        os.setxattr(there('f'), 'user.by', b'other')
        os.close(descriptor)
        for path in there('f'), 'f':
            same((os.stat(path).st_mode & 0o777, os.getxattr(path, 'user.by')), (0o600, b'other'))
        os.unlink('f')


@check_with_edit('on')
def an_open_without_a_change_makes_no_version():
    put('f', b'content')
    before = os.stat('f')
    with open('f', 'r+b') as file:
        os.lockf(file.fileno(), os.F_LOCK, 0)
        os.fsync(file.fileno())
    append('f', b'')
    same((old_sizes('f'), os.stat(there('f')).st_mtime_ns), ([], before.st_mtime_ns))


@check
def a_descriptor_follows_its_file_through_exchange_and_replacement():
    put('a', b'a')
    put('b', b'b')
    descriptor = create('a', flags=os.O_APPEND)
    rename(b'a', b'b', EXCHANGE)
    os.write(descriptor, b'+')
    os.fsync(descriptor)
    both('a', b'b')
    both('b', b'a+')
    os.rename(there('a'), there('b'))
    os.write(descriptor, b'!')
    os.fsync(descriptor)
    same(os.pread(descriptor, 9, 0), b'a+!')
    os.close(descriptor)
    both('b', b'b')


@check_with_edit('on')
def a_copy_is_independent_of_its_source():
    put(local('f'), unique_bytes(1, 3_000_000))
    sh('''cp $LOCAL/f f; cp f copy; cp f longer; echo more >> longer
        cmp $LOCAL/f $THERE/copy; (cat $LOCAL/f; echo more) | cmp - $THERE/longer''')
    content, source, part = get('f'), os.open('f', os.O_RDONLY), create('part')
    same(os.copy_file_range(source, part, 2_000_000, 0, 0), 2_000_000)
    same(os.copy_file_range(source, part, 100, 0, 2_500_000), 100)
    os.close(part)
    overwrite('f', b'edit', 1000)
    both('part', content[:2_000_000] + bytes(500_000) + content[:100])
    both('copy', content)
    both('f', content[:1000] + b'edit' + content[1004:])
