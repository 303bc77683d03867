//! Files without a name: `O_TMPFILE`.

use eggs_fuse::Errno;

use crate::common::Fault;

const PRELUDE: &str = "import errno
fd = os.open('.', os.O_TMPFILE | os.O_RDWR, 0o640)
def link(name):
    try: os.link(str(fd), name, src_dir_fd=os.open('/proc/self/fd', os.O_RDONLY))
    except OSError as error: return errno.errorcode[error.errno]
";

#[test]
fn an_unnamed_file_is_invisible_and_leaves_nothing() {
    let m = mounted!();
    m.python(&format!(
        "{PRELUDE}os.write(fd, b'x' * 3_000_000)
assert os.pread(fd, 2, 2_999_999) == b'x'
assert os.fstat(fd).st_nlink == 0 and os.listdir() == []"
    ));
    m.settle();
    assert_eq!(m.fake.links(), 0);
}

#[test]
fn a_link_publishes_an_unnamed_file_under_a_free_name() {
    let m = mounted!();
    m.fake.put("taken", b"theirs");
    m.run("sh", "mkdir d");
    for name in ["near", "d/far"] {
        m.python(&format!(
            "{PRELUDE}os.write(fd, b'ours'); os.setxattr(fd, 'user.a', b'1')
assert link('taken') == 'EEXIST' and link('{name}') is None
assert os.fstat(fd).st_nlink == 1"
        ));
        assert_eq!(m.text(name).as_deref(), Some("ours"));
        assert_eq!(m.fake.attributes(name).unwrap().mode, 0o640);
        assert_eq!(m.fake.xattrs(name).len(), 1);
    }
    assert_eq!(m.text("taken").as_deref(), Some("theirs"));
    let killed = "os.write(fd, b'ours'); link('killed'); os.kill(os.getpid(), 9)";
    m.command("python3", &["-c", &format!("import os\n{PRELUDE}{killed}")]);
    m.settle();
    assert_eq!(m.text("killed").as_deref(), Some("ours"));
}

#[test]
fn a_link_that_cannot_store_the_file_leaves_no_name() {
    let m = mounted!();
    m.fake.set_fault(Fault {
        link: Some(Errno::NOSPC),
        ..Fault::default()
    });
    m.python(&format!(
        "{PRELUDE}os.write(fd, b'x' * 3_000_000)
assert link('f') == 'ENOSPC' and os.listdir() == []
os.mkdir('f')"
    ));
    m.settle();
    assert_eq!(m.fake.claims(), 0);
}

#[test]
fn a_reader_can_link_an_unnamed_file_that_its_writer_has_closed() {
    let m = mounted!();
    m.python(&format!(
        "{PRELUDE}os.write(fd, b'ours')
writer, fd = fd, os.open(f'/proc/self/fd/{{fd}}', os.O_RDONLY)
os.close(writer)
assert link('f') is None"
    ));
    m.settle();
    assert_eq!(m.text("f").as_deref(), Some("ours"));
}
