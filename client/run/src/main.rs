//! `eggsrun`: runs a whole EggsFS cluster on this machine.
//!
//! **Invariant:** `eggsrun` signals only the processes of its own directory.
//!
//! Read `plan.rs` first.

mod args;
mod backoff;
mod cluster;
mod control;
mod daemon;
mod files;
mod layout;
mod lock;
mod manifest;
mod membership;
mod mounts;
mod orphans;
mod plan;
mod ports;
mod preflight;
mod process;
mod progress;
mod ready;
mod roster;
mod running_cluster;
mod secrets;
mod start_watch;
mod status;
mod supervisor;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::{CommandFactory as _, Parser};

use crate::args::{Cli, Command};
use crate::layout::ClusterLayout;

const USAGE: u8 = 2;

fn main() -> ExitCode {
    eggs_obs::generate_if_asked(Cli::command);
    let cli = Cli::parse();
    let in_home = || Some(std::env::home_dir()?.join("eggsfs"));
    let Some(dir) = cli.dir.clone().or_else(in_home) else {
        eprintln!("eggsrun: this user has no home directory; give --dir DIR");
        return ExitCode::from(USAGE);
    };
    let starting = cli.command.is_none();
    match run(dir, cli) {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            let what = if starting { "cannot start: " } else { "" };
            eprintln!("eggsrun: {what}{error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(dir: PathBuf, cli: Cli) -> Result<u8> {
    let dir = std::path::absolute(&dir).with_context(|| format!("resolve {}", dir.display()))?;
    let layout = ClusterLayout::new(dir);
    if cli.start.detached {
        // Leaves the session of the terminal. Fails only if this process leads a session of its
        // own.
        rustix::process::setsid().ok();
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("start the runtime")?;
    runtime.block_on(async {
        match cli.command {
            None if cli.start.daemon => daemon::start(&layout).await?,
            None => {
                let ended = cluster::run_cluster(&layout, &cli.start).await;
                if cli.start.detached
                    && let Err(error) = &ended
                {
                    let _is_also_logged =
                        std::fs::write(layout.failure_file(), format!("{error:#}"));
                }
                ended?
            }
            Some(Command::Status { json }) => {
                let format = if json {
                    status::OutputFormat::Json
                } else {
                    status::OutputFormat::Text
                };
                return status::print_status(&layout, format).await;
            }
            Some(Command::Stop) => control::stop_cluster(&layout).await?,
            Some(Command::Kill { name }) => control::kill_process(&layout, &name).await?,
            Some(Command::Pause { name }) => control::pause_process(&layout, &name).await?,
            Some(Command::Resume { name }) => control::resume_process(&layout, &name).await?,
            Some(Command::Start { name }) => control::start_process(&layout, &name).await?,
            Some(Command::Add { role }) => {
                println!("{}", membership::add_member(&layout, role).await?)
            }
            Some(Command::Remove { name }) => membership::remove_member(&layout, &name).await?,
            Some(Command::Replace { name }) => membership::replace_member(&layout, &name).await?,
        }
        Ok(0)
    })
}
