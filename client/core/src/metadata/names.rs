//! Looks names and attributes up: in the caches first, and then on their shard.

use eggs_cluster::Deadline;
use eggs_proto::shard::{Dentry, LookupName, StatInode, WalkPath, WalkedPath};
use eggs_proto::{Attributes, InodeId, Name, Refusal};

use crate::error::ClientError;

use super::MetadataCache;

/// How often a lookup restarts because the inode was removed right after its name was read.
const RACES_MAX: u32 = 8;

impl MetadataCache {
    pub(crate) async fn lookup(
        &self,
        dir: InodeId,
        name: &Name,
        deadline: Deadline,
    ) -> Result<Dentry, ClientError> {
        let mut known = self.known_name(dir, name, deadline).await;
        for _ in 0..RACES_MAX {
            let mut dentry = match known.take() {
                Some(dentry) => dentry.ok_or(Refusal::NotFound)?,
                None => self.query_name(dir, name, deadline).await?,
            };
            if dentry.attributes.is_some() {
                return Ok(dentry);
            }
            match self.stat(dentry.inode, deadline).await {
                Ok(attributes) => {
                    dentry.attributes = Some(attributes);
                    return Ok(dentry);
                }
                Err(error) if error.is_not_found() => {} // removed meanwhile: look it up again
                Err(error) => return Err(error),
            }
        }
        Err(Refusal::NotFound.into())
    }

    pub(crate) async fn query_name(
        &self,
        dir: InodeId,
        name: &Name,
        deadline: Deadline,
    ) -> Result<Dentry, ClientError> {
        let query_stamp = self.query_stamp();
        let query = LookupName {
            dir,
            name: name.clone(),
        };
        let answer = self.query_cached(dir, query, deadline).await;
        if matches!(answer, Ok(_) | Err(ClientError::Refused(Refusal::NotFound))) {
            self.learn_name(dir, name, query_stamp, answer.as_ref().ok());
        }
        answer
    }

    /// Resolves several names in one request, as far as the directory's shard can.
    ///
    /// Returns at least one dentry. A locked name ends the walk early; the next call waits for its
    /// lock.
    pub(crate) async fn walk_names(
        &self,
        dir: InodeId,
        names: Vec<Name>,
        deadline: Deadline,
    ) -> Result<Vec<Dentry>, ClientError> {
        let count = names.len();
        let query = WalkPath { dir, names };
        let WalkedPath { dentries, refusal } = self.query_cached(dir, query, deadline).await?;
        if dentries.is_empty() || dentries.len() > count {
            return Err(ClientError::from_shard(
                dir.shard(),
                "a walk of the wrong length",
            ));
        }
        match refusal {
            None | Some(Refusal::Locked) => Ok(dentries),
            Some(refusal) => Err(refusal.into()),
        }
    }

    pub(crate) async fn stat(
        &self,
        inode: InodeId,
        deadline: Deadline,
    ) -> Result<Attributes, ClientError> {
        if let Some(attributes) = self.known_attributes(inode, deadline).await {
            return Ok(attributes);
        }
        let query_stamp = self.query_stamp();
        let query = StatInode { inode };
        let attributes = self.query_cached(inode, query, deadline).await?;
        if inode.is_directory() {
            self.learn_attributes(query_stamp, &attributes);
        }
        Ok(attributes)
    }
}
