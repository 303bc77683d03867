#!/usr/bin/env python3
"""Tests packages/nfs with NFS-Ganesha and the NFS client of Linux: nfs.py PROGRAMS [PATTERN]...

Each case runs with the versions 3 and 4.2, if its name and version match all patterns. KEEP=1 keeps the folder with the logs.
"""
import errno
import fcntl
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback

from nfs_hosts import EXPORT, RECIPE, ROOT, SERVER, TIMEOUT_S, USER, Gateway, Guest, shell, start_cluster, wait_for

MIB = 1 << 20
# The start of each Python program in the guest. With `pause`, it waits until the test has acted.
PRELUDE = """import errno, fcntl, os, random, time
def pause(name):
    os.mkdir(f'/mnt/work/flags/{name}')
    while os.path.exists(f'/mnt/work/flags/{name}'):
        time.sleep(0.05)
"""


class Case:
    """One new directory. `here` is its path on a host that has a mount of its own."""

    def __init__(self, hosts, version, name):
        self.work, shared, self.guest, self.gateway, self.standby = hosts
        self.version, self.name = version, f'{name}.{version}'
        self.here, self.there = shared / self.name, f'/mnt/{version}/{self.name}'
        self.here.mkdir()
        os.chown(self.here, USER, USER)

    def nfs(self, script):
        return self.guest.run(script, self.there)

    def python(self, program, directory=None):
        return self.guest.spawn(f"python3 - <<'END'\n{PRELUDE}{program}\nEND", directory or self.there)

    def at_pause(self, name, action):
        flag = self.work / 'flags' / name
        wait_for(f'the guest reaches {name}', flag.exists)
        try:
            action()
        finally:
            flag.rmdir()

    def expect(self, name, content):
        found = (self.here / name).read_bytes()
        assert found == content, f'{name} has {len(found)} bytes {found[:40]}, not {len(content)} bytes {content[:40]}'

    def restart(self, program):
        self.gateway.crash(program)
        self.gateway.start()

    def fail_over(self):
        device = self.gateway.path().stat().st_dev
        self.gateway.crash('eggsfuse')
        shell('for i in 1 2 3; do mount -t tmpfs tmpfs $(mktemp -d -p /run); done')  # they take the free device numbers
        self.standby.start()
        assert self.standby.path().stat().st_dev != device


def noise(seed, size):
    return random.Random(seed).randbytes(size)


def close_shows_each_kind_of_change(case):
    for script, content in [
        (': >f', b''), ('echo 1 >f', b'1\n'), ('for i in 2 3 4; do echo $i >>f; done', b'1\n2\n3\n4\n'),
        ('printf x | dd of=f bs=1 seek=2 conv=notrunc status=none', b'1\nx\n3\n4\n'), ('truncate -s 3 f', b'1\nx'),
        ('truncate -s 5 f', b'1\nx\0\0'), ('echo a >f; echo b >f; echo c >f', b'c\n'), (': >f', b''),
        ('echo new >g; mv g f', b'new\n'), ('mkdir d; mv f d; ln d/f f; echo more >>d/f', b'new\nmore\n'),
    ]:
        case.nfs(script)
        case.expect('f', content)
        assert case.nfs('dd if=f iflag=direct status=none | od -c') == shell('od -c f', case.here), script
    case.nfs('chmod 640 f; touch -d @1000000000 f; ln -s d/f link; rm d/f; rmdir d')
    assert shell('stat -c "%a %Y %u" f; readlink link; ls', case.here).split() == f'640 1000000000 {USER} d/f f link'.split()


def fsync_shows_an_open_file(case):
    finish = case.python("""f = os.open('f', os.O_WRONLY | os.O_CREAT | os.O_EXCL)
pause('created'); os.write(f, b'one'); os.fsync(f); pause('synced'); os.ftruncate(f, 1); pause('cut')""")
    for name, content in ('created', b''), ('synced', b'one'), ('cut', b'o'):
        case.at_pause(name, lambda content=content: case.expect('f', content))
    finish()


