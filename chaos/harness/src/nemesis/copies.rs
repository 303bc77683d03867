//! Clones processes, and swaps, resets and unmounts disks. Each fault has to be noticed.
//!
//! **Invariant:** the next fault begins only after the collector has reviewed the disks. So losses
//! do not add up.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::context::NemesisContext;
use crate::programs::run as run_program;
use crate::{Random, TestCluster, eventually};

const BOUND: Duration = Duration::from_secs(120);
const DISKS: [&str; 2] = ["hdd0", "flash0"];

type CopyFault = fn(&TestCluster, [&str; 2]) -> Result<()>;

pub(super) async fn run(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let mut hosts = context.cluster.domains()?;
    let [mut one, other] = [(); 2].map(|()| hosts.remove(random.below(hosts.len())));
    let (what, inject): (String, CopyFault) = match random.below(4) {
        0 => {
            one = context.any_process(random)?.unwrap_or(one);
            (format!("{one} is cloned"), clone)
        }
        1 => (format!("{one} and {other} swap their disks"), swap),
        2 => (format!("the disks of {one} are reset"), reset),
        _ => (format!("a disk of {one} is unmounted"), unmount),
    };
    let fault = context.recorder.fault(&what);
    let cluster = context.cluster.clone();
    let injected = tokio::task::spawn_blocking(move || inject(&cluster, [&one, &other]));
    injected
        .await
        .context("wait for a fault")?
        .with_context(|| what.clone())?;
    context.recorder.healed(fault, &what);
    Ok(())
}

/// Starts a copy of a running process, with its command line and other ports.
fn clone(cluster: &TestCluster, [name, _]: [&str; 2]) -> Result<()> {
    let pid = cluster.pid(name)?.as_raw_nonzero();
    let line = fs::read_to_string(format!("/proc/{pid}/cmdline")).context("read a command line")?;
    let (dir, copy) = (cluster.data(name), copy(cluster, name)?);
    let (from, to) = (dir.display().to_string(), copy.display().to_string());
    let mut words = line
        .split_terminator('\0')
        .map(|word| match word.split_once('=') {
            Some((option @ ("--listen" | "--http"), _)) => format!("{option}=127.0.0.1:0"),
            Some(_) | None => word.replace(&from, &to),
        });
    let program = words.next().context("an empty command line")?;
    let ended = run_program(Command::new(program).args(words), BOUND)?;
    ensure!(ended.stderr.contains("is a copy"), "{ended:?}");
    fs::remove_dir_all(copy).context("remove the copy")
}

fn swap(cluster: &TestCluster, names: [&str; 2]) -> Result<()> {
    let [one, other] = names.map(|name| cluster.data(name));
    let cart = cluster.scratch()?.join("cart");
    cluster.operate("gc pause repair")?;
    while_down(cluster, &names, || {
        for disk in DISKS {
            let (one, other) = (one.join(disk), other.join(disk));
            for (from, to) in [(&one, &cart), (&other, &one), (&cart, &other)] {
                rename(from, to)?;
            }
        }
        Ok(())
    })?;
    wait_for_review(cluster, "DISK_MOVED")
}

fn reset(cluster: &TestCluster, [name, _]: [&str; 2]) -> Result<()> {
    let snapshot = while_down(cluster, &[name], || copy(cluster, name))?;
    cluster.operate("gc pause repair")?;
    std::thread::sleep(Duration::from_secs(3)); // clients write blocks that the snapshot lacks
    while_down(cluster, &[name], || {
        fs::remove_dir_all(cluster.data(name)).context("remove the disks")?;
        rename(&snapshot, &cluster.data(name))
    })?;
    wait_for_review(cluster, "DISK_ROLLED_BACK")
}

fn unmount(cluster: &TestCluster, [name, _]: [&str; 2]) -> Result<()> {
    let place = cluster.data(name).join("flash0");
    let away = cluster.scratch()?.join("unmounted");
    rename(&place, &away)?;
    fs::create_dir(&place).context("make a mount point")?;
    wait_for_status(cluster, |status| status.contains("DISK_MISSING"))?;
    fs::remove_dir(&place).context("the bare mount point has to stay empty")?;
    rename(&away, &place)?;
    wait_for_status(cluster, |status| !status.contains("DISK_MISSING"))
}

fn copy(cluster: &TestCluster, name: &str) -> Result<PathBuf> {
    let copy = cluster.scratch()?.join(format!("copy-of-{name}"));
    let mut command = Command::new("cp");
    // It fails if a running process removes files meanwhile. A clone may be as torn.
    run_program(command.arg("-a").arg(cluster.data(name)).arg(&copy), BOUND)?;
    Ok(copy)
}

fn rename(from: &Path, to: &Path) -> Result<()> {
    fs::rename(from, to).with_context(|| format!("move {}", from.display()))
}

fn while_down<T>(
    cluster: &TestCluster,
    names: &[&str],
    work: impl FnOnce() -> Result<T>,
) -> Result<T> {
    let each = |verb| {
        let mut names = names.iter();
        names.try_for_each(|name| cluster.eggsrun(&[verb, name])?.ok().map(drop))
    };
    each("kill")?;
    let result = work()?;
    each("start").map(|()| result)
}

/// Waits for the finding, which lasts while repair is paused, and then for its end.
fn wait_for_review(cluster: &TestCluster, code: &str) -> Result<()> {
    wait_for_status(cluster, |status| status.contains(code))?;
    cluster.operate("gc resume repair")?;
    wait_for_status(cluster, |status| !status.contains(code))
}

fn wait_for_status(cluster: &TestCluster, is_awaited: impl Fn(&str) -> bool) -> Result<()> {
    eventually(BOUND, || {
        let status = cluster.cli(&["status"])?.stdout;
        ensure!(!status.is_empty() && is_awaited(&status), "{status}");
        Ok(())
    })
}
