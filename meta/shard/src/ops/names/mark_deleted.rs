//! Deletes the file of a name and adds a delete marker: an old version that owns nothing.
//!
//! The marker has the time of the removal as both of its times. So it follows the removed file in
//! the order of creation, and the next change of the name has a later time.

use eggs_proto::InodeKind;
use eggs_proto::shard::{MarkDeleted, NewDentry, VersionKey};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::VersionRecord;
use crate::result::OpResult;
use crate::state::{NameOccupant, OpenDirectory, ShardState, VersionOwnership};

impl Operation for MarkDeleted {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    /// Markers without a file have no limit, so they must not use up the reserve.
    fn growth(&self) -> Growth {
        self.expected.map_or(Self::GROWTH, |_| Growth::Finishes)
    }

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<NewDentry> {
        let mut dir = OpenDirectory::open_attached(state, self.dir)?;
        let current = match dir.occupant(state, &self.name)? {
            Some(NameOccupant::Inode(inode)) => Some(inode),
            Some(NameOccupant::Writer) | None => None,
        };
        state.read().check_expected(self.expected, current)?;
        let created = state.next_name_time(self.dir, &self.name)?;
        let unlinks = current.is_some_and(|inode| inode.kind() == InodeKind::File);
        if unlinks {
            dir.move_to_version(state, &self.name, VersionOwnership::Owned)?;
        }
        let inode = state.fresh_inode(InodeKind::File);
        let marker = VersionRecord {
            owned: false,
            kind: self.kind.into(),
            ..state.old_version(inode, created)
        };
        let key = VersionKey {
            hash: self.name.hash_in(self.dir),
            name: self.name,
            created,
        };
        dir.set_version(state, &key, Some(marker))?;
        if unlinks {
            dir.close(state)?;
        } else {
            dir.close_untouched(state)?;
        }
        Ok(NewDentry { inode, created })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use eggs_proto::shard::{MarkerKind, ShardReply, VersionKind};
    use eggs_proto::{InodeId, Refusal};

    use super::*;
    use crate::testing::{Bench, ROOT, name};

    /// Adds a marker for the name `a`, and returns its number.
    pub(crate) fn mark(bench: &mut Bench, expected: Option<InodeId>) -> Result<InodeId, Refusal> {
        let change = MarkDeleted {
            dir: ROOT,
            name: name("a"),
            expected: expected.map(Into::into),
            kind: MarkerKind::Numbered,
        };
        match bench.change(change)? {
            ShardReply::Published(NewDentry { inode, .. }) => Ok(inode),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn marker_follows_the_deleted_file() {
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        let marker = mark(&mut bench, Some(file)).unwrap();
        assert_eq!(bench.lookup(ROOT, "a"), Err(Refusal::NotFound));
        assert_eq!(bench.stat(marker), Err(Refusal::NotFound));
        let versions = bench.versions(ROOT);
        let found = versions.iter().map(|old| (old.inode, old.kind, old.owned));
        let expected = [
            (file, VersionKind::Version, true),
            (marker, VersionKind::Marker, false),
        ];
        assert_eq!(found.collect::<Vec<_>>(), expected);
        assert_eq!(versions[1].key.created, versions[1].removed);
        assert_eq!(versions[1].removed, versions[0].removed);
        assert_ne!(bench.create_file("a"), marker);
    }

    #[test]
    fn a_marker_needs_no_file_unless_one_is_expected() {
        let mut bench = Bench::new();
        let other = bench.create_file("b");
        assert_eq!(mark(&mut bench, Some(other)), Err(Refusal::Changed));
        mark(&mut bench, None).unwrap();
        let dir = bench.create_directory("a", 1);
        assert_eq!(mark(&mut bench, Some(other)), Err(Refusal::Changed));
        mark(&mut bench, None).unwrap();
        assert_eq!(bench.lookup(ROOT, "a"), Ok(dir));
        assert_eq!(bench.versions(ROOT).len(), 2);
    }

    #[test]
    fn markers_keep_their_order_when_the_date_steps_back() {
        let mut bench = Bench::new();
        bench.date_ahead_ms = 2 * 86_400_000;
        let mut written = vec![bench.create_file("a"), mark(&mut bench, None).unwrap()];
        bench.date_ahead_ms = 0;
        written.push(mark(&mut bench, None).unwrap());
        written.push(bench.create_file("a"));
        written.push(mark(&mut bench, None).unwrap());
        let versions = bench.versions(ROOT);
        assert!(versions.iter().map(|old| old.inode).eq(written));
        assert!(versions.iter().map(|old| old.removed).is_sorted());
    }
}
