//! Deterministic simulation of mounts and one shard. It runs in one thread, and a seed determines
//! all its events (ADR 104).
//!
//! Each mount is the `FileSystem` of `eggsfuse`, over the client library. The shard is the real
//! state machine with its leader. The kernel, the programs, the network and the disks are models.
//! The seed selects one of five kinds of run, each with its own oracle: [`racing`], [`ordered`],
//! [`delegations`], [`refusals`] and [`neighbours`].
//!
//! **Invariant:** the simulated mounts run the production code, and the same seed repeats a run
//! exactly.
//!
//! Read `cluster.rs` first.

mod cluster;
mod delegations;
mod dice;
mod kernel;
mod neighbours;
mod network;
mod ordered;
mod outages;
mod racing;
mod refusals;
mod scratch;
mod search;
mod shard;
mod verdict;
mod virtual_time;

use std::process::ExitCode;
use std::sync::atomic::Ordering;
use std::time::Duration;

use clap::Parser;
use eggs_fuse::bugs::{COMPILED_IN, MountBug, PLANTED};
use tracing_subscriber::fmt::format::Writer;

use crate::verdict::{JUDGED, MountPromise, fail};

/// No run takes this much simulated time.
const RUN_MAX: Duration = Duration::from_secs(24 * 3600);

/// Simulate mounts of EggsFS, and check their promises.
#[derive(Parser)]
enum SimCommand {
    /// Run one seed, and print what happens
    Run {
        seed: u64,
        /// Plant this bug. The program needs the feature `bugs`
        #[arg(long)]
        bug: Option<MountBug>,
        /// Print only the broken promise, or the number of judged calls
        #[arg(long)]
        quiet: bool,
        /// Inject a refusal at each step of a program; the number says which ones
        #[arg(long)]
        refusal: Option<usize>,
    },
    /// Run COUNT seeds from $EGGS_SEED on, and those that have ever failed
    Search { count: u64 },
    /// Cut a host off for half an hour, while it appends and while it holds a lock
    Outages,
    /// Let the shard answer with each refusal at each step of storing a file
    Refusals,
    /// Plant each bug, and demand that a seed finds it. The program needs the feature `bugs`
    Bugs,
}

fn main() -> ExitCode {
    let is_sound = match SimCommand::parse() {
        SimCommand::Run { bug: Some(_), .. } | SimCommand::Bugs if !COMPILED_IN => {
            eprintln!(
                "this program cannot plant bugs: `make test STAGES=mount-bugs` builds one that can"
            );
            false
        }
        SimCommand::Run {
            seed,
            bug,
            quiet,
            refusal,
        } => {
            bug.map(|bug| PLANTED.set(bug));
            if !quiet {
                print_events();
            }
            simulate(seed, run_programs(refusal));
            println!("{}", JUDGED.load(Ordering::Relaxed));
            true
        }
        SimCommand::Outages => {
            simulate(0, outages::run_programs());
            true
        }
        SimCommand::Refusals => search::check_refusals(),
        SimCommand::Search { count } => search::check_seeds(count),
        SimCommand::Bugs => search::find_planted_bugs(),
    };
    ExitCode::from(u8::from(!is_sound))
}

fn simulate(seed: u64, run: impl Future<Output = ()> + Send + 'static) {
    // Tokio would hide the panic of a task.
    std::panic::set_hook(Box::new(|panic| fail(MountPromise::Sound, panic)));
    scratch::enter_folder();
    virtual_time::simulate(seed, run);
    scratch::remove_folder();
}

fn print_events() {
    let timer: fn(&mut Writer<'_>) -> _ =
        |to| write!(to, "{:7} ms", virtual_time::elapsed().as_millis());
    let format = tracing_subscriber::fmt().with_timer(timer).with_ansi(false);
    format
        .with_target(false)
        .with_max_level(tracing::Level::TRACE)
        .init();
}

async fn run_programs(refusal: Option<usize>) {
    let cluster = cluster::SimCluster::start();
    let run = async {
        if refusal.is_some() {
            return Box::pin(refusals::run_programs(&cluster, refusal)).await;
        }
        match dice::below(20) {
            0..9 => Box::pin(racing::run_programs(&cluster)).await,
            9..16 => Box::pin(ordered::run_programs(&cluster)).await,
            16..18 => Box::pin(delegations::run_programs(&cluster)).await,
            18 => Box::pin(refusals::run_programs(&cluster, None)).await,
            _ => Box::pin(neighbours::run_programs(&cluster)).await,
        }
    };
    if tokio::time::timeout(RUN_MAX, run).await.is_err() {
        fail(MountPromise::Sound, "the run does not end");
    }
    let findings = eggs_shard::invariants::check(shard::SHARD, &cluster.shard.lock().store);
    if !findings.as_ref().is_ok_and(Vec::is_empty) {
        fail(MountPromise::Sound, format!("{findings:?}"));
    }
}
