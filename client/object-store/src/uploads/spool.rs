//! Hidden directories for parts, one on each shard that needs one.
//!
//! The coordinator puts new directories on the shards in turn, so that a few hundred of them are on
//! all shards. They are made when a shard is needed for the first time, and stay.

use std::collections::BTreeMap;

use eggs_client::{ClientError, InodeId, Name, NewAttributes, Refusal, ShardId};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;

use crate::{ObjectTree, RESERVED_NAME};

/// Directories made at the same time.
const MADE_AT_ONCE: usize = 32;
/// Most directories made for one shard. There are 256 shards, and others may be making directories.
const MADE_MAX: usize = 2048;

/// The spools that are known, by their shards.
#[derive(Debug, Default)]
pub(crate) struct SpoolDirectories(Mutex<BTreeMap<ShardId, InodeId>>);

impl SpoolDirectories {
    fn get(&self, shard: ShardId) -> Option<InodeId> {
        self.0.lock().get(&shard).copied()
    }

    pub(super) fn forget_shard(&self, shard: ShardId) {
        self.0.lock().remove(&shard);
    }
}

impl ObjectTree {
    pub(super) async fn known_spool(&self, shard: ShardId) -> Result<Option<InodeId>, ClientError> {
        if let Some(dir) = self.spools.get(shard) {
            return Ok(Some(dir));
        }
        self.all_spools().await?;
        Ok(self.spools.get(shard))
    }

    /// Lists all spools, and remembers the one of each shard.
    pub(super) async fn all_spools(&self) -> Result<Vec<InodeId>, ClientError> {
        let home = match self
            .client
            .lookup(self.home, &Name::new(RESERVED_NAME)?)
            .await
        {
            Err(error) if error.is_not_found() => return Ok(Vec::new()),
            found => found?.inode,
        };
        let mut found = self.client.list_subdirectories(home, usize::MAX).await?;
        // A shard may have several directories. All processes must use the same one, so they take
        // the one that got its name first.
        found.sort_unstable_by_key(|entry| (entry.dentry.created, entry.dentry.inode));
        let dirs = found.iter().map(|entry| entry.dentry.inode);
        *self.spools.0.lock() = dirs.clone().rev().map(|dir| (dir.shard(), dir)).collect();
        Ok(dirs.collect())
    }

    /// The spool on a shard, which is made unless it is there.
    pub(super) async fn ensure_spool(&self, shard: ShardId) -> Result<InodeId, ClientError> {
        if let Some(dir) = self.known_spool(shard).await? {
            return Ok(dir);
        }
        // On a mount, only the owner may look into uploads.
        let hidden = NewAttributes {
            mode: 0o700,
            ..self.owner.of_directory()
        };
        let name = Name::new(RESERVED_NAME)?;
        let home = self.make_directory(self.home, &name, hidden).await?;
        for _ in 0..MADE_MAX / MADE_AT_ONCE {
            let made = (0..MADE_AT_ONCE).map(|_| async {
                let name = Name::new(format!("{:016x}", rand::random::<u64>()))?;
                self.make_directory(home, &name, hidden).await.map(drop)
            });
            stream::iter(made)
                .buffer_unordered(MADE_AT_ONCE)
                .try_collect::<()>()
                .await?;
            if let Some(dir) = self.known_spool(shard).await? {
                return Ok(dir);
            }
        }
        Err(Refusal::Unsupported.into())
    }
}
