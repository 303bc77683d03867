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
        let found = self.lookup_each(dir, names).await?;
        let (Some((last, above)), Some(name)) = (found.split_last(), names.last()) else {
            return Err(Refusal::NotFound.into());
        };
        if found.len() < names.len() {
            return Err(Refusal::NotDirectory.into());
        }
        match last.attributes {
            Some(_) => Ok(*last),
            // It is on another shard. Its name may refer to another inode by now.
            None => {
                self.lookup(above.last().map_or(dir, |it| it.inode), name)
                    .await
            }
        }
    }

    /// Looks up a sequence of names below `dir`, and returns the dentry of each. The result ends
    /// early with a file or a symlink. A dentry of another shard may lack its attributes.
    ///
    /// # Errors
    /// `NotFound` if a name is free. Also the [common errors](crate#errors). A retry is safe.
    pub async fn lookup_each(
        &self,
        dir: InodeId,
        names: &[Name],
    ) -> Result<Vec<Dentry>, ClientError> {
        let (deadline, mut found) = (self.deadline(), Vec::<Dentry>::with_capacity(names.len()));
        while let Some(left @ [name, ..]) = names.get(found.len()..) {
            let at = match found.last() {
                Some(last) if !last.inode.is_directory() => break,
                last => last.map_or(dir, |it| it.inode),
            };
            match self.inner.metadata.known_name(at, name, deadline).await {
                Some(known) => found.push(known.ok_or(Refusal::NotFound)?),
                None if left.len() == 1 => {
                    found.push(self.inner.metadata.query_name(at, name, deadline).await?);
                }
                None => {
                    let names = left.iter().take(WALK_NAMES_MAX).cloned().collect();
                    found.extend(self.inner.metadata.walk_names(at, names, deadline).await?);
                }
            }
        }
        Ok(found)
    }
}
