//! What a newcomer does: the command line, the mount with real programs, the dashboard, stop and
//! start.

use std::fs;
use std::io::Write;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use eggs_harness::{ClusterOptions, SeededContent, TestCluster, get, get_json};
use serde_json::Value;

use crate::quotas;

fn json(text: &str) -> Result<Value> {
    serde_json::from_str(text).with_context(|| format!("parse {text:?}"))
}

#[test]
fn tour_passes_from_first_start_to_restart() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    cluster.wait_healthy()?;
    command_line(&cluster)?;
    trees(&cluster)?;
    careful_copies(&cluster)?;
    shells(&cluster)?;
    names_and_attributes(&cluster)?;
    open_files(&cluster)?;
    programs(&cluster)?;
    quotas::a_full_directory(&cluster)?;
    many_entries(&cluster)?;
    dashboard(&cluster)?;
    let before = listing(&cluster)?;
    let handle = file_handle(&cluster, "")?;
    cluster.eggsrun(&["stop"])?.ok()?;
    assert!(cluster.process_names()?.is_empty(), "processes are left");
    cluster.start_again()?;
    assert_eq!(
        listing(&cluster)?,
        before,
        "the tree is another one after a restart"
    );
    if rustix::process::getuid().is_root() {
        assert_eq!(file_handle(&cluster, &handle)?, "blah\n");
    }
    Ok(())
}

/// Makes the handle of a file as an NFS server does, or reads the file by that handle.
fn file_handle(cluster: &TestCluster, handle: &str) -> Result<String> {
    let script = "
import ctypes as c, os, sys
libc, handle = c.CDLL(None), c.create_string_buffer(bytes([128]), 136)
if sys.argv[1:]:
    file = libc.open_by_handle_at(os.open('.', 0), bytes.fromhex(sys.argv[1]), 0)
    print(os.read(file, 99).decode(), end='')
else:
    assert libc.name_to_handle_at(os.open('.', 0), b'sh/bash-0', handle, c.byref(c.c_int()), 0) == 0
    print(handle.raw.hex())";
    cluster
        .shell("bash", &format!("python3 -c \"{script}\" {handle}"))?
        .ok()
}

/// Copies give no rights that the source lacks, and follow changes of kinds.
fn careful_copies(cluster: &TestCluster) -> Result<()> {
    let script = "set -ex; PATH=$0:$PATH; mount=$1; mode() { test $(stat -c %a $1) = $2; }
        mkdir -m 700 own own/dir; echo a > own/file; echo b > own/program
        if chown 1000:1000 own/program && test $(id -u) = 0; then chmod 6755 own/program; else chmod 755 own/program; fi
        eggscli put -r own /own; eggscli put own/program /program; mode $mount/program 755
        eggscli get -r /own back; mode back 700
        eggscli cp -r /own /own2; chmod 600 $mount/own/file; eggscli cp -r /own /own2; mode $mount/own2/file 600
        for name in file dir; do rm -r $mount/own/$name; ln -s program $mount/own/$name; done
        eggscli get -r --delete /own back; diff -r --no-dereference $mount/own back
        eggscli get -r /own/program single; cmp single own/program; mode single 755";
    let mut bash = cluster.program("/bin/bash");
    bash.args(["-c", script])
        .args([eggs_harness::program_dir()?, cluster.mount()]);
    let said = bash.current_dir(cluster.scratch()?).output()?;
    assert!(
        said.status.success(),
        "{}",
        String::from_utf8_lossy(&said.stderr)
    );
    Ok(())
}

fn listing(cluster: &TestCluster) -> Result<String> {
    let line = "find . -path ./many -prune -o -type f -print0 | sort -z | xargs -0 sha256sum";
    cluster.shell("bash", line)?.ok()
}

