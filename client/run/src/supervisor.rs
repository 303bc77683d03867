//! Starts processes, and restarts them when they die.
//!
//! Other programs control the supervisor with files in `DIR/run`: `NAME.down` keeps a process dead,
//! and `NAME.start` requests one start.

use std::fs::{self, OpenOptions};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use anyhow::{Context, Result};
use rustix::process::Pid;

use crate::backoff::RestartBackoff;
use crate::layout::{ClusterLayout, RUN_DIR_VARIABLE};
use crate::plan::{ProcessSpec, ServerProgram};
use crate::{files, process};

/// Whether to restart processes that die.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartPolicy {
    Restart,
    LeaveDead,
}

struct SupervisedProcess {
    spec: ProcessSpec,
    child: Option<Child>,
    backoff: RestartBackoff,
    ever_started: bool,
    /// Whether the process must end for good.
    leaves: bool,
}

fn new_slot(spec: ProcessSpec) -> SupervisedProcess {
    SupervisedProcess {
        spec,
        child: None,
        backoff: RestartBackoff::default(),
        ever_started: false,
        leaves: false,
    }
}

/// All processes of a running cluster.
pub struct ProcessSupervisor {
    layout: ClusterLayout,
    binaries: PathBuf,
    supervision: RestartPolicy,
    slots: Vec<SupervisedProcess>,
    epoch: Instant,
    /// The mount starts when the cluster serves.
    mount_held: bool,
}

impl ProcessSupervisor {
    /// Plans the processes, without starting them.
    pub fn new(
        layout: ClusterLayout,
        specs: Vec<ProcessSpec>,
        supervision: RestartPolicy,
    ) -> Result<Self> {
        let exe = std::env::current_exe().context("find the directory of the programs")?;
        let binaries = exe
            .parent()
            .context("find the directory of the programs")?
            .to_path_buf();
        let slots = specs.into_iter().map(new_slot).collect();
        Ok(Self {
            layout,
            binaries,
            supervision,
            slots,
            epoch: Instant::now(),
            mount_held: true,
        })
    }

    /// Changes the arguments for all later starts.
    pub fn amend_specs(&mut self, change: impl Fn(&mut ProcessSpec)) {
        self.slots
            .iter_mut()
            .for_each(|slot| change(&mut slot.spec));
    }

    pub fn release_mount(&mut self) {
        self.mount_held = false;
    }

    /// Names of all processes, in order.
    pub fn names(&self) -> Vec<String> {
        self.slots
            .iter()
            .map(|slot| slot.spec.name.clone())
            .collect()
    }

    pub fn add_process(&mut self, spec: ProcessSpec) {
        let at = self
            .slots
            .partition_point(|slot| slot.spec.program <= spec.program);
        self.slots.insert(at, new_slot(spec));
    }

    /// Ends a process for good.
    pub fn remove_process(&mut self, name: &str) -> Result<()> {
        for slot in self.slots.iter_mut().filter(|slot| slot.spec.name == name) {
            slot.leaves = true;
            if let Some(child) = &slot.child {
                process::request_exit(Pid::from_child(child))?;
            }
        }
        Ok(())
    }

    /// Checks all processes once: reaps, restarts and handles requests.
    pub fn tick(&mut self) -> Result<()> {
        let now = self.epoch.elapsed().as_millis() as u64;
        for at in 0..self.slots.len() {
            self.reap_child(at, now)?;
            if self.should_start(at, now)? {
                self.start_child(at, now)?;
            }
        }
        self.slots
            .retain(|slot| !slot.leaves || slot.child.is_some());
        Ok(())
    }

    fn reap_child(&mut self, at: usize, now: u64) -> Result<()> {
        let slot = &mut self.slots[at];
        let Some(child) = &mut slot.child else {
            return Ok(());
        };
        let name = &slot.spec.name;
        let Some(status) = child
            .try_wait()
            .with_context(|| format!("wait for {name}"))?
        else {
            return Ok(());
        };
        slot.child = None;
        slot.backoff.record_exit(now);
        files::remove_if_exists(&self.layout.pid_file(name))?;
        eprintln!("eggsrun: {name} ended: {status}");
        Ok(())
    }

    fn should_start(&mut self, at: usize, now: u64) -> Result<bool> {
        let slot = &mut self.slots[at];
        if slot.child.is_some()
            || slot.leaves
            || (self.mount_held && slot.spec.program == ServerProgram::Fuse)
        {
            return Ok(false);
        }
        let asked = self
            .layout
            .run_dir()
            .join(format!("{}.start", slot.spec.name));
        if asked.exists() {
            files::remove_if_exists(&asked)?;
            slot.backoff.reset();
            return Ok(true);
        }
        let wanted = !slot.ever_started || self.supervision == RestartPolicy::Restart;
        Ok(wanted
            && slot.backoff.may_start(now)
            && !self.layout.down_marker(&slot.spec.name).exists())
    }

