"""Uses the files of `make release` as a stranger would, on hosts without a compiler."""
import json
import os
import re
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

from deploy import follow_the_page
from hosts import run, test, told

RELEASE = Path(sys.argv[1])
TARBALL = 'eggsfs-*-linux-*.tar.gz'


def find_file(pattern):
    [file] = RELEASE.glob(pattern)
    return file


def read_output(*command, **options):
    return run(*command, stdout=subprocess.PIPE, text=True, **options).stdout


def check_files():
    for pattern in '*.oci.tar', '*manylinux_2_28*.whl', '*-book.tar.gz', '*.cdx.json', 'eggsfs-csi-*.tgz', 'eggsfs-cluster-*.tgz':
        find_file(pattern)
    checked = read_output('sha256sum', '--check', 'SHA256SUMS', cwd=RELEASE).splitlines()
    assert len(checked) == len(list(RELEASE.iterdir())) - 1, 'a file has no checksum'
    with zipfile.ZipFile(find_file('*.whl')) as wheel:
        names = {Path(name).name for name in wheel.namelist()}
    assert names >= {'LICENSE-APACHE', 'LICENSE-MIT', 'NOTICE'}, 'the wheel lacks a licence text'
    told('each file has its checksum')


def try_as_user(host):
    def type_line(line):
        return host.sh('runuser -l visitor', input=f'set -e; {line}')

    assert not host.sh('command -v cc clang cargo make || true'), 'the host has a compiler'
    # As udev would have it. The device of this machine stays as it is.
    host.sh('useradd -m -s /bin/bash visitor; umount /dev/fuse; rm /dev/fuse; mknod -m 666 /dev/fuse c 10 229')
    shutil.copy(find_file(TARBALL), host.root / 'tmp')
    for line in type_line(f'tar xf /tmp/{TARBALL}; for program in eggsfs-*/eggs*; do $program --version; done').splitlines():
        assert re.fullmatch(r'eggs\w+ [\d.]+ \(commit [0-9a-f]{8,}\+?\)', line), line
    type_line("""cd eggsfs-*; ./eggsrun >log 2>&1 </dev/null &
                 until grep -q 'is running' log; do kill -0 $! || { cat log >&2; exit 1; }; sleep 0.2; done""")
    assert type_line('echo hello >eggsfs/mnt/greeting; eggsfs-*/eggscli cat /greeting') == 'hello\n'
    assert json.loads(type_line('eggsfs-*/eggscli bench --time 1s --json'))['written_bytes'] > 0
    type_line('eggsfs-*/eggsrun stop; rm -r eggsfs')
    told('a user has started, used and measured a cluster')


def try_on_old_system():
    """The root has glibc 2.28, and no other library."""
    root = Path(os.environ['EGGS_HOSTS']) / 'old'
    [glibc] = Path(os.environ['EGGSFS_CACHE']).glob('glibc-2.28-*/*/sysroot/lib64')
    for name in 'lib64', 'bin', 'etc', 'tmp', 'dev', 'proc':
        (root / name).mkdir(parents=True)
    for name in 'ld-linux-x86-64', 'libc', 'libm', 'libdl', 'librt', 'libutil', 'libpthread', 'libnss_files':
        run('cp', *glibc.glob(f'{name}.so.*'), root / 'lib64')
    for name in 'dev', 'proc':
        run('mount', '--bind', f'/{name}', root / name)
    (root / 'etc/hosts').write_text('127.0.0.1 registry.test\n')
    (root / 'etc/nsswitch.conf').write_text('hosts: files\n')
    (root / 'content').write_bytes(os.urandom(3 << 20))
    run('tar', '-C', root / 'bin', '--strip-components=1', '-xf', find_file(TARBALL))
    run('ip', 'link', 'set', 'lo', 'up')
    eggsrun = 'chroot', root, '/bin/eggsrun', '--dir=/cluster'
    eggscli = 'chroot', root, '/bin/eggscli', '--registry=registry.test:10001', '--secret-file=/cluster/secret/client'
    read_output(*eggsrun, '--daemon', '--no-mount', '--meta-replicas=1')

    # A processor of 2008 computes the parity, and this one rebuilds the content from it.
    put = root / 'bin/eggscli', f'--secret-file={root}/cluster/secret/client', 'put', root / 'content', '/file'
    run('qemu-x86_64', '-cpu', 'Nehalem', *put)
    for number in range(4):
        read_output(*eggsrun, 'kill', f'blocks{number}')
    run(*eggscli, 'get', '/file', '/copy')
    run('cmp', root / 'content', root / 'copy')
    read_output(*eggsrun, 'stop')
    told('a cluster runs on glibc 2.28 and resolves names, and a client works without AVX2')


def check_rpm(bare, installed):
    """The hosts are Debian's, so the dependencies of the RPM stay untested."""
    rpm = 'rpm', '--root', bare.root, '--dbpath=/var/lib/rpm'
    run(*rpm, '--install', '--force-debian', '--nodeps', find_file('*.rpm'))
    listing = 'id -un eggsfs; find /usr -type f -path "*eggs*" -printf "%m %u %p\\n" -exec sha256sum {} + | sort'
    assert bare.sh(listing) == installed.sh(listing), 'the RPM and the tarball install different files'
    run(*rpm, '--erase', '--force-debian', 'eggsfs')
    assert not (left := bare.sh('find /usr /etc -name "*eggs*"')), f'the RPM has left {left}'
    told('the RPM installs the same files, and removes them')


def try_release(hosts):
    check_files()
    spare = hosts.pop()
    try_as_user(spare)
    try_on_old_system()
    follow_the_page(hosts, '.tar.gz')
    check_rpm(spare, hosts[0])


test(4, try_release, TARBALL)
