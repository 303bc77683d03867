//! Keys of all tables. Only this module builds and parses them. Numbers are big-endian, so that
//! keys sort by number.
//!
//! | table | key | value |
//! |---|---|---|
//! | counters | `usage` | [`ShardCounters`](crate::records::ShardCounters) |
//! | counters | `recount` | [`RunningRecount`](crate::state::RunningRecount), if there is one |
//! | counters | `relinks` | the number of relinked extents, if there are any |
//! | counters | `journal` | [`JournalHead`](crate::state::JournalHead) |
//! | inodes | inode | [`InodeRecord`](crate::records::InodeRecord) |
//! | dentries | directory, hash, name | [`DentryRecord`](crate::records::DentryRecord) |
//! | old versions | directory, hash, name, 0, created | `VersionRecord` |
//! | extents | file, offset | [`ExtentRecord`](crate::records::ExtentRecord) |
//! | transients | deadline, file | empty |
//! | garbage | block | [`GarbageRecord`](crate::records::GarbageRecord) |
//! | disk_files | disk, file | number of blocks |
//! | xattrs | inode, name | [`XattrRecord`](crate::records::XattrRecord) |
//! | trees | directory | [`TreeRecord`](crate::state::TreeRecord); none if all is 0 |
//! | tree_children | directory, child | [`TreeChild`](crate::state::TreeChild) |
//! | tree_dirty | directory | [`TreeDirty`](crate::state::TreeDirty) |
//! | tree_wanted | directory, file | since when the directory waits |
//! | sharers | group, file, offset | 1 if the next version counts the extent |
//! | references | file, reference | [`ReferenceRecord`](crate::records::ReferenceRecord) |
//! | references_dirty | file of another shard, reference | the same, to be reported |
//! | locks | bucket | [`LockBucket`](crate::records::LockBucket) |
//! | drafts | directory or file | [`DraftList`](crate::state::DraftList) |
//! | delegations | directory | [`DelegationRecord`](crate::state::DelegationRecord) |
//! | journal | slot | a directory whose old versions have changed, and when |
//! | forwards | a fresh block number | [`ForwardRecord`](crate::state::ForwardRecord) |
//! | names | directory, 0, name, and `/` for a directory | empty |
//! | names | directory, 1, name, 0, created | empty |
//! | names | directory, 2 | the key of the next old version to be queued; empty if all are |
//! | names | directory, 3 + queue, time, name, 0, created | empty |
//! | uses | subject | [`UseRecord`](eggs_proto::last_use::UseRecord) |
//! | flash | see `keys/flash.rs` | |
//! | snapshots | see `keys/snapshot.rs` | |
//!
//! **Invariant:** a key parses to the values that it was built from, and no two values share a key.
//! Names contain no zero byte, so the zero after the name keeps the old versions of a name
//! together.

pub(crate) mod flash;
pub(crate) mod snapshot;

use eggs_machine::{Fault, Table, TableSpec};
use eggs_proto::shard::{VersionKey, VersionQueue};
use eggs_proto::{BlockId, DiskId, InodeId, Name, NameHash, ReferenceId, Time, XattrName};

/// Counters of the whole shard.
pub const COUNTERS: Table = Table(16);
pub const INODES: Table = Table(17);
pub const DENTRIES: Table = Table(18);
pub const VERSIONS: Table = Table(19);
pub const EXTENTS: Table = Table(20);
/// Index of transient files by deadline.
pub const TRANSIENTS: Table = Table(21);
/// Blocks that wait for their erasure.
pub const GARBAGE: Table = Table(22);
/// Index of files by disk.
pub const DISK_FILES: Table = Table(23);
pub const XATTRS: Table = Table(24);
/// Sums of directory trees.
pub const TREES: Table = Table(25);
/// What each directory knows about its children.
pub const TREE_CHILDREN: Table = Table(26);
/// Directories whose totals must be reported.
pub const TREE_DIRTY: Table = Table(27);
/// Files of other shards whose sizes are missing.
pub const TREE_WANTED: Table = Table(28);
/// Extents that share their blocks.
pub const SHARERS: Table = Table(29);
/// References of other shards to files with names in several directories.
pub const REFERENCES: Table = Table(30);
/// References of this shard that must be reported, because their names were removed or restored.
pub const REFERENCES_DIRTY: Table = Table(31);
pub const LOCKS: Table = Table(32);
/// Index of drafts by their directory, and by the file that they replace.
pub const DRAFTS: Table = Table(33);
/// Forwards that are not yet stored on disks.
pub const FORWARDS: Table = Table(34);
/// Index of dentries and old versions in the order of their names, and of old versions in the order
/// of their removal.
pub const NAMES: Table = Table(35);
pub const DELEGATIONS: Table = Table(36);
/// The directories whose old versions have changed last.
pub const JOURNAL: Table = Table(37);
pub const SNAPSHOTS: Table = Table(38);
/// The last use of files and directories under a policy on use.
pub const USES: Table = Table(39);
/// Files that may have blocks on flash, by directory and age.
pub const FLASH: Table = Table(40);

