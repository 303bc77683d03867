//! The last use of files, and their expiry (ADR 133).
//!
//! `reports` tells the shards of this client's reads. `records` finds the last use of some
//! subjects, and `survey` walks a tree with it.

mod records;
mod reports;
mod survey;

use eggs_proto::last_use::{TrackedTree, UsePolicy};
use eggs_proto::registry::{ListTrackedTrees, SetUsePolicy};
use eggs_proto::{InodeId, LAST_USE};

pub(crate) use reports::ReadReports;
pub use survey::{SurveyObserver, UnusedEntry, UnusedSearch};

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Sets or removes the policy on use of a directory. It needs the cluster secret.
    ///
    /// # Errors
    /// `NotDirectory`, `ReadOnly`, `Unsupported` until the upgrade to 0.4.0 is finished. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn set_use_policy(
        &self,
        dir: InodeId,
        policy: Option<UsePolicy>,
    ) -> Result<(), ClientError> {
        self.call_registry(SetUsePolicy { dir, policy }).await?;
        self.announce_change().await;
        Ok(())
    }

    /// Returns all directories with a policy on use.
    ///
    /// # Errors
    /// `Forbidden` for a restricted client. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn tracked_trees(&self) -> Result<Vec<TrackedTree>, ClientError> {
        match self.map().level.permits(&LAST_USE) {
            true => self.call_registry(ListTrackedTrees).await,
            false => Ok(Vec::new()),
        }
    }

    /// Returns the nearest directory from `dir` upwards that has a policy on use. A restricted
    /// client is told of none. It sends no request if the shards have said that there is none.
    ///
    /// # Errors
    /// As [`Client::policies`]. A retry is safe.
    pub async fn tracking_of(&self, dir: InodeId) -> Result<Option<TrackedTree>, ClientError> {
        let is_off = self.inner.cluster.heard_use_grain().is_none();
        if is_off || dir.is_read_only() || self.identity().is_some() {
            return Ok(None);
        }
        let trees = self.tracked_trees().await?;
        let mut above = self.inner.metadata.ancestors(dir, self.deadline()).await?;
        Ok(above.find_map(|dir| trees.iter().find(|tree| tree.dir == dir).copied()))
    }
}
