//! A client in a container with process numbers of its own: the kernel tells it that "process 0"
//! uses the mount.

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_harness::{ClusterOptions, TestCluster, until};

const BOUND: Duration = Duration::from_secs(60);

/// `eggsfuse` in namespaces of its own. They end with it.
struct ContainedMount {
    unshare: Child,
    inside: PathBuf,
}

impl ContainedMount {
    fn start(cluster: &TestCluster) -> Result<Self> {
        let point = cluster.scratch()?;
        let client = cluster.program("eggsfuse");
        let mut unshare = Command::new("unshare");
        unshare
            .args(["--pid", "--fork", "--kill-child", "--mount-proc"])
            .arg(client.get_program())
            .arg(format!("--registry={}", cluster.registry()))
            .arg(format!(
                "--secret-file={}",
                cluster.dir().join("secret/client").display()
            ))
            .arg("--mount")
            .arg(&point);
        let unshare = unshare.spawn().context("start a contained mount")?;
        let mut this = Self {
            unshare,
            inside: PathBuf::new(),
        };
        let children = format!("/proc/{0}/task/{0}/children", this.unshare.id());
        until("the contained mount is there", BOUND, || {
            let child = fs::read_to_string(&children).unwrap_or_default();
            this.inside = PathBuf::from(format!("/proc/{}/root{}", child.trim(), point.display()));
            fs::read_dir(&this.inside).is_ok_and(|entries| entries.count() > 0)
        })?;
        Ok(this)
    }

    fn shell(&self, line: &str) -> Result<Child> {
        let mut shell = Command::new("bash");
        shell
            .args(["-c", line])
            .current_dir(&self.inside)
            .stdin(Stdio::piped());
        shell.spawn().context("start a shell")
    }
}

impl Drop for ContainedMount {
    fn drop(&mut self) {
        let _ = self.unshare.kill();
        let _ = self.unshare.wait();
    }
}

/// Such a mount cannot recognize a kill, so it may show a file that another mount would set aside.
#[test]
fn killed_writers_lose_no_content() -> Result<()> {
    if !rustix::process::getuid().is_root() {
        eprintln!("skipped: namespaces need root");
        return Ok(());
    }
    let cluster = TestCluster::start(ClusterOptions::small())?;
    fs::write(
        cluster.mount().join("first"),
        "so that the root is not empty",
    )?;
    let mount = ContainedMount::start(&cluster)?;
    let seen = |name: &str| fs::read_to_string(cluster.mount().join(name)).ok();
    let inside = |name: &str| fs::read_to_string(mount.inside.join(name)).ok();

    for round in 0..10 {
        let (half, log) = (format!("half-{round}"), format!("log-{round}"));
        let line = format!("exec 3> {half}; echo half >&3; exec > {log}; echo told; read never");
        let mut writer = mount.shell(&line)?;
        until("both files were written", BOUND, || {
            inside(&half).is_some_and(|text| text == "half\n")
                && inside(&log).is_some_and(|text| text == "told\n")
        })?;
        let early = seen(&half).or(seen(&log));
        ensure!(early.is_none(), "visible before it is closed: {early:?}");
        writer.kill()?;
        writer.wait()?;
        until("the log is published", BOUND, || {
            seen(&log).is_some_and(|text| text == "told\n")
        })?;
        until("the other file is shown or can be restored", BOUND, || {
            seen(&half).is_some() || cluster.operate(&format!("undelete /{half}")).is_ok()
        })?;
        assert_eq!(seen(&half).as_deref(), Some("half\n"));
    }
    Ok(())
}

/// The mount learns of the last close when the program has already gone on. Other clients wait for
/// the file.
#[test]
fn other_clients_see_a_file_when_its_writer_has_ended() -> Result<()> {
    if !rustix::process::getuid().is_root() {
        eprintln!("skipped: namespaces need root");
        return Ok(());
    }
    let cluster = TestCluster::start(ClusterOptions::small())?;
    fs::write(
        cluster.mount().join("first"),
        "so that the root is not empty",
    )?;
    let mount = ContainedMount::start(&cluster)?;
    for round in 0..50 {
        let name = format!("file-{round}");
        let path = cluster.mount().join(&name);
        // Frequent questions give the other client a lease of the directory.
        for _ in 0..5 {
            ensure!(!path.exists(), "{name} exists already");
        }
        let mut writer = mount.shell(&format!("(echo one; /bin/echo two) > {name}"))?;
        ensure!(writer.wait()?.success(), "the shell failed");
        let seen = fs::read_to_string(&path).with_context(|| format!("read {name}"))?;
        ensure!(seen == "one\ntwo\n", "{name} has {seen:?}");
    }
    Ok(())
}