/// Written only by the tests of upgrades.
#[cfg(feature = "next-level")]
pub const NEXT_LEVEL: Table = Table(63);

/// The tables of a shard. Their numbers are part of the on-disk format. Numbers below 16 belong to
/// the Raft driver.
pub const TABLES: &[TableSpec] = &[
    table_spec(COUNTERS, "counters"),
    table_spec(INODES, "inodes"),
    table_spec(DENTRIES, "dentries"),
    table_spec(VERSIONS, "versions"),
    table_spec(EXTENTS, "extents"),
    table_spec(TRANSIENTS, "transients"),
    table_spec(GARBAGE, "garbage"),
    table_spec(DISK_FILES, "disk_files"),
    table_spec(XATTRS, "xattrs"),
    table_spec(TREES, "trees"),
    table_spec(TREE_CHILDREN, "tree_children"),
    table_spec(TREE_DIRTY, "tree_dirty"),
    table_spec(TREE_WANTED, "tree_wanted"),
    table_spec(SHARERS, "sharers"),
    table_spec(REFERENCES, "references"),
    table_spec(REFERENCES_DIRTY, "references_dirty"),
    table_spec(LOCKS, "locks"),
    table_spec(DRAFTS, "drafts"),
    table_spec(FORWARDS, "forwards"),
    table_spec(NAMES, "names"),
    table_spec(DELEGATIONS, "delegations"),
    table_spec(JOURNAL, "journal"),
    table_spec(SNAPSHOTS, "snapshots"),
    table_spec(USES, "uses"),
    table_spec(FLASH, "flash"),
    #[cfg(feature = "next-level")]
    table_spec(NEXT_LEVEL, "next_level"),
];

const fn table_spec(table: Table, name: &'static str) -> TableSpec {
    TableSpec { table, name }
}

/// The counters, in [`COUNTERS`].
pub const USAGE: &[u8] = b"usage";
/// The state of a running recount, in [`COUNTERS`].
pub const RECOUNT: &[u8] = b"recount";
/// The number of relinked extents, in [`COUNTERS`].
pub const RELINKS: &[u8] = b"relinks";
/// The end of the journal, in [`COUNTERS`].
pub const JOURNAL_HEAD: &[u8] = b"journal";
/// The counter of the shard's first block, in [`COUNTERS`].
pub const FIRST_BLOCK: &[u8] = b"first_block";

/// Key of an inode. It is also the prefix of all rows that belong to the inode.
pub fn inode(id: InodeId) -> [u8; 8] {
    id.get().to_be_bytes()
}

/// Key of a current dentry.
pub fn dentry(dir: InodeId, hash: NameHash, name: &Name) -> Vec<u8> {
    [&encode_pair(dir.get(), hash.0)[..], name.as_bytes()].concat()
}

/// The smallest key that a dentry with this hash can have.
pub fn dentry_position(dir: InodeId, hash: NameHash) -> Vec<u8> {
    encode_pair(dir.get(), hash.0).to_vec()
}

pub fn version(dir: InodeId, key: &VersionKey) -> Vec<u8> {
    let mut bytes = dentry(dir, key.hash, &key.name);
    bytes.push(0);
    bytes.extend_from_slice(&key.created.0.to_be_bytes());
    bytes
}

/// A part of a directory in [`NAMES`]. A listing of current names reads no rows of old versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameSection {
    Current = 0,
    /// The rows of old versions.
    Old = 1,
}

