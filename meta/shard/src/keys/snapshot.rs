//! Keys of the table [`SNAPSHOTS`]. The first byte of a key is its section.
//!
//! | section | rest of the key | value |
//! |---|---|---|
//! | catalogs | tree | `CatalogRecord` |
//! | frozen | frozen inode; of a directory, that in its first snapshot | `FrozenRecord` |
//! | members | tree, first root, end of the range, source inode | `MemberRecord` |
//! | copies | tree, source inode, number | `CopyRecord` |
//! | entries | tree, source directory, hash, name, 0, !first | `EntryRecord` |
//! | sorted | tree, source directory, sort key, 0, !first | `EntryRecord` without attributes |
//! | holds | inode with content | `HoldList` |
//! | space | tree, held inode | `HeldSums` |
//! | periods | tree | `PeriodsRecord` |
//! | edges since | tree, source directory | the number of the first copy whose edges have rows |
//! | starts | tree, source directory, first, hash, name, 0, !first | empty |
//! | ends | tree, source directory, end, hash, name, 0, !first | empty |
//! | trackers | source inode | `TrackerList` |
//! | tracked since | tree | the number of the first chain whose members are all tracked |
//! | dirty | tree, source inode; then nothing, 0, or hash and name | the log time of the change |
//!
//! The *number* of a snapshot is the counter of its root. `first` is the number of the first
//! snapshot with the entry. Its bits are inverted, so the newest entry of a name comes first.

use eggs_machine::Fault;
use eggs_proto::snapshot::{SnapshotId, SnapshotRange};
use eggs_proto::{InodeId, Name, NameHash};

use super::{SNAPSHOTS, damaged_key, inode_of, split_u64};
use crate::state::KeyRange;

/// A kind of rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SnapshotSection {
    Catalogs = 0,
    Frozen = 1,
    Members = 2,
    Copies = 3,
    Entries = 4,
    Sorted = 5,
    Holds = 6,
    Space = 7,
    Periods = 8,
    EdgesSince = 9,
    Starts = 10,
    Ends = 11,
    Trackers = 12,
    TrackedSince = 13,
    Dirty = 14,
}

impl SnapshotSection {
    const ALL: [Self; 15] = [
        Self::Catalogs,
        Self::Frozen,
        Self::Members,
        Self::Copies,
        Self::Entries,
        Self::Sorted,
        Self::Holds,
        Self::Space,
        Self::Periods,
        Self::EdgesSince,
        Self::Starts,
        Self::Ends,
        Self::Trackers,
        Self::TrackedSince,
        Self::Dirty,
    ];

    /// The key, or the prefix of keys, that consists of these inodes.
    pub(crate) fn key(self, inodes: &[InodeId]) -> Vec<u8> {
        let mut key = Vec::with_capacity(64);
        key.push(self as u8);
        for inode in inodes {
            key.extend_from_slice(&super::inode(*inode));
        }
        key
    }

    pub(crate) fn of_key(key: &[u8]) -> Result<Self, Fault> {
        let section = key.first().and_then(|at| Self::ALL.get(usize::from(*at)));
        section.copied().ok_or_else(|| damaged_key("snapshots"))
    }
}

/// Reads the first `N` inodes of a key, and returns them with the rest.
pub(crate) fn parse_inodes<const N: usize>(key: &[u8]) -> Result<([InodeId; N], &[u8]), Fault> {
    let (mut inodes, mut rest) = ([InodeId::ROOT; N], key.get(1..).unwrap_or_default());
    for inode in &mut inodes {
        let raw;
        (raw, rest) = split_u64(rest, "snapshots")?;
        *inode = inode_of(raw, "snapshots")?;
    }
    Ok((inodes, rest))
}

/// The prefix of the *members* of a range: the inodes that
/// [`FreezeInodes`](eggs_proto::shard::FreezeInodes) has made for exactly these snapshots.
pub(crate) fn members(SnapshotRange { first, end }: SnapshotRange) -> Vec<u8> {
    [
        &SnapshotSection::Members.key(&[first.tree, first.root])[..],
        &end.to_be_bytes(),
    ]
    .concat()
}

/// Key of one of the [`members`].
pub(crate) fn member(range: SnapshotRange, source: InodeId) -> Vec<u8> {
    [&members(range)[..], &super::inode(source)].concat()
}

/// Reads [`member`].
pub(crate) fn parse_member(key: &[u8]) -> Result<(SnapshotRange, InodeId), Fault> {
    let ([tree, root], rest) = parse_inodes(key)?;
    let (end, rest) = split_u64(rest, "snapshots")?;
    let source = inode_of(super::parse_u64(rest, "snapshots")?, "snapshots")?;
    Ok((SnapshotId { tree, root }.until(end), source))
}

/// The dirty rows of a tree, from a key on that lacks section and tree.
pub(crate) fn dirty_range(tree: InodeId, from: &[u8]) -> KeyRange {
    let prefix = SnapshotSection::Dirty.key(&[tree]);
    KeyRange::with_prefix(SNAPSHOTS, &prefix, [&prefix, from].concat())
}

