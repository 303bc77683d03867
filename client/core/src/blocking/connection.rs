//! An async client with its runtime.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use super::error::BlockingError;
use crate::client::Client;
use crate::config::ClientConfig;
use crate::error::ClientError;

/// Time between two calls of the [`StopCheck`] of a waiting call.
pub const CHECK_PAUSE: Duration = Duration::from_millis(50);
/// Most threads of a runtime. They only copy and verify bytes.
const WORKERS_MAX: usize = 8;

/// Returns true if the waiting call should end. Runs on the thread of that call.
pub(super) type StopCheck = Arc<dyn Fn() -> bool + Send + Sync>;

/// The client and the runtime of one process.
pub(super) struct Connection {
    pub(super) client: Client,
    /// `None` only during the drop.
    runtime: Option<Runtime>,
    stop: Option<StopCheck>,
}

impl Connection {
    pub(super) fn open(
        mut config: ClientConfig,
        stop: Option<StopCheck>,
    ) -> Result<Self, BlockingError> {
        config.cache = config
            .cache
            .map(crate::ReadCache::for_this_process)
            .transpose()
            .map_err(BlockingError::Runtime)?;
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let runtime = Builder::new_multi_thread()
            .worker_threads(cores.min(WORKERS_MAX))
            .thread_name("eggsfs")
            .enable_all()
            .build()
            .map_err(BlockingError::Runtime)?;
        let client = block_on(&runtime, stop.as_ref(), Client::connect(config))?;
        Ok(Self {
            client,
            runtime: Some(runtime),
            stop,
        })
    }

    /// Waits for the future. Drops the future if the check returns true.
    pub(super) fn block_on<T>(
        &self,
        future: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, BlockingError> {
        let runtime = self.runtime.as_ref().expect("nothing is dropped yet");
        block_on(runtime, self.stop.as_ref(), future)
    }
}

fn block_on<T>(
    runtime: &Runtime,
    stop: Option<&StopCheck>,
    future: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, BlockingError> {
    let Some(stop) = stop else {
        return Ok(runtime.block_on(future)?);
    };
    runtime.block_on(async {
        let mut future = pin!(future);
        loop {
            match timeout(CHECK_PAUSE, &mut future).await {
                Ok(done) => return Ok(done?),
                Err(_elapsed) if stop() => return Err(BlockingError::Interrupted),
                Err(_elapsed) => {}
            }
        }
    })
}

impl Drop for Connection {
    /// Shuts down in the background, because the last user may be a thread that must not block.
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
