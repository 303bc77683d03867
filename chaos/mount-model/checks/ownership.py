"""Another host changes the owner, mode or ACL of a file that this host is writing."""
import itertools
import mmap
import os
import subprocess

from .tools import (USER, OwnMount, become_user, both, check, check_in_both_modes, create, fails, finish,
                    get, has_edit_on, need_root, old_sizes, put, same, save, start, there, until)


def open_in_each_state(mode):
    """Yields the name of a file of root with this mode, and a descriptor that has changed the file."""
    def replace(name):
        return create(name, b'new')

    def replace_and_save(name):
        save(descriptor := replace(name))
        return descriptor

    def append(name):
        return create(name, b'new', os.O_APPEND)

    def edit(name):
        return create(name, b'new', 0)
    for begin in [replace, replace_and_save, append] + [edit] * has_edit_on():
        put(name := begin.__name__, b'old')
        os.chmod(name, mode)
        yield name, begin(name)


def privileges(path):
    found = os.stat(path)
    return found.st_uid, oct(found.st_mode & 0o7777)


def is_readable_for_user(path):
    return subprocess.run(['cat', path], user=USER, group=USER, extra_groups=[], capture_output=True).returncode == 0


def expect_refusal_of_user(name):
    def work():
        become_user()
        for flags in os.O_RDONLY, os.O_WRONLY | os.O_APPEND:
            fails('EACCES', os.open, name, flags)
    finish(start(work))


@check_in_both_modes
def a_chmod_closes_the_file_to_the_next_open():
    need_root()
    for name, descriptor in open_in_each_state(0o666):
        assert is_readable_for_user(name)
        os.chmod(there(name), 0o600)
        expect_refusal_of_user(name)
        os.write(descriptor, b'secret'), os.close(descriptor)
        same(privileges(there(name)), (0, '0o600'))
        assert get(there(name)).endswith(b'newsecret')


@check_in_both_modes
def an_acl_applies_to_the_next_open():
    need_root()
    for name, descriptor in open_in_each_state(0o600):
        subprocess.run(['setfacl', '-m', f'user:{USER}:r,user:{USER + 1}:r', there(name)], check=True)
        assert is_readable_for_user(name)
        subprocess.run(['setfacl', '-x', f'user:{USER}', there(name)], check=True)  # the mode stays as it is
        expect_refusal_of_user(name)
        os.close(descriptor)


@check_in_both_modes
def fstat_shows_the_new_owner_without_a_lookup():
    need_root()
    for name, descriptor in open_in_each_state(0o666):
        os.chown(there(name), USER, USER), os.chmod(there(name), 0o640)
        until(lambda: privileges(descriptor) == (USER, '0o640'))
        os.close(descriptor)


@check_in_both_modes
def an_author_cannot_write_into_a_program_that_root_has_taken_over():
    need_root()
    for flags, has_written, has_noticed in itertools.product((os.O_TRUNC, os.O_APPEND), (False, True), (False, True)):
        name = f'{flags}-{has_written}-{has_noticed}'
        put(name, b'')
        os.chown(name, USER, USER)
        descriptor = create(name, b'early ' * has_written, flags)
        os.chown(there(name), 0, 0), os.chmod(there(name), 0o6755)
        if has_noticed:
            until(lambda: privileges(descriptor)[0] == 0)
        finish(start(lambda: (become_user(), os.write(descriptor, b'late'))))
        os.close(descriptor)
        both(name, b'early ' * has_written + b'late')
        until(lambda: privileges(there(name)) == (0, '0o755'))


@check_in_both_modes
def a_set_id_bit_from_the_writer_stays():
    """As `cp -p` sets it."""
    need_root()
    for name, descriptor in open_in_each_state(0o755):
        os.fchown(descriptor, USER, USER), os.fchmod(descriptor, 0o4755)
        same(privileges(name), (USER, '0o4755'))
        os.close(descriptor)
        same([privileges(name), privileges(there(name))], [(USER, '0o4755')] * 2)


@check_in_both_modes
def a_mapping_cannot_change_a_program_that_root_has_taken_over():
    need_root()
    put('f', b'program')
    with open('f', 'r+b') as file, mmap.mmap(file.fileno(), 0) as pages:
        os.chmod(there('f'), 0o4755)
        until(lambda: privileges(file.fileno()) == (0, '0o4755'))
        pages[:1] = b'P'
    both('f', b'Program')
    same(privileges(there('f')), (0, '0o755'))


@check
def the_shard_clears_set_id_bits_when_it_publishes_for_a_dead_host():
    need_root()
    put('f', b'old')
    mount = OwnMount()
    descriptor = create(f'{mount.here}/f', b'new')
    os.chmod(there('f'), 0o4755)
    save(descriptor)
    mount.kill()
    until(lambda: get(there('f')) == b'new' or 3 in old_sizes('f'))
    same(privileges(there('f'))[1], '0o755' if get(there('f')) == b'new' else '0o4755')