/// All copies of one inode in the snapshots of one tree. Those of a directory share their entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct CopySeries {
    pub(crate) tree: InodeId,
    pub(crate) source: InodeId,
}

impl CopySeries {
    pub(crate) fn prefix(self, section: SnapshotSection) -> Vec<u8> {
        section.key(&[self.tree, self.source])
    }

    /// Key of the copy that the snapshot with this number has made.
    pub(crate) fn copy(self, number: u64) -> Vec<u8> {
        let mut key = self.prefix(SnapshotSection::Copies);
        key.extend_from_slice(&number.to_be_bytes());
        key
    }

    /// The position of a name in the order of hashes.
    pub(crate) fn hashed_position(self, name: &Name) -> Vec<u8> {
        hashed_position(name.hash_in(self.source), Some(name))
    }

    /// The smallest key of a section from a position on.
    pub(crate) fn bound(self, section: SnapshotSection, position: &[u8]) -> Vec<u8> {
        let mut key = self.prefix(section);
        key.extend_from_slice(position);
        key
    }

    pub(crate) fn entry(self, section: SnapshotSection, position: &[u8], first: u64) -> Vec<u8> {
        let mut key = self.bound(section, position);
        key.push(0);
        key.extend_from_slice(&(!first).to_be_bytes());
        key
    }
}

/// A position in the section of entries. Dentries have the same order.
pub(crate) fn hashed_position(hash: NameHash, name: Option<&Name>) -> Vec<u8> {
    [&hash.0.to_be_bytes()[..], name.map_or(&[], Name::as_bytes)].concat()
}

/// A position in the sorted section.
pub(crate) fn sort_key(name: &Name, inode: InodeId) -> Vec<u8> {
    let slash: &[u8] = if inode.is_directory() { b"/" } else { b"" };
    [name.as_bytes(), slash].concat()
}

/// The smallest position after all entries at this one. Names contain no zero byte.
pub(crate) fn after_position(position: &[u8]) -> Vec<u8> {
    [position, &[1]].concat()
}

/// Reads [`CopySeries::entry`]: the series, the position and `first`.
pub(crate) fn parse_entry(key: &[u8]) -> Result<(CopySeries, &[u8], u64), Fault> {
    let ([tree, source], rest) = parse_inodes(key)?;
    let Some(([position @ .., 0], first)) = rest.split_last_chunk::<8>() else {
        return Err(damaged_key("snapshots"));
    };
    let first = !u64::from_be_bytes(*first);
    Ok((CopySeries { tree, source }, position, first))
}

/// The key in `Starts` or `Ends` of an entry, which starts or ends with the snapshot `number`.
pub(crate) fn edge(
    series: CopySeries,
    (section, number): (SnapshotSection, u64),
    name: &Name,
    first: u64,
) -> Vec<u8> {
    let position = [&number.to_be_bytes()[..], &series.hashed_position(name)].concat();
    series.entry(section, &position, first)
}

/// Reads [`edge`]: the series, the number of the edge, the name and `first`.
pub(crate) fn parse_edge(key: &[u8]) -> Result<(CopySeries, u64, Name, u64), Fault> {
    let (series, position, first) = parse_entry(key)?;
    let (number, position) = split_u64(position, "snapshots")?;
    Ok((series, number, parse_hashed(position)?.1, first))
}

/// Reads [`hashed_position`].
pub(crate) fn parse_hashed(position: &[u8]) -> Result<(NameHash, Name), Fault> {
    let (hash, name) = split_u64(position, "snapshots")?;
    let name = Name::new(name).map_err(|_| damaged_key("snapshots"))?;
    Ok((NameHash(hash), name))
}

/// Reads [`sort_key`].
pub(crate) fn parse_sort_key(position: &[u8]) -> Result<Name, Fault> {
    let name = position.strip_suffix(b"/").unwrap_or(position);
    Name::new(name).map_err(|_| damaged_key("snapshots"))
}

#[cfg(test)]
mod tests {
    use eggs_proto::hex::to_hex;
    use eggs_proto::{InodeKind, ShardId};

    use super::*;

    #[test]
    fn entry_is_pinned_and_parses() {
        let source = InodeId::new(InodeKind::Directory, ShardId(7), 0x12);
        let (tree, name) = (InodeId::ROOT, Name::new(*b"ab").unwrap());
        let series = CopySeries { tree, source };
        let position = sort_key(&name, source);
        let key = series.entry(SnapshotSection::Sorted, &position, 9);
        let pinned = "050008000000000000000800000000120761622f00fffffffffffffff6";
        assert_eq!(to_hex(&key), pinned);
        assert_eq!(parse_entry(&key).unwrap(), (series, &position[..], 9));
        assert_eq!(parse_sort_key(&position).unwrap(), name);
        assert!(parse_entry(&key[..20]).is_err() && SnapshotSection::of_key(&[15]).is_err());
    }
}
