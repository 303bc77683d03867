//! Start and end of a long-running program.

use std::io;
use std::num::NonZeroUsize;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result};
use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::LogOptions;

/// For [`run_program`]: all tasks run on the main thread.
pub const ONE_THREAD: Option<NonZeroUsize> = NonZeroUsize::new(1);

/// The default number of threads of a server: one for each core, and at most eight.
pub fn server_threads() -> Option<NonZeroUsize> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    NonZeroUsize::new(cores.min(8))
}

/// Starts the log and a runtime, by default with one thread per core, and runs `serve`. SIGTERM
/// and SIGINT cancel its token. Prints a failure to standard error as one sentence.
pub fn run_program<F: Future<Output = Result<()>>>(
    program: &'static str,
    log: LogOptions,
    threads: Option<NonZeroUsize>,
    serve: impl FnOnce(CancellationToken) -> F,
) -> ExitCode {
    crate::start_log(program, log);
    if let Err(error) = raise_file_limit() {
        tracing::warn!(%error, "cannot raise the limit of open files (RLIMIT_NOFILE)");
    }
    let result = start_runtime(threads).and_then(|runtime| {
        let result = runtime.block_on(async {
            eggs_rpc::start_ticks().context("create a timer")?;
            Box::pin(serve(shutdown_signal().context("listen for signals")?)).await
        });
        // A blocked task must not keep the process alive.
        runtime.shutdown_timeout(Duration::from_secs(1));
        result
    });
    eggs_trace::finish_export();
    if let Err(error) = result {
        eprintln!("{program}: {}", error_chain(&error));
        return ExitCode::FAILURE;
    }
    tracing::info!("stopped");
    ExitCode::SUCCESS
}

fn start_runtime(threads: Option<NonZeroUsize>) -> Result<Runtime> {
    let mut builder = match threads {
        ONE_THREAD => Builder::new_current_thread(),
        _ => Builder::new_multi_thread(),
    };
    if let Some(threads) = threads {
        builder.worker_threads(threads.get());
    }
    builder.enable_all().build().context("start the runtime")
}

/// A server needs a file descriptor per connection and per open block.
fn raise_file_limit() -> rustix::io::Result<()> {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    setrlimit(Resource::Nofile, limit)
}

/// Joins an error with its causes. Leaves out a cause that the text already contains.
fn error_chain(error: &anyhow::Error) -> String {
    let causes = error.chain().skip(1).map(ToString::to_string);
    causes.fold(error.to_string(), |said, cause| {
        if said.contains(&cause) {
            said
        } else {
            format!("{said}: {cause}")
        }
    })
}

/// Returns a token that the first SIGTERM or SIGINT cancels. A second signal ends the process at
/// once. Must be called within a tokio runtime.
fn shutdown_signal() -> io::Result<CancellationToken> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let token = CancellationToken::new();
    let stopping = token.clone();
    tokio::spawn(async move {
        let mut next = async || {
            tokio::select! {
                _ = terminate.recv() => "SIGTERM",
                _ = interrupt.recv() => "SIGINT",
            }
        };
        let signal = next().await;
        tracing::info!(signal, "stopping");
        stopping.cancel();
        let signal = next().await;
        tracing::warn!(signal, "second signal received, exiting immediately");
        std::process::exit(1);
    });
    Ok(token)
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;

    #[test]
    fn the_limit_is_raised_to_the_maximum() {
        raise_file_limit().unwrap();
        let now = getrlimit(Resource::Nofile);
        assert_eq!(now.current, now.maximum);
    }

    #[test]
    fn error_chain_prints_each_cause_once() {
        let error = anyhow!("full").context("write: full").context("start");
        assert_eq!(error_chain(&error), "start: write: full");
    }
}
