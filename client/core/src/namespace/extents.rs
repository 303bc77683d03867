//! Extents of a file.

use eggs_cluster::Deadline;
use eggs_proto::shard::{ExtentPage, ListExtents};
use eggs_proto::{Cookie, Extent, InodeId, LIST_ENTRIES_MAX};

use crate::client::{Client, Inner};
use crate::error::ClientError;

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

impl Client {
    /// Returns all extents of a published file, in order. If another client changes a file with
    /// more than about 500 extents meanwhile, they may be those of several versions.
    ///
    /// # Errors
    /// `NotFound`, `IsDirectory`. Also the [common errors](crate#errors). A retry is safe.
    pub async fn extents(&self, file: InodeId) -> Result<Vec<Extent>, ClientError> {
        let (source, deadline) = (ExtentSource::current(file), self.deadline());
        let mut all: Vec<Extent> = Vec::new();
        loop {
            let offset = all.last().map_or(0, Extent::end);
            let page = self.inner.fetch_many_extents(source, offset, deadline);
            let page = page.await?;
            let nothing_new = page.extents.is_empty();
            if let Some(first) = page.extents.first() {
                // An append may have merged the last ones meanwhile.
                all.truncate(all.partition_point(|known| known.offset < first.offset));
            }
            all.extend(page.extents);
            if nothing_new || !page.more {
                return Ok(all);
            }
        }
    }
}

impl Inner {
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
