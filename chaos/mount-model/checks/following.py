"""Open files follow the changes of other hosts, and content has the time at which it appears."""
import mmap
import os
import random
import time

from calls import unique_bytes
from .tools import (append, both, check, check_in_both_modes, check_with_edit, cli, create,
                    get, inside, need_cluster_secret, old_sizes, put, same, save, start, there,
                    until)

PAGE = 4096


def edit(descriptor, content, offset):
    os.pwrite(descriptor, content, offset)
    os.fsync(descriptor)


@check
def a_removed_file_stays_readable_whatever_the_retention():
    need_cluster_secret()
    cli('policy', 'set', inside(), 'retention', '--keep', '0s')
    content = unique_bytes(1, 300_000)
    for name in 'ours', 'theirs', 'closed':
        put(name, content)
    readers = [open(name, 'rb') for name in ('ours', 'theirs')]
    os.unlink('ours'), os.unlink(there('theirs')), os.unlink('closed')
    until(lambda: not old_sizes('closed'))
    for reader in readers:
        same(old_sizes(reader.name), [len(content)])
        same(reader.read(), content)
        reader.close()
    until(lambda: not old_sizes('ours') + old_sizes('theirs'))


@check
def a_replaced_file_stays_readable_whatever_the_retention():
    need_cluster_secret()
    cli('policy', 'set', inside(), 'retention', '--keep', '0s')
    contents, readers = [unique_bytes(seed, 300_000 + seed) for seed in (1, 2)], []
    for content in contents:
        put('f', content)
        readers.append(open(there('f'), 'rb'))
    put('f', b'no reader has this'), put('f', b'last')
    until(lambda: min(old_sizes('f'), default=300_000) >= 300_000)
    same(sorted(old_sizes('f')), [300_001, 300_002])
    for reader, content in zip(readers, contents):
        same(reader.read(), content)
        reader.close()
    until(lambda: not old_sizes('f'))


@check_with_edit('on')
def a_cached_last_page_gets_the_appends_of_another_host():
    put('f', b'a' * 100)
    writer, reader = os.open('f', os.O_WRONLY), os.open('f', os.O_RDONLY)
    same(os.pread(reader, 100, 0), b'a' * 100)
    append(there('f'), b'b' * PAGE)
    os.pwrite(writer, b'c', 100 + PAGE)  # the kernel now has the right size without asking for it
    until(lambda: os.pread(reader, 200, 0) == b'a' * 100 + b'b' * 100)


@check_with_edit('on')
def cached_and_mapped_pages_follow_edits_and_truncations():
    put('f', b'a' * 3_000_000)
    reader, writer = os.open(there('f'), os.O_RDONLY), os.open('f', os.O_RDWR)
    pages = mmap.mmap(reader, 0, prot=mmap.PROT_READ)
    for letter in b'b', b'c', b'd':
        edit(writer, letter, 2_000_000)
        until(lambda: pages[2_000_000] == letter[0])
        same(os.pread(reader, 3, 1_999_999), b'a' + letter + b'a')
    os.ftruncate(writer, 5)
    until(lambda: os.pread(reader, 9, 0) == b'aaaaa')
    put('f', b'new')
    until(lambda: os.pread(reader, 9, 0) == b'new')


