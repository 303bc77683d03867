//! Files that several processes use at the same time, on one mount and on two.

use std::fs::{self, File, OpenOptions};
use std::io::{Read, Write};
use std::os::unix::fs::{FileExt, MetadataExt};

use crate::common::Mounted;

fn errno<T>(result: std::io::Result<T>) -> i32 {
    result
        .err()
        .and_then(|error| error.raw_os_error())
        .unwrap_or(0)
}

#[test]
fn parallel_writers_fill_one_file() {
    let m = mounted!();
    for (name, prepare) in [("empty", "open(path, 'w').close()"), ("new", "pass")] {
        m.python(&format!(
            "path = '{name}'; {prepare}
def part(rank):
    fd = os.open(path, os.O_WRONLY | os.O_CREAT); os.pwrite(fd, bytes([65 + rank]) * 65536, rank * 65536)
    ready[rank][1].close(); os.close(fd); os._exit(0)
from multiprocessing import Pipe
ready = [Pipe() for _ in range(4)]
holder = os.open(path, os.O_WRONLY | os.O_CREAT)
ranks = [os.fork() or part(rank) for rank in range(4)]
for pid in ranks: assert os.waitpid(pid, 0)[1] == 0
os.close(holder)
assert open(path, 'rb').read() == b''.join(bytes([65 + rank]) * 65536 for rank in range(4))"
        ));
        m.settle();
        assert_eq!(m.fake.content(name).unwrap().len(), 4 * 65536, "{name}");
    }
}

