//! Lists the entries of a directory.

use std::vec;

use eggs_proto::shard::{DirectoryCursor, ListEntry};
use eggs_proto::{InodeId, Refusal};

use super::client::BlockingClient;
use super::error::BlockingError;
use crate::path::FollowLast;

/// Entries per request, and in memory.
const PAGE: u32 = 1000;

/// The entries of a directory with their attributes, in the order of the servers. After an error
/// there are no more.
pub struct Listing {
    client: BlockingClient,
    dir: InodeId,
    page: vec::IntoIter<ListEntry>,
    /// The next page. `None` after the last one.
    next: Option<Option<DirectoryCursor>>,
}

impl BlockingClient {
    /// Lists a directory. Entries that change meanwhile may be missing.
    ///
    /// # Errors
    /// `NotDirectory`. Also the [common errors](crate::blocking#errors). A retry is safe.
    pub fn list(&self, path: impl AsRef<[u8]>) -> Result<Listing, BlockingError> {
        let found = self.resolve(path, FollowLast::Yes)?;
        if !found.inode.is_directory() {
            return Err(BlockingError::Client(Refusal::NotDirectory.into()));
        }
        Ok(Listing {
            client: self.clone(),
            dir: found.inode,
            page: Vec::new().into_iter(),
            next: Some(None),
        })
    }
}

impl Iterator for Listing {
    type Item = Result<ListEntry, BlockingError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(entry) = self.page.next() {
                return Some(Ok(entry));
            }
            let (after, dir) = (self.next.take()?, self.dir);
            let page = self
                .client
                .wait(async |client| client.list_with_attributes(dir, after, PAGE).await);
            match page {
                Ok(page) => {
                    self.next = page.cursor().filter(|_| page.more).map(Some);
                    self.page = page.entries.into_iter();
                }
                Err(error) => return Some(Err(error)),
            }
        }
    }
}
