//! The program `eggsshuckle`.

mod args;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;

// A released program contains no deliberate bugs.
const _: () = assert!(!eggs_raft::BUGS);

/// RocksDB allocates with jemalloc, too. The system's malloc takes a fifth of the CPU time of a
/// change.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    let args: args::Args = eggs_obs::parse_options("eggsshuckle");
    eggs_obs::init("eggsshuckle", args.log_format);
    eggs_trace::set_slow_threshold(Duration::from_millis(args.slow_ms));
    eggs_obs::exit_code("eggsshuckle", serve(args))
}

fn serve(args: args::Args) -> anyhow::Result<()> {
    let config = args.into_config()?;
    eggs_obs::raise_file_limit().context("raise the limit of open files")?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("start the runtime")?;
    runtime.block_on(async {
        let shutdown = eggs_obs::shutdown_signal().context("listen for signals")?;
        eggs_registry_server::run(config, shutdown).await?;
        tracing::info!("stopped");
        Ok(())
    })
}
