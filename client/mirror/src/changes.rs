//! The differences between two trees, directory by directory, with parents before children.

use std::future::ready;

use eggs_client::snapshot::DirectoryDiff;
use eggs_proto::{DEPTH_MAX, InodeId, Name};
use futures::future::{try_join, try_join_all};
use futures::stream::{self, LocalBoxStream};
use futures::{StreamExt as _, TryStreamExt as _};

use crate::error::{MirrorError, MirrorResult};
use crate::node::{ShownPath, SideClient, TreeNode, join_path};

/// Directories that a comparison lists at once.
const LISTINGS_IN_FLIGHT: usize = 32;

pub(crate) type ChangeStream<'a> = LocalBoxStream<'a, MirrorResult<DirectoryChange>>;

/// A directory that is new, or that has other attributes or entries.
pub(crate) struct DirectoryChange {
    pub(crate) path: Vec<Name>,
    pub(crate) old: Option<TreeNode>,
    pub(crate) new: TreeNode,
    /// A subdirectory that is in both trees is no entry.
    pub(crate) entries: Vec<EntryChange>,
}

/// A name that differs.
pub(crate) struct EntryChange {
    pub(crate) name: Name,
    pub(crate) old: Option<TreeNode>,
    pub(crate) new: Option<TreeNode>,
}

impl EntryChange {
    fn is_change(&self) -> bool {
        self.old.as_ref().map(|old| &old.facts) != self.new.as_ref().map(|new| &new.facts)
    }
}

impl DirectoryChange {
    fn is_change(&self) -> bool {
        let is_alike = |old: &TreeNode| old.facts.has_attributes_of(&self.new.facts);
        !self.entries.is_empty() || !self.old.as_ref().is_some_and(is_alike)
    }
}

/// The changes between two snapshots of one cluster. Its shards leave out the unchanged files.
pub(crate) fn diff_frozen(
    cluster: &SideClient,
    old: Option<InodeId>,
    new: InodeId,
) -> ChangeStream<'_> {
    let convert = move |diff: DirectoryDiff| {
        let optional = |frozen: Option<_>| frozen.map(|it| cluster.to_node(it)).transpose();
        let mut entries = Vec::new();
        for entry in diff.entries {
            let (name, old, new) = (entry.name, optional(entry.old)?, optional(entry.new)?);
            entries.extend(Some(EntryChange { name, old, new }).filter(EntryChange::is_change));
        }
        let change = DirectoryChange {
            path: diff.path,
            old: optional(diff.old)?,
            new: cluster.to_node(diff.new)?,
            entries,
        };
        Ok(Some(change).filter(DirectoryChange::is_change))
    };
    let diffs = cluster.client.diff_snapshots(old, new);
    let diffs = diffs.map_err(move |error| cluster.side.failed("compare", "snapshots")(error));
    diffs
        .try_filter_map(move |diff| ready(convert(diff)))
        .boxed_local()
}

/// The changes between any two trees. It lists both completely.
pub(crate) fn compare_trees(old: Option<&TreeNode>, new: &TreeNode) -> ChangeStream<'static> {
    let root = DirectoryChange {
        path: Vec::new(),
        old: old.cloned(),
        new: new.clone(),
        entries: Vec::new(),
    };
    // No request is in flight while the caller works on a batch, so none can time out.
    let batches = stream::try_unfold(vec![root], |mut pending| async move {
        if pending.is_empty() {
            return MirrorResult::Ok(None);
        }
        let mut batch = pending.split_off(pending.len().saturating_sub(LISTINGS_IN_FLIGHT));
        let children = try_join_all(batch.iter_mut().map(compare_directory)).await?;
        pending.extend(children.into_iter().flatten());
        batch.retain(DirectoryChange::is_change);
        Ok(Some((stream::iter(batch).map(Ok), pending)))
    });
    batches.try_flatten().boxed_local()
}

/// Fills in the entries of a change. Returns its subdirectories, without their entries.
async fn compare_directory(change: &mut DirectoryChange) -> MirrorResult<Vec<DirectoryChange>> {
    if change.path.len() > DEPTH_MAX {
        return Err(MirrorError::TooLarge {
            what: format!("the tree below {}", ShownPath(&change.path[..1])),
            limit: "it is more than 4,096 directories deep",
        });
    }
    let list_old = async {
        match &change.old {
            Some(old) => old.list_entries().await,
            None => Ok(Default::default()),
        }
    };
    let (mut before, after) = try_join(list_old, change.new.list_entries()).await?;
    let mut children = Vec::new();
    for (name, new) in after {
        let mut old = before.remove(&name);
        if new.facts.is_directory() {
            let old = old.take_if(|old| old.facts.is_directory());
            let is_in_both = old.is_some();
            children.push(DirectoryChange {
                path: join_path(&change.path, &name),
                old,
                new: new.clone(),
                entries: Vec::new(),
            });
            if is_in_both {
                continue;
            }
        }
        let new = Some(new);
        change
            .entries
            .extend(Some(EntryChange { name, old, new }).filter(EntryChange::is_change));
    }
    let removed = before.into_iter().map(|(name, old)| EntryChange {
        name,
        old: Some(old),
        new: None,
    });
    change.entries.extend(removed);
    Ok(children)
}

/// A hash of a set of changes that does not depend on their order.
///
/// A digest does not cover owners, times and extended attributes. But two trees are equal in
/// these, too, if the same changes lead to them from equal trees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ChangeSum(u128);

impl ChangeSum {
    pub(crate) fn add_change(&mut self, change: &DirectoryChange) {
        let entries = change
            .entries
            .iter()
            .map(|entry| (Some(&entry.name), entry.new.as_ref()));
        for (name, node) in entries.chain([(None, Some(&change.new))]) {
            let item = (&change.path, name, node.map(|node| &node.facts));
            let bytes = postcard::to_stdvec(&item).expect("memory takes any size");
            let mut hash = [0; 16];
            blake3::Hasher::new()
                .update(&bytes)
                .finalize_xof()
                .fill(&mut hash);
            self.0 = self.0.wrapping_add(u128::from_le_bytes(hash));
        }
    }

    pub(crate) async fn of_changes(mut changes: ChangeStream<'_>) -> MirrorResult<Self> {
        let mut sum = Self::default();
        while let Some(change) = changes.try_next().await? {
            sum.add_change(&change);
        }
        Ok(sum)
    }

    pub(crate) fn is_empty(self) -> bool {
        self == Self::default()
    }
}
