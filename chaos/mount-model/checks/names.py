"""Names of files, also of open ones and of those without a name."""
import os

from calls import EXCHANGE, NOREPLACE, link_descriptor, rename, unique_bytes
from .tools import (both, check, check_in_both_modes, cli, crash, create, fails, get, inside, put,
                    same, save, sh, there)


def unnamed(content):
    descriptor = os.open('.', os.O_TMPFILE | os.O_RDWR, 0o640)
    os.write(descriptor, content)
    return descriptor


@check
def one_host_creates_a_file_exclusively():
    winner = create('f', b'mine', os.O_EXCL)
    for path in 'f', there('f'):
        fails('EEXIST', create, path, b'', os.O_EXCL)
        fails('EEXIST', os.mkdir, path)
        fails('EEXIST', os.symlink, 'x', path)
    same([os.listdir(), os.listdir(there())], [['f'], []])
    os.unlink('f')
    second = create('f', b'other', os.O_EXCL)
    same([os.pread(winner, 9, 0), os.fstat(winner).st_nlink], [b'mine', 0])
    os.close(second), os.close(winner)
    both('f', b'other')
    fails('EEXIST', create, there('f'), b'', os.O_EXCL)


@check_in_both_modes
def an_open_file_is_removed_or_replaced():
    os.mkdir('d')
    gone, loser = create('d/gone', b'x'), create('target', b'loser')
    fails('ENOTEMPTY', os.rmdir, 'd')
    os.unlink('d/gone')
    os.rmdir('d')
    put('winner', b'winner')
    os.rename('winner', 'target')
    for descriptor in gone, loser:
        os.write(descriptor, b'more')
        os.close(descriptor)
    same(os.listdir(there()), ['target'])
    both('target', b'winner')


@check_in_both_modes
def an_open_file_is_renamed_or_linked_and_written_on():
    os.mkdir('d')
    put('taken', b'theirs')
    for size in 10, 1_500_000:
        half = unique_bytes(size, size)
        for call, target in (os.rename, 'b'), (os.rename, 'd/b'), (os.link, 'c'), (os.link, 'd/c'):
            writer = create('a', half, os.O_EXCL)
            fails('EEXIST', rename, b'a', b'taken', NOREPLACE)
            call('a', target)
            same(get(target), half)
            os.write(writer, half)
            os.pwrite(writer, b'head', 0)
            if call is os.link:
                same(os.fstat(writer).st_nlink, 2)
                os.unlink('a')
            os.close(writer)
            both(target, b'head' + half[4:] + half)
            both('a', None)
            os.unlink(target)


@check
def a_new_file_stays_hidden_while_another_host_moves_its_directory():
    os.mkdir('d')
    writer = create('d/f', b'first half, ')
    cli('mv', inside('d'), inside('e'))
    same(get(there('e/f')), None)
    os.write(writer, b'second half')
    os.close(writer)
    both('e/f', b'first half, second half')


@check
def a_directory_in_which_another_host_writes_is_not_empty():
    os.mkdir('d')
    writer = create('d/f', b'whole')
    save(writer)
    fails('ENOTEMPTY', os.rmdir, there('d'))
    same(os.listdir(there('d')), [])
    os.rename(there('d'), there('moved'))
    os.close(writer)
    both('moved/f', b'whole')
    os.unlink(there('moved/f'))
    os.rmdir(there('moved'))


@check
def renames_obey_their_flags():
    sh('printf a > a; printf b > b; mkdir d e')
    fails('EEXIST', rename, b'a', b'b', NOREPLACE)
    rename(b'a', b'b', EXCHANGE)
    both('a', b'b')
    rename(b'b', b'd/b', NOREPLACE)
    rename(b'd/b', b'e', EXCHANGE)
    assert os.path.isdir('d/b') and get('e') == b'a'
    fails('EINVAL', rename, b'd', b'd/b', EXCHANGE)
    pending = create('p')
    fails('EEXIST', rename, b'a', b'p', NOREPLACE)
    os.close(pending)
    put('e', b'replaced')
    both('e', b'replaced')


