//! Totals of a directory tree.

use eggs_proto::InodeId;
use eggs_proto::shard::GetTreeTotals;
use eggs_proto::tree::TreeTotals;

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Returns the number and size of all files below a directory.
    ///
    /// Reads a single record, whatever the size of the tree. Changes deep in the tree arrive after
    /// a few seconds.
    ///
    /// # Errors
    /// `NotFound`, `NotDirectory`. Also the [common errors](crate#errors). A retry is safe.
    pub async fn tree_totals(&self, dir: InodeId) -> Result<TreeTotals, ClientError> {
        let query = GetTreeTotals { dir };
        self.shard_query(dir.shard(), query).await
    }
}
