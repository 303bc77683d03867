//! Changing published files, where the mount allows it.

use std::fs::{self, OpenOptions};
use std::io::{Read, Write};
use std::os::unix::fs::{FileExt, MetadataExt};

use crate::common::Options;

#[test]
fn an_append_makes_a_new_version() {
    let m = mounted!(Options {
        edit: true,
        ..Options::default()
    });
    for shell in ["bash", "dash"] {
        let f = format!("f-{shell}");
        m.run(
            shell,
            &format!("echo one > {f}; chmod 640 {f}; echo two >> {f}; cat {f}"),
        );
        assert_eq!(m.text(&f).unwrap(), "one\ntwo\n");
        assert_eq!(m.fake.attributes(&f).unwrap().mode, 0o640);
    }
    m.settle();
}

#[test]
fn readers_keep_the_version_that_they_opened() {
    let m = mounted!(Options {
        edit: true,
        ..Options::default()
    });
    let content: Vec<u8> = (0..3_000_000_u32).map(|at| (at % 251) as u8).collect();
    fs::write(m.path("f"), &content).unwrap();
    let mut old = fs::File::open(m.path("f")).unwrap();
    let edit = OpenOptions::new()
        .read(true)
        .write(true)
        .open(m.path("f"))
        .unwrap();
    edit.write_all_at(b"CHANGED", 1_500_000).unwrap();
    let mut expected = content.clone();
    expected[1_500_000..1_500_007].copy_from_slice(b"CHANGED");
    let mut back = vec![0; 100];
    edit.read_exact_at(&mut back, 1_499_950).unwrap();
    assert_eq!(back, expected[1_499_950..1_500_050]);
    assert!(
        m.fake.content("f").unwrap() == content,
        "not before it is closed"
    );
    drop(edit);
    assert!(m.fake.content("f").unwrap() == expected);
    assert_eq!(m.fake.shared(), 2_999_993, "only what changed is written");
    let mut read = Vec::new();
    old.read_to_end(&mut read).unwrap();
    assert!(read == content);
    m.settle();
}

#[test]
fn a_copy_takes_the_content_over() {
    let m = mounted!(Options {
        edit: true,
        ..Options::default()
    });
    let content: Vec<u8> = (0..3_000_000_u32).map(|at| (at % 251) as u8).collect();
    fs::write(m.path("f"), &content).unwrap();
    m.run("bash", "cp f copy; cp f longer; echo more >> longer");
    m.settle();
    assert!(m.fake.content("copy").unwrap() == content);
    assert_eq!(m.fake.content("longer").unwrap()[3_000_000..], *b"more\n");
    assert_eq!(m.fake.shared(), 9_000_000);
    m.python(
        "a = os.open('f', os.O_RDONLY); b = os.open('part', os.O_WRONLY | os.O_CREAT)
assert os.copy_file_range(a, b, 100, 0, 0) == 100
assert os.copy_file_range(a, b, 5000, 100, 100) == 5000
assert os.copy_file_range(a, b, 100, 0, 5100) == 100 # elsewhere: the kernel reads and writes
os.close(b)",
    );
    m.settle();
    let part = m.fake.content("part").unwrap();
    assert!(part == [&content[..5100], &content[..100]].concat());
}

#[test]
fn a_copy_of_a_part_ends_where_it_ends() {
    let m = mounted!(Options {
        edit: true,
        ..Options::default()
    });
    let content: Vec<u8> = (0..3_000_000_u32).map(|at| (at % 251) as u8 | 1).collect();
    fs::write(m.path("f"), &content).unwrap();
    m.python(
        "a = os.open('f', os.O_RDONLY); b = os.open('part', os.O_RDWR | os.O_CREAT)
assert os.copy_file_range(a, b, 2000000, 0, 0) == 2000000
assert os.lseek(b, 0, os.SEEK_HOLE) == 2000000
os.pwrite(b, b'end', 2500000); assert os.pread(b, 3, 2400000) == bytes(3); os.close(b)",
    );
    m.settle();
    let part = m.fake.content("part").unwrap();
    assert!(part[..2_000_000] == content[..2_000_000]);
    assert!(part[2_000_000..2_500_000].iter().all(|byte| *byte == 0));
    assert_eq!(part[2_500_000..], *b"end");
}

#[test]
fn an_open_without_a_change_makes_no_version() {
    let m = mounted!(Options {
        edit: true,
        ..Options::default()
    });
    fs::write(m.path("f"), "content").unwrap();
    let links = m.fake.links();
    let inode = fs::metadata(m.path("f")).unwrap().ino();
    m.python(
        "import fcntl
with open('f', 'r+') as f: fcntl.lockf(f, fcntl.LOCK_EX); assert f.read() == 'content'",
    );
    m.settle();
    assert_eq!(m.fake.links(), links);
    assert_eq!(fs::metadata(m.path("f")).unwrap().ino(), inode);
}

