//! Directory listings in the order of names.

use eggs_proto::shard::{SortedEntry, SortedListing, SortedPage};
use eggs_proto::{InodeId, Refusal, XattrName};
use futures::future::try_join;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use crate::client::Client;
use crate::error::ClientError;

/// Number of files on other shards that a listing asks about concurrently.
const FILES_IN_FLIGHT: usize = 32;

impl Client {
    /// Lists a page of a directory in the order of keys in S3. See [`SortedListing`].
    ///
    /// Each current file or symlink comes with its attributes and the extended attribute. The value
    /// is missing if the identity may not read the file. Leaves out files of other shards that are
    /// destroyed meanwhile. [`SortedEntry::next_from`] of the last entry continues the listing.
    ///
    /// # Errors
    /// `NotFound`, `NotDirectory`. Also the [common errors](crate#errors). A retry is safe.
    pub async fn list_sorted(&self, mut listing: SortedListing) -> Result<SortedPage, ClientError> {
        loop {
            let query = listing.clone();
            let page = self
                .inner
                .metadata
                .query_cached(listing.dir, query, self.deadline());
            let mut page: SortedPage = page.await?;
            let next = page.entries.last().map(SortedEntry::next_from);
            self.describe_files(&mut page.entries, &listing.xattr)
                .await?;
            match next {
                Some(next) if page.more && page.entries.is_empty() => listing.from = next,
                Some(_) | None => return Ok(page),
            }
        }
    }

    /// Completes the entries of files on other shards, and removes those whose inodes are gone.
    async fn describe_files(
        &self,
        entries: &mut Vec<SortedEntry>,
        xattr: &XattrName,
    ) -> Result<(), ClientError> {
        let mut requests = Vec::new();
        for entry in entries.iter_mut() {
            if let Some(file) = undescribed_file(entry) {
                requests.push(self.describe_file(entry, file, xattr));
            }
        }
        let answers = stream::iter(requests).buffer_unordered(FILES_IN_FLIGHT);
        answers.try_collect::<()>().await?;
        entries.retain(|entry| undescribed_file(entry).is_none());
        Ok(())
    }

    /// Completes one entry. Leaves it as it is if the inode is gone.
    async fn describe_file(
        &self,
        entry: &mut SortedEntry,
        file: InodeId,
        xattr: &XattrName,
    ) -> Result<(), ClientError> {
        let value = async {
            match self.xattr(file, xattr).await {
                Ok(value) => Ok(Some(value)),
                Err(ClientError::Refused(Refusal::NoAttribute | Refusal::Denied(_))) => Ok(None),
                Err(error) => Err(error),
            }
        };
        let (attributes, value) = match try_join(self.stat(file), value).await {
            Ok(found) => found,
            Err(error) if error.is_not_found() => return Ok(()),
            Err(error) => return Err(error),
        };
        if let Some(dentry) = &mut entry.dentry {
            dentry.attributes = Some(attributes);
        }
        entry.xattr = value;
        Ok(())
    }
}

/// The file or symlink of an entry, if its attributes are missing.
fn undescribed_file(entry: &SortedEntry) -> Option<InodeId> {
    let dentry = entry.dentry.as_ref()?;
    (dentry.attributes.is_none() && !dentry.inode.is_directory()).then_some(dentry.inode)
}
