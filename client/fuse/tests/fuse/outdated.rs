//! Descriptors and names that outlive what they stood for must not swallow later changes.

use std::time::Duration;

use crate::common::{Fault, Options};
use crate::two_hosts::on_two_hosts;

/// `child(work)` forks a process that does the work and waits to be killed.
const CHILD: &str = "def child(work):
    done = os.pipe()
    pid = os.fork()
    if not pid:
        kept = work(); os.write(done[1], b'.'); time.sleep(60)
    os.read(done[0], 1)
    return pid
def kill(pid):
    os.kill(pid, signal.SIGKILL); os.waitpid(pid, 0)
";

#[test]
fn a_reader_of_a_killed_writer_does_not_swallow_the_next_one() {
    on_two_hosts(&format!(
        "{CHILD}put('f', '')
writer = child(lambda: os.write(os.open('f', O_WRONLY), b'half'))
reader = open('f')
kill(writer)
both('f', '')
put('f', 'whole')
both('f', 'whole')"
    ));
}

#[test]
fn a_killed_worker_takes_back_no_kind_of_change() {
    on_two_hosts(&format!(
        "{CHILD}put('source', 'copied')
copy = lambda fd: os.copy_file_range(os.open('source', os.O_RDONLY), fd, 6)
for name, change in [('copied', copy), ('\\0', lambda fd: os.ftruncate(fd, 1)), ('', id)]:
    fd = os.open('f', O_CREAT | O_EXCL | O_WRONLY)
    worker = child(lambda: None)
    change(fd); os.close(fd)
    kill(worker)
    both('f', name)
    os.unlink('f')"
    ));
}

#[test]
fn a_parent_that_only_truncated_acknowledges_no_write_of_its_child() {
    on_two_hosts(&format!(
        "{CHILD}put('f', 'old')
fd = os.open('f', O_WRONLY | O_TRUNC); os.ftruncate(fd, 100)
writer = child(lambda: os.write(fd, b'half'))
os.close(fd)
assert text(there('f')) == 'old'
kill(writer)
both('f', 'old')"
    ));
}

#[test]
fn an_open_of_an_empty_file_survives_the_close_of_another_one() {
    let m = mounted!();
    m.run("bash", "touch f");
    m.fake.set_fault(Fault {
        stat_delay: Duration::from_millis(100),
        ..Fault::default()
    });
    m.python(
        "import threading
for delay in range(1, 6):
    first = os.open('f', os.O_WRONLY)
    closer = threading.Timer(delay / 10 - 0.05, os.close, [first]); closer.start()
    second = os.open('f', os.O_WRONLY)
    os.write(second, b'x'); os.ftruncate(second, 0); os.close(second); closer.join()",
    );
}

#[test]
fn a_killed_writer_keeps_what_it_closed_through_a_second_open() {
    on_two_hosts(&format!(
        "{CHILD}kill(child(lambda: (os.open('f', O_CREAT | O_WRONLY), put('f', 'closed'))))
both('f', 'closed')"
    ));
}

#[test]
fn a_lock_file_of_a_killed_creator_still_excludes() {
    on_two_hosts(&format!(
        "{CHILD}import fcntl
creator = child(lambda: fcntl.flock(os.open('lock', O_CREAT | O_WRONLY), fcntl.LOCK_EX))
waiter = open('lock')
kill(creator)
fcntl.flock(waiter, fcntl.LOCK_EX)
assert subprocess.run(['flock', '-n', 'lock', 'true']).returncode == 1"
    ));
}

#[test]
fn truncating_by_name_is_published_while_only_a_reader_is_left() {
    on_two_hosts(
        "fd = os.open('f', O_CREAT | O_WRONLY); os.write(fd, b'secret')
reader = open('f')
os.close(fd)
os.truncate('f', 0)
both('f', '')",
    );
}

#[test]
fn an_open_that_fails_truncates_nothing() {
    on_two_hosts(
        "put('f', 'first')
link = f\"/proc/self/fd/{os.open('f', os.O_PATH)}\"
for again in ['second', 'third']:
    put(link, again); both('f', again)
put('g', 'another file'); os.rename('g', 'f')
assert is_stale(put, link, 'never')
with open('f', 'a') as file: file.write('+')
both('f', 'another file+')",
    );
}

#[test]
fn a_change_takes_the_hard_link_that_its_thread_has_named() {
    on_two_hosts(
        "put('b', 'old')
looker = subprocess.Popen([sys.executable, '-c', 'import os\\nprint(flush=True)\\nwhile True: os.stat(\"b\")'], stdout=-1)
try:
    looker.stdout.readline()
    for change in [lambda: put('a', ''), lambda: os.truncate('a', 0)] * 30:
        os.link('b', 'a'); change()
        both('a', ''); both('b', 'old')
        os.unlink('a')
finally: looker.kill(); looker.wait()",
    );
}

#[test]
fn an_empty_file_is_filled_under_the_name_that_it_has_left() {
    on_two_hosts(
        "put('a', ''); os.link('a', 'b')
fd = os.open('a', O_WRONLY); os.write(fd, b'content')
os.unlink('a'); os.close(fd)
both('a', None); both('b', 'content')",
    );
}

#[test]
fn a_renamed_open_file_leaves_its_names_free() {
    on_two_hosts(
        "put('b', 'replaced')
fd = os.open('a', O_CREAT | O_EXCL | O_WRONLY); os.write(fd, b'moved')
os.rename('a', 'b'); os.rename('b', 'c')
os.close(os.open('a', O_CREAT | O_EXCL | O_WRONLY))
os.close(fd)
both('a', ''); both('b', None); both('c', 'moved')",
    );
}

#[test]
fn a_file_that_was_synced_while_empty_is_never_seen_empty_again() {
    for (cache, write_behind) in [(Duration::from_secs(60), false), (Duration::ZERO, true)] {
        let m = mounted!(Options {
            cache,
            write_behind,
            edit: true,
            ..Options::default()
        });
        m.python(
            "for name in map(str, range(20)):
    fd = os.open(name, os.O_CREAT | os.O_WRONLY)
    os.fsync(fd); os.write(fd, b'content')
    if int(name) % 2: os.fsync(fd); os.listdir()
    os.close(fd)
    if int(name) % 4 > 1: os.truncate(name, 5)
    assert open(name).read() == ('conte' if int(name) % 4 > 1 else 'content'), name",
        );
    }
}

#[test]
fn truncating_a_cached_name_leaves_its_new_hard_link_alone() {
    let m = mounted!(Options {
        cache: Duration::from_secs(60),
        ..Options::default()
    });
    m.python(
        "for name in map(str, range(20)):
    open(name, 'w').write('old'); time.sleep(0.01); os.stat(name)
    os.link(name, name + '.link'); os.truncate(name, 0)
    assert (open(name).read(), open(name + '.link').read()) == ('', 'old')",
    );
}
