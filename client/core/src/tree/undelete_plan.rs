//! Chooses the old versions of one directory that a recursive undelete brings back.
//!
//! If a file has several names in its directory, only the last one that is removed owns the file.
//! The others leave old versions that own nothing, just as a rename does. Their times tell the two
//! apart: after a rename another name begins, and after a removal another name goes on.

use std::collections::BTreeMap;

use eggs_proto::shard::{ListEntry, OldVersion, VersionKind};
use eggs_proto::{InodeId, Name, Time};

use crate::namespace::{is_kept, was_published};

/// The names that one file or directory gets back.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ReturningInode {
    pub(super) inode: InodeId,
    /// A name that it has now.
    pub(super) current: Option<Name>,
    /// An old version that owns it, for the case that no name below does.
    pub(super) owner: Option<OldVersion>,
    /// The last version of each of the names. Those that own the inode come first.
    pub(super) names: Vec<OldVersion>,
}

/// All that a directory knows about one inode.
#[derive(Default)]
struct InodeNames<'a> {
    current: Option<&'a Name>,
    owner: Option<&'a OldVersion>,
    /// When each of its names began and ended.
    spans: Vec<(Time, Time)>,
}

impl InodeNames<'_> {
    /// Returns true if the file lost this name, and kept another one.
    fn has_lost_link(&self, old: &OldVersion) -> bool {
        let (mut spans, end) = (self.spans.iter(), old.removed);
        spans.clone().all(|(began, _)| *began != end)
            && spans.any(|(began, ended)| *began < end && end < *ended)
    }
}

/// For each free name, chooses the version that was removed last, at `since` or later. Drafts that
/// were set aside do not count, because the directory never had them.
pub(super) fn plan_undelete(
    entries: &[ListEntry],
    versions: &[OldVersion],
    since: Option<Time>,
) -> Vec<ReturningInode> {
    let published = versions
        .iter()
        .filter(|old| was_published(old) && !old.collecting);
    let mut inodes = BTreeMap::<InodeId, InodeNames<'_>>::new();
    for old in published.clone() {
        let known = inodes.entry(old.inode).or_default();
        known.spans.push((old.key.created, old.removed));
        known.owner = known.owner.or(is_kept(old).then_some(old));
    }
    let mut newest = BTreeMap::<&Name, &OldVersion>::new();
    for ListEntry { name, dentry, .. } in entries {
        if let Some(known) = inodes.get_mut(&dentry.inode) {
            known.spans.push((dentry.created, Time(u64::MAX)));
            known.current = Some(name);
        }
    }
    for old in published.filter(|old| Some(old.removed) >= since) {
        let is_link = || old.kind == VersionKind::Version && inodes[&old.inode].has_lost_link(old);
        if is_kept(old) || is_link() {
            let known = newest.entry(&old.key.name).or_insert(old);
            *known = std::cmp::max_by_key(known, old, |it| it.removed);
        }
    }
    for entry in entries {
        newest.remove(&entry.name);
    }
    let mut returning = BTreeMap::<InodeId, Vec<OldVersion>>::new();
    for old in newest.into_values() {
        returning.entry(old.inode).or_default().push(old.clone());
    }
    let plan = |(inode, mut names): (InodeId, Vec<OldVersion>)| {
        names.sort_by_key(|old| !old.owned);
        ReturningInode {
            inode,
            current: inodes[&inode].current.cloned(),
            owner: inodes[&inode].owner.cloned(),
            names,
        }
    };
    returning.into_iter().map(plan).collect()
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::VersionKey;
    use eggs_proto::{InodeKind, NameHash, ShardId};

    use super::*;

    /// Each version has a name, a beginning and an end. The last one owns the file.
    fn chosen_names(versions: &[(&str, u64, u64)]) -> String {
        let version = |(at, (name, created, removed)): (usize, &(&str, u64, u64))| OldVersion {
            key: VersionKey {
                hash: NameHash(1),
                name: Name::new(*name).unwrap(),
                created: Time(*created),
            },
            removed: Time(*removed),
            removed_steady: Time(*removed),
            inode: InodeId::new(InodeKind::File, ShardId(0), 1),
            owned: at + 1 == versions.len(),
            collecting: false,
            reference: None,
            kind: VersionKind::Version,
        };
        let versions = Vec::from_iter(versions.iter().enumerate().map(version));
        let plan = plan_undelete(&[], &versions, None);
        (plan[0].names.iter().map(|old| old.key.name.to_string())).collect()
    }

    #[test]
    fn removed_links_come_back_and_former_names_do_not() {
        assert_eq!(
            chosen_names(&[("a", 1, 7), ("b", 2, 8), ("c", 3, 9)]),
            "cab"
        );
        assert_eq!(chosen_names(&[("a", 1, 5), ("b", 5, 9)]), "b");
        assert_eq!(chosen_names(&[("a", 1, 5), ("b", 5, 8), ("c", 2, 9)]), "cb");
        // The file was in another directory for a while.
        assert_eq!(chosen_names(&[("a", 1, 3), ("b", 6, 9)]), "b");
    }
}
