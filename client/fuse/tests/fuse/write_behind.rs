//! `--write-behind`: `close` returns early, and nothing else differs for programs of this mount.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use eggs_fuse::Errno;

use crate::common::{Fault, Mounted, Options};

/// How long the slow cluster takes to store a file.
const SLOW: Duration = Duration::from_millis(400);

const WRITE_BEHIND: Options = Options {
    cache: Duration::ZERO,
    edit: false,
    write_behind: true,
    inode32: false,
};

fn slow() -> Fault {
    Fault {
        link_delay: SLOW,
        ..Fault::default()
    }
}

fn paused() -> Fault {
    Fault {
        link_paused: true,
        ..Fault::default()
    }
}

fn full() -> Fault {
    Fault {
        link: Some(Errno::NOSPC),
        ..Fault::default()
    }
}

fn errno<T>(result: std::io::Result<T>) -> i32 {
    let error = result.err().and_then(|error| error.raw_os_error());
    error.unwrap_or(0)
}

/// Writes a file and returns the errno of `close`, which Rust ignores.
fn write(m: &Mounted, name: &str) -> i32 {
    let told = m.python(&format!(
        "fd = os.open('{name}', os.O_CREAT | os.O_WRONLY)
os.write(fd, b'x')
try: os.close(fd); print(0)
except OSError as error: print(error.errno)"
    ));
    told.trim().parse().unwrap()
}

fn sync(m: &Mounted, name: &str) -> i32 {
    errno(File::open(m.path(name)).and_then(|file| file.sync_all()))
}

#[test]
fn files_are_stored_side_by_side_and_a_sync_of_the_directory_waits_for_all() {
    let m = mounted!(WRITE_BEHIND);
    fs::create_dir(m.path("d")).unwrap();
    m.fake.set_fault(paused());
    for number in 0..50 {
        fs::write(m.path(&format!("d/{number}")), number.to_string()).unwrap();
    }
    m.fake.set_fault(slow());
    assert_eq!(fs::read_dir(m.path("d")).unwrap().count(), 50);
    assert_eq!(fs::metadata(m.path("d/49")).unwrap().len(), 2);
    assert_eq!(fs::read_to_string(m.path("d/49")).unwrap(), "49");
    assert_eq!(sync(&m, "d"), 0);
    assert_eq!(m.fake.links(), 50);
    fs::write(m.path("d/last"), "x").unwrap();
    assert_eq!(sync(&m, ""), 0, "the root stands for the whole mount");
    assert_eq!(m.text("d/last").unwrap(), "x");
    m.settle();
}

#[test]
fn close_waits_after_fsync_and_for_large_files() {
    let m = mounted!(WRITE_BEHIND);
    m.fake.set_fault(slow());
    m.python(
        "f = open('synced', 'w'); f.write('x'); f.flush(); os.fsync(f.fileno()); f.close()
fd = os.open('sync', os.O_CREAT | os.O_WRONLY | os.O_SYNC); os.write(fd, b'x'); os.close(fd)
open('large', 'wb').write(b'x' * 3000000)",
    );
    assert_eq!(m.fake.links(), 3, "each close has waited");
    fs::write(m.path("late"), "x").unwrap();
    assert_eq!(m.text("late"), None);
    assert_eq!(sync(&m, "late"), 0);
    assert_eq!(m.text("late").unwrap(), "x");
}

#[test]
fn a_full_backlog_makes_close_wait() {
    const FILES: u64 = 300;
    const BACKLOG: u64 = 256;
    let m = mounted!(WRITE_BEHIND);
    m.fake.set_fault(slow());
    for number in 0..FILES {
        fs::write(m.path(&number.to_string()), "x").unwrap();
        let stored = m.fake.links();
        assert!(
            number < stored + BACKLOG,
            "{number} closed, {stored} stored"
        );
    }
    m.settle();
}