fn command_line(cluster: &TestCluster) -> Result<()> {
    let scratch = cluster.scratch()?;
    let content = SeededContent {
        seed: 5,
        bytes: 25_000_000,
    };
    let local = scratch.join("local");
    fs::write(&local, content.make())?;
    let local = local.display().to_string();
    cluster.cli(&["mkdir", "-p", "/cli/deep/er"])?.ok()?;
    cluster.cli(&["put", &local, "/cli/big"])?.ok()?;
    cluster.cli(&["copy_into", "/cli/big2", &local])?.ok()?;
    cluster.cli(&["write", "/cli/small", "some text"])?.ok()?;
    cluster
        .cli(&["echo_into", "/cli/small2", "some text"])?
        .ok()?;
    assert_eq!(cluster.cli(&["cat", "/cli/small"])?.ok()?, "some text");
    assert_eq!(
        fs::read_to_string(cluster.mount().join("cli/small2"))?,
        "some text"
    );
    content
        .check(&fs::read(cluster.mount().join("cli/big"))?)
        .map_err(anyhow::Error::msg)?;
    let copy = scratch.join("copy");
    cluster
        .cli(&["get", "/cli/big2", &copy.display().to_string()])?
        .ok()?;
    content
        .check(&fs::read(&copy)?)
        .map_err(anyhow::Error::msg)?;
    let stat = json(&cluster.cli(&["stat", "/cli/big", "--json"])?.ok()?)?;
    assert_eq!(stat["size"], 25_000_000, "{stat}");
    cluster
        .cli(&["mv", "/cli/small", "/cli/deep/small"])?
        .ok()?;
    assert_eq!(cluster.cli(&["cat", "/cli/deep/small"])?.ok()?, "some text");
    for verb in [
        &["ls", "/cli"][..],
        &["ls", "-l", "/cli"],
        &["transient-files"],
        &["transient_files"],
    ] {
        cluster.cli(verb)?.ok()?;
        json(&cluster.cli(&[verb, &["--json"]].concat())?.ok()?)?;
    }
    json(&cluster.cli(&["status", "--json"])?.ok()?)?;
    assert_eq!(
        cluster.cli(&["cat", "/cli/nothing"])?.status.code(),
        Some(1)
    );
    assert_eq!(cluster.cli(&["no-such-verb"])?.status.code(), Some(2));
    let unreachable = cluster.cli(&["--registry", "127.0.0.1:1", "ls", "/"])?;
    assert!(
        matches!(unreachable.status.code(), Some(1 | 5)),
        "{unreachable:?}"
    );
    cluster.cli(&["rm", "-r", "/cli/deep"])?.ok()?;
    assert_eq!(
        cluster.cli(&["cat", "/cli/deep/small"])?.status.code(),
        Some(1)
    );
    Ok(())
}

fn shells(cluster: &TestCluster) -> Result<()> {
    fs::create_dir(cluster.mount().join("sh"))?;
    for shell in ["bash", "dash"] {
        let cases = [
            ("echo blah > F", "blah\n"),
            ("true && echo b >> F", "b\n"),
            ("(echo a; sleep 0.2; echo b) > F", "a\nb\n"),
            ("{ echo a; cat /dev/null; echo b; } > F", "a\nb\n"),
            ("echo a | cat > F", "a\n"),
            ("exec 3>F; echo x >&3; echo y >&3; exec 3>&-", "x\ny\n"),
            ("echo old > F; echo new > F", "new\n"),
            ("echo one > F; echo two >> F", "one\ntwo\n"),
            (": > F", ""),
            ("touch F; echo later >> F", "later\n"),
            (
                "python3 -c \"f = open('F', 'w'); f.write('unclosed')\"",
                "unclosed",
            ),
            (
                "python3 -c \"import os; fd = os.open('F', 65); os.write(fd, b'raw'); os._exit(0)\"",
                "raw",
            ),
            ("printf 12345 > G; printf abc > F; mv F G; mv G F", "abc"),
        ];
        for (number, (line, expected)) in cases.into_iter().enumerate() {
            let file = format!("sh/{shell}-{number}");
            let line = line.replace('F', &file).replace('G', &format!("{file}-g"));
            cluster
                .shell(shell, &line)?
                .ok()
                .with_context(|| format!("{shell}: {line}"))?;
            let through_cli = cluster.cli(&["cat", &format!("/{file}")])?.ok();
            assert_eq!(
                through_cli.with_context(|| format!("{shell}: {line}"))?,
                expected,
                "{shell}: {line}"
            );
            assert_eq!(
                fs::read_to_string(cluster.mount().join(&file))?,
                expected,
                "{shell}: {line}"
            );
        }
    }
    for line in [
        "truncate -s 2 sh/bash-0",
        "python3 -c \"open('sh/bash-0', 'r+b', 0).write(b'x')\"",
    ] {
        let refused = cluster.shell("bash", line)?;
        assert!(!refused.status.success(), "{line}");
        assert!(
            refused.stderr.contains("Read-only file system"),
            "{line}: {}",
            refused.stderr
        );
    }
    assert_eq!(
        fs::read_to_string(cluster.mount().join("sh/bash-0"))?,
        "blah\n"
    );
    Ok(())
}

