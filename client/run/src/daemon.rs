//! `--daemon`: starts a supervisor in its own session, and waits until the cluster serves.

use std::fs::{self, OpenOptions};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::layout::ClusterLayout;
use crate::{files, lock, preflight, progress};

/// Returns when the cluster is healthy and mounted. The supervisor keeps running.
pub async fn start(layout: &ClusterLayout) -> Result<()> {
    preflight::create_directories(layout)?;
    drop(lock::try_acquire(layout)?); // the supervisor takes it again
    let ready = layout.run_dir().join("ready");
    files::remove_if_exists(&ready)?;
    files::remove_if_exists(&layout.failure_file())?;
    files::remove_if_exists(&layout.progress_file())?;
    let log_path = layout.log_file("eggsrun");
    let log = OpenOptions::new()
        .create(true)
        .append(true)
        .open(&log_path)
        .with_context(|| format!("open {}", log_path.display()))?;
    let begin = log.metadata().context("look at the log")?.len();
    let mut child = Command::new(std::env::current_exe().context("find this program")?)
        .args(supervisor_arguments(layout))
        .stdin(Stdio::null())
        .stdout(log.try_clone().context("share the log")?)
        .stderr(log)
        .spawn()
        .context("start the supervisor")?;
    let mut line = progress::StatusLine::new();
    loop {
        if ready.exists() {
            drop(line);
            print!("{}", log_since(layout, begin));
            return Ok(());
        }
        if let Some(status) = child.try_wait().context("wait for the supervisor")? {
            drop(line);
            let reason = fs::read_to_string(layout.failure_file());
            let unexplained = format!(
                "the supervisor ended ({status}): see {}",
                log_path.display()
            );
            bail!("{}", reason.unwrap_or(unexplained));
        }
        if let Ok(text) = fs::read_to_string(layout.progress_file()) {
            line.set(&text);
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// The arguments for the supervisor: our own, with an absolute directory.
fn supervisor_arguments(layout: &ClusterLayout) -> Vec<String> {
    let mut out = vec![
        format!("--dir={}", layout.dir().display()),
        "--detached".into(),
    ];
    let mut given = std::env::args().skip(1);
    while let Some(arg) = given.next() {
        match arg.as_str() {
            "--daemon" => {}
            "--dir" => drop(given.next()),
            _ if arg.starts_with("--dir=") => {}
            _ => out.push(arg),
        }
    }
    out
}

fn log_since(layout: &ClusterLayout, begin: u64) -> String {
    let text = fs::read(layout.log_file("eggsrun")).unwrap_or_default();
    let from = usize::try_from(begin).unwrap_or(usize::MAX).min(text.len());
    String::from_utf8_lossy(&text[from..]).into_owned()
}
