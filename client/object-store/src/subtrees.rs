//! Directories directly below a tree: buckets.

use eggs_client::{ClientError, FileTime, Policy, Refusal, RetentionPolicy};

use crate::empty_directories::RemovalCause;
use crate::key::text_of;
use crate::object_error::key_error;
use crate::{ObjectError, ObjectKey, ObjectTree, Versioning};

/// Most directories that are listed.
const SUBTREES_MAX: usize = 100_000;

impl ObjectTree {
    /// Lists up to 100,000 subdirectories in order, also empty ones, with their creation times.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn list_subtrees(&self) -> Result<Vec<(String, FileTime)>, ObjectError> {
        let entries = self.client.list_subdirectories(self.root, SUBTREES_MAX);
        let mut found = Vec::new();
        for entry in entries.await.map_err(key_error(self))? {
            found.extend(
                text_of(&entry.name).map(|name| (name.to_owned(), entry.dentry.created.into())),
            );
        }
        found.sort();
        found.truncate(SUBTREES_MAX);
        Ok(found)
    }

    /// Creates a directory and its missing parents.
    ///
    /// # Errors
    /// `Exists` if the directory exists, `InTheWay` if an object has its name. Also the
    /// [common errors](crate#errors). A retry is safe, but fails with `Exists` if the first attempt
    /// succeeded.
    pub async fn make_subtree(&self, key: &ObjectKey) -> Result<(), ObjectError> {
        let dir = self.ensure_directory(key).await?;
        let attributes = self.owner.of_directory();
        match self
            .client
            .make_directory(dir, key.name(), attributes)
            .await
        {
            Err(ClientError::Refused(Refusal::Exists)) => {
                let found = self.client.lookup(dir, key.name()).await;
                let found = found.map_err(key_error(key))?.inode;
                let key = key.to_string();
                match found.is_directory() {
                    true => Err(ObjectError::Exists { key }),
                    false => Err(ObjectError::InTheWay { key }),
                }
            }
            made => made.map(drop).map_err(key_error(key)),
        }
    }

    /// Removes a directory that has no objects and no versions.
    ///
    /// # Errors
    /// `NotFound`, `InTheWay` if it has objects or versions, `Kept` if it has snapshots or an entry
    /// that has to stay. Also the [common errors](crate#errors). A retry is safe, but fails with
    /// `NotFound` if the first attempt succeeded.
    pub async fn remove_subtree(&self, key: &ObjectKey) -> Result<(), ObjectError> {
        let tree = self.subtree(key).await?;
        let dir = self.find_directory(key.directories()).await;
        let dir = dir
            .map_err(key_error(key))?
            .ok_or_else(|| key.not_found())?;
        if !self.make_room(dir, key, RemovalCause::Requested).await? {
            return Err(key.not_found());
        }
        if tree.versioning == Versioning::Off {
            return Ok(());
        }
        // What the removed directory still holds may expire now. Its retention stays.
        let end_hold = async {
            let known = self.client.policies(tree.root).await?.retention;
            let policy = Policy::Retention(RetentionPolicy {
                versioned: false,
                ..known
            });
            self.client.set_policy(tree.root, policy).await
        };
        match end_hold.await {
            Err(ClientError::Refused(Refusal::Denied(_) | Refusal::NotFound)) => Ok(()),
            ended => ended.map_err(key_error(key)),
        }
    }
}
