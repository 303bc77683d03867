//! The program `eggsshuckle`.

mod args;

use std::process::ExitCode;

use eggs_obs::{ONE_THREAD, run_program};

// A released program contains no deliberate bugs.
const _: () = assert!(!eggs_raft::BUGS);

/// RocksDB allocates with jemalloc, too. The system's malloc takes a fifth of the CPU time of a
/// change.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    let args: args::Args = eggs_obs::parse_options("eggsshuckle");
    run_program("eggsshuckle", args.log, ONE_THREAD, async |stop| {
        Ok(eggs_registry_server::run(args.into_config()?, stop).await?)
    })
}
