//! Directory listings.

use eggs_proto::shard::{Dentry, DirectoryCursor, ListDirectory, ListEntry, ListingPage};
use eggs_proto::{InodeId, LIST_ENTRIES_MAX};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use crate::client::Client;
use crate::error::ClientError;

/// Number of concurrent requests for attributes from other shards.
const STATS_IN_FLIGHT: usize = 32;

impl Client {
    /// Lists at most `limit` entries after a position; `None` starts at the beginning.
    ///
    /// Returns at most 4,096 entries per call. Entries on other shards come without attributes.
    ///
    /// ```no_run
    /// # async fn list(client: eggs_client::Client, dir: eggs_client::InodeId)
    /// # -> Result<(), eggs_client::ClientError> {
    /// let mut after = None;
    /// loop {
    ///     let page = client.list(dir, after, 1000).await?;
    ///     for entry in &page.entries {
    ///         println!("{:?}", entry.name);
    ///     }
    ///     after = page.cursor();
    ///     if !page.more || after.is_none() {
    ///         break;
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `NotFound`, `NotDirectory`. Also the [common errors](crate#errors). A retry is safe.
    pub async fn list(
        &self,
        dir: InodeId,
        after: Option<DirectoryCursor>,
        limit: u32,
    ) -> Result<ListingPage, ClientError> {
        let limit = limit.clamp(1, LIST_ENTRIES_MAX);
        let query = ListDirectory { dir, after, limit };
        self.inner
            .metadata
            .query_cached(dir, query, self.deadline())
            .await
    }

    /// Like [`Client::list`], but fetches the attributes of all entries.
    ///
    /// Leaves out entries that are removed meanwhile.
    ///
    /// # Errors
    /// As [`Client::list`]. A retry is safe.
    pub async fn list_with_attributes(
        &self,
        dir: InodeId,
        after: Option<DirectoryCursor>,
        limit: u32,
    ) -> Result<ListingPage, ClientError> {
        let ListingPage { mut entries, more } = self.list(dir, after, limit).await?;
        let mut stats = Vec::new();
        for entry in &mut entries {
            if entry.dentry.attributes.is_none() {
                stats.push(self.fill_attributes(&mut entry.dentry));
            }
        }
        let stats = stream::iter(stats).buffer_unordered(STATS_IN_FLIGHT);
        stats.try_collect::<()>().await?;
        entries.retain(|entry| entry.dentry.attributes.is_some());
        Ok(ListingPage { entries, more })
    }

    /// Fetches the attributes of a dentry. Leaves them out if its inode no longer exists.
    async fn fill_attributes(&self, dentry: &mut Dentry) -> Result<(), ClientError> {
        match self.stat(dentry.inode).await {
            Err(error) if error.is_not_found() => {}
            found => dentry.attributes = Some(found?),
        }
        Ok(())
    }

    /// Lists the subdirectories of a directory. Stops after the page that exceeds `limit` of them.
    ///
    /// # Errors
    /// As [`Client::list`]. A retry is safe.
    pub async fn list_subdirectories(
        &self,
        dir: InodeId,
        limit: usize,
    ) -> Result<Vec<ListEntry>, ClientError> {
        let (mut found, mut after) = (Vec::new(), None);
        loop {
            let page = self.list(dir, after, LIST_ENTRIES_MAX).await?;
            after = page.cursor().filter(|_| page.more);
            let entries = page.entries.into_iter();
            found.extend(entries.filter(|entry| entry.dentry.inode.is_directory()));
            if after.is_none() || found.len() > limit {
                return Ok(found);
            }
        }
    }
}
