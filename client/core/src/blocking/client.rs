//! A client for programs without an async runtime.

use std::sync::Arc;

use super::connection::{Connection, StopCheck};
use super::error::BlockingError;
use super::process_bound::PerProcess;
use crate::client::Client;
use crate::config::ClientConfig;
use crate::error::ClientError;

/// Reads and changes a file system, one call at a time for each thread. A clone shares everything.
///
/// Paths begin at the root of the file system; the leading `/` may be left out.
#[derive(Clone)]
pub struct BlockingClient(Arc<Shared>);

struct Shared {
    config: ClientConfig,
    stop: Option<StopCheck>,
    connection: PerProcess<Connection>,
}

impl BlockingClient {
    /// Starts a runtime and gets the cluster map from the registry.
    ///
    /// # Errors
    /// As [`Client::connect`], and the [common errors](super#errors). A retry is safe.
    pub fn connect(config: ClientConfig) -> Result<Self, BlockingError> {
        Self::start(config, None)
    }

    /// Like [`BlockingClient::connect`], with a check that runs on the thread of each call while it
    /// waits. When the check returns true, the call ends with [`BlockingError::Interrupted`].
    ///
    /// # Errors
    /// As [`Client::connect`], and the [common errors](super#errors). A retry is safe.
    pub fn connect_interruptible(
        config: ClientConfig,
        is_over: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Result<Self, BlockingError> {
        Self::start(config, Some(Arc::new(is_over)))
    }

    fn start(config: ClientConfig, stop: Option<StopCheck>) -> Result<Self, BlockingError> {
        let connection = Connection::open(config.clone(), stop.clone())?;
        Ok(Self(Arc::new(Shared {
            config,
            stop,
            connection: PerProcess::new(Arc::new(connection)),
        })))
    }

    /// Runs an async function of the client, and waits for its result.
    ///
    /// ```no_run
    /// # fn example(client: eggs_client::blocking::BlockingClient) -> Result<(), eggs_client::blocking::BlockingError> {
    /// let map = client.wait(async |client| client.refresh_map().await)?;
    /// # drop(map);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// The errors of `work`, which also decide whether a retry is safe. Also the
    /// [common errors](crate::blocking#errors).
    pub fn wait<T>(
        &self,
        work: impl AsyncFnOnce(&Client) -> Result<T, ClientError>,
    ) -> Result<T, BlockingError> {
        let connection = self.connection()?;
        connection.block_on(work(&connection.client))
    }

    pub(super) fn connection(&self) -> Result<Arc<Connection>, BlockingError> {
        let Shared {
            config,
            stop,
            connection,
        } = &*self.0;
        connection.get(|| Connection::open(config.clone(), stop.clone()).map(Arc::new))
    }
}