/// What a row of [`NAMES`] stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameRow {
    /// The dentry of a file or symlink.
    File,
    Directory,
    /// The old version of a file or symlink with this time of creation.
    Old(Time),
}

/// Key in the index of names.
pub fn name_row(dir: InodeId, name: &Name, row: NameRow) -> Vec<u8> {
    let (dir, name) = (inode(dir), name.as_bytes());
    let (current, old) = ([NameSection::Current as u8], [NameSection::Old as u8]);
    match row {
        NameRow::File => [&dir[..], &current, name].concat(),
        NameRow::Directory => [&dir[..], &current, name, b"/"].concat(),
        NameRow::Old(created) => [&dir[..], &old, name, &[0], &created.0.to_be_bytes()].concat(),
    }
}

/// The smallest key in a section of the index of names whose sort key begins with `bound`.
pub fn name_position(dir: InodeId, section: NameSection, bound: &[u8]) -> Vec<u8> {
    [&inode(dir)[..], &[section as u8], bound].concat()
}

/// Key of the row in [`NAMES`] that says how far the queues of a directory are filled.
pub fn queue_head(dir: InodeId) -> Vec<u8> {
    [&inode(dir)[..], &[2]].concat()
}

/// The prefix of the rows of a queue in [`NAMES`].
pub fn queue(dir: InodeId, queue: VersionQueue) -> Vec<u8> {
    let section = match queue {
        VersionQueue::Ending => 3,
        VersionQueue::Kept => 4,
    };
    [&inode(dir)[..], &[section]].concat()
}

/// Key of an old version in a queue. Without one, it is the smallest key with this time.
pub fn queue_row(dir: InodeId, place: (VersionQueue, Time), key: Option<&VersionKey>) -> Vec<u8> {
    let mut bytes = queue(dir, place.0);
    bytes.extend_from_slice(&place.1.0.to_be_bytes());
    if let Some(key) = key {
        bytes.extend_from_slice(key.name.as_bytes());
        bytes.push(0);
        bytes.extend_from_slice(&key.created.0.to_be_bytes());
    }
    bytes
}

pub fn extent(file: InodeId, offset: u64) -> [u8; 16] {
    encode_pair(file.get(), offset)
}

/// Key in the index of transient files.
pub fn transient(deadline: Time, file: InodeId) -> [u8; 16] {
    encode_pair(deadline.0, file.get())
}

pub fn garbage(block: BlockId) -> [u8; 8] {
    block.0.to_be_bytes()
}

pub fn forward(number: BlockId) -> [u8; 8] {
    number.0.to_be_bytes()
}

/// Key in the index of disks.
pub fn disk_file(disk_id: DiskId, file: InodeId) -> [u8; 16] {
    encode_pair(disk_id.0, file.get())
}

/// Key of an extent in a group that shares blocks.
pub fn sharer(group: BlockId, file: InodeId, offset: u64) -> Vec<u8> {
    let mut key = group.0.to_be_bytes().to_vec();
    key.extend_from_slice(&extent(file, offset));
    key
}

/// Key of a reference of another shard.
pub fn reference(file: InodeId, reference: ReferenceId) -> [u8; 16] {
    encode_pair(file.get(), reference.0)
}

/// Key of a row of advisory locks.
pub const fn lock_bucket(bucket: u16) -> [u8; 2] {
    bucket.to_be_bytes()
}

pub const fn journal_slot(slot: u16) -> [u8; 2] {
    slot.to_be_bytes()
}

/// Key of an extended attribute.
pub fn xattr(id: InodeId, name: &XattrName) -> Vec<u8> {
    [&inode(id)[..], name.as_bytes()].concat()
}

/// Key of what a directory knows about a child.
pub fn tree_child(dir: InodeId, child: InodeId) -> [u8; 16] {
    encode_pair(dir.get(), child.get())
}

/// Reads [`tree_child`].
pub fn parse_tree_child(key: &[u8]) -> Result<(InodeId, InodeId), Fault> {
    let (dir, rest) = split_u64(key, "tree_child")?;
    let child = inode_of(parse_u64(rest, "tree_child")?, "tree_child")?;
    Ok((inode_of(dir, "tree_child")?, child))
}

/// Reads [`inode`].
pub fn parse_inode(key: &[u8]) -> Result<InodeId, Fault> {
    inode_of(parse_u64(key, "inode")?, "inode")
}

