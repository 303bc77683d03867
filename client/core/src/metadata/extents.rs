//! Fetches the extents of a file.

use eggs_cluster::Deadline;
use eggs_proto::shard::{ExtentPage, ListExtents};
use eggs_proto::{Cookie, InodeId, LIST_ENTRIES_MAX};

use crate::error::ClientError;

use super::MetadataCache;

/// Number of extents per request.
pub(crate) const EXTENTS_LIMIT: u32 = 64;

/// The content whose extents are wanted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExtentSource {
    pub(crate) file: InodeId,
    /// Of a transient file.
    pub(crate) cookie: Option<Cookie>,
    /// `None` for the current one.
    pub(crate) version: Option<InodeId>,
}

impl ExtentSource {
    /// The current content of a published file.
    pub(crate) const fn current(file: InodeId) -> Self {
        Self {
            file,
            cookie: None,
            version: None,
        }
    }

    fn query(self, offset: u64, limit: u32) -> ListExtents {
        let file = self.file;
        // A frozen file has one version, so both forms of the query share their cached answer.
        let is_implied = |version: &InodeId| file.is_frozen() && *version == file;
        ListExtents {
            file,
            offset,
            limit,
            cookie: self.cookie,
            version: self.version.filter(|version| !is_implied(version)),
        }
    }
}

impl MetadataCache {
    /// Asks the shard for the extents from `offset` on.
    pub(crate) async fn fetch_extents(
        &self,
        source: ExtentSource,
        offset: u64,
        deadline: Deadline,
    ) -> Result<ExtentPage, ClientError> {
        self.query_and_cache(source.file, source.query(offset, EXTENTS_LIMIT), deadline)
            .await
    }

    /// The same with as many extents as one reply holds.
    pub(crate) async fn fetch_many_extents(
        &self,
        source: ExtentSource,
        offset: u64,
        deadline: Deadline,
    ) -> Result<ExtentPage, ClientError> {
        let query = source.query(offset, LIST_ENTRIES_MAX);
        self.query_and_cache(source.file, query, deadline).await
    }

    /// Returns the first extents of a file. Those of a frozen file may be cached, and outdated.
    pub(crate) async fn first_extents(
        &self,
        source: ExtentSource,
        deadline: Deadline,
    ) -> Result<ExtentPage, ClientError> {
        self.query_cached(source.file, source.query(0, EXTENTS_LIMIT), deadline)
            .await
    }
}
