//! Makes a writable tree equal to a frozen one of the same cluster, without copying content.

use std::path::{Path, PathBuf};
use std::pin::pin;

use eggs_client::{
    Client, ClientError, EntryName, EntryPath, OptionalResult as _, Refusal, RenameEntry, Replace,
    fold_tree,
};
use eggs_proto::{InodeId, Name};
use futures::future::{Either, select};

use crate::SyncSide::{Source, Target};
use crate::target::random_name;
use crate::{
    ContentCheck, ContentReuse, ExtraEntries, OwnerRule, SyncCounts, SyncError, SyncTarget,
    Synchronizer, TreeNode, join_name,
};

impl Synchronizer<'_> {
    async fn sync_frozen(
        &self,
        client: &Client,
        source: InodeId,
        target: SyncTarget,
        path: &Path,
    ) -> Result<SyncCounts, SyncError> {
        let exact = Self {
            extra: ExtraEntries::Remove,
            check: ContentCheck::Bytes,
            reuse: ContentReuse::Always,
            owners: OwnerRule::Any,
            ..*self
        };
        let source = TreeNode::open_cluster(client, source)
            .await
            .map_err(Source.failed_at(path))?;
        Box::pin(exact.sync_tree(source, target, [path; 2])).await
    }

    /// Makes the directory `target`, whose path is `path`, equal to the frozen directory `source`.
    /// Other clients see the changes one by one.
    ///
    /// # Errors
    /// `NotFound` if the source lacks [`Synchronizer::only`], and `HasSnapshots` if a directory
    /// with snapshots would have to go. Nothing has changed after these. Also those of
    /// [`Synchronizer::sync_tree`].
    pub async fn restore_tree(
        &self,
        client: &Client,
        source: InodeId,
        (target, path): (InodeId, &Path),
    ) -> Result<SyncCounts, SyncError> {
        // Each job has a live directory, and its name in the frozen directory above, if any.
        let check = async |dir, frozen: Option<(InodeId, Option<Name>)>, below: &Path| {
            let frozen = match frozen {
                Some((above, Some(name))) => client
                    .lookup(above, &name)
                    .await
                    .if_found()?
                    .map(|it| it.inode)
                    .filter(|it| it.is_directory()),
                top => top.map(|(inode, _)| inode),
            };
            if frozen.is_none() {
                client.check_removable(dir).await?;
            }
            let entries = client
                .list_subdirectories(dir, usize::MAX)
                .await?
                .into_iter();
            let jobs = entries.map(|it| {
                (
                    join_name(below, &it.name),
                    it.dentry.inode,
                    frozen.map(|above| (above, Some(it.name))),
                )
            });
            Ok::<_, ClientError>((
                (),
                Vec::from_iter(
                    jobs.filter(|it| it.0.starts_with(self.only) || self.only.starts_with(&it.0)),
                ),
            ))
        };
        let enter = async |(below, dir, frozen): (PathBuf, _, _)| {
            Box::pin(check(dir, frozen, &below))
                .await
                .map_err(Target.failed_at(&path.join(&below)))
        };
        fold_tree(
            (PathBuf::new(), target, Some((source, None))),
            enter,
            async |(), _| Ok(()),
        )
        .await?;
        let top = TreeNode::open_cluster(client, target)
            .await
            .map_err(Target.failed_at(path))?;
        self.sync_frozen(client, source, SyncTarget::Existing(top), path)
            .await
    }

    /// Makes a new directory that is equal to the frozen directory `source`. It appears whole or
    /// not at all. If `interruption` completes first, the result is `None`.
    ///
    /// # Errors
    /// `Exists` if the target exists, or any error of a request. The unfinished clone is removed
    /// then, if the cluster answers. A retry is safe.
    pub async fn clone_tree(
        &self,
        client: &Client,
        source: InodeId,
        target: &EntryPath,
        interruption: impl Future<Output = ()>,
    ) -> Result<Option<SyncCounts>, SyncError> {
        let (dir, hidden) = (target.dir, random_name("clone"));
        let failed = |error: ClientError| Target.failed_at(&target.path)(error);
        let parent = TreeNode::open_cluster(client, dir).await.map_err(failed)?;
        let find = async |name| {
            Box::pin(client.lookup(dir, name))
                .await
                .if_found()
                .map_err(failed)
        };
        if find(&target.name).await?.is_some() {
            return Err(failed(Refusal::Exists.into()));
        }
        let filling = Box::pin(self.sync_frozen(
            client,
            source,
            SyncTarget::New(parent, hidden.clone()),
            &target.path,
        ));
        let mut result = match select(filling, pin!(interruption)).await {
            Either::Left((filled, _)) => filled.map(Some),
            Either::Right(_) => Ok(None),
        };
        if let Ok(Some(_)) = result {
            let [source, target] =
                [hidden.clone(), target.name.clone()].map(|name| EntryName { dir, name });
            match Box::pin(client.rename(RenameEntry { source, target }, Replace::Never)).await {
                Ok(()) => return result,
                Err(error @ ClientError::Refused(_)) => result = Err(failed(error)),
                // The rename may still happen, so the tree must stay whole.
                Err(error) => return Err(failed(error)),
            }
        }
        let remove = async {
            let Some(left) = find(&hidden).await? else {
                return Ok(None);
            };
            let entry = EntryPath {
                name: hidden.clone(),
                ..target.clone()
            };
            client
                .remove_tree(&entry, left.inode, |_, error| Err(error))
                .await
                .map(|_| None)
                .map_err(failed)
        };
        result.and(Box::pin(remove).await)
    }
}
