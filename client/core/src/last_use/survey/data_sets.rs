//! Removes a data set whole, or not at all.
//!
//! Its files go one by one, and its owner may use one of them meanwhile. So the collector judges
//! each page again before it removes that, and brings all files back if one is in use.
//!
//! **Invariant:** a data set that lacks some of its files has a mark. The next walk then removes
//! the rest, or brings those files back. Directories go only after the last file.

use eggs_proto::cdc::RemovalCondition;
use eggs_proto::shard::{GetUses, RecordUses, Replace, UseEvent, UseRecords};
use eggs_proto::tree::TreeSums;
use eggs_proto::{InodeId, Refusal};

use super::{PendingPage, SurveyObserver, TreeFindings, TreeSurvey};
use crate::error::ClientError;
use crate::fold_tree;

/// Old versions per request.
const VERSIONS_PAGE: u32 = 1024;

impl<O: SurveyObserver> TreeSurvey<'_, O> {
    /// Returns what it has removed.
    pub(super) async fn remove_set(&self, mut top: PendingPage) -> Result<TreeSums, ClientError> {
        top.is_doomed = true;
        self.mark_set(top.dir, UseEvent::ExpiryBegun).await?;
        let leave = |(_, own): (_, TreeFindings), below| async move { Ok(own.with_parts(below)) };
        let found = fold_tree(top.clone(), |page| self.enter_page(page), leave).await?;
        if !self.has_expired(found.last) {
            self.spare_set(top).await?;
            return Ok(TreeSums::default());
        }
        let dir = top.dir;
        self.for_each_directory(top, |at| self.remove_directory(at))
            .await?;
        self.mark_set(dir, UseEvent::ExpiryEnded).await?;
        Ok(found.unused)
    }

    /// Brings back the files that a data set has lost.
    pub(super) async fn spare_set(&self, top: PendingPage) -> Result<(), ClientError> {
        let (dir, path) = (top.dir, top.path_of(None));
        self.for_each_directory(top, |at| self.undelete_expired(at.dir))
            .await?;
        let path = String::from_utf8_lossy(&path);
        tracing::info!(%dir, %path, "a data set is in use again, and has got its files back");
        self.mark_set(dir, UseEvent::ExpiryEnded).await
    }

    async fn mark_set(&self, dir: InodeId, event: UseEvent) -> Result<(), ClientError> {
        let (grain, events) = (self.grain, vec![(dir.to_catalog(), event)]);
        let change = RecordUses { grain, events };
        self.client.shard_change(dir.shard(), change).await
    }

    /// Visits each directory after those below it.
    async fn for_each_directory<F: Future<Output = Result<(), ClientError>>>(
        &self,
        top: PendingPage,
        visit: impl Fn(PendingPage) -> F,
    ) -> Result<(), ClientError> {
        let enter = |at: PendingPage| async move {
            let (below, _) = self.pages_below(&at, &self.list_page(&at).await?);
            Ok((at, below))
        };
        let visit = &visit;
        let leave = |at: PendingPage, _| async move {
            match at.after {
                None => visit(at).await,
                Some(_) => Ok(()),
            }
        };
        fold_tree(top, enter, leave).await
    }

    /// A directory with new names stays, and so does one with a quota, a policy or snapshots.
    async fn remove_directory(&self, at: PendingPage) -> Result<(), ClientError> {
        let Some(name) = at.names.last() else {
            return Ok(());
        };
        let condition = Some(RemovalCondition::of_directory(at.dir));
        let removal = self.client.remove_directory_if(at.parent, name, condition);
        ignore_final_refusal(removal.await)
    }

    /// Only the old version of an expired file counts as removed in the future.
    async fn undelete_expired(&self, dir: InodeId) -> Result<(), ClientError> {
        let (client, mut after) = (self.client, None);
        loop {
            let page = client.list_versions(dir, after, VERSIONS_PAGE).await?;
            after = page.versions.last().map(|old| old.key.clone());
            let no_subjects = GetUses { subjects: vec![] };
            let now: UseRecords = client.shard_query(dir.shard(), no_subjects).await?;
            // The newest version of a name gets the name.
            for old in page.versions.iter().rev() {
                if old.removed_steady > now.steady {
                    let undelete = client.undelete(dir, old, &old.key.name, Replace::Never);
                    ignore_final_refusal(undelete.await)?;
                }
            }
            if !page.more || after.is_none() {
                return Ok(());
            }
        }
    }
}

/// A refusal says that the name is not as it was listed, unless a transaction has locked it.
fn ignore_final_refusal(result: Result<(), ClientError>) -> Result<(), ClientError> {
    match result {
        Err(ClientError::Refused(refusal)) if refusal != Refusal::Locked => Ok(()),
        result => result,
    }
}
