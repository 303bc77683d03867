//! Makes a writable tree equal to a frozen one of the same cluster, without copying content.

use std::path::Path;
use std::pin::pin;

use eggs_client::{
    Client, ClientError, EntryName, EntryPath, OptionalResult as _, Refusal, RenameEntry, Replace,
};
use eggs_proto::InodeId;
use futures::future::{Either, select};

use crate::SyncSide::{Source, Target};
use crate::originals::DirectorySurvey;
use crate::target::random_name;
use crate::{
    ContentCheck, ContentReuse, ExtraEntries, OwnerRule, SyncCounts, SyncError, SyncSide,
    SyncTarget, Synchronizer, TreeNode,
};

impl Synchronizer<'_> {
    /// The options of a copy that is exact, and shares all content.
    fn to_exact(self) -> Self {
        Self {
            extra: ExtraEntries::Remove,
            check: ContentCheck::Bytes,
            reuse: ContentReuse::Always,
            owners: OwnerRule::Any,
            ..self
        }
    }

    /// Makes the directory `target`, whose path is `path`, equal to the frozen directory `source`.
    /// Other clients see the changes one by one. A directory that was removed or moved comes back
    /// with its settings, or fails with [`LostSettings`](crate::SyncCause::LostSettings).
    ///
    /// # Errors
    /// `NotFound` if the source lacks [`Synchronizer::only`], `HasSnapshots` if a directory with
    /// snapshots would have to go, and `ForeignRoot` if an identity would get the files of another
    /// directory. Nothing has changed after these. Also those of [`Synchronizer::sync_tree`].
    pub async fn restore_tree(
        &self,
        client: &Client,
        source: InodeId,
        (target, path): (InodeId, &Path),
    ) -> Result<SyncCounts, SyncError> {
        let open = async |inode, side: SyncSide| {
            let node = TreeNode::open_cluster(client, inode).await;
            node.map_err(side.failed_at(path))
        };
        let (exact, frozen) = (self.to_exact(), open(source, Source).await?);
        let mut live = open(target, Target).await?;
        let top = SyncTarget::Existing(live.clone());
        let mut run = exact.begin_run(&frozen, &top, [path; 2]).await?;
        let survey = DirectorySurvey::take(client, [source, target], [path, self.only]);
        let survey = Box::pin(survey).await?;
        if run.is_dry() {
            run.returning = survey.returning().collect();
        } else if survey.has_settings() {
            run.return_originals(client, &survey, [&frozen, &live])
                .await?;
            live = open(target, Target).await?;
        }
        Box::pin(run.sync_top(frozen, SyncTarget::Existing(live))).await?;
        Ok(run.counts.take())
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
        let frozen = TreeNode::open_cluster(client, source).await;
        let (exact, frozen) = (
            self.to_exact(),
            frozen.map_err(Source.failed_at(&target.path))?,
        );
        let new = SyncTarget::New(parent, hidden.clone());
        let filling = Box::pin(exact.sync_tree(frozen, new, [&target.path; 2]));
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
