//! What a program has committed stays, also if the program is killed before it closes the file.

use eggs_fuse::Errno;

use crate::common::{Fault, Mounted};

/// Runs Python code and kills it.
fn crash(m: &Mounted, code: &str) {
    let code = format!("import os\n{code}\nos.kill(os.getpid(), 9)");
    let output = m.command("python3", &["-c", &code]);
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    m.settle();
}

#[test]
fn a_rename_or_link_after_fsync_publishes_the_file() {
    let m = mounted!();
    m.run("sh", "mkdir d; echo stale > stale; touch empty");
    for (temporary, commit, name) in [
        ("new", "rename", "a"),
        ("stale", "rename", "a"),
        ("empty", "rename", "a"),
        ("near", "link", "b"),
        ("far", "rename", "d/c"),
    ] {
        let code = format!(
            "file = open('{temporary}', 'wb', 0); file.write(b'from {temporary}')
os.fsync(file.fileno()); os.{commit}('{temporary}', '{name}')"
        );
        crash(&m, &code);
        assert_eq!(m.text(name), Some(format!("from {temporary}")));
    }
}

#[test]
fn a_write_after_fsync_is_not_committed() {
    let m = mounted!();
    m.fake.put("f", b"old");
    crash(
        &m,
        "file = open('new', 'wb', 0); os.fsync(file.fileno()); file.write(b'half')
os.rename('new', 'f')",
    );
    assert_eq!(m.text("f").as_deref(), Some("old"));
}

#[test]
fn a_log_outlasts_its_killed_writer() {
    let m = mounted!();
    crash(
        &m,
        "import logging; logging.basicConfig(filename='log'); logging.error('why')",
    );
    assert_eq!(m.text("log").as_deref(), Some("ERROR:root:why\n"));
}

#[test]
fn a_rename_that_cannot_store_the_file_leaves_its_target_however_often_it_is_tried() {
    let m = mounted!();
    m.run("sh", "echo old > f; echo stale > stale");
    m.fake.set_fault(Fault {
        link: Some(Errno::NOSPC),
        ..Fault::default()
    });
    m.python(
        "for name in 'new', 'stale':
    fd = os.open(name, os.O_CREAT | os.O_TRUNC | os.O_WRONLY); os.write(fd, b'x'); os.fsync(fd)
    for _ in range(2):
        try: os.rename(name, 'f')
        except OSError as error: assert error.errno == 28
        assert open('f').read() == 'old\\n'",
    );
    assert_eq!(m.text("f").as_deref(), Some("old\n"));
}