#[test]
fn of_two_clients_that_edit_one_file_the_second_is_told() {
    let m = mounted!(Options {
        edit: true,
        ..Options::default()
    });
    let other = m.second();
    fs::write(m.path("f"), "base ").unwrap();
    m.python(&format!(
        "import errno
a = os.open('f', os.O_WRONLY | os.O_APPEND); b = os.open('{other}', os.O_WRONLY | os.O_APPEND)
os.write(a, b'here'); os.write(b, b'there'); os.close(a)
try: os.close(b); assert False, 'a version was lost without a word'
except OSError as e: assert e.errno == errno.ESTALE, e",
        other = other.path("f").display()
    ));
    m.settle();
    other.settle();
    assert_eq!(m.text("f").unwrap(), "base here");
}

#[test]
fn truncating_by_name_and_by_descriptor() {
    let m = mounted!(Options {
        edit: true,
        ..Options::default()
    });
    m.python(
        "open('f', 'w').write('0123456789'); os.truncate('f', 4); assert open('f').read() == '0123'
os.truncate('f', 6); assert open('f', 'rb').read() == b'0123\\0\\0'
with open('f', 'r+') as f: f.truncate(2); f.seek(0, 2); f.write('x')
assert open('f').read() == '01x'",
    );
    m.settle();
    assert_eq!(m.text("f").unwrap(), "01x");
}

#[test]
fn a_sync_makes_the_changes_durable() {
    let m = mounted!(Options {
        edit: true,
        ..Options::default()
    });
    let mut log = OpenOptions::new()
        .append(true)
        .create(true)
        .open(m.path("f"))
        .unwrap();
    for line in 0..5 {
        writeln!(log, "{line}").unwrap();
        log.sync_all().unwrap();
        assert_eq!(m.text("f").unwrap().lines().count(), line + 1);
    }
    drop(log);
    m.settle();
}

#[test]
fn databases_and_repositories() {
    let m = mounted!(Options {
        edit: true,
        ..Options::default()
    });
    m.run(
        "bash",
        "sqlite3 db 'create table t(x); insert into t values (1),(2)' && sqlite3 db 'insert into t values (3)' && \
         test \"$(sqlite3 db 'select sum(x) from t; pragma integrity_check')\" = \"$(printf '6\\nok')\"",
    );
    m.run(
        "bash",
        "git init -q r && cd r && git config user.email a@b && git config user.name n && \
         for i in 1 2 3; do echo $i >> f && git add f && git commit -qm c$i; done && \
         test $(git reflog | wc -l) = 3 && git gc -q && git fsck --strict && test -z \"$(git status --porcelain)\"",
    );
    m.settle();
}

/// Each line opens the file anew, while others publish their versions.
#[test]
fn processes_that_append_in_parallel_lose_no_line() {
    let m = mounted!(Options {
        edit: true,
        ..Options::default()
    });
    for begin in ["true", "touch log", "echo > log"] {
        m.run(
            "bash",
            &format!(
                "rm -f log; {begin}; for i in 1 2 3 4 5 6; do \
                 (for j in {{1..60}}; do echo $i-$j >> log || exit 1; done) & jobs=\"$jobs $!\"; done; \
                 for job in $jobs; do wait $job || exit 1; done"
            ),
        );
        let text = m.text("log").unwrap();
        assert_eq!(text.split_whitespace().count(), 360, "{begin}");
    }
    m.settle();
}

#[test]
fn new_content_keeps_the_attributes_that_another_client_has_set() {
    let m = mounted!(Options {
        edit: true,
        ..Options::default()
    });
    let other = m.second();
    let there = other.path("f").display().to_string();
    for (prepare, operator) in [
        ("touch f", ">>"),
        ("echo old > f", ">>"),
        ("echo old > f", ">"),
    ] {
        m.run(
            "bash",
            &format!(
                "set -e; rm -f f; {prepare}; exec 3{operator}f; echo new >&3; chgrp 7 f
                chmod 600 {there}; chown 5:5 {there}; setfattr -n user.by -v other {there}
                exec 3>&-"
            ),
        );
        m.settle();
        let found = m.fake.attributes("f").unwrap();
        let case = format!("{prepare}, {operator}");
        assert_eq!((found.mode, found.uid, found.gid), (0o600, 5, 7), "{case}");
        assert_eq!(
            m.run("bash", "getfattr --only-values -n user.by f"),
            "other"
        );
    }
}

#[test]
fn an_editor_keeps_the_inode_number_unless_it_also_reads_the_old_version() {
    let m = mounted!(Options {
        edit: true,
        ..Options::default()
    });
    m.python(
        "for name, reads in [('a', False), ('b', True)]:
    open(name, 'w').write('old')
    before = os.stat(name).st_ino
    reader = reads and open(name)
    fd = os.open(name, os.O_RDWR)
    opened = os.fstat(fd).st_ino
    os.write(fd, b'new')
    assert os.stat(name).st_ino == opened and (opened != before) == reads, name",
    );
}
