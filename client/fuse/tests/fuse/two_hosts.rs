//! Another host creates, replaces, moves or removes a file that is open for writing.

use crate::common::{Mounted, Options};

/// Helpers for scripts. `there` is the path of a name on the second mount.
const PRELUDE: &str = "import errno
from os import O_APPEND, O_CREAT, O_EXCL, O_RDWR, O_TRUNC, O_WRONLY
def put(path, text):
    with open(path, 'w') as file: file.write(text)
def text(path):
    return open(path).read() if os.path.exists(path) else None
def both(name, expected):
    seen = [text(name), text(there(name))]
    assert seen == [expected] * 2, (name, seen)
def is_stale(call, *arguments):
    try: call(*arguments)
    except OSError as error: return error.errno == errno.ESTALE
    return False
";

/// Runs Python code on a mount with `--edit`, beside a second one.
pub fn on_two_hosts(code: &str) {
    let options = Options {
        edit: true,
        ..Options::default()
    };
    let Some(m) = Mounted::new(options) else {
        return;
    };
    let other = m.second();
    let there = other.path("");
    m.python(&format!(
        "{PRELUDE}there = lambda name: {there:?} + name\n{code}"
    ));
}

#[test]
fn creating_a_file_without_writing_leaves_what_another_host_wrote() {
    on_two_hosts(
        "for name, flags in [('touched', 0), ('lock', O_TRUNC)]:
    fd = os.open(name, O_CREAT | O_WRONLY | flags)
    put(there(name), 'theirs')
    os.close(fd)
    both(name, 'theirs')",
    );
}

#[test]
fn a_new_file_replaces_content_of_another_host_only_if_it_was_truncated() {
    on_two_hosts(
        "for name, flags, theirs, fails in [('a', O_APPEND, 'theirs', True), ('b', O_APPEND, '', False), ('c', O_TRUNC, 'theirs', False)]:
    fd = os.open(name, O_CREAT | O_WRONLY | flags)
    os.write(fd, b'ours')
    put(there(name), theirs)
    assert is_stale(os.close, fd) == fails, name
    both(name, theirs if fails else 'ours')",
    );
}

#[test]
fn a_close_fails_if_the_file_has_left_its_directory_but_not_if_it_is_removed() {
    on_two_hosts(
        "os.mkdir('d')
for name, change, fails in [('a', lambda path: os.rename(path, there('d/a')), True), ('b', os.unlink, False)]:
    put(name, 'old')
    fd = os.open(name, O_WRONLY | O_APPEND)
    os.write(fd, b' more')
    change(there(name))
    assert is_stale(os.close, fd) == fails, name
    both(name, None)",
    );
}

#[test]
fn a_truncated_file_never_overwrites_a_backup() {
    on_two_hosts(
        "for keep, then in [(os.rename, put), (os.link, put), (os.link, lambda path, _: os.unlink(path))]:
    put('f', 'old')
    fd = os.open('f', O_WRONLY | O_TRUNC); os.write(fd, b'ours')
    keep(there('f'), there('backup')); then(there('f'), 'theirs')
    os.close(fd)
    both('backup', 'old'); both('f', 'ours')
    os.unlink('backup')",
    );
}

#[test]
fn an_idle_descriptor_hides_no_change_of_another_host() {
    on_two_hosts(
        "for name, old, new in [('replaced', 'old', 'new'), ('filled', '', 'new'), ('removed', 'old', None)]:
    put(name, old)
    idle = os.open(name, O_RDWR)
    put(there(name), new) if new else os.unlink(there(name))
    both(name, new)
    with open(name, 'a') as file: file.write('+')
    both(name, (new or '') + '+')
    os.ftruncate(idle, 0); os.write(idle, b'la'); os.fsync(idle); os.write(idle, b'st')
    assert text(name) == 'last' or name == 'filled' # its inode stands for their content
    os.close(idle)
    both(name, 'last')",
    );
}

#[test]
fn a_failed_close_does_not_fail_the_next_writer() {
    on_two_hosts(
        "put('f', '')
fd = os.open('f', O_WRONLY); os.write(fd, b'ours')
reader = open('f')
put(there('f'), 'theirs')
assert is_stale(os.close, fd)
put('f', 'again')
both('f', 'again')",
    );
}

#[test]
fn an_exclusive_file_replaces_no_content_of_another_host() {
    on_two_hosts(
        "fd = os.open('f', O_CREAT | O_EXCL | O_WRONLY); os.write(fd, b'ours')
put(there('new'), 'theirs'); os.rename(there('new'), there('f'))
assert is_stale(os.close, fd)
both('f', 'theirs')",
    );
}

#[test]
fn an_empty_version_that_another_host_has_filled_is_not_overwritten() {
    on_two_hosts(
        "fd = os.open('f', O_CREAT | O_WRONLY); os.fsync(fd)
put(there('f'), 'theirs')
os.write(fd, b'ours')
assert all(is_stale(call, fd) for call in [os.fsync, os.fsync, os.close])
both('f', 'theirs')",
    );
}

#[test]
fn a_link_stays_when_an_open_file_leaves_its_directory() {
    on_two_hosts(
        "os.mkdir('d'); put('f', 'old')
fd = os.open('f', O_RDWR); os.link('f', 'link'); os.rename('f', 'd/f'); os.close(fd)
both('link', 'old'); both('d/f', 'old'); both('d/link', None)",
    );
}

#[test]
fn an_open_file_follows_an_exchange() {
    on_two_hosts(
        "import ctypes
put('a', ''); put('b', 'other')
fd = os.open('a', O_WRONLY)
assert ctypes.CDLL(None).renameat2(-100, b'a', -100, b'b', 2) == 0
os.write(fd, b'ours')
os.close(fd)
both('a', 'other'); both('b', 'ours')",
    );
}

#[test]
fn a_link_that_another_host_has_removed_does_not_stay_in_listings() {
    on_two_hosts(
        "put('f', 'old')
fd = os.open('f', O_WRONLY); os.link('f', 'link'); os.write(fd, b'new')
os.unlink(there('link')); os.close(fd)
assert os.listdir() == ['f']",
    );
}

#[test]
fn a_former_link_is_not_changed_in_place_of_the_file() {
    on_two_hosts(
        "put('f', 'old'); os.link('f', 'former'); os.stat('former')
os.unlink(there('former')); put(there('former'), 'theirs')
put('f', 'new')
both('f', 'new'); both('former', 'theirs')",
    );
}
