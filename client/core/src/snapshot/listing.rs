//! Reads frozen inodes with their extended attributes and digests.

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    EntryDetails, FilePlace, FrozenEntry, FrozenInode, FrozenPage, FrozenSelection, ListFrozen,
};
use eggs_proto::{Attributes, InodeId, Name};
use futures::stream::BoxStream;

use crate::client::Client;
use crate::error::ClientError;
use crate::tree::join_pages;

impl Client {
    /// Describes frozen inodes of any shards, in the order given.
    ///
    /// # Errors
    /// `NotFound` if one is not frozen or its snapshot is gone, and `Denied` for an identity with
    /// users. Also the [common errors](crate#errors). A retry is safe.
    pub async fn describe_frozen(
        &self,
        inodes: &[InodeId],
    ) -> Result<Vec<FrozenInode>, ClientError> {
        self.inner
            .shards
            .describe_frozen(inodes, self.timeout)
            .await
    }

    /// Describes one frozen inode.
    ///
    /// # Errors
    /// As [`Client::describe_frozen`]. A retry is safe.
    pub async fn describe_one(&self, inode: InodeId) -> Result<FrozenInode, ClientError> {
        let found = self.describe_frozen(&[inode]).await?.pop();
        found.ok_or_else(|| ClientError::from_shard(inode.shard(), "no frozen inode"))
    }

    /// Lists a whole frozen directory in the order of its digest: by name, with a `/` after the
    /// name of a directory.
    ///
    /// # Errors
    /// [`ClientError::SnapshotDamaged`], and those of [`Client::describe_frozen`].
    pub async fn list_frozen(
        &self,
        dir: &Attributes,
    ) -> Result<Vec<(Name, FrozenInode)>, ClientError> {
        let entries = self.list_unless(dir.inode, None).await?;
        check_complete(dir, entries.len()).map(|()| entries)
    }

    /// Streams the entries of [`Client::list_frozen`]. The stream ends after an error.
    pub fn stream_frozen(
        &self,
        dir: Attributes,
    ) -> BoxStream<'_, Result<(Name, FrozenInode), ClientError>> {
        join_pages(move |after: Option<(Vec<u8>, usize)>| async move {
            let (from, before) = after.unwrap_or_default();
            let page = self.list_selection(dir.inode, FrozenSelection::All, from, 1);
            let FrozenPage { entries, next } = page.await?;
            let listed = before + entries.len();
            if next.is_none() {
                check_complete(&dir, listed)?;
            }
            let next = next.map(|from| (from, listed));
            Ok((next, with_details(dir.inode, entries)?))
        })
    }

    /// Lists a frozen directory without the entries that it shares with another copy.
    pub(super) async fn list_unless(
        &self,
        dir: InodeId,
        other: Option<InodeId>,
    ) -> Result<Vec<(Name, FrozenInode)>, ClientError> {
        let other = other.filter(|other| other.shard() == dir.shard());
        let selection = other.map_or(FrozenSelection::All, FrozenSelection::UnlessIn);
        let listed = self.list_selection(dir, selection, Vec::new(), usize::MAX);
        with_details(dir, listed.await?.entries)
    }

    /// Lists a frozen directory from a position on, until it has `count` entries or more. Fetches
    /// the details that its shard does not give.
    pub(super) async fn list_selection(
        &self,
        dir: InodeId,
        selection: FrozenSelection,
        from: Vec<u8>,
        count: usize,
    ) -> Result<FrozenPage, ClientError> {
        let (mut entries, mut next) = (Vec::new(), Some(from));
        while let Some(from) = next.take_if(|_| entries.len() < count) {
            let query = ListFrozen {
                dir,
                from,
                selection,
            };
            let page: FrozenPage = self.shard_query(dir.shard(), query).await?;
            entries.extend(page.entries);
            next = page.next;
        }
        let is_elsewhere = |entry: &&mut FrozenEntry| entry.details == EntryDetails::Elsewhere;
        let elsewhere: Vec<_> = entries.iter_mut().filter(is_elsewhere).collect();
        for entry in elsewhere.iter().filter(|it| !it.inode.is_directory()) {
            let name = entry.name.clone();
            self.note_file_place(entry.inode, FilePlace::Name(EntryName { dir, name }));
        }
        let inodes: Vec<_> = elsewhere.iter().map(|entry| entry.inode).collect();
        let described = self.describe_frozen(&inodes).await?;
        for (entry, details) in elsewhere.into_iter().zip(described) {
            entry.details = EntryDetails::Whole(Box::new(details));
        }
        Ok(FrozenPage { entries, next })
    }
}

fn with_details(
    dir: InodeId,
    entries: Vec<FrozenEntry>,
) -> Result<Vec<(Name, FrozenInode)>, ClientError> {
    let describe = |entry: FrozenEntry| match entry.details {
        EntryDetails::Whole(details) => Ok((entry.name, *details)),
        EntryDetails::Elsewhere | EntryDetails::Hashed { .. } => Err(ClientError::from_shard(
            dir.shard(),
            "an entry without its inode",
        )),
    };
    entries.into_iter().map(describe).collect()
}

/// Refuses a listing that has more or fewer entries than its directory had.
pub(super) fn check_complete(dir: &Attributes, listed: usize) -> Result<(), ClientError> {
    match listed as u64 == dir.size {
        true => Ok(()),
        false => Err(ClientError::SnapshotDamaged { dir: dir.inode }),
    }
}