/// Reads [`dentry`].
pub fn parse_dentry(key: &[u8]) -> Result<(InodeId, NameHash, Name), Fault> {
    let (dir, rest) = split_u64(key, "dentry")?;
    let (hash, name) = split_u64(rest, "dentry")?;
    let name = Name::new(name).map_err(|_| damaged_key("dentry"))?;
    Ok((inode_of(dir, "dentry")?, NameHash(hash), name))
}

/// Reads [`version`].
pub fn parse_version(key: &[u8]) -> Result<(InodeId, VersionKey), Fault> {
    let (front, created) = key
        .split_last_chunk::<8>()
        .ok_or_else(|| damaged_key("version"))?;
    let front = front
        .strip_suffix(&[0])
        .ok_or_else(|| damaged_key("version"))?;
    let (dir, hash, name) = parse_dentry(front)?;
    let created = Time(u64::from_be_bytes(*created));
    Ok((
        dir,
        VersionKey {
            hash,
            name,
            created,
        },
    ))
}

/// Reads [`name_row`]. Other bytes are no fault, because fsck can remove the row.
pub fn parse_name_row(key: &[u8]) -> Option<(InodeId, Name, NameRow)> {
    let (dir, rest) = key.split_first_chunk::<8>()?;
    let (name, row) = match rest {
        [0, name @ .., b'/'] => (name, NameRow::Directory),
        [0, name @ ..] => (name, NameRow::File),
        [1, rest @ ..] => {
            let (front, created) = rest.split_last_chunk::<8>()?;
            let created = Time(u64::from_be_bytes(*created));
            (front.strip_suffix(&[0])?, NameRow::Old(created))
        }
        _ => return None,
    };
    let dir = InodeId::try_from(u64::from_be_bytes(*dir)).ok()?;
    Some((dir, Name::new(name).ok()?, row))
}

/// Reads the directory of a [`queue_head`], or the directory and old version of a [`queue_row`].
pub fn parse_queue_row(key: &[u8]) -> Option<(InodeId, Option<VersionKey>)> {
    let (dir, rest) = key.split_first_chunk::<8>()?;
    let dir = InodeId::try_from(u64::from_be_bytes(*dir)).ok()?;
    let (front, created) = match rest {
        [2] => return Some((dir, None)),
        [3 | 4, rest @ ..] => rest.get(8..)?.split_last_chunk::<8>()?,
        _ => return None,
    };
    let name = Name::new(front.strip_suffix(&[0])?).ok()?;
    let key = VersionKey {
        hash: name.hash_in(dir),
        name,
        created: Time(u64::from_be_bytes(*created)),
    };
    Some((dir, Some(key)))
}

/// Reads [`extent`].
pub fn parse_extent(key: &[u8]) -> Result<(InodeId, u64), Fault> {
    let (file, rest) = split_u64(key, "extent")?;
    Ok((inode_of(file, "extent")?, parse_u64(rest, "extent")?))
}

/// Reads [`transient`].
pub fn parse_transient(key: &[u8]) -> Result<(Time, InodeId), Fault> {
    let (deadline, rest) = split_u64(key, "transient")?;
    let file = inode_of(parse_u64(rest, "transient")?, "transient")?;
    Ok((Time(deadline), file))
}

/// Reads [`garbage`].
pub fn parse_garbage(key: &[u8]) -> Result<BlockId, Fault> {
    Ok(BlockId(parse_u64(key, "garbage")?))
}

/// Reads [`forward`].
pub fn parse_forward(key: &[u8]) -> Result<BlockId, Fault> {
    Ok(BlockId(parse_u64(key, "forward")?))
}

/// Reads [`disk_file`].
pub fn parse_disk_file(key: &[u8]) -> Result<(DiskId, InodeId), Fault> {
    let (disk_id, rest) = split_u64(key, "disk_file")?;
    let file = inode_of(parse_u64(rest, "disk_file")?, "disk_file")?;
    Ok((DiskId(disk_id), file))
}

/// Reads [`sharer`].
pub fn parse_sharer(key: &[u8]) -> Result<(BlockId, InodeId, u64), Fault> {
    let (group, rest) = split_u64(key, "sharers")?;
    let (file, offset) = parse_extent(rest)?;
    Ok((BlockId(group), file, offset))
}

