"""Draws ACLs, users and calls, and compares each answer with that of a local file system. It needs root.

Usage: acl_model.py DIRECTORY LOCAL_DIRECTORY SEED STEPS
"""
import collections
import errno
import os
import random
import stat
import struct
import sys

ACCESS, DEFAULT = 'system.posix_acl_access', 'system.posix_acl_default'
OWNER, USER, OWNING_GROUP, GROUP, MASK, OTHERS = (1 << bit for bit in range(6))
USERS, GROUPS = [11, 12, 13], [21, 22, 23]
STEPS_PER_TREE = 200


def draw_acl(dice):
    named = [(tag, who) for tag, everyone in ((USER, USERS), (GROUP, GROUPS)) for who in everyone if dice.random() < 0.3]
    masks = [MASK] if named or dice.random() < 0.3 else []
    entries = sorted(named + [(tag, -1) for tag in (OWNER, OWNING_GROUP, OTHERS, *masks)])
    if dice.random() < 0.05:
        entries.remove(dice.choice(entries))
    return struct.pack('<I', 2) + b''.join(struct.pack('<HHi', tag, dice.randrange(8) | dice.randrange(8), who) for tag, who in entries)


def describe(path):
    found = os.lstat(path) if isinstance(path, str) else os.fstat(path)
    names = [] if stat.S_ISLNK(found.st_mode) else os.listxattr(path)
    return oct(found.st_mode), found.st_uid, found.st_gid, {it: os.getxattr(path, it).hex() for it in names if it in (ACCESS, DEFAULT)}


def describe_tree(top):
    return {it.name: (describe(it.path), it.is_dir() and describe_tree(it.path)) for it in os.scandir(top)}


def write(path, flags, mode, while_open):
    with open(os.open(path, os.O_WRONLY | os.O_NONBLOCK | os.O_NOFOLLOW | flags, mode), 'wb', buffering=0) as file:
        file.write(b'x')
        return [(answer(call, file.fileno(), *arguments), describe(file.fileno())) for call, *arguments in while_open]


def read(path):
    os.close(os.open(path, os.O_RDONLY | os.O_NONBLOCK))


def rights(path):
    return [os.access(path, wanted, effective_ids=True) for wanted in range(1, 8)]


def answer(call, *arguments):
    try:
        return call(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def draw_call(dice):
    path, other = ('/'.join(dice.choices('abc', k=dice.choice([1, 1, 2, 2, 3]))) for _ in range(2))
    mode = dice.randrange(0o1000) | dice.randrange(0o1000)
    changes = [(os.setxattr, ACCESS, draw_acl(dice)), (os.chmod, mode ^ dice.randrange(0o100)), (os.removexattr, ACCESS)]
    while_open = dice.sample([*changes, (os.fsync,)], dice.randrange(4))
    changes += [(os.setxattr, DEFAULT, draw_acl(dice))] * 2 + [(os.removexattr, DEFAULT), (os.chown, dice.choice([-1, *USERS]), dice.choice(GROUPS))]
    return dice.choice([
        *((call, dice.choice([path, path, '.']), *arguments) for call, *arguments in changes),
        *((write, path, os.O_CREAT | flags, mode, while_open) for flags in (os.O_EXCL, os.O_TRUNC, os.O_APPEND)),
        *[(os.mkdir, path, mode)] * 3, (os.chmod, f'{path}/.', mode | stat.S_ISGID),
        dice.choice([(os.mkfifo, path, mode), (os.symlink, 'nowhere', path)]),
        (os.rename, path, other), (os.unlink, path), (os.rmdir, path), (read, path), *[(rights, path), (describe, path)] * 3])


def answer_as(top, uid, groups, umask, call):
    os.chdir(top), os.umask(umask), os.setgroups(groups[1:]), os.setegid(groups[0]), os.seteuid(uid)
    try:
        return answer(*call)
    finally:
        os.seteuid(0), os.setegid(0)


def compare(tested, reference, seed, steps):
    dice, refusals = random.Random(seed), collections.Counter()
    for tree in range(steps // STEPS_PER_TREE):
        tops, story = [f'{it}/{seed}.{tree}' for it in (tested, reference)], []
        for top in tops:
            os.makedirs(top), os.chmod(top, 0o777)
        for _ in range(STEPS_PER_TREE):
            step = dice.choice([0, 0, *USERS]), dice.sample(GROUPS, dice.randint(1, 2)), dice.choice([0, 0o022, 0o077]), draw_call(dice)
            found, expected = (answer_as(top, *step) for top in tops)
            if isinstance(expected, str):
                refusals[expected] += 1
            else:
                story.append(str(step))
            assert found == expected, '\n'.join([*story[-12:], f'seed {seed}: {step}', f'found    {found}', f'expected {expected}'])
        found, expected = map(describe_tree, tops)
        assert found == expected, f'seed {seed}:\nfound    {found}\nexpected {expected}'
    assert refusals['EACCES'] > steps / 100 and refusals.total() < steps * 0.9, refusals


if __name__ == '__main__':
    compare(*map(os.path.abspath, sys.argv[1:3]), *map(int, sys.argv[3:]))