    fn start_child(&mut self, at: usize, now: u64) -> Result<()> {
        let slot = &mut self.slots[at];
        let name = &slot.spec.name;
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.layout.log_file(name))
            .with_context(|| format!("open the log of {name}"))?;
        let binary = self.binaries.join(slot.spec.program.binary());
        let child = Command::new(&binary)
            .args(&slot.spec.args)
            .env(RUN_DIR_VARIABLE, self.layout.dir()) // for the commands in health findings
            .stdin(Stdio::null())
            .stdout(log.try_clone().context("share a log file")?)
            .stderr(log)
            .process_group(0) // Ctrl-C is for eggsrun, which stops things in order
            .spawn()
            .with_context(|| format!("start {}", binary.display()))?;
        fs::write(self.layout.pid_file(name), format!("{}\n", child.id()))
            .with_context(|| format!("write the pid file of {name}"))?;
        slot.backoff.record_start(now);
        slot.ever_started = true;
        slot.child = Some(child);
        Ok(())
    }

    /// The process with the most deaths in a row, if the start should fail because of it.
    pub fn crash_looping(&self) -> Option<String> {
        let worst = self
            .slots
            .iter()
            .max_by_key(|slot| slot.backoff.failures())?;
        if worst.backoff.failures() < 4 {
            return None;
        }
        let name = &worst.spec.name;
        let log = self.layout.log_file(name);
        let text = fs::read_to_string(&log).unwrap_or_default();
        Some(format!(
            "{name} keeps crashing with: {} (see {})",
            exit_reason(&text),
            log.display()
        ))
    }

    /// Stops all processes in reverse order. Kills those that take too long.
    pub async fn stop_all(mut self, say: impl Fn(&str)) {
        let order = [
            ServerProgram::Fuse,
            ServerProgram::Gc,
            ServerProgram::Cdc,
            ServerProgram::Shard,
            ServerProgram::Blocks,
            ServerProgram::Registry,
        ];
        for program in order {
            let living: Vec<_> = self
                .slots
                .iter_mut()
                .filter(|slot| slot.spec.program == program)
                .filter_map(|slot| {
                    slot.child
                        .take()
                        .map(|child| (slot.spec.name.clone(), child))
                })
                .collect();
            if !living.is_empty() {
                say(&format!("stopping {} ({})", program.binary(), living.len()));
                stop_children(&self.layout, living).await;
            }
        }
    }
}

/// The line of a log that says why the program ended. After a wrong option, more lines follow it.
fn exit_reason(log: &str) -> &str {
    const LINES: usize = 10;
    let last = log.lines().rev().filter(|line| !line.trim().is_empty());
    let end = last.clone().next().unwrap_or("(its log is empty)");
    let mut recent = last.take(LINES);
    recent
        .find(|line| line.starts_with("error: "))
        .unwrap_or(end)
}

const STOP_MS: u64 = 15_000;

async fn stop_children(layout: &ClusterLayout, mut living: Vec<(String, Child)>) {
    for (_, child) in &living {
        if let Err(error) = process::request_exit(Pid::from_child(child)) {
            eprintln!("eggsrun: {error:#}");
        }
    }
    let begin = Instant::now();
    while !living.is_empty() {
        living.retain_mut(|(name, child)| match child.try_wait() {
            Ok(None) => true,
            Ok(Some(_)) | Err(_) => {
                fs::remove_file(layout.pid_file(name)).ok(); // a leftover is recognised as such
                false
            }
        });
        if begin.elapsed().as_millis() as u64 > STOP_MS {
            for (name, child) in &mut living {
                eprintln!("eggsrun: {name} did not exit after SIGTERM: killing it");
                child.kill().ok(); // it may have ended meanwhile
            }
        }
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::exit_reason;

    #[test]
    fn exit_reason_is_the_last_line_or_the_preceding_error() {
        let usage =
            "error: invalid value 'x' for '--slow-after'\n\nFor more information, try '--help'.\n";
        assert_eq!(
            exit_reason(usage),
            "error: invalid value 'x' for '--slow-after'"
        );
        assert_eq!(exit_reason("started\ndisk full\n\n"), "disk full");
        assert_eq!(exit_reason(""), "(its log is empty)");
    }
}