#[test]
fn a_lost_file_is_reported_once_in_its_directory() {
    let m = mounted!(WRITE_BEHIND);
    for dir in ["a", "b"] {
        fs::create_dir(m.path(dir)).unwrap();
    }
    let lose = |name: &str| {
        m.settle(); // earlier files must not meet the fault
        m.fake.set_fault(full());
        assert_eq!(write(&m, name), 0);
        m.settle();
        m.fake.set_fault(Fault::default());
        assert!(!m.path(name).exists(), "{name} is not stored");
    };
    lose("a/lost");
    assert_eq!(write(&m, "b/other"), 0);
    assert_eq!(write(&m, "a/next"), libc::ENOSPC);
    assert_eq!(write(&m, "a/third"), 0);
    lose("a/lost");
    assert_eq!(sync(&m, "b"), 0);
    assert_eq!(sync(&m, "a"), libc::ENOSPC);
    assert_eq!(sync(&m, "a"), 0);
    lose("a/lost");
    assert_eq!(sync(&m, ""), libc::ENOSPC);
    assert_eq!(sync(&m, "a"), 0);
    m.settle();
    for name in ["a/next", "a/third", "b/other"] {
        assert_eq!(m.text(name).unwrap(), "x", "{name} is stored all the same");
    }
}

#[test]
fn a_reader_that_syncs_learns_that_the_file_is_lost() {
    let m = mounted!(WRITE_BEHIND);
    let mut writer = File::create(m.path("f")).unwrap();
    writer.write_all(b"content").unwrap();
    let reader = File::open(m.path("f")).unwrap();
    m.fake.set_fault(Fault {
        link_delay: SLOW,
        ..full()
    });
    drop(writer);
    assert_eq!(errno(reader.sync_all()), libc::ENOSPC);
}

#[test]
fn attributes_that_are_set_after_close_come_along() {
    let m = mounted!(WRITE_BEHIND);
    let other = m.second();
    m.fake.set_fault(paused());
    m.python(
        "for name in 'abc':
    open(name, 'w').write('x')
    os.chown(name, 7, 8); os.chmod(name, 0o640); os.utime(name, (1, 2))
    found = os.stat(name)
    assert (found.st_uid, found.st_gid, found.st_mode & 0o777, found.st_mtime) == (7, 8, 0o640, 2)",
    );
    m.fake.set_fault(slow());
    assert_eq!(sync(&m, ""), 0);
    for name in ["a", "b", "c"] {
        let seen = m.fake.attributes(name).unwrap();
        let all = (seen.uid, seen.gid, seen.mode & 0o777, seen.mtime.0);
        assert_eq!(all, (7, 8, 0o640, 2_000_000_000));
        let mode = other.path(name).metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o640);
    }
    fs::set_permissions(m.path("a"), Permissions::from_mode(0o600)).unwrap();
    assert_eq!(m.fake.attributes("a").unwrap().mode & 0o777, 0o600);
}

#[test]
fn changes_of_names_come_after_the_content() {
    let m = mounted!(WRITE_BEHIND);
    fs::write(m.path("final"), "old").unwrap();
    assert_eq!(sync(&m, ""), 0);
    m.fake.set_fault(slow());
    fs::write(m.path("tmp"), "new").unwrap();
    assert_eq!(m.text("final").unwrap(), "old");
    fs::rename(m.path("tmp"), m.path("final")).unwrap();
    assert_eq!(m.text("final").unwrap(), "new", "the rename has waited");
    // What is moved over a file that is being stored replaces it.
    fs::write(m.path("target"), "first").unwrap();
    fs::rename(m.path("final"), m.path("target")).unwrap();
    fs::write(m.path("linked"), "x").unwrap();
    fs::hard_link(m.path("linked"), m.path("link")).unwrap();
    assert_eq!(m.text("link").unwrap(), "x");
    fs::write(m.path("gone"), "x").unwrap();
    fs::remove_file(m.path("gone")).unwrap();
    assert_eq!(sync(&m, ""), 0);
    assert_eq!(m.text("target").unwrap(), "new");
    assert_eq!(m.text("gone"), None);
    m.settle();
}

#[test]
fn a_closed_file_is_like_a_stored_one() {
    let m = mounted!(WRITE_BEHIND);
    m.fake.set_fault(slow());
    fs::write(m.path("f"), "x").unwrap();
    assert_eq!(errno(File::create_new(m.path("f"))), libc::EEXIST);
    assert_eq!(errno(fs::create_dir(m.path("f"))), libc::EEXIST);
    let append = OpenOptions::new().append(true).open(m.path("f"));
    assert_eq!(errno(append), libc::EROFS);
    fs::write(m.path("f"), "again").unwrap();
    assert_eq!(fs::read_to_string(m.path("f")).unwrap(), "again");
    fs::create_dir(m.path("d")).unwrap();
    fs::write(m.path("d/f"), "x").unwrap();
    assert_eq!(errno(fs::remove_dir(m.path("d"))), libc::ENOTEMPTY);
    fs::remove_dir_all(m.path("d")).unwrap();
    m.settle();
    assert_eq!(m.text("f").unwrap(), "again");
}

