//! Old versions in a directory.

use eggs_proto::shard::{ListVersions, VersionKey, VersionPage};
use eggs_proto::{InodeId, LIST_ENTRIES_MAX};

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Lists at most `limit` old versions after a position; at most 4,096 per call.
    ///
    /// # Errors
    /// `NotFound`, `NotDirectory`. Also the [common errors](crate#errors). A retry is safe.
    pub async fn list_versions(
        &self,
        dir: InodeId,
        after: Option<VersionKey>,
        limit: u32,
    ) -> Result<VersionPage, ClientError> {
        let limit = limit.clamp(1, LIST_ENTRIES_MAX);
        let query = ListVersions { dir, after, limit };
        self.shard_query(dir.shard(), query).await
    }
}
