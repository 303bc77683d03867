//! Going down from a directory by names alone.

use eggs_proto::shard::Dentry;
use eggs_proto::{InodeId, Name, Refusal, WALK_NAMES_MAX};

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Looks up a sequence of names below `dir`, and returns the last dentry with its attributes.
    /// Does not follow symlinks, so the lookup never leaves `dir`.
    ///
    /// # Errors
    /// `NotFound` if a name is free or `names` is empty, `NotDirectory` for a file or symlink
    /// before the last name. Also the [common errors](crate#errors). A retry is safe.
    pub async fn lookup_names(&self, dir: InodeId, names: &[Name]) -> Result<Dentry, ClientError> {
        let deadline = self.deadline();
        let (mut at, mut left) = (dir, names);
        while let Some((name, below)) = left.split_first() {
            if below.is_empty() {
                return self.inner.lookup(at, name, deadline).await;
            }
            let passed = match self.inner.known_name(at, name, deadline).await {
                Some(Some(dentry)) => vec![dentry],
                Some(None) => return Err(Refusal::NotFound.into()),
                None => {
                    let names = left.iter().take(WALK_NAMES_MAX).cloned().collect();
                    self.inner.walk_names(at, names, deadline).await?
                }
            };
            let Some(last) = passed.last() else {
                break; // not met: a walk passes a name
            };
            left = left.get(passed.len()..).unwrap_or_default();
            match (left.is_empty(), last.attributes) {
                (true, Some(_)) => return Ok(*last),
                // Of another shard: asked for by its name, which may refer to another inode by
                // now.
                (true, None) => {
                    let parent = passed.iter().rev().nth(1).map_or(at, |dentry| dentry.inode);
                    let name = names.last().ok_or(Refusal::NotFound)?;
                    return self.inner.lookup(parent, name, deadline).await;
                }
                (false, _) if last.inode.is_directory() => at = last.inode,
                (false, _) => return Err(Refusal::NotDirectory.into()),
            }
        }
        Err(Refusal::NotFound.into())
    }
}
