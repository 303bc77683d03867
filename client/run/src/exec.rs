//! `exec`: runs a command beside a cluster that lives only as long as the command.
//!
//! **Invariant:** the standard output belongs to the command, and the user's configuration stays
//! as it is.
//!
//! **Invariant:** the removal of a temporary directory never enters a mount.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use rustix::process::{Pid, Signal};
use tokio::process::{Child, Command};

use crate::args::{ExecArgs, StartArgs};
use crate::cluster::{ClusterPurpose, run_cluster};
use crate::layout::{ClusterLayout, RUN_DIR_VARIABLE};
use crate::running_cluster::RunningCluster;
use crate::signals::StopSignals;
use crate::{mounts, plan, preflight, process};

/// The exit code if `eggsrun` itself fails. It and the next two are those of `env` and `timeout`.
pub const OWN_FAILURE: u8 = 125;
const CANNOT_EXECUTE: u8 = 126;
const NOT_FOUND: u8 = 127;

/// How long the command may take to end after a signal, before it is killed.
const GRACE: Duration = Duration::from_secs(10);

/// Runs the cluster in `dir`, or in a temporary directory. Returns the exit code.
pub async fn run_with_cluster(dir: Option<&Path>, args: ExecArgs) -> Result<u8> {
    let signals = StopSignals::new()?;
    let start = StartArgs::from(args.cluster);
    let purpose = ClusterPurpose::Command(&args.command);
    if let Some(dir) = dir {
        return run_cluster(&ClusterLayout::resolve(dir)?, &start, purpose, signals).await;
    }
    let layout = ClusterLayout::new(create_temporary_dir()?);
    let ended = run_cluster(&layout, &start, purpose, signals).await;
    if let Err(error) = remove_temporary_dir(layout.dir()) {
        eprintln!("eggsrun: {} stays: {error:#}", layout.dir().display());
    }
    ended.map_err(|error| anyhow!("{error:#}. With --dir the logs are kept"))
}

/// Returns a canonical path, because the mount table has those.
fn create_temporary_dir() -> Result<PathBuf> {
    let parent = std::env::temp_dir();
    let created = parent.canonicalize().and_then(|parent| {
        let dir = tempfile::Builder::new()
            .prefix("eggsrun-")
            .tempdir_in(parent)?;
        Ok(dir.keep())
    });
    created.with_context(|| format!("create a directory in {}", parent.display()))
}

/// The command may have mounted other file systems there, whose files must stay.
fn remove_temporary_dir(dir: &Path) -> Result<()> {
    mounts::detach_all_in(dir)?;
    std::fs::remove_dir_all(dir).context("remove it")
}

/// Where the mount and the command's clients buffer writes. By default, these files would outlive
/// the cluster in `/var/tmp`.
pub fn spool_dir(layout: &ClusterLayout) -> PathBuf {
    std::env::var_os("EGGS_SPOOL_DIR").map_or_else(|| layout.dir().to_owned(), PathBuf::from)
}

/// Runs the command to its end, and returns its exit code. Dropping the future kills the command.
pub async fn run_command(
    layout: &ClusterLayout,
    cluster: &RunningCluster,
    words: &[OsString],
    signals: &mut StopSignals,
) -> Result<u8> {
    let (program, arguments) = words.split_first().context("the command is empty")?;
    let mut command = Command::new(program);
    command.args(arguments).kill_on_drop(true);
    describe_cluster(&mut command, layout, cluster)?;
    let mut child = match command.spawn() {
        Ok(child) => child,
        Err(error) => {
            eprintln!("eggsrun: cannot run {}: {error}", program.display());
            return Ok(match error.kind() {
                ErrorKind::NotFound => NOT_FOUND,
                _ => CANNOT_EXECUTE,
            });
        }
    };
    let status = wait_for_command(&mut child, signals).await?;
    Ok(match (status.code(), status.signal()) {
        (Some(code), _) => code as u8,
        (None, signal) => signal.map_or(OWN_FAILURE, code_of_signal),
    })
}

/// The exit code by which shells report that this signal has ended a program.
pub const fn code_of_signal(signal: i32) -> u8 {
    (128 + signal) as u8
}

/// Sets or removes each variable, so that the command cannot reach another cluster by mistake.
fn describe_cluster(
    command: &mut Command,
    layout: &ClusterLayout,
    cluster: &RunningCluster,
) -> Result<()> {
    command
        .env("EGGS_REGISTRY", plan::address_list(&cluster.registry))
        .env("EGGS_SECRET_FILE", layout.client_secret())
        .env("EGGS_CLUSTER_SECRET_FILE", layout.cluster_secret())
        .env("EGGS_DASHBOARD", format!("http://{}", cluster.http[0]))
        .env("EGGS_SPOOL_DIR", spool_dir(layout))
        .env(RUN_DIR_VARIABLE, layout.dir());
    match &cluster.mount {
        Some(mount) => command.env("EGGS_MOUNT", mount),
        None => command.env_remove("EGGS_MOUNT"),
    };
    if let Some(programs) = preflight::programs_outside_path() {
        let path = std::env::join_paths([programs].into_iter().chain(preflight::search_path()));
        command.env("PATH", path.context("add the programs to PATH")?);
    }
    Ok(())
}

/// Passes a signal on to the command. The cluster still serves while the command cleans up.
async fn wait_for_command(child: &mut Child, signals: &mut StopSignals) -> Result<ExitStatus> {
    let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    let pid = pid.context("the command has no pid")?;
    let signal = loop {
        tokio::select! {
            status = child.wait() => return status.context("wait for the command"),
            // The terminal has sent Ctrl-C to the command, too. An interactive one goes on.
            signal = signals.next() => if signal != Signal::INT || !is_in_foreground() {
                break signal;
            }
        }
    };
    process::send_signal(pid, signal)?;
    if tokio::time::timeout(GRACE, child.wait()).await.is_err() {
        eprintln!("eggsrun: the command did not exit after the signal: killing it");
        process::send_signal(pid, Signal::KILL)?;
    }
    child.wait().await.context("wait for the command")
}

/// Returns true if this process has a terminal, and is in its foreground process group.
fn is_in_foreground() -> bool {
    let stat = procfs::process::Process::myself().and_then(|it| it.stat());
    stat.is_ok_and(|stat| stat.tty_nr != 0 && stat.tpgid == stat.pgrp)
}
