//! `eggsbugs`: checks that `eggstests` finds planted bugs in real processes.
//!
//! Each bug runs under the workload and the nemesis that expose it. The scheduling of the machine
//! is random, so several seeds are tried. One of them must lead to a violated run. First, a run
//! without a bug must be sound. Otherwise the checker would reject any run.
//!
//! This program is also the faulty server. When it is started in place of a server, environment
//! variables name the server and the bug. Released programs cannot contain bugs: they assert this
//! at compile time.

mod plant;
mod run;

use std::process::ExitCode;

use clap::Parser;

/// Plants deliberate bugs in real processes, each of which must be seen.
///
/// Exit codes: 0 all were seen, 1 one was not, 4 no verdict.
#[derive(Debug, Parser)]
#[command(name = "eggsbugs", version)]
struct Args {
    /// Only these, separated by commas.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// The seed of each bug's first run.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Tell the names and end.
    #[arg(long)]
    list: bool,
}

fn main() -> ExitCode {
    if let Some(code) = plant::stand_in() {
        return code;
    }
    let args = Args::parse();
    if args.list {
        for bug in &plant::BUGS {
            println!("{:20} {}", bug.name, bug.what);
        }
        return ExitCode::SUCCESS;
    }
    match run::run(&args.only, args.seed) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(error) => {
            eprintln!("eggsbugs: {error:#}");
            ExitCode::from(4)
        }
    }
}