def large_file_reads_back(case):
    case.python(f"""with open('f', 'wb') as f:
    for seed in range(25):
        f.write(random.Random(seed).randbytes(8 * {MIB}))
with open('f', 'r+b') as f:
    f.seek(99 * {MIB} + 1); f.write(b'x' * 3 * {MIB})
with open('sparse', 'wb') as f:
    f.seek(5 << 30); f.write(b'end')""")()
    content = bytearray().join(noise(seed, 8 * MIB) for seed in range(25))
    content[99 * MIB + 1:102 * MIB + 1] = b'x' * 3 * MIB
    case.expect('f', content)
    case.guest.run_as_root('echo 3 >/proc/sys/vm/drop_caches')
    script = 'cksum f; stat -c %s sparse; tail -c 3 sparse'
    assert case.nfs(script) == shell(script, case.here)


def client_sees_changes_of_other_hosts(case):
    case.nfs('echo first >f')
    handle = case.python("f = open('f'); pause('open'); pause('changed')")  # Ganesha keeps its descriptor, too
    case.at_pause('open', lambda: None)
    look = 'cat f; stat -c %a f'
    for script in ('echo other >f', 'echo more >>f', 'printf X | dd of=f conv=notrunc status=none', 'truncate -s 2 f', 'chmod 604 f'):
        shell(script, case.here)
        assert case.nfs(look) == shell(look, case.here), script
    case.nfs('echo mine >>f')
    case.expect('f', b'Xtmine\n')
    case.at_pause('changed', lambda: None)
    handle()
    # The client caches names for some seconds.
    look = 'ls | cksum; cat f 2>&1 || true'
    for script in ('echo new >g; mv g f', 'touch $(seq -f name%g 300)', 'rm f'):
        shell(script, case.here)
        wait_for(script, lambda: case.nfs(look) == shell(look, case.here))


def acknowledged_writes_survive_kills(case):
    for program in 'ganesha.nfsd', 'eggsfuse':
        finish = case.python(f"""open('closed', 'w').write('{program}')
f = open('synced', 'wb'); f.write(random.Random('{program}').randbytes(3 * {MIB})); f.flush(); os.fsync(f); pause('synced')
f.write(b'end'); f.close()""")

        def kill_and_look(program=program):
            case.gateway.crash(program)
            case.expect('closed', program.encode())
            case.expect('synced', noise(program, 3 * MIB))
            case.gateway.start()
        case.at_pause('synced', kill_and_look)
        finish()
        case.expect('synced', noise(program, 3 * MIB) + b'end')


def sync_client(case):
    """If `close` meets a new write verifier, Linux 6.1 only marks the pages as dirty again. `fsync` also sends them."""
    case.nfs('sync')


def write_unstable(case, fault, call='fsync'):
    """Calls `fault` while only the gateway has some writes. Returns what `call` then tells the client."""
    point = '/mnt/eager'  # with this option the client sends each write at once, and no COMMIT
    case.guest.mount(case.version, point, ',write=wait,nosharecache')
    finish = case.python(f"""f = os.open('f', os.O_WRONLY | os.O_CREAT | os.O_TRUNC); os.write(f, b'start'); os.fsync(f)
os.write(f, random.Random(1).randbytes(4 * {MIB})); pause('sent')
try:
    os.{call}(f); print('stable')
except OSError as error:
    print(error)""", f'{point}/{case.name}')

    def check_and_break():
        wait_for('the gateway has the writes', lambda: case.gateway.path(f'{case.name}/f').stat().st_size == 5 + 4 * MIB)
        case.expect('f', b'start')
        fault()
    case.at_pause('sent', check_and_break)
    told = finish()
    if call == 'close':
        sync_client(case)
    case.guest.run_as_root(f'umount -l {point}')
    return told


