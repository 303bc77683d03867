//! Ends processes of an earlier start whose supervisor died.

use std::fs::{self, DirEntry};
use std::io;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal};

use crate::files;
use crate::layout::ClusterLayout;
use crate::process::{self, ProcessCondition};

/// Names of all processes with a pid file.
pub fn process_names(layout: &ClusterLayout) -> Result<Vec<String>> {
    let files = list_run_files(layout)?;
    let names = files.iter().filter_map(|file| file.strip_suffix(".pid"));
    Ok(names.map(str::to_owned).collect())
}

fn list_run_files(layout: &ClusterLayout) -> Result<Vec<String>> {
    let name = |entry: io::Result<DirEntry>| Ok(entry?.file_name().to_string_lossy().into_owned());
    let names = fs::read_dir(layout.run_dir()).and_then(|entries| entries.map(name).collect());
    names.with_context(|| format!("list {}", layout.run_dir().display()))
}

/// Ends all orphans, and removes their requests.
pub async fn stop_all(layout: &ClusterLayout) -> Result<()> {
    let names = process_names(layout)?;
    let pids: Vec<Pid> = names
        .iter()
        .filter_map(|name| process::live_pid(layout, name))
        .collect();
    for pid in &pids {
        process::request_exit(*pid)?;
    }
    if !wait_for(&pids, Duration::from_secs(15)).await {
        for pid in &pids {
            process::send_signal(*pid, Signal::KILL)?;
        }
        wait_for(&pids, Duration::from_secs(15)).await;
    }
    for file in list_run_files(layout)? {
        if let Some((_, "pid" | "down" | "start")) = file.rsplit_once('.') {
            files::remove_if_exists(&layout.run_dir().join(file))?;
        }
    }
    Ok(())
}

/// Waits until all processes have ended. Returns false after `timeout`.
pub async fn wait_for(pids: &[Pid], timeout: Duration) -> bool {
    let is_dead = |pid: &Pid| process::condition_of(*pid) == ProcessCondition::Dead;
    process::poll_until(timeout, || pids.iter().all(is_dead)).await
}
