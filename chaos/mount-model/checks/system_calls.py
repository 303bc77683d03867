"""Content, attributes and common programs behave as on a local disk."""
import ctypes
import os
import re
import socket
import stat
import struct
import subprocess
import time
import urllib.request

from calls import unique_bytes
from .tools import (OwnMount, both, check, check_in_both_modes, create, fails, finish, get, need_root,
                    put, same, sh, skip, start, there)

TREE = '''mkdir -p $LOCAL/tree/sub/deep; cd $LOCAL/tree; echo hello > a; : > empty
    head -c 1500000 /dev/urandom > big; head -c 2500000 /dev/zero > zeros
    ln -s a link; ln -s nowhere dangling; echo x > 'sub/deep/name with spaces'; chmod 700 sub
    touch -d '2001-02-03 04:05:06.789' a sub/deep; cd -
    list() { (cd $1; find . ! -type d -printf '%P %y %m %T@ %s %l\\n' | sort); }
    equal() { diff -r --no-dereference $LOCAL/tree $THERE/$1; }
'''


@check_in_both_modes
def a_new_file_is_written_in_any_order():
    for size in 100_000, 3_500_000:
        content = bytearray(unique_bytes(size, size))
        descriptor = create(str(size), content)
        same(os.pread(descriptor, 50_000, size // 4), content[size // 4:][:50_000])
        for offset in 0, size // 2:
            os.pwrite(descriptor, b'MARK', offset)
            content[offset:offset + 4] = b'MARK'
        same(os.pread(descriptor, size + 1, 0), bytes(content))
        os.ftruncate(descriptor, size - 10), os.ftruncate(descriptor, size + 5)
        os.close(descriptor)
        both(str(size), bytes(content[:-10]) + bytes(15))


@check
def holes_take_no_space_and_tools_find_them():
    descriptor = create('f', b'start')
    os.pwrite(descriptor, b'end', 50_000_000)
    os.close(descriptor)
    both('f', b'start' + bytes(49_999_995) + b'end')
    sh('''test $(stat -c %b $THERE/f) -lt 10000
        cp f $LOCAL/copy; test $(stat -c %b $LOCAL/copy) -lt 10000
        fallocate -l 5000000 h; test $(stat -c %s $THERE/h) = 5000000''')


@check_in_both_modes
def attributes_of_an_open_file_stay_after_its_close():
    need_root()
    for name in 'new', 'replaced':
        if name == 'replaced':
            put(name, b'old')
        descriptor = create(name, b'12345')
        os.fchmod(descriptor, 0o604), os.chown(name, 12, 34)
        os.utime(descriptor, ns=(10**9, 2 * 10**9 + 5))
        inode = os.fstat(descriptor).st_ino
        os.close(descriptor)
        for found in os.stat(there(name)), os.stat(name):
            same((found.st_ino, found.st_size, found.st_mode), (inode, 5, 0o100604))
            same((found.st_uid, found.st_gid), (12, 34))
            same((found.st_atime_ns, found.st_mtime_ns), (10**9, 2 * 10**9 + 5))


@check
def closing_a_new_file_changes_no_attribute():
    """Git and tar compare them."""
    for size in 0, 1000, 9000:
        descriptor = create(str(size), b'x' * size, os.O_EXCL)
        before = os.fstat(descriptor)
        time.sleep(0.02)
        os.close(descriptor)
        for key in 'st_ino', 'st_mode', 'st_size', 'st_mtime_ns', 'st_ctime_ns':
            same((key, getattr(os.stat(str(size)), key)), (key, getattr(before, key)))


@check
def a_descriptor_shows_changes_by_name():
    put('f', b'x')
    reader = os.open('f', os.O_RDONLY)
    for number in range(30):
        os.chmod('f', 0o400 + number % 2)
        same(os.fstat(reader).st_mode & 0o777, 0o400 + number % 2)
        os.utime(reader, (number, number))
        same(os.stat('f').st_mtime, number)


@check_in_both_modes
def times_are_set_and_follow_changes():
    sh('''has() { test $(stat -c %Y $THERE/$1) = $2; }
        echo x > f; touch -d @1000000000 f; touch -a f; has f 1000000000
        test $(stat -c %X f) -gt 1500000000; touch -d @-5 f; has f -5
        mkdir d; touch -d @5 d; has d 5; ln -s x l; touch -h -d @7 l; has l 7
        touch -d 2002-01-01 source
        for change in ': >' 'truncate -s 0' 'echo x >' 'echo x >>' touch; do
            touch -d 2001-01-01 stamp; eval "$change stamp"; test $THERE/stamp -nt source
        done''')


@check
def pipes_sockets_and_devices_work():
    sh('''mkfifo -m 620 p; echo through > p & test $(cat p) = through
        test -p $THERE/p; test $(stat -c %a p) = 620; mv p q; rm q''')
    server = socket.socket(socket.AF_UNIX)
    server.bind('s'), server.listen()
    socket.socket(socket.AF_UNIX).connect('s')
    os.mknod('n', 0o600 | stat.S_IFREG)
    both('n', b'')
    need_root()
    sh('''mknod d b 259 4097; test "$(stat -c '%t %T %s' $THERE/d)" = '103 1001 0' ''')


@check
def impossible_names_are_refused():
    put('x' * 255, b'x')
    fails('ENAMETOOLONG', create, 'x' * 256)
    fails('ENOTDIR', create, 'x' * 255 + '/x')
    fails('ENOTDIR', os.rmdir, 'x' * 255)


@check_in_both_modes
def permissions_are_checked_and_groups_inherited():
    need_root()
    sh('''echo x > secret; chmod 600 secret; mkdir -m 700 closed; chmod 777 .
        mkdir team; chgrp 2000 team; chmod 2775 team; mkdir team/a; touch team/a/f; ln -s x team/l
        test "$(stat -c %g team/a team/a/f team/l | sort -u)" = 2000
        test $(stat -c %a team/a) = 2755; test $(stat -c %a team/a/f) = 644''')

    def as_user():
        os.setgid(1234), os.setuid(1234)
        for path, mode in ('secret', 'r'), ('secret', 'w'), ('secret', 'a'), ('closed/x', 'w'):
            fails('EACCES', open, path, mode)
        put('mine', b'x')
        same(os.stat('mine').st_uid, 1234)
        fails('EPERM', os.chown, 'mine', 0, 0)
    finish(start(as_user))


@check
def xattrs_are_set_listed_and_removed():
    sh('echo x > file; mkdir directory')
    writer = create('open', b'x')
    for path in 'file', 'directory', 'open':
        os.setxattr(path, 'user.b', b'2')
        os.setxattr(path, 'user.a', b'', os.XATTR_CREATE)
        same(sorted(os.listxattr(path)), ['user.a', 'user.b'])
        same(os.getxattr(path, 'user.a'), b'')
        os.setxattr(path, 'user.a', bytes(65536))
        same(os.getxattr(path, 'user.a'), bytes(65536))
        os.removexattr(path, 'user.a')
        fails('ENODATA', os.getxattr, path, 'user.a')
        fails('EEXIST', os.setxattr, path, 'user.b', b'', os.XATTR_CREATE)
        fails('ENODATA', os.setxattr, path, 'user.z', b'', os.XATTR_REPLACE)
        fails('ENODATA', os.getxattr, path, 'security.capability')
        fails('ENOTSUP', os.setxattr, path, 'system.x', b'1')
    os.close(writer)
    sh('echo new > file; echo more >> file; cp -a file copied; rsync -aX file synced')
    for path in 'file', 'directory', 'open', 'copied', 'synced':
        same([os.listxattr(there(path)), os.getxattr(there(path), 'user.b')], [['user.b'], b'2'])
    sh('echo other > other; mv other file')
    same(os.listxattr(there('file')), [])


@check
def an_acl_without_names_sets_the_mode():
    def set_acl(*entries):
        value = struct.pack('<I', 2) + b''.join(struct.pack('<HHi', *entry) for entry in entries)
        os.setxattr('f', 'system.posix_acl_access', value)
    put('f', b'x')
    owner, group, others = (1, 6, -1), (4, 4, -1), (32, 0, -1)
    set_acl(owner, group, others)
    same(os.stat('f').st_mode, 0o100640)
    fails('EINVAL', set_acl, owner, (2, 7, 5), group, others)


@check_in_both_modes
def copies_and_archives_keep_everything():
    sh(TREE + '''cp -a $LOCAL/tree cp; equal cp; test "$(list $THERE/cp)" = "$(list $LOCAL/tree)"
        tar cf t.tar -C $LOCAL tree; tar xf t.tar; tar df t.tar; equal tree
        rsync -a $LOCAL/tree/ rsync; test -z "$(rsync -ai $LOCAL/tree/ rsync)"
        echo changed > $LOCAL/tree/a; rsync -a $LOCAL/tree/ rsync; equal rsync''')


@check
def compilers_and_editors_work():
    sh('''echo 'int main(void) { return 0; }' > m.c; cc -o m m.c; ./m; cc -o m m.c; $THERE/m
        seq 100 > s; sed -i s/^9/nine/ s; test $(grep -c nine $THERE/s) = 11
        install -m 711 m installed; test $(stat -c %a installed) = 711; cmp m $THERE/installed
        python3 -m zipfile -c z.zip m s; python3 -m zipfile -t $THERE/z.zip''')


@check
def a_mount_shows_short_inode_numbers_and_metrics():
    with socket.create_server(('127.0.0.1', 0)) as free:
        address = '127.0.0.1:%d' % free.getsockname()[1]
    os.chdir(OwnMount('--inode32', '--http', address).here)
    sh('echo x > f; ln f g; touch h; echo y > f; echo z >> f')
    seen = {entry.name: entry.inode() for entry in os.scandir()}
    assert seen['f'] == seen['g'] != seen['h'] and max(seen.values()) < 2**32, seen
    same({name: os.stat(name).st_ino for name in seen}, seen)
    same(sh('findmnt -n -o FSTYPE,SOURCE -T .').split(), ['fuse.eggsfs', 'eggsfs'])
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    metrics = opener.open(f'http://{address}/metrics').read().decode()
    timed = set(re.findall(r'eggs_mount_request_seconds_count{operation="(\w+)"}', metrics))
    same({'lookup', 'create', 'write', 'flush', 'release', 'opendir'} - timed, set())


@check
def a_mount_can_be_bound_with_mapped_ids():
    """Pods with `hostUsers: false` get their volumes like this."""
    need_root()
    if [int(part) for part in re.findall(r'\d+', os.uname().release)[:2]] < [6, 12]:
        skip('this check needs Linux 6.12')
    open_tree, mount_setattr, empty_path, clone, id_map = 428, 442, 0x1000, 1, 0x100000
    with subprocess.Popen(['unshare', '--user', 'sh', '-c', 'echo; cat'], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as pod:
        if not pod.stdout.readline():
            skip('this check needs user namespaces')
        for name in 'uid_map', 'gid_map':
            put(f'/proc/{pod.pid}/{name}', b'0 100000 65536')
        namespace = os.open(f'/proc/{pod.pid}/ns/user', os.O_RDONLY)
    os.chmod('.', 0o777), put('private', b'of root'), os.chmod('private', 0o600)
    call = ctypes.CDLL(None, use_errno=True).syscall
    tree = call(open_tree, -100, b'.', clone)
    change = (ctypes.c_uint64 * 4)(id_map, 0, 0, namespace)
    same(call(mount_setattr, tree, b'', empty_path, change, ctypes.c_size_t(32)), 0)

    def work_in_pod():
        os.fchdir(tree)
        os.setgroups([]), os.setgid(100_008), os.setuid(100_007)
        put('new', b'content'), os.mkdir('dir')
        same(os.stat('new').st_uid, 100_007)
        fails('EACCES', get, 'private')
    finish(start(work_in_pod))
    same([(os.stat(there(name)).st_uid, os.stat(there(name)).st_gid) for name in ('new', 'dir')], [(7, 8)] * 2)