def client_repeats_unstable_writes(case):
    for fault in (lambda: case.restart('ganesha.nfsd')), (lambda: case.restart('eggsfuse')), case.fail_over:
        assert write_unstable(case, fault) == 'stable'
        case.expect('f', b'start' + noise(1, 4 * MIB))


def client_repeats_writes_after_its_close(case):
    assert write_unstable(case, lambda: case.restart('eggsfuse'), 'close') == 'stable'
    case.expect('f', b'start' + noise(1, 4 * MIB))


def surviving_ganesha_reports_lost_writes(case):
    """Without eggsfs-nfs, and with a new eggsfuse under the old Ganesha."""
    mount = f'eggsfuse --gateway --mount {EXPORT} --ready-file /run/eggsfs-nfs/ready'
    ready = 'until [ -s /run/eggsfs-nfs/ready ]; do sleep 0.05; done'
    case.gateway.stop()
    case.gateway.start(f"""mkdir {EXPORT}; {mount} & first=$!; {ready}
        ganesha.nfsd -F -f /etc/eggsfs/ganesha.conf -L STDERR -p /run/eggsfs-nfs/pid & ganesha=$!
        wait $first || rm /run/eggsfs-nfs/ready; {mount} & {ready}; echo mounted again; wait $ganesha || true; wait $! || true""")

    def replace_mount():
        case.gateway.kill('eggsfuse')
        wait_for('the next mount', lambda: 'mounted again' in case.gateway.news())
    try:
        assert write_unstable(case, replace_mount) != 'stable'
    finally:
        for program in 'ganesha.nfsd', 'eggsfuse':
            case.gateway.kill(program)
        case.gateway.process.wait(TIMEOUT_S)