fn names_and_attributes(cluster: &TestCluster) -> Result<()> {
    let root = cluster.mount().join("names");
    fs::create_dir(&root)?;
    for dir in ["a", "b", "a/sub"] {
        fs::create_dir(root.join(dir))?;
    }
    fs::write(root.join("a/file"), "content")?;
    symlink("a/file", root.join("link"))?;
    assert_eq!(fs::read_to_string(root.join("link"))?, "content");
    fs::rename(root.join("a/file"), root.join("a/other"))?;
    fs::rename(root.join("a/other"), root.join("b/file"))?;
    fs::rename(root.join("a/sub"), root.join("b/sub"))?;
    assert!(root.join("b/sub").is_dir() && !root.join("a/sub").exists());
    let into_itself =
        fs::rename(root.join("b"), root.join("b/sub/b")).map_err(|e| e.raw_os_error());
    assert_eq!(into_itself, Err(Some(libc::EINVAL)));
    let full = fs::remove_dir(root.join("b")).map_err(|e| e.raw_os_error());
    assert_eq!(full, Err(Some(libc::ENOTEMPTY)));
    fs::remove_dir(root.join("a"))?;
    let file = root.join("b/file");
    fs::set_permissions(&file, fs::Permissions::from_mode(0o640))?;
    let owner = if rustix::process::getuid().is_root() {
        (123, 456)
    } else {
        eprintln!("skipped: giving a file away needs root");
        (root.metadata()?.uid(), root.metadata()?.gid())
    };
    std::os::unix::fs::chown(&file, Some(owner.0), Some(owner.1))?;
    let time = SystemTime::UNIX_EPOCH + Duration::new(1_234_567_890, 123_456_789);
    fs::File::open(&file)?.set_times(fs::FileTimes::new().set_modified(time).set_accessed(time))?;
    let metadata = fs::metadata(&file)?;
    assert_eq!(metadata.mode() & 0o7777, 0o640);
    assert_eq!(
        (metadata.uid(), metadata.gid(), metadata.size()),
        (owner.0, owner.1, 7)
    );
    assert_eq!(metadata.modified()?, time);
    assert!(metadata.ctime() > 1_234_567_890);
    assert_eq!(
        fs::create_dir(root.join("x".repeat(256))).map_err(|e| e.raw_os_error()),
        Err(Some(libc::ENAMETOOLONG))
    );
    let space = rustix::fs::statvfs(&root)?;
    assert!(space.f_blocks > 0 && space.f_bavail > 0 && space.f_bavail <= space.f_blocks);
    // Reading through a mapping.
    let mapped = cluster.shell(
        "bash",
        "python3 -c \"import mmap; f = open('names/b/file', 'rb'); m = mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ); print(m[:].decode())\"",
    )?;
    assert_eq!(mapped.ok()?, "content\n");
    Ok(())
}

/// Files get new names, and are changed in memory, while they are open.
fn open_files(cluster: &TestCluster) -> Result<()> {
    let root = cluster.mount().join("open");
    fs::create_dir_all(root.join("d"))?;
    let mut linked = fs::File::create(root.join("a"))?;
    let mut moved = fs::File::create(root.join("d/f"))?;
    for file in [&mut linked, &mut moved] {
        file.write_all(b"first half, ")?;
    }
    cluster.cli(&["mv", "/open/d", "/open/e"])?.ok()?;
    for path in ["/open/a", "/open/e/f"] {
        let early = cluster.cli(&["cat", path])?;
        assert_eq!(early.status.code(), Some(1), "{path}: {early:?}");
    }
    fs::hard_link(root.join("a"), root.join("b"))?;
    for mut file in [linked, moved] {
        file.write_all(b"second half")?;
    }
    for path in ["/open/a", "/open/b", "/open/e/f"] {
        let whole = cluster.cli(&["cat", path])?.ok()?;
        assert_eq!(whole, "first half, second half", "{path}");
    }
    let line = "import mmap; f = open('open/m', 'w+b'); f.truncate(3 << 20); m = mmap.mmap(f.fileno(), 0); \
                f.close(); m[1 << 20:(1 << 20) + 4] = b'here'; m.close()";
    let mapped = cluster.shell("bash", &format!("python3 -c \"{line}\""))?;
    if mapped.stderr.contains("No such device") {
        println!("skipped: shared mappings of files being written need Linux 6.6");
        return Ok(());
    }
    mapped.ok()?;
    let content = cluster.cli(&["cat", "/open/m"])?.ok()?;
    assert_eq!(
        (content.len(), content.find("here")),
        (3 << 20, Some(1 << 20))
    );
    Ok(())
}

