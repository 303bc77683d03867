//! Extents of a file.

use eggs_cluster::Deadline;
use eggs_proto::shard::{ShardQuery, ShardReply};
use eggs_proto::{ContentStamp, Cookie, Extent, InodeId};

use crate::client::{Client, Inner};
use crate::error::ClientError;
use crate::raw::shard::unexpected_reply;

/// Number of extents per request.
pub(crate) const EXTENTS_LIMIT: u32 = 64;

/// Some consecutive extents of a file.
#[derive(Debug)]
pub(crate) struct ExtentPage {
    pub(crate) extents: Vec<Extent>,
    pub(crate) more: bool,
    pub(crate) content: ContentStamp,
}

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
}

impl Client {
    /// Returns all extents of a published file, in order.
    ///
    /// # Errors
    /// `NotFound`, `IsDirectory`, `NoVersion` if the content is replaced and collected during the
    /// call. Also the [common errors](crate#errors). A retry is safe.
    pub async fn extents(&self, file: InodeId) -> Result<Vec<Extent>, ClientError> {
        let deadline = self.deadline();
        let mut all: Vec<Extent> = Vec::new();
        let mut source = ExtentSource::current(file);
        loop {
            let offset = all.last().map_or(0, Extent::end);
            let page = self.inner.fetch_extents(source, offset, deadline).await?;
            source.version = Some(page.content.version);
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
    pub(crate) async fn fetch_extents(
        &self,
        source: ExtentSource,
        offset: u64,
        deadline: Deadline,
    ) -> Result<ExtentPage, ClientError> {
        let file = source.file;
        let query = ShardQuery::Extents {
            file,
            offset,
            limit: EXTENTS_LIMIT,
            cookie: source.cookie,
            version: source.version,
        };
        let reply = self.query(file.shard(), query, deadline).await?;
        let ShardReply::Extents {
            extents,
            more,
            content,
        } = reply
        else {
            return Err(unexpected_reply(file.shard()));
        };
        Ok(ExtentPage {
            extents,
            more,
            content,
        })
    }
}
