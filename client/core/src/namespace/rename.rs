//! Renaming.

use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{LookupName, MoveFile, RenameDentry, Replace};
use eggs_proto::{InodeId, Refusal};

use crate::client::Client;
use crate::error::ClientError;

/// Old and new name of a rename.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RenameEntry {
    /// The old name.
    pub source: EntryName,
    /// The new name.
    pub target: EntryName,
}

impl Client {
    /// Renames a file, symlink or directory. The change is atomic.
    ///
    /// One shard renames within a directory, and moves files between its own directories. The
    /// coordinator (CDC) does the rest. If the target exists, `replace` decides what happens.
    ///
    /// # Errors
    /// `NotFound` without a source. `Exists`, `IsDirectory`, `NotDirectory` or `NotEmpty` if the
    /// target cannot be replaced. `Loop` if a directory would move below itself. `QuotaExceeded` or
    /// `CrossesRetention` between directories. Also the [common errors](crate#errors). After a
    /// time-out, look both names up before a retry: a second [`Replace::Exchange`] undoes the
    /// first.
    pub async fn rename(&self, entry: RenameEntry, replace: Replace) -> Result<(), ClientError> {
        self.rename_anywhere(entry.clone(), replace).await?;
        if self.inner.shards.places.is_some() {
            // A restricted client must know where its open files are. Best effort: they may be
            // renamed again already.
            for EntryName { dir, name } in [&entry.target, &entry.source] {
                let lookup = LookupName {
                    dir: *dir,
                    name: name.clone(),
                };
                let _notes_the_place = self.shard_query(dir.shard(), lookup).await;
            }
        }
        Ok(())
    }

    async fn rename_anywhere(
        &self,
        entry: RenameEntry,
        replace: Replace,
    ) -> Result<(), ClientError> {
        let RenameEntry { source, target } = entry;
        let shard = source.dir.shard();
        let is_near = |inode: InodeId| !inode.is_directory() && inode.shard() == shard;
        let by_shard = if source.dir == target.dir {
            let change = RenameDentry {
                dir: source.dir,
                source: source.name.clone(),
                target: target.name.clone(),
                replace,
            };
            self.shard_change(shard, change).await
        } else if target.dir.shard() == shard
            && replace != Replace::Exchange
            && self
                .inner
                .metadata
                .leased_inode(&source)
                .is_none_or(is_near)
        {
            let change = MoveFile {
                source: source.clone(),
                target: target.clone(),
                replace,
            };
            self.shard_change(shard, change).await
        } else {
            Err(Refusal::NeedsCoordinator.into())
        };
        if !matches!(
            by_shard,
            Err(ClientError::Refused(Refusal::NeedsCoordinator))
        ) {
            return by_shard.map(drop);
        }
        let operation = CdcOperation::Rename {
            source,
            target,
            replace,
        };
        self.run_transaction(operation).await
    }
}