/// Reads [`xattr`].
pub fn parse_xattr(key: &[u8]) -> Result<(InodeId, XattrName), Fault> {
    let (id, name) = split_u64(key, "xattr")?;
    let name = XattrName::new(name).map_err(|_| damaged_key("xattr"))?;
    Ok((inode_of(id, "xattr")?, name))
}

/// Reads [`reference`].
pub fn parse_reference(key: &[u8]) -> Result<(InodeId, ReferenceId), Fault> {
    let (file, rest) = split_u64(key, "reference")?;
    let reference = ReferenceId(parse_u64(rest, "reference")?);
    Ok((inode_of(file, "reference")?, reference))
}

/// The smallest key after all keys that begin with `prefix`, or `None` if there is none.
pub fn after_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let end = prefix.iter().rposition(|byte| *byte != u8::MAX)?;
    let mut next = prefix.get(..=end)?.to_vec();
    if let Some(last) = next.last_mut() {
        *last += 1; // cannot overflow: `end` is the last byte below 255
    }
    Some(next)
}

/// The smallest key after `key`.
pub fn after(key: &[u8]) -> Vec<u8> {
    let mut next = key.to_vec();
    next.push(0);
    next
}

fn encode_pair(first: u64, second: u64) -> [u8; 16] {
    let mut key = [0u8; 16];
    key[..8].copy_from_slice(&first.to_be_bytes());
    key[8..].copy_from_slice(&second.to_be_bytes());
    key
}

fn split_u64<'a>(key: &'a [u8], table: &str) -> Result<(u64, &'a [u8]), Fault> {
    let (first, rest) = key
        .split_first_chunk::<8>()
        .ok_or_else(|| damaged_key(table))?;
    Ok((u64::from_be_bytes(*first), rest))
}

fn parse_u64(key: &[u8], table: &str) -> Result<u64, Fault> {
    match split_u64(key, table)? {
        (number, []) => Ok(number),
        (_, _) => Err(damaged_key(table)),
    }
}

fn inode_of(raw: u64, table: &str) -> Result<InodeId, Fault> {
    InodeId::try_from(raw).map_err(|_| damaged_key(table))
}