@check_with_edit('on')
def reads_succeed_while_another_host_edits_without_a_pause():
    """The number in each page only grows."""
    count = 600
    put('f', b'.' * count * PAGE)

    def keep_editing():
        writer, draws = os.open('f', os.O_RDWR), random.Random(1)
        for number in range(400):
            edit(writer, b'%08d' % number * (PAGE // 8), draws.randrange(count) * PAGE)
    child, seen, draws = start(keep_editing), {}, random.Random(2)
    readers = [os.open(there('f'), mode) for mode in (os.O_RDONLY, os.O_RDWR)]
    while os.waitpid(child, os.WNOHANG) == (0, 0):
        reader, page = draws.choice(readers), draws.randrange(count)
        os.posix_fadvise(reader, 0, 0, os.POSIX_FADV_DONTNEED)
        found = os.pread(reader, PAGE, page * PAGE)
        same(found, found[:8] * (PAGE // 8))
        assert found >= seen.get((reader, page), b''), page
        seen[reader, page] = found
    assert b'00000399' in get('f')
    same(get(there('f')), get('f'))


@check_with_edit('on')
def open_sees_a_synced_edit_below_unsaved_changes():
    put('f', b'-' * 9)
    ours, theirs = os.open('f', os.O_RDWR), os.open(there('f'), os.O_RDWR)
    os.pwrite(ours, b'ours', 0)
    edit(theirs, b'them', 5)
    same(get('f'), b'ours-them')
    os.close(ours)
    both('f', b'ours-them')


@check_with_edit('on')
def open_sees_a_synced_edit_below_streamed_changes():
    large = random.randbytes(3 << 20)  # more than the mount keeps in memory
    for name, size in ('empty', 0), ('preallocated', 2 * len(large)):
        put(name, b'')
        os.truncate(name, size)
        ours, theirs = os.open(name, os.O_RDWR), os.open(there(name), os.O_RDWR)
        os.pwrite(ours, large, 4)
        edit(theirs, b'them', 0)
        same(os.pread(os.open(name, os.O_RDONLY), 8, 0), b'them' + large[:4])
        os.pwrite(ours, large, 4 + len(large))
        os.close(ours)
        both(name, b'them' + 2 * large)


@check_with_edit('on')
def two_hosts_change_one_page_through_mappings():
    put('f', b'-' * PAGE)
    ours = mmap.mmap(os.open('f', os.O_RDWR), 0)
    ours[:4] = b'ours'
    edit(os.open(there('f'), os.O_RDWR), b'them', 100)
    until(lambda: ours[100:104] == b'them')
    ours.flush()
    both('f', b'ours' + b'-' * 96 + b'them' + b'-' * (PAGE - 104))
    for number in range(20):
        edit(os.open(there('f'), os.O_RDWR), b'%4d' % number, 100)
        ours[:4] = b'%4d' % number
        ours.flush()
        same(get(there('f'))[:104:100] + get(there('f'))[3:104:100], b'  ' + b'%d' % (number % 10) * 2)


@check_with_edit('on')
def random_edits_and_truncations_match_a_local_file():
    draws, model, writer = random.Random(3), bytearray(unique_bytes(1, 2_500_000)), create('f')
    edit(writer, model, 0)
    for number in range(150):
        for _ in range(draws.choice([1, 1, 3, 40])):
            offset = draws.randrange(len(model) + 10_000)
            content = unique_bytes(number, draws.choice([1, 100, PAGE, 3 * PAGE, 300_000]))
            content = bytes(len(content)) if draws.random() < 0.1 else content
            offset -= offset % draws.choice([1, PAGE])
            os.pwrite(writer, content, offset)
            model = model.ljust(offset, b'\0')
            model[offset:offset + len(content)] = content
        if draws.random() < 0.2:
            size = draws.randrange(1, 4_000_000)
            os.ftruncate(writer, size)
            model = model[:size].ljust(size, b'\0')
        os.fsync(writer)
        if number % 25 == 0:
            append(there('f'), b'theirs')
            model += b'theirs'
            same(get(there('f')), bytes(model))
    both('f', bytes(model))
    same(cli('cat', inside('f')), bytes(model))


@check
def a_reader_follows_a_log_and_keeps_a_replaced_file():
    for name in 'emptied', 'log', 'table':
        put(name, b'first run\n')
    append('log', b'more\n'), put('filled', b'')
    readers = {name: os.open(there(name), os.O_RDONLY) for name in os.listdir()}
    os.truncate('emptied', 0), append('emptied', b'second\n')
    large = unique_bytes(1, 2_000_000)
    put('table', b'second\n'), put('log', b'second\n'), put('filled', large)
    for name, content in ('emptied', b'second\n'), ('log', b'second\n'), ('filled', large):
        until(lambda: os.pread(readers[name], 3_000_000, 0) == content)
    same(os.fstat(readers['table']).st_size, 10)
    same(os.pread(readers['table'], 99, 0), b'first run\n')


@check_in_both_modes
def content_is_not_older_than_its_appearance():
    for name in 'replaced', 'shared':
        put(name, b'old')
    writers = {name: create(name, b'new') for name in ('new', 'replaced', 'shared')}
    if os.environ['EDIT'] != 'on':
        save(writers['shared'])
        same(get(there('shared')), b'old')
    time.sleep(0.01)  # times have steps of a millisecond
    put(there('stamp'), b'looked')
    for name, writer in writers.items():
        os.close(writer)
        assert os.stat(there(name)).st_mtime_ns >= os.stat('stamp').st_mtime_ns, name


@check_in_both_modes
def a_time_that_a_program_has_set_stays():
    for name in 'unsaved', 'saved':
        writer = create(name, b'new')
        if name == 'saved':
            save(writer)
        os.utime(writer, (5, 5))
        save(writer), get(there(name))
        os.close(writer)
        same(os.stat(there(name)).st_mtime, 5)
