"""POSIX ACLs (ADR 116)."""
import os

import acl_model
from .tools import check, check_in_both_modes, cli, inside, local, need_root, put, same, sh, there, until


def compare_with_local_disk(seed):
    need_root()
    acl_model.compare(os.path.abspath('drawn'), local('drawn'), seed, int(os.environ['RANDOM_CALLS']))
    expected = acl_model.describe_tree(local('drawn'))
    until(lambda: acl_model.describe_tree(there('drawn')) == expected)
    cli('snapshot', 'create', inside('drawn'), 'kept')
    same(acl_model.describe_tree(there('drawn/.snapshots/kept')), expected)
    cli('snapshot', 'delete', inside('drawn'), 'kept')


@check_in_both_modes
def random_calls_end_as_on_a_local_disk():
    compare_with_local_disk(seed=1)


@check_in_both_modes
def random_calls_in_delegated_directories_end_as_on_a_local_disk():
    cli('policy', 'set', inside(), 'durability', 'fsync')
    compare_with_local_disk(seed=2)


@check
def another_host_follows_changes_whatever_refreshes_its_attributes():
    need_root()
    put('file', b'1')
    here = os.getcwd()
    for refresh in os.getcwd, lambda: os.listdir(there()), lambda: os.stat(there('file')), lambda: open(there('file')):
        def try_to_read():
            _kept_open = refresh()
            return acl_model.answer_as(there(), 11, [21], 0, (acl_model.read, 'file'))
        for options, expected in ('-b', None), ('-m u:11:-', 'EACCES'), ('-m u:11:r', None):
            sh(f'setfacl {options} {here}/file')
            until(lambda: try_to_read() == expected)