fn programs(cluster: &TestCluster) -> Result<()> {
    let scratch = cluster.scratch()?.display().to_string();
    let make = format!(
        "set -e; mkdir -p {scratch}/src/d/e; cd {scratch}/src; \
         for i in 1 2 3 4 5 6 7 8; do head -c $((i * 40000)) /dev/urandom > d/f$i; done; \
         echo hi > d/e/hi; ln -s d/e/hi link; : > empty; chmod 600 d/f1; touch -d 2001-02-03 d/f2; \
         git init -q . ; git add -A; git -c user.name=n -c user.email=e commit -qm one; \
         git gc -q; echo more > more; git add -A; git -c user.name=n -c user.email=e commit -qm two"
    );
    cluster.shell("bash", &make)?.ok()?;
    for line in [
        format!("cp -a {scratch}/src cp && diff -r --no-dereference {scratch}/src cp"),
        format!("tar cf {scratch}/a.tar -C {scratch} src && mkdir tar && tar xf {scratch}/a.tar -C tar && diff -r --no-dereference {scratch}/src tar/src"),
        format!("rsync -a {scratch}/src/ rsync/ && test -z \"$(rsync -anic {scratch}/src/ rsync/)\""),
        format!("echo changed >> {scratch}/src/d/e/hi && rsync -a {scratch}/src/ rsync/ && diff -r --no-dereference {scratch}/src rsync"),
        format!("git clone -q {scratch}/src git && cd git && git fsck --strict && git log --oneline | wc -l"),
        format!("git clone -q --no-local {scratch}/src git2 && cd git2 && git fsck --strict && git status --short && test -z \"$(git status --short)\""),
        "cd git2 && echo new > new && git add new && git -c user.name=n -c user.email=e commit -qm three && git fsck --strict".into(),
        format!("tar cf - -C {scratch} src | cat > stream.tar && cmp stream.tar <(tar cf - -C {scratch} src)"),
        "cp cp/d/f8 copy && cmp copy cp/d/f8 && dd if=cp/d/f8 of=dd bs=777 status=none && cmp dd copy".into(),
        "rm -rf tar && test ! -e tar".into(),
    ] {
        cluster.shell("bash", &line)?.ok().with_context(|| line.clone())?;
    }
    let times = cluster
        .shell("bash", "stat -c '%a %Y' cp/d/f1 cp/d/f2")?
        .ok()?;
    assert!(times.starts_with("600 "), "{times}");
    Ok(())
}

fn many_entries(cluster: &TestCluster) -> Result<()> {
    const ENTRIES: usize = 3_000;
    let dir = cluster.mount().join("many");
    fs::create_dir(&dir)?;
    std::thread::scope(|scope| {
        for part in 0..4 {
            let dir = &dir;
            scope.spawn(move || {
                for n in (part..ENTRIES).step_by(4) {
                    fs::write(dir.join(format!("entry-{n}")), "").expect("create an entry");
                }
            });
        }
    });
    let mut names = Vec::new();
    for entry in fs::read_dir(&dir)? {
        names.push(entry?.file_name());
    }
    let listed = names.len();
    names.sort();
    names.dedup();
    assert_eq!(
        (listed, names.len()),
        (ENTRIES, ENTRIES),
        "entries are missing or repeated"
    );
    Ok(())
}

fn dashboard(cluster: &TestCluster) -> Result<()> {
    for path in [
        "/health/live",
        "/health/ready",
        "/health/cluster",
        "/metrics",
        "/",
    ] {
        let (code, body) = get(cluster.http(), path).with_context(|| path.to_string())?;
        assert_eq!(code, 200, "{path}");
        assert!(!body.is_empty(), "{path}");
    }
    let (_, health) = get_json(cluster.http(), "/health/cluster")?;
    assert!(health.is_object(), "{health}");
    let status = cluster.status()?;
    println!(
        "{}",
        serde_json::to_string(&status)?
            .chars()
            .take(300)
            .collect::<String>()
    );
    Ok(())
}

