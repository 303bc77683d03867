//! Finds what other programs have changed in the directory of a target.
//!
//! The directory carries no mark. A difference from its last snapshot is the mirror's own if it
//! leads towards a snapshot that an interrupted run may have been sending.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use eggs_client::fold_tree;
use eggs_proto::{InodeId, Name};
use eggs_sync::SyncSide::{Source, Target};
use eggs_sync::{
    EntryPair, NodeRef, SyncCause, TreeNode, has_same_content, is_temporary, join_name,
    list_changes,
};

use crate::error::{MirrorResult, is_lost_entry};

/// How a directory differs from its last snapshot.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum TreeState {
    Unchanged,
    /// Only by the work of a mirror.
    Interrupted,
    /// Also by this entry.
    Foreign(PathBuf),
}

/// An entry that differs from the last snapshot.
struct ChangedEntry {
    name: Name,
    base: Option<NodeRef>,
    live: Option<NodeRef>,
    has_old_content: bool,
}

impl ChangedEntry {
    /// Returns true if the transfer of a snapshot with this entry can have made the change.
    fn leads_to(&self, wanted: Option<&NodeRef>) -> bool {
        let Some(wanted) = wanted else {
            return self.live.is_none();
        };
        let is_news = self
            .base
            .as_ref()
            .is_none_or(|base| match wanted.is_directory() {
                true => !base.facts.has_rights_of(&wanted.facts),
                false => base.facts != wanted.facts || base.digest != wanted.digest,
            });
        match &self.live {
            // A name is free for a moment before it becomes a link, or an entry of another kind.
            None => is_news || wanted.links.is_some(),
            Some(live) if live.is_directory() => is_news && wanted.is_directory(),
            Some(live) => is_news && (self.has_old_content || live.facts.resembles(&wanted.facts)),
        }
    }
}

/// The last snapshot of a directory.
pub(super) struct BaseSnapshot {
    pub(super) root: NodeRef,
    /// Its directories at and above all later changes, if the cluster knows them.
    pub(super) changed: Option<BTreeSet<InodeId>>,
}

/// Compares the directory `live` with its snapshot. `unsent` has the roots of the snapshots that a
/// mirror may have been sending.
pub(super) async fn inspect_tree(
    base: Option<BaseSnapshot>,
    live: NodeRef,
    unsent: &[NodeRef],
) -> MirrorResult<TreeState> {
    let (base, changed) = base.map_or((None, None), |it| (Some(it.root), it.changed));
    let is_untouched = |base: Option<&TreeNode>, live: &TreeNode| {
        let same = base
            .and_then(TreeNode::original)
            .filter(|it| live.inode() == Some(*it));
        same.zip(changed.as_ref())
            .is_some_and(|(dir, changed)| !changed.contains(&dir))
    };
    let (has_changed, foreign) = (Cell::new(false), RefCell::new(None));
    if let Some(base) = base
        .as_ref()
        .filter(|it| !it.facts.has_rights_of(&live.facts))
    {
        if unsent.iter().all(|it| it.facts.has_rights_of(&base.facts)) {
            return Ok(TreeState::Foreign(".".into()));
        }
        has_changed.set(true);
    }
    let enter = async |(path, base, live): (PathBuf, Option<NodeRef>, NodeRef)| {
        let mut below = Vec::new();
        if foreign.borrow().is_some() || is_untouched(base.as_deref(), &live) {
            return Ok(((), below));
        }
        let on_directory =
            |name: &Name, base, live| below.push((join_name(&path, name), base, live));
        let mut changed = find_changed(base.as_deref(), &live, on_directory)
            .await
            .map_err(Target.failed_at(&path))?;
        has_changed.set(has_changed.get() || !changed.is_empty());
        changed.retain(|it| !is_temporary(&it.name));
        for root in unsent {
            if changed.is_empty() {
                break;
            }
            match drop_explained(&mut changed, root, &path)
                .await
                .map_err(Source.failed_at(&path))
            {
                Err(error) if is_lost_entry(&error) => {} // then the mirror has not written there
                dropped => dropped?,
            }
        }
        if let Some(first) = changed.first() {
            foreign.replace(Some(join_name(&path, &first.name)));
        }
        MirrorResult::Ok(((), below))
    };
    fold_tree((PathBuf::new(), base, live), enter, async |(), _| Ok(())).await?;
    Ok(match (foreign.take(), has_changed.get()) {
        (Some(path), _) => TreeState::Foreign(path),
        (None, true) => TreeState::Interrupted,
        (None, false) => TreeState::Unchanged,
    })
}

/// The time of a directory does not count, because it follows from the entries.
async fn find_changed(
    base: Option<&TreeNode>,
    live: &TreeNode,
    mut on_directory: impl FnMut(&Name, Option<NodeRef>, NodeRef),
) -> Result<Vec<ChangedEntry>, SyncCause> {
    let mut changed = Vec::new();
    for (
        name,
        EntryPair {
            old: base,
            new: live,
        },
    ) in list_changes(base, Some(live)).await?
    {
        let (mut has_old_content, mut is_equal) = (false, false);
        if let Some(dir) = live.as_ref().filter(|it| it.is_directory()) {
            is_equal = base
                .as_ref()
                .is_some_and(|it| it.facts.has_rights_of(&dir.facts));
            if !is_temporary(&name) {
                on_directory(
                    &name,
                    base.clone().filter(|it| it.is_directory()),
                    dir.clone(),
                );
            }
        } else if let Some((base, live)) = base.as_ref().zip(live.as_ref())
            && base.facts.resembles(&live.facts)
        {
            has_old_content = Box::pin(has_same_content(base, live)).await?;
            is_equal = has_old_content && base.facts == live.facts;
        }
        if !is_equal {
            changed.push(ChangedEntry {
                name,
                base,
                live,
                has_old_content,
            });
        }
    }
    Ok(changed)
}

async fn drop_explained(
    changed: &mut Vec<ChangedEntry>,
    root: &NodeRef,
    dir: &Path,
) -> Result<(), SyncCause> {
    let wanted = match root.find_path(dir).await?.filter(|it| it.is_directory()) {
        Some(dir) => dir.list_entries().await?,
        None => Default::default(),
    };
    changed.retain(|it| !it.leads_to(wanted.get(&it.name)));
    Ok(())
}