fn damaged_key(table: &str) -> Fault {
    Fault::Damaged(format!("a {table} key does not parse"))
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, ShardId};
    use expect_test::{Expect, expect};

    use super::*;

    const DIR: InodeId = InodeId::new(InodeKind::Directory, ShardId(7), 0x1234);
    const FILE: InodeId = InodeId::new(InodeKind::File, ShardId(7), 0x5678);

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    fn check(bytes: &[u8], expected: Expect) {
        expected.assert_eq(&hex(bytes));
    }

    #[test]
    fn bytes_are_pinned() {
        let name = Name::new(*b"abc").unwrap();
        let hash = NameHash(0x0102);
        let key = VersionKey {
            hash,
            name: name.clone(),
            created: Time(9),
        };
        check(&inode(DIR), expect!["0008000000123407"]);
        check(
            &dentry(DIR, hash, &name),
            expect!["00080000001234070000000000000102616263"],
        );
        check(
            &version(DIR, &key),
            expect!["00080000001234070000000000000102616263000000000000000009"],
        );
        check(
            &extent(FILE, 0x1000),
            expect!["00100000005678070000000000001000"],
        );
        check(
            &transient(Time(0x22), FILE),
            expect!["00000000000000220010000000567807"],
        );
        check(
            &garbage(BlockId::new(ShardId(7), 3)),
            expect!["0000000000000307"],
        );
        check(
            &disk_file(DiskId(0xee), FILE),
            expect!["00000000000000ee0010000000567807"],
        );
        check(
            &sharer(BlockId::new(ShardId(7), 3), FILE, 0x1000),
            expect!["000000000000030700100000005678070000000000001000"],
        );
        check(
            &reference(FILE, ReferenceId(5)),
            expect!["00100000005678070000000000000005"],
        );
        check(
            &xattr(FILE, &XattrName::new("user.a").unwrap()),
            expect!["0010000000567807757365722e61"],
        );
        check(
            &tree_child(DIR, FILE),
            expect!["00080000001234070010000000567807"],
        );
        let parsed = parse_tree_child(&tree_child(DIR, FILE)).unwrap();
        assert_eq!(parsed, (DIR, FILE));
        assert!(parse_tree_child(&[0xff; 16]).is_err());
    }

    #[test]
    fn rows_of_names_are_pinned_and_parse() {
        let name = Name::new(*b"abc").unwrap();
        for (row, expected) in [
            (NameRow::File, "00616263"),
            (NameRow::Directory, "006162632f"),
            (NameRow::Old(Time(9)), "01616263000000000000000009"),
        ] {
            let key = name_row(DIR, &name, row);
            assert_eq!(hex(&key), format!("0008000000123407{expected}"));
            assert_eq!(parse_name_row(&key), Some((DIR, name.clone(), row)));
        }
        assert_eq!(parse_name_row(&inode(DIR)), None);
    }

    #[test]
    fn rows_of_queues_are_pinned_and_parse() {
        let name = Name::new(*b"abc").unwrap();
        let key = VersionKey {
            hash: name.hash_in(DIR),
            name,
            created: Time(9),
        };
        let row = queue_row(DIR, (VersionQueue::Kept, Time(5)), Some(&key));
        check(
            &row,
            expect!["0008000000123407040000000000000005616263000000000000000009"],
        );
        check(&queue_head(DIR), expect!["000800000012340702"]);
        assert_eq!(parse_queue_row(&row), Some((DIR, Some(key))));
        assert_eq!(parse_queue_row(&queue_head(DIR)), Some((DIR, None)));
        assert_eq!(parse_name_row(&row), None);
    }

    #[test]
    fn keys_round_trip() {
        let name = Name::new(vec![0xff; 255]).unwrap();
        let hash = name.hash_in(DIR);
        let key = VersionKey {
            hash,
            name: name.clone(),
            created: Time(u64::MAX),
        };
        assert_eq!(parse_inode(&inode(DIR)).unwrap(), DIR);
        let parsed = parse_dentry(&dentry(DIR, hash, &name)).unwrap();
        assert_eq!(parsed, (DIR, hash, name));
        assert_eq!(parse_version(&version(DIR, &key)).unwrap(), (DIR, key));
        assert_eq!(parse_extent(&extent(FILE, 5)).unwrap(), (FILE, 5));
        let parsed = parse_transient(&transient(Time(6), FILE)).unwrap();
        assert_eq!(parsed, (Time(6), FILE));
        assert_eq!(parse_garbage(&garbage(BlockId(8))).unwrap(), BlockId(8));
        let parsed = parse_disk_file(&disk_file(DiskId(1), FILE)).unwrap();
        assert_eq!(parsed, (DiskId(1), FILE));
        let parsed = parse_reference(&reference(FILE, ReferenceId(5))).unwrap();
        assert_eq!(parsed, (FILE, ReferenceId(5)));
        let parsed = parse_sharer(&sharer(BlockId(8), FILE, 5)).unwrap();
        assert_eq!(parsed, (BlockId(8), FILE, 5));
        let name = XattrName::new(vec![0xff; 255]).unwrap();
        let parsed = parse_xattr(&xattr(FILE, &name)).unwrap();
        assert_eq!(parsed, (FILE, name));
    }

    #[test]
    fn other_bytes_are_damage_and_not_a_panic() {
        let parsers: [fn(&[u8]) -> bool; 10] = [
            |key| parse_inode(key).is_err(),
            |key| parse_dentry(key).is_err(),
            |key| parse_version(key).is_err(),
            |key| parse_extent(key).is_err(),
            |key| parse_transient(key).is_err(),
            |key| parse_garbage(key).is_err(),
            |key| parse_disk_file(key).is_err(),
            |key| parse_xattr(key).is_err(),
            |key| parse_sharer(key).is_err(),
            |key| parse_reference(key).is_err(),
        ];
        for fails in parsers {
            for key in [&b""[..], b"1234567", &[0; 15], &[0; 17], &[0xff; 9]] {
                assert!(fails(key), "{key:?}");
            }
        }
    }

    #[test]
    fn after_prefix_exceeds_all_keys_with_the_prefix() {
        assert_eq!(after_prefix(b"ab"), Some(b"ac".to_vec()));
        assert_eq!(after_prefix(b"a\xff\xff"), Some(b"b".to_vec()));
        assert_eq!(after_prefix(b"\xff"), None);
        assert_eq!(after_prefix(b""), None);
    }
}