/// A tree goes into the cluster and comes back; the same commands again bring only what has
/// changed.
fn trees(cluster: &TestCluster) -> Result<()> {
    let scratch = cluster.scratch()?;
    let (there, back) = (scratch.join("tree"), scratch.join("tree-back"));
    fs::create_dir_all(there.join("one/two/empty"))?;
    for n in 0..300 {
        fs::write(there.join(format!("one/{n}")), format!("file {n}"))?;
    }
    fs::write(there.join("one/two/large"), vec![7; 3_000_000])?;
    std::os::unix::fs::symlink("../one/7", there.join("one/link"))?;
    let paths = (there.display().to_string(), back.display().to_string());
    let put = |expected: [u64; 3]| -> Result<()> {
        let said = cluster.cli(&["put", "-r", &paths.0, "/copied", "--json"])?;
        let said = json(&said.ok()?)?;
        let counts = ["files", "directories", "unchanged"].map(|key| said[key].as_u64());
        assert_eq!(counts, expected.map(Some), "{said}");
        Ok(())
    };
    put([302, 4, 0])?;
    put([0, 0, 302])?;
    fs::write(there.join("one/7"), "another text")?;
    put([1, 0, 301])?;
    cluster.cli(&["get", "-r", "/copied", &paths.1])?.ok()?;
    let difference = cluster.shell("bash", &format!("diff -r {} {}", paths.0, paths.1))?;
    assert_eq!(difference.ok()?, "");
    let synced = cluster.scratch()?.join("synced").display().to_string();
    cluster.cli(&["put", "-r", &paths.0, "/synced"])?.ok()?;
    cluster.cli(&["get", "-r", "/synced", &synced])?.ok()?;
    cluster
        .shell(
            "sh",
            &format!("diff -r --no-dereference {} {synced}", paths.1),
        )?
        .ok()?;
    cluster
        .shell("sh", &format!("cd {}; chmod go= one one/7", paths.0))?
        .ok()?;
    cluster.cli(&["put", "-r", &paths.0, "/synced"])?.ok()?;
    cluster.cli(&["get", "-r", "/synced", &synced])?.ok()?;
    let modes = cluster.shell("sh", &format!("cd {synced}; stat -c %a one one/7"))?;
    assert_eq!(modes.ok()?, "700\n600\n");
    cluster.cli(&["cp", "-r", "/copied", "/again"])?.ok()?;
    let line = format!("diff -r {} again", paths.0);
    assert_eq!(cluster.shell("bash", &line)?.ok()?, "");
    let large = cluster.cli(&["find", "/again", "--size-min", "1M", "--type", "f"])?;
    assert_eq!(large.ok()?.trim_end(), "/again/one/two/large");
    // Who filled the cluster does not decide where files of this machine go.
    fs::remove_dir_all(back.join("one/two"))?;
    std::os::unix::fs::symlink(&scratch, back.join("one/two"))?;
    let refused = cluster.cli(&["get", "-r", "/copied", &paths.1])?;
    assert_eq!(refused.status.code(), Some(3), "{refused:?}");
    assert!(!scratch.join("large").exists(), "written through a symlink");
    exact_copies(cluster, &there, &paths.0, &back, &paths.1)
}

/// `--delete` removes what the source lacks, also where a file has become a directory.
fn exact_copies(
    cluster: &TestCluster,
    there: &Path,
    local: &str,
    back: &Path,
    returned: &str,
) -> Result<()> {
    fs::remove_file(there.join("one/7"))?;
    fs::create_dir(there.join("one/7"))?;
    fs::write(there.join("one/7/deeper"), "text")?;
    fs::remove_dir_all(there.join("one/two"))?;
    fs::write(there.join("one/two"), "a file now")?;
    fs::write(back.join("one/stranger"), "text")?;
    for copy in [
        ["put", "-r", "--delete", local, "/copied"],
        ["get", "-r", "--delete", "/copied", returned],
    ] {
        cluster.cli(&copy)?.ok()?;
    }
    let difference = cluster.shell("bash", &format!("diff -r {local} {returned}"))?;
    assert_eq!(difference.ok()?, "");
    let tree = cluster.cli(&["ls", "--tree", "/copied/one/7"])?.ok()?;
    assert_eq!(
        tree,
        "/copied/one/7\n└── deeper  (4B)\n0 directories, 1 files, 4B\n"
    );
    Ok(())
}
