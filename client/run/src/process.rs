//! Finds and signals the processes of a cluster.
//!
//! **Invariant:** signals reach only processes of this cluster. Their command lines contain the
//! directory of the cluster, so a reused pid is safe.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process};

use crate::layout::ClusterLayout;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessCondition {
    Running,
    Paused,
    Dead,
}

impl ProcessCondition {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Paused => "paused",
            Self::Dead => "dead",
        }
    }
}

/// The pid of a process, if it is alive and belongs to the cluster.
pub fn live_pid(layout: &ClusterLayout, name: &str) -> Option<Pid> {
    let text = fs::read_to_string(layout.pid_file(name)).ok()?;
    let pid = Pid::from_raw(text.trim().parse().ok()?)?;
    let ours = belongs_to(pid, layout.dir()) && condition_of(pid) != ProcessCondition::Dead;
    ours.then_some(pid)
}

fn belongs_to(pid: Pid, dir: &Path) -> bool {
    let Ok(command_line) = fs::read(format!("/proc/{}/cmdline", pid.as_raw_nonzero())) else {
        return false;
    };
    let dir = dir.as_os_str().as_encoded_bytes();
    command_line.split(|byte| *byte == 0).any(|arg| {
        let value = arg
            .iter()
            .position(|b| *b == b'=')
            .map_or(arg, |at| &arg[at + 1..]);
        value
            .strip_prefix(dir)
            .is_some_and(|rest| rest.is_empty() || rest[0] == b'/')
    })
}

pub fn condition_of(pid: Pid) -> ProcessCondition {
    let stat = procfs::process::Process::new(pid.as_raw_nonzero().get()).and_then(|it| it.stat());
    match stat.ok().map(|it| it.state) {
        None | Some('Z' | 'X') => ProcessCondition::Dead,
        Some('T' | 't') => ProcessCondition::Paused,
        Some(_) => ProcessCondition::Running,
    }
}

/// Sends a signal. A process that has ended is no error.
pub fn send_signal(pid: Pid, signal: Signal) -> Result<()> {
    match kill_process(pid, signal) {
        Err(rustix::io::Errno::SRCH) | Ok(()) => Ok(()),
        Err(error) => {
            Err(error).with_context(|| format!("send a signal to pid {}", pid.as_raw_nonzero()))
        }
    }
}

/// Asks a process to exit. A paused process handles SIGTERM only after SIGCONT.
pub fn request_exit(pid: Pid) -> Result<()> {
    send_signal(pid, Signal::TERM)?;
    send_signal(pid, Signal::CONT)
}

/// Polls a condition. Returns false if it does not hold within `timeout`.
pub async fn poll_until(timeout: Duration, mut holds: impl FnMut() -> bool) -> bool {
    let polling = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(timeout, polling).await.is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_processes_are_found() {
        let home = tempfile::tempdir().unwrap();
        let layout = ClusterLayout::new(home.path().to_path_buf());
        fs::create_dir_all(layout.run_dir()).unwrap();
        let mut ours = std::process::Command::new("sleep")
            .arg("60")
            .spawn()
            .unwrap();
        fs::write(layout.pid_file("shard0"), ours.id().to_string()).unwrap();
        assert_eq!(
            live_pid(&layout, "shard0"),
            None,
            "its command line does not name the directory"
        );
        assert_eq!(
            condition_of(Pid::from_child(&ours)),
            ProcessCondition::Running
        );
        ours.kill().unwrap();
        ours.wait().unwrap();
        fs::write(layout.pid_file("shard0"), "not a number").unwrap();
        assert_eq!(live_pid(&layout, "shard0"), None);
        assert_eq!(live_pid(&layout, "missing"), None);
    }
}