#[test]
fn appends_of_several_descriptors_follow_each_other() {
    let m = mounted!();
    m.python(
        "def work(rank):
    fd = os.open('log', os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    for line in range(200): os.write(fd, b'%d %03d\\n' % (rank, line))
    os._exit(0)
keep = os.open('log', os.O_WRONLY | os.O_CREAT | os.O_APPEND)
pids = [os.fork() or work(rank) for rank in range(4)]
for pid in pids: assert os.waitpid(pid, 0)[1] == 0
os.close(keep)
lines = open('log').read().split('\\n')[:-1]
assert len(lines) == 800, len(lines)
for rank in '0123': assert [l for l in lines if l[0] == rank] == ['%s %03d' % (rank, n) for n in range(200)]",
    );
    m.settle();
}

#[test]
fn a_second_descriptor_reads_what_was_written() {
    let m = mounted!();
    for (name, old) in [("new", ""), ("replaced", "an older and longer version")] {
        if !old.is_empty() {
            fs::write(m.path(name), old).unwrap();
        }
        let mut writer = File::create(m.path(name)).unwrap();
        writer.write_all(b"frames").unwrap();
        let mut reader = File::open(m.path(name)).unwrap();
        let mut text = String::new();
        reader.read_to_string(&mut text).unwrap();
        assert_eq!(text, "frames");
        writer.write_all_at(b"index ", 0).unwrap();
        writer.write_all_at(b"frames", 6).unwrap();
        let mut back = vec![0; 12];
        reader.read_exact_at(&mut back, 0).unwrap();
        assert_eq!(back, b"index frames");
        assert_eq!(reader.metadata().unwrap().len(), 12);
        drop(writer);
        assert_eq!(
            m.text(name).unwrap(),
            "index frames",
            "a reader delays nothing"
        );
        reader.read_exact_at(&mut back, 0).unwrap();
        assert_eq!(back, b"index frames");
    }
    m.settle();
}

#[test]
fn an_empty_file_keeps_its_inode_when_it_is_filled() {
    let m = mounted!();
    let other = m.second();
    m.run("bash", "touch f; chmod 640 f");
    let inode = fs::metadata(m.path("f")).unwrap().ino();
    let early = File::open(other.path("f")).unwrap();
    let mut file = OpenOptions::new().write(true).open(m.path("f")).unwrap();
    file.write_all(b"content").unwrap();
    assert_eq!(fs::metadata(other.path("f")).unwrap().len(), 0);
    drop(file);
    let attributes = fs::metadata(other.path("f")).unwrap();
    assert_eq!(
        (attributes.ino(), attributes.mode() & 0o777),
        (inode, 0o640)
    );
    let mut back = vec![0; 7];
    early.read_exact_at(&mut back, 0).unwrap();
    assert_eq!(back, b"content", "a reader that came early");
    m.run(
        "bash",
        "f=$(mktemp -p .) && echo x > $f && test \"$(cat $f)\" = x && : > g && cp f g && cmp f g",
    );
    m.settle();
}

#[test]
fn of_two_clients_that_fill_one_file_the_second_is_told() {
    let m = mounted!();
    let other = m.second();
    m.python(&format!(
        "import errno
open('f', 'w').close()
a = os.open('f', os.O_WRONLY); b = os.open('{other}', os.O_WRONLY)
os.pwrite(a, b'here', 0); os.pwrite(b, b'there', 4); os.close(a)
try: os.close(b); assert False, 'parts were lost without a word'
except OSError as e: assert e.errno == errno.ESTALE, e",
        other = other.path("f").display()
    ));
    m.settle();
    other.settle();
    assert_eq!(m.text("f").unwrap(), "here");
}

#[test]
fn lock_files_exclude() {
    let m = mounted!();
    for script in [
        "for i in 1 2 3; do flock lock-a sh -c 'echo begin >> $OUT/log; sleep 0.1; echo end >> $OUT/log' & done; wait",
        "for i in 1 2 3; do (exec 9>lock-b; flock 9; echo begin >> $OUT/log; sleep 0.1; echo end >> $OUT/log) & done; wait",
        "for i in 1 2 3; do (exec 9>lock-c; flock 9; echo $BASHPID >&9; echo begin >> $OUT/log; sleep 0.1; echo end >> $OUT/log) & done; wait",
    ] {
        m.run("bash", script);
        let log = fs::read_to_string(m.outside("log")).unwrap();
        assert_eq!(log, "begin\nend\n".repeat(3), "{script}");
        fs::remove_file(m.outside("log")).unwrap();
    }
    m.settle();
}

#[test]
fn one_of_two_clients_creates_a_file_exclusively() {
    let m = mounted!();
    let other = m.second();
    let exclusive = |mount: &Mounted| {
        let mut options = OpenOptions::new();
        options.write(true).create_new(true).open(mount.path("f"))
    };
    let winner = exclusive(&m).unwrap();
    assert_eq!(errno(exclusive(&other)), libc::EEXIST);
    assert_eq!(errno(fs::create_dir(other.path("f"))), libc::EEXIST);
    assert_eq!(errno(fs::metadata(other.path("f"))), libc::ENOENT);
    fs::remove_file(m.path("f")).unwrap();
    drop(winner);
    m.settle();
    drop(exclusive(&other).unwrap());
    assert_eq!(errno(exclusive(&m)), libc::EEXIST);
}

#[test]
fn closing_changes_no_attributes() {
    let m = mounted!();
    m.python(
        "for n in range(10):
    fd = os.open(f'f{n}', os.O_CREAT | os.O_WRONLY | os.O_EXCL, 0o644)
    os.write(fd, b'x' * n * 1000); s = os.fstat(fd); os.close(fd); t = os.lstat(f'f{n}')
    for key in 'st_ino', 'st_mode', 'st_size', 'st_mtime_ns', 'st_ctime_ns': assert getattr(s, key) == getattr(t, key), key",
    );
    m.settle();
}

#[test]
fn a_commit_by_hard_link_succeeds_once() {
    let m = mounted!();
    fs::write(m.path("tmp1"), "one").unwrap();
    fs::write(m.path("tmp2"), "two").unwrap();
    fs::hard_link(m.path("tmp1"), m.path("final")).unwrap();
    assert_eq!(
        errno(fs::hard_link(m.path("tmp2"), m.path("final"))),
        libc::EEXIST
    );
    fs::remove_file(m.path("tmp1")).unwrap();
    assert_eq!(m.text("final").unwrap(), "one");
    fs::create_dir(m.path("d")).unwrap();
    fs::hard_link(m.path("final"), m.path("d/x")).unwrap();
    assert_eq!(m.text("d/x").unwrap(), "one");
    assert_eq!(
        fs::metadata(m.path("d/x")).unwrap().ino(),
        fs::metadata(m.path("final")).unwrap().ino()
    );
    m.settle();
}

#[test]
fn a_directory_passes_its_group_on() {
    let m = mounted!();
    m.run(
        "bash",
        "mkdir team && chgrp 2000 team && chmod 2775 team && mkdir -p team/a/b && touch team/a/f && \
         ln -s x team/l && test \"$(stat -c %g team/a team/a/b team/a/f team/l | sort -u)\" = 2000 && \
         test $(stat -c %a team/a/b) = 2755 && test $(stat -c %a team/a/f) = 644",
    );
    m.settle();
}

#[test]
fn a_listing_shows_what_is_being_written_here() {
    let m = mounted!();
    for number in 0..2500 {
        m.fake.put(&format!("f{number:04}"), b"");
    }
    let open: Vec<File> = (0..50)
        .map(|number| File::create(m.path(&format!("open{number}"))).unwrap())
        .collect();
    assert_eq!(
        m.run("bash", "ls -U | sort -u | wc -l; ls -U | wc -l"),
        "2550\n2550\n"
    );
    assert_eq!(m.run("bash", "ls | grep -c open"), "50\n");
    drop(open);
    m.settle();
    assert_eq!(m.run("bash", "ls -U | wc -l"), "2550\n");
}

/// The kernel tells of the end of an open after `close` has returned. So the last `close` must not
/// count opens.
#[test]
fn what_many_writers_close_at_once_is_there_when_the_last_close_returns() {
    let m = mounted!();
    let other = m.second();
    m.python(&format!(
        "for turn in range(30):
    name = 'parts' + str(turn); open(name, 'w').close()
    (wait, go), (done, tell), children = os.pipe(), os.pipe(), []
    for part in range(4):
        child = os.fork()
        if not child:
            os.close(go); file = os.open(name, os.O_WRONLY); os.pwrite(file, b'x' * 4096, part * 4096)
            os.write(tell, b'.'); os.read(wait, 1); os.close(file); os._exit(0)
        children.append(child)
    assert all(os.read(done, 1) for _ in children); os.close(go)
    assert all(os.waitpid(child, 0)[1] == 0 for child in children)
    [os.close(end) for end in (wait, done, tell)]
    assert os.path.getsize(os.path.join('{}', name)) == 4 * 4096, turn",
        other.path(".").display()
    ));
    m.settle();
    other.settle();
}

/// Its parent is gone, so no search finds it: the file appears early, and once more with what it
/// writes.
#[test]
fn a_holder_that_cannot_be_found_loses_nothing() {
    let m = mounted!();
    m.python(
        "first = os.open('f', os.O_WRONLY | os.O_CREAT); wait, go = os.pipe(); done, tell = os.pipe()
if not os.fork():
    second = os.open('f', os.O_WRONLY)
    if os.fork(): os._exit(0)
    os.close(first); os.close(go); os.read(wait, 1)
    os.pwrite(second, b'late', 4); os.close(second); os.write(tell, b'.'); os._exit(0)
os.wait(); os.pwrite(first, b'soon', 0); os.close(first)
assert open('f').read() == 'soon'
os.close(go); assert os.read(done, 1) == b'.'",
    );
    m.settle();
    assert_eq!(m.text("f").unwrap(), "soonlate");
}

#[test]
fn a_file_that_another_client_has_just_removed_is_created_again() {
    // The kernel's cache keeps the name, as it does between the lookup and the open of one call.
    let m = mounted!(crate::common::Options {
        cache: std::time::Duration::from_secs(60),
        ..Default::default()
    });
    let other = m.second();
    fs::write(other.path("f"), "old").unwrap();
    assert!(m.path("f").exists());
    fs::remove_file(other.path("f")).unwrap();
    fs::write(m.path("f"), "new").unwrap();
    assert_eq!(m.text("f").unwrap(), "new");
}
