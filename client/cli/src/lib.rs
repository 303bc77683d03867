//! `eggscli`: the command line of EggsFS.
//!
//! The modules `files` and `operate` have one file for each subcommand, which the code calls a
//! *verb*. A verb defines its arguments, calls the libraries, and returns a report. The module
//! `output` prints that report as text or as JSON, and `args` defines the global options.
//!
//! **Invariant:** a verb gets the cluster secret only if it declares a use for it.
//!
//! Read `files/ls.rs` first.

mod access;
mod args;
mod cache;
mod context;
mod failure;
mod files;
mod kept_periods;
mod kernel;
mod known_registry;
mod operate;
mod output;
mod progress;
mod request_trace;
#[cfg(test)]
mod tests;

use std::process::ExitCode;
use std::time::Instant;

use clap::parser::ValueSource;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

use args::{CLUSTER_FILE, GlobalOptions, SecretUse};
use context::CommandSession;
pub use failure::{ExitStatus, VerbFailure};
use files::FileVerb;
use files::snapshot::SnapshotVerb;
use kernel::KernelVerb;
use operate::OperatorVerb;
use request_trace::CommandTrace;

/// Works with the files of an EggsFS cluster, and operates the cluster.
///
/// Paths begin at the root of the file system; the leading `/` is optional.
///
/// Exit codes: 0 success, 1 failure, 2 usage error, 3 partial success, 4 the cluster is degraded
/// (`status`, `fsck`), 5 the cluster is unreachable.
#[derive(Debug, Parser)]
#[command(name = "eggscli", version = eggs_obs::version_text(), max_term_width = 100)]
#[command(override_help = include_str!("overview.txt"))] // clap cannot group commands
pub struct CommandLine {
    #[command(flatten)]
    options: GlobalOptions,
    #[command(subcommand)]
    verb: CliVerb,
}

#[derive(Debug, Subcommand)]
enum CliVerb {
    #[command(flatten)]
    Files(FileVerb),

    #[command(flatten)]
    Operate(OperatorVerb),
    /// Fill and inspect the disk cache of a mount on this host.
    #[command(subcommand)]
    Cache(cache::CacheVerb),
    /// Authenticate and open connections for the kernel client. `mount.eggsfs` runs this.
    #[command(subcommand)]
    Kernel(KernelVerb),
}

impl CliVerb {
    fn secret_use(&self) -> SecretUse {
        match self {
            Self::Files(verb) => verb.secret_use(),
            Self::Operate(verb) => verb.secret_use(),
            Self::Kernel(_) | Self::Cache(_) => SecretUse::Unused,
        }
    }
}

impl CommandLine {
    /// Reads the command line, the environment and the host's `cluster.conf`. Exits after wrong
    /// usage.
    pub fn of_this_process() -> Self {
        let matches = Self::command().get_matches();
        let mut args = Self::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
        if matches.value_source("registry") == Some(ValueSource::DefaultValue)
            && let Ok(text) = std::fs::read_to_string(CLUSTER_FILE)
        {
            args.options.use_host_cluster(&text);
        }
        args
    }
}

pub async fn run(args: CommandLine) -> ExitCode {
    let code = Box::pin(run_verb(args)).await.unwrap_or_else(|failure| {
        failure.print();
        failure.exit_status()
    });
    ExitCode::from(code as u8)
}

async fn run_verb(command: CommandLine) -> Result<ExitStatus, VerbFailure> {
    let CommandLine { mut options, verb } = command;
    options.select_secret(verb.secret_use())?;
    options.reports_reads = matches!(&verb, CliVerb::Files(verb) if verb.uses_files());
    let session = CommandSession::new(options);
    match verb {
        CliVerb::Files(FileVerb::Snapshot(SnapshotVerb::Digest(args))) if args.local => {
            files::digest::run(session.options.format(), args.dir.as_ref()).await
        }
        CliVerb::Files(verb) => {
            let work = async { verb.run(&session.connect().await?).await };
            run_traced(&session, Box::pin(work)).await
        }
        CliVerb::Cache(verb) => verb.run(session.options.format()).await,
        CliVerb::Operate(verb) => run_traced(&session, Box::pin(verb.run(&session))).await,
        // Not traced: it runs as long as its mount.
        CliVerb::Kernel(verb) => kernel::run(&session.options, &verb).await,
    }
}

/// Runs a verb, closes the session, and prints the trace if `--trace` asks for it.
async fn run_traced<T>(session: &CommandSession, work: impl Future<Output = T>) -> T {
    let (trace, request) = CommandTrace::begin(session.options.trace);
    let began = Instant::now();
    let done = request.scope(work).await;
    let map = session.close().await;
    trace.print_steps(&map, began.elapsed(), session.options.format());
    done
}
