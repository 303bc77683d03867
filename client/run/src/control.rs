//! `kill`, `pause`, `resume` and `start` of one process, and `stop` of all.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Signal};

use crate::layout::ClusterLayout;
use crate::process::{self, ProcessCondition};
use crate::running_cluster::RunningCluster;
use crate::{files, lock, mounts, orphans};

/// Kills a process. It stays dead.
pub async fn kill_process(layout: &ClusterLayout, name: &str) -> Result<()> {
    let pid = find_pid(layout, name)?;
    fs::write(layout.down_marker(name), "").with_context(|| format!("mark {name} as down"))?;
    process::send_signal(pid, Signal::KILL)?;
    if !orphans::wait_for(&[pid], Duration::from_secs(30)).await {
        bail!("{name} (pid {pid}) did not exit within 30 s after SIGKILL");
    }
    Ok(())
}

/// Pauses a process with SIGSTOP.
pub async fn pause_process(layout: &ClusterLayout, name: &str) -> Result<()> {
    let pid = find_pid(layout, name)?;
    process::send_signal(pid, Signal::STOP)?;
    wait_until(name, || {
        process::condition_of(pid) == ProcessCondition::Paused
    })
    .await
}

/// Continues a paused process.
pub async fn resume_process(layout: &ClusterLayout, name: &str) -> Result<()> {
    let pid = find_pid(layout, name)?;
    process::send_signal(pid, Signal::CONT)?;
    wait_until(name, || {
        process::condition_of(pid) != ProcessCondition::Paused
    })
    .await
}

/// Asks the supervisor to start a process.
pub async fn start_process(layout: &ClusterLayout, name: &str) -> Result<()> {
    RunningCluster::read_supervised(layout)?;
    check_known(layout, name)?;
    if let Some(pid) = process::live_pid(layout, name) {
        if process::condition_of(pid) == ProcessCondition::Paused {
            bail!(
                "{name} is paused: 'eggsrun --dir {} resume {name}' resumes it",
                layout.dir().display()
            );
        }
        bail!("{name} is running already");
    }
    files::remove_if_exists(&layout.down_marker(name))?;
    let request = layout.run_dir().join(format!("{name}.start"));
    fs::write(&request, "").with_context(|| format!("ask for a start of {name}"))?;
    wait_until(name, || process::live_pid(layout, name).is_some()).await
}

pub async fn stop_cluster(layout: &ClusterLayout) -> Result<()> {
    let Some(supervisor) = lock::holder(layout)? else {
        if orphans::process_names(layout).is_ok_and(|names| !names.is_empty()) {
            orphans::stop_all(layout).await?;
            return clean_up(layout);
        }
        bail!("no cluster is running in {}", layout.dir().display());
    };
    process::send_signal(supervisor, Signal::TERM)?;
    let has_exited = || !matches!(lock::holder(layout), Ok(Some(_)));
    if !process::poll_until(Duration::from_secs(120), has_exited).await {
        bail!("eggsrun (pid {supervisor}) did not exit within 120 s: see its log");
    }
    lock::holder(layout).map(drop)
}

/// Removes files of the cluster outside its directory.
pub fn clean_up(layout: &ClusterLayout) -> Result<()> {
    if let Some(current) = RunningCluster::read(layout)? {
        if let Some(mount) = &current.mount {
            mounts::detach(mount);
        }
        if let Some(secret) = &current.published_secret {
            files::remove_if_exists(secret)?;
        }
    }
    files::remove_if_exists(&layout.mounted_marker())?;
    files::remove_if_exists(&layout.state_file())
}

fn check_known(layout: &ClusterLayout, name: &str) -> Result<()> {
    let names = RunningCluster::read(layout)?
        .map(|current| current.names)
        .unwrap_or_default();
    if !names.iter().any(|known| known == name) {
        bail!(
            "there is no process {name}: 'eggsrun --dir {} status' lists them",
            layout.dir().display()
        );
    }
    Ok(())
}

fn find_pid(layout: &ClusterLayout, name: &str) -> Result<Pid> {
    check_known(layout, name)?;
    process::live_pid(layout, name).with_context(|| format!("{name} is not running"))
}

async fn wait_until(name: &str, done: impl FnMut() -> bool) -> Result<()> {
    if !process::poll_until(Duration::from_secs(30), done).await {
        bail!("{name} did not change its state within 30 s: see its log");
    }
    Ok(())
}
