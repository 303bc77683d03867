//! Old versions in a directory.

use eggs_proto::shard::{OldVersion, ShardQuery, ShardReply, VersionKey};
use eggs_proto::{InodeId, LIST_ENTRIES_MAX};

use crate::client::Client;
use crate::error::ClientError;
use crate::raw::shard::unexpected_reply;

/// One page of old versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionPage {
    /// The versions, ordered by hash, name and time.
    pub versions: Vec<OldVersion>,
    /// True if there may be more versions.
    pub more: bool,
}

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
        let query = ShardQuery::Versions { dir, after, limit };
        let reply = self.shard_query(dir.shard(), query).await?;
        let ShardReply::Versions { versions, more } = reply else {
            return Err(unexpected_reply(dir.shard()));
        };
        Ok(VersionPage { versions, more })
    }
}