def busy_writer_survives_kills(case):
    finish = case.python(f"""number = 0
with open('log', 'ab', buffering=0) as log:
    while not os.path.exists('/mnt/work/flags/enough'):
        with open(f'f{{number}}', 'wb') as f:
            f.write(random.Random(number).randbytes(3 * {MIB} // 2))
        log.write(b'%d\\n' % number); os.fsync(log); number += 1
os.rmdir('/mnt/work/flags/enough'); print(number)""")
    for program in 'eggsfuse', 'ganesha.nfsd', 'eggsfuse', None:
        count = len(os.listdir(case.here))
        wait_for('further files', lambda count=count: len(os.listdir(case.here)) > count + 3)
        if program:
            case.restart(program)
    (case.work / 'flags/enough').mkdir()
    count = int(finish())
    case.expect('log', b''.join(b'%d\n' % number for number in range(count)))
    sync_client(case)
    for number in range(count):
        case.expect(f'f{number}', noise(number, 3 * MIB // 2))


def second_gateway_takes_over_handles(case):
    case.nfs('mkdir -p a/b; echo old >a/b/read; echo one >a/b/written; cat a/b/read')
    shell('echo new >a/b/read', case.here)
    finish = case.python("""os.chdir('a/b'); source = os.open('read', os.O_RDONLY | os.O_DIRECT); target = os.open('written', os.O_RDWR)
number = os.fstat(target).st_ino; pause('open')
assert os.read(source, 9) == b'new\\n'
os.pwrite(target, b'two\\nthree\\n', 0); os.fsync(target); assert os.fstat(target).st_ino == number
os.link('read', 'link'); open('made', 'w').write('here'); assert sorted(os.listdir()) == ['link', 'made', 'read', 'written']""")
    case.at_pause('open', case.fail_over)
    finish()
    case.expect('a/b/written', b'two\nthree\n')
    case.expect('a/b/made', b'here')
    assert case.nfs('cat a/b/../b/written') == 'two\nthree'


def other_policies_refuse_writes(case):
    shell(f'echo kept >f; chown {USER} f; eggscli policy set /shared/{case.name} edit append', case.here)
    for script in 'echo lost | tee new', 'echo lost | tee f', 'echo lost | tee -a f':
        assert 'Read-only file system' in case.nfs(f'! {script} 2>&1'), script
    assert shell('ls; cat f', case.here) == 'f\nkept'
    case.gateway.stop()
    command = f'exec {RECIPE}/eggsfs-nfs --subdirectory {case.name}'
    case.gateway.launch(command)
    assert case.gateway.process.wait(TIMEOUT_S) == 1 and 'edit on' in case.gateway.news(), case.gateway.news()
    case.gateway.start(f'{command} --read-only')
    case.guest.mount(case.version, '/mnt/read-only', ',nosharecache')
    assert case.guest.run('cat f; ! touch f 2>/dev/null', '/mnt/read-only') == 'kept'
    case.guest.run_as_root('umount /mnt/read-only')
    case.gateway.stop()


def full_quota_fails_the_writer(case):
    shell(f'eggscli quota set /shared/{case.name} --bytes 1M')
    assert 'quota exceeded' in case.nfs('! dd if=/dev/urandom of=f bs=1M count=4 conv=fsync 2>&1')
    case.nfs('rm f')


def fsync_covers_a_failed_close(case):
    """Ganesha drops the errors of `close`, and commits through another descriptor. The test does the same."""
    path, content = case.gateway.path(f'{case.name}/f'), noise(2, 2 * MIB)
    path.touch()
    # A later child process would close the descriptor, and so store the content too early.
    servers = [int(pid) for pid in shell('pgrep -x eggsshard').split()]
    descriptor = os.open(path, os.O_WRONLY)
    os.write(descriptor, content)
    try:
        for server in servers:
            os.kill(server, signal.SIGSTOP)
        try:
            os.close(descriptor)
        except OSError:
            wait_for('the release fails, too', lambda: case.gateway.news().count('cannot store a file') > 1)
        else:
            raise AssertionError('the close has succeeded')
    finally:
        for server in servers:
            os.kill(server, signal.SIGCONT)
    with path.open('r+b') as file:
        os.fsync(file)
    case.expect('f', content)


def locks_exclude_other_hosts(case):
    case.nfs('echo 0 >counter')
    finish = case.python("f = open('counter', 'r+'); fcntl.lockf(f, fcntl.LOCK_EX); pause('locked'); os.fsync(f)")

    def expect_conflict():
        with (case.here / 'counter').open('r+') as file:
            try:
                fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except OSError as error:
                assert error.errno == errno.EAGAIN
            else:
                raise AssertionError('two hosts have the lock')

    def expect_lasting_conflict():
        expect_conflict()
        case.restart('ganesha.nfsd')
        wait_for('the grace period ends', lambda: 'NOT IN GRACE' in case.gateway.news())
        expect_conflict()
    case.at_pause('locked', expect_lasting_conflict)
    finish()
    count = """for _ in range(20):
    with open('counter', 'r+') as f:
        fcntl.lockf(f, fcntl.LOCK_EX); number = int(f.read()); f.seek(0); f.write(f'{number + 1}\\n'); f.flush()
    time.sleep(0.05)"""
    finish = case.python(f"pause('counting')\n{count}")
    case.at_pause('counting', lambda: None)
    subprocess.run([sys.executable, '-c', PRELUDE + count], cwd=case.here, check=True, timeout=TIMEOUT_S)
    finish()
    case.expect('counter', b'40\n')


def tar_and_git_work(case):
    shell(f'cp -r {ROOT}/docs/use .; tar cf docs.tar use', case.work)
    case.nfs(f"""tar xf {case.work}/docs.tar; git init -q .; git add .; git -c user.name=a -c user.email=a@b commit -qm first
        git gc -q; git fsck --strict; git clone -q . clone; diff -r use clone/use; rm -rf clone; [ -z "$(git status --porcelain)" ]""")
    shell(f'diff -r use {case.work}/use; git -c safe.directory="*" fsck --strict', case.here)


def sqlite_works_on_two_hosts(case):
    case.nfs('sqlite3 db "create table t(n)"')
    insert = 'for n in $(seq 15); do sqlite3 -cmd ".timeout 200000" db "insert into t values($n)"; done'
    finish = case.guest.spawn(insert, case.there)
    shell(f'setpriv --reuid {USER} --regid {USER} --clear-groups bash -ec \'{insert}\'', case.here)
    finish()
    query = 'sqlite3 db "pragma integrity_check; select count(*) from t"'
    assert case.nfs(query) == shell(query, case.here) == 'ok\n30'


def fsx_finds_nothing(case):
    case.nfs('fsx -N 1500 -S 55 -P /var/tmp f')
    assert case.nfs('cksum f') == shell('cksum f', case.here)


CASES = [
    close_shows_each_kind_of_change, fsync_shows_an_open_file, large_file_reads_back, client_sees_changes_of_other_hosts,
    locks_exclude_other_hosts, tar_and_git_work, sqlite_works_on_two_hosts, fsx_finds_nothing, full_quota_fails_the_writer,
    acknowledged_writes_survive_kills, client_repeats_unstable_writes, client_repeats_writes_after_its_close, busy_writer_survives_kills,
    second_gateway_takes_over_handles, surviving_ganesha_reports_lost_writes, other_policies_refuse_writes, fsync_covers_a_failed_close,
]


def run_cases(work, wanted):
    """Returns the number of failures."""
    cluster = start_cluster(work)
    shared = cluster.mount / 'shared'
    gateway, standby, guest, failures = Gateway(work, 'first'), Gateway(work, 'second'), Guest(work), 0
    gateway.start()
    chosen = guest.run_as_root(f'mount --mkdir -t nfs {SERVER}:/eggsfs /mnt/any; findmnt -no OPTIONS /mnt/any; umount /mnt/any')
    assert 'vers=3' in chosen.split(','), f'a client without options has chosen {chosen}'
    for version in '3', '4.2':
        if version != '3':
            for host in gateway, standby:
                host.allow_version_4()
            gateway.start()
        guest.mount(version, f'/mnt/{version}')
        for case in CASES:
            name, began = f'{case.__name__} {version}', time.monotonic()
            if (wanted and not all(re.search(part, name) for part in wanted)) or (case, version) == (fsync_covers_a_failed_close, '3'):
                continue
            try:
                case(Case((work, shared, guest, gateway, standby), version, case.__name__))
                print(f'ok      {name} ({time.monotonic() - began:.0f} s)', flush=True)
            except (AssertionError, OSError, subprocess.SubprocessError):
                failures += 1
                print(f'FAILED  {name}\n{traceback.format_exc(limit=2)}', flush=True)
                for log in gateway.log, work / 'guest.log':
                    print(f'the end of {log.name}:', *log.read_text(errors='replace').splitlines()[-20:], sep='\n', flush=True)
            standby.stop()
            if gateway.process.poll() is not None:
                gateway.start()
        guest.run_as_root(f'umount -l /mnt/{version}')
    return failures


def main():
    if 'WORK' in os.environ and os.getpid() == 1:
        sys.exit(1 if run_cases(pathlib.Path(os.environ['WORK']), sys.argv[2:]) else 0)
    work = tempfile.mkdtemp(prefix='nfs-test.')
    os.chmod(work, 0o755)
    os.umask(0o022)
    path = f'{os.path.abspath(sys.argv[1])}:{os.environ["PATH"]}:/usr/sbin:/sbin'
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    try:
        command = ['unshare', '--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc', sys.executable, '-B', *sys.argv]
        sys.exit(subprocess.run(command, env={**os.environ, 'WORK': work, 'PATH': path}, check=False).returncode)
    finally:
        if os.environ.get('KEEP'):
            print(f'the logs are in {work}')
        else:
            shutil.rmtree(work)


main()
