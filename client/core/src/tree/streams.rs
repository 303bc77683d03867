//! The listings of a directory as streams, which fetch one page at a time.

use eggs_proto::shard::{Dentry, ListEntry, OldVersion};
use eggs_proto::{Attributes, InodeId, LIST_ENTRIES_MAX};
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};

use crate::client::Client;
use crate::error::ClientError;

type ItemStream<'a, T> = BoxStream<'a, Result<T, ClientError>>;

impl Client {
    /// Streams all entries of [`Client::list`]. The stream ends after an error.
    pub fn stream_entries(&self, dir: InodeId) -> ItemStream<'_, ListEntry> {
        join_pages(move |after| async move {
            let page = self.list(dir, after, LIST_ENTRIES_MAX).await?;
            Ok((page.cursor().filter(|_| page.more), page.entries))
        })
    }

    /// Streams all entries of [`Client::list_with_attributes`]. The stream ends after an error.
    pub fn stream_with_attributes(&self, dir: InodeId) -> ItemStream<'_, ListEntry> {
        join_pages(move |after| async move {
            let page = self
                .list_with_attributes(dir, after, LIST_ENTRIES_MAX)
                .await?;
            Ok((page.cursor().filter(|_| page.more), page.entries))
        })
    }

    /// Returns the attributes of a listed entry, and fetches them if the listing lacks them.
    ///
    /// # Errors
    /// `NotFound` if the inode no longer exists. A retry is safe.
    pub async fn dentry_attributes(&self, dentry: Dentry) -> Result<Attributes, ClientError> {
        match dentry.attributes {
            Some(attributes) => Ok(attributes),
            None => self.stat(dentry.inode).await,
        }
    }

    /// Streams all old versions of [`Client::list_versions`]. The stream ends after an error.
    pub fn stream_old_versions(&self, dir: InodeId) -> ItemStream<'_, OldVersion> {
        join_pages(move |after| async move {
            let page = self.list_versions(dir, after, LIST_ENTRIES_MAX).await?;
            let last = page.versions.last().filter(|_| page.more);
            Ok((last.map(|last| last.key.clone()), page.versions))
        })
    }
}

/// `fetch` takes a cursor. It returns the cursor of the next page, if any, and the items.
pub(crate) fn join_pages<'a, C: Send + 'a, T: Send + 'a, F>(
    fetch: impl Fn(Option<C>) -> F + Copy + Send + 'a,
) -> ItemStream<'a, T>
where
    F: Future<Output = Result<(Option<C>, Vec<T>), ClientError>> + Send + 'a,
{
    let pages = stream::try_unfold(Some(None), move |next| async move {
        let Some(after) = next else {
            return Ok::<_, ClientError>(None);
        };
        let (cursor, items) = fetch(after).await?;
        Ok(Some((stream::iter(items).map(Ok), cursor.map(Some))))
    });
    pages.try_flatten().boxed()
}