#[test]
fn a_new_name_belongs_to_one_client_without_being_reserved() {
    let m = mounted!(WRITE_BEHIND);
    let other = m.second();
    for (seconds, reserved) in [(0.0, 0), (0.2, 1)] {
        let mut file = File::create_new(m.path("f")).unwrap();
        let mut short = File::create_new(m.path("short")).unwrap();
        short.write_all(b"x").unwrap();
        std::thread::sleep(Duration::from_secs_f64(seconds));
        if reserved > 0 {
            m.until("both names are reserved", || m.fake.claims() == 2);
            m.until("nothing is held", || m.fake.holds() == 0);
        }
        for mount in [&m, &other] {
            let taken = File::create_new(mount.path("f"));
            assert_eq!(errno(taken), libc::EEXIST);
        }
        file.write_all(b"mine").unwrap();
        drop((file, short));
        assert_eq!(sync(&m, ""), 0);
        assert_eq!(m.text("f").unwrap(), "mine");
        for name in ["f", "short"] {
            fs::remove_file(other.path(name)).unwrap();
        }
    }
    m.settle();
}

#[test]
fn a_name_that_another_client_took_is_not_replaced() {
    let m = mounted!(WRITE_BEHIND);
    let mut file = File::create_new(m.path("f")).unwrap();
    file.write_all(b"mine").unwrap();
    // As after a change of the leader, which forgets what is held.
    m.fake.put("f", b"theirs");
    drop(file);
    assert_eq!(sync(&m, ""), libc::EEXIST);
    assert_eq!(m.text("f").unwrap(), "theirs");
    m.settle();
}

#[test]
fn the_end_of_the_mount_waits_for_all_files() {
    let m = mounted!(WRITE_BEHIND);
    let fake = m.fake.clone();
    fake.set_fault(slow());
    for number in 0..20 {
        fs::write(m.path(&number.to_string()), "x").unwrap();
    }
    drop(m);
    assert_eq!(fake.links(), 20);
}

#[test]
fn killed_writers_leave_nothing_and_closed_files_stay() {
    let m = mounted!(WRITE_BEHIND);
    m.fake.set_fault(slow());
    m.run(
        "bash",
        "bash -c 'echo whole > closed; exec 3> half; echo half >&3; kill -9 $$' || true",
    );
    assert_eq!(sync(&m, ""), 0);
    m.settle();
    assert_eq!(m.text("closed").unwrap(), "whole\n");
    assert_eq!(m.text("half"), None);
}

#[test]
fn a_reader_may_be_the_last_to_close() {
    let m = mounted!(WRITE_BEHIND);
    for name in ["a", "b", "c"] {
        m.python(&format!(
            "w = open('{name}', 'w'); r = open('{name}'); w.write('x'); w.close(); r.close()"
        ));
        assert_eq!(sync(&m, ""), 0);
        assert_eq!(m.text(name).unwrap(), "x");
    }
    m.settle();
}

#[test]
fn a_child_that_writes_after_the_close_and_is_killed_takes_nothing_with_it() {
    let m = mounted!(WRITE_BEHIND);
    m.python(
        "fd, (wait, go) = os.open('f', os.O_CREAT | os.O_WRONLY), os.pipe()
os.write(fd, b'x')
if os.fork() == 0:
    os.read(wait, 1); os.write(fd, b'y'); os.kill(os.getpid(), 9)
os.close(fd); os.write(go, b'.'); os.wait()",
    );
    assert_eq!(sync(&m, ""), 0);
    assert_eq!(m.text("f").unwrap(), "x");
}

#[test]
fn a_slow_answer_does_not_take_a_change_of_a_directory_back() {
    let m = mounted!(WRITE_BEHIND);
    fs::create_dir(m.path("d")).unwrap();
    let dir = File::open(m.path("d")).unwrap();
    m.fake.set_fault(paused());
    assert_eq!(write(&m, "d/f"), 0);
    dir.set_permissions(Permissions::from_mode(0o700)).unwrap();
    // The mount sends the change while the old mode is on its way.
    m.fake.set_fault(Fault {
        stat_delay: SLOW * 2,
        ..slow()
    });
    assert_eq!(dir.metadata().unwrap().permissions().mode() & 0o777, 0o700);
}