@check
def names_of_a_file_are_counted():
    sh('echo x > a; ln a b; echo y > c; refused ln c b; mkdir d')
    reader = os.open('a', os.O_RDONLY)
    for links, name in (2, 'a'), (1, 'b'):
        same(os.fstat(reader).st_nlink, links)
        os.unlink(name)
    same([os.fstat(reader).st_nlink, os.read(reader, 9), os.stat('d').st_nlink], [0, b'x\n', 1])


@check_in_both_modes
def an_unnamed_file_is_invisible_until_it_is_linked():
    put('taken', b'theirs')
    os.mkdir('d')
    descriptor = unnamed(b'x' * 3_000_000)
    same([os.pread(descriptor, 2, 2_999_999), os.fstat(descriptor).st_nlink], [b'x', 0])
    os.fsync(descriptor)
    os.close(descriptor)
    same(sorted(os.listdir(there())), ['d', 'taken'])
    for name in 'near', 'd/far':
        descriptor = unnamed(b'ours')
        os.setxattr(descriptor, 'user.a', b'1')
        fails('EEXIST', link_descriptor, descriptor, b'taken')
        link_descriptor(descriptor, name.encode())
        both(name, b'ours')
        same([os.fstat(descriptor).st_nlink, os.stat(there(name)).st_mode], [1, 0o100640])
        same(os.getxattr(there(name), 'user.a'), b'1')
    crash(lambda: link_descriptor(unnamed(b'ours'), b'killed'))
    both('killed', b'ours')


@check
def a_reader_links_an_unnamed_file_that_its_writer_has_closed():
    writer = unnamed(b'ours')
    reader = os.open(f'/proc/self/fd/{writer}', os.O_RDONLY)
    os.close(writer)
    link_descriptor(reader, b'f')
    both('f', b'ours')


@check
def changes_of_other_clients_are_seen_at_once():
    both('f', None)
    for content in 'one', 'other':
        cli('write', inside('f'), content)
        both('f', content.encode())
    cli('rm', inside('f'))
    put('f', b'again')
    same(cli('cat', inside('f')), b'again')


@check
def directories_are_made_moved_and_listed_again():
    os.makedirs('a/b/c')
    fails('ENOTEMPTY', os.rmdir, 'a')
    fails('EEXIST', os.mkdir, 'a')
    os.rename('a/b', 'b')
    os.symlink('b/c', 'link')
    assert os.readlink(there('link')) == 'b/c' and os.path.isdir(there('link'))
    listing = os.open('.', os.O_RDONLY)
    same(sorted(os.listdir(listing)), ['a', 'b', 'link'])
    os.mkdir(there('new'))
    same(sorted(os.listdir(listing)), ['a', 'b', 'link', 'new'])


@check
def a_long_listing_has_each_name_once():
    sh('mkdir $LOCAL/d; cd $LOCAL/d; seq -f f%0100g 1200 | xargs touch')
    sh('eggscli put -r $LOCAL/d $INSIDE')
    writers = [create(f'open{number}') for number in range(20)]
    same([len(os.listdir()), len(set(os.listdir())), len(os.listdir(there()))], [1220, 1220, 1200])
    for descriptor in writers:
        os.close(descriptor)
    seen = 0
    for seen, entry in enumerate(os.scandir(), 1):
        if seen % 20 == 0:
            os.unlink(entry.name)
    same([seen, len(os.listdir(there()))], [1220, 1159])


@check
def a_listing_tells_special_files_from_symlinks():
    for number in range(5):
        os.mkfifo(f'pipe{number}'), os.link(f'pipe{number}', f'link{number}')
        same([it.name for top in ('.', there()) for it in os.scandir(top) if it.is_symlink()], [])


@check
def json_has_the_exact_bytes_of_a_name():
    put(b'a\xff', b'old')
    put(b'a\xff', b'new')
    for verb in ['ls'], ['ls', '--tree'], ['find'], ['history', '--entries']:
        assert b'a%FF"' in cli(*verb, '--json', inside()), verb
