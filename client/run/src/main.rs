//! `eggsrun`: runs a whole EggsFS cluster on this machine.
//!
//! **Invariant:** `eggsrun` signals only the processes of its own directory, and the command of
//! `exec`.
//!
//! Read `plan.rs` first.

mod args;
mod backoff;
mod cluster;
mod control;
mod daemon;
mod exec;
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
mod signals;
mod start_watch;
mod status;
mod supervisor;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::error::ErrorKind;
use clap::{CommandFactory as _, Parser};

use crate::args::{Cli, Command};
use crate::cluster::ClusterPurpose;
use crate::layout::ClusterLayout;
use crate::signals::StopSignals;

fn main() -> ExitCode {
    eggs_obs::generate_if_asked(Cli::command);
    let cli = Cli::parse();
    let (what, failure) = match cli.command {
        None => ("cannot start: ", 1),
        Some(Command::Exec(_)) => ("", exec::OWN_FAILURE),
        Some(_) => ("", 1),
    };
    ExitCode::from(run(cli).unwrap_or_else(|error| {
        eprintln!("eggsrun: {what}{error:#}");
        failure
    }))
}

fn exit_with_usage(problem: &str) -> ! {
    let error = Cli::command().error(ErrorKind::ValueValidation, problem);
    error.exit()
}

/// The cluster that the option `--dir` names, or that of `exec` around this process, or the usual
/// one.
fn find_cluster(dir: Option<PathBuf>) -> Result<ClusterLayout> {
    let of_exec = || std::env::var_os(layout::RUN_DIR_VARIABLE).map(PathBuf::from);
    let in_home = || Some(std::env::home_dir()?.join("eggsfs"));
    let Some(dir) = dir.or_else(of_exec).or_else(in_home) else {
        exit_with_usage("this user has no home directory; give --dir DIR");
    };
    ClusterLayout::resolve(&dir)
}

fn run(cli: Cli) -> Result<u8> {
    if cli.start.detached {
        // Leaves the session of the terminal. Fails only if this process leads a session of its
        // own.
        rustix::process::setsid().ok();
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("start the runtime")?;
    let layout = || find_cluster(cli.dir.clone());
    runtime.block_on(async {
        match cli.command {
            None if cli.start.daemon => daemon::start(&layout()?).await?,
            None => {
                let (layout, signals) = (layout()?, StopSignals::new()?);
                let ended =
                    cluster::run_cluster(&layout, &cli.start, ClusterPurpose::User, signals).await;
                if cli.start.detached
                    && let Err(error) = &ended
                {
                    let _is_also_logged =
                        std::fs::write(layout.failure_file(), format!("{error:#}"));
                }
                return ended;
            }
            Some(Command::Exec(args)) => {
                if cli.start != Cli::parse_from(["eggsrun"]).start {
                    exit_with_usage("give the options of the cluster after `exec`");
                }
                return exec::run_with_cluster(cli.dir.as_deref(), args).await;
            }
            Some(Command::Status { json }) => {
                let format = if json {
                    status::OutputFormat::Json
                } else {
                    status::OutputFormat::Text
                };
                return status::print_status(&layout()?, format).await;
            }
            Some(Command::Stop) => control::stop_cluster(&layout()?).await?,
            Some(Command::Kill { name }) => control::kill_process(&layout()?, &name).await?,
            Some(Command::Pause { name }) => control::pause_process(&layout()?, &name).await?,
            Some(Command::Resume { name }) => control::resume_process(&layout()?, &name).await?,
            Some(Command::Start { name }) => control::start_process(&layout()?, &name).await?,
            Some(Command::Add { role }) => {
                println!("{}", membership::add_member(&layout()?, role).await?)
            }
            Some(Command::Remove { name }) => membership::remove_member(&layout()?, &name).await?,
            Some(Command::Replace { name }) => {
                membership::replace_member(&layout()?, &name).await?
            }
        }
        Ok(0)
    })
}
