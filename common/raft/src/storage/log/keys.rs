//! Keys of the log store.
//!
//! | column family | key | value |
//! |---|---|---|
//! | `entries` | group (2), index (8), big-endian | running hash (8, little-endian), record |
//! | `facts` | group (2), `v` | vote |
//! | `facts` | group (2), `p` | running hash (8, little-endian), id of the last purged entry |
//! | `facts` | group (2), `c` | id of a committed entry |
//! | `facts` | group (2), `f` | id of the last entry when the log forked |
//! | `facts` | group (2), `t` | the terms of the log at its last purge, in postcard |
//! | `facts` | `runs` | the runs of batches, in postcard |
//! | `facts` | `seen`, process (8) | the last known position of that peer, in postcard |
//! | `facts` | `batch` | number (8), hash (8), little-endian |

use eggs_proto::{GroupId, NodeId};
use xxhash_rust::xxh64::xxh64;

pub(crate) const ENTRIES: &str = "entries";
pub(crate) const FACTS: &str = "facts";
pub(crate) const BATCH_KEY: &[u8] = b"batch";
pub(crate) const RUNS_KEY: &[u8] = b"runs";
pub(crate) const VOTE: u8 = b'v';
pub(crate) const PURGED: u8 = b'p';
pub(crate) const COMMITTED: u8 = b'c';
pub(crate) const FORKED: u8 = b'f';
pub(crate) const TERMS: u8 = b't';
const SEEN_PREFIX: &[u8] = b"seen";

pub(crate) fn entry_key(group: GroupId, index: u64) -> [u8; 10] {
    let mut key = [0; 10];
    key[..2].copy_from_slice(&group.0.to_be_bytes());
    key[2..].copy_from_slice(&index.to_be_bytes());
    key
}

pub(crate) fn parse_entry_key(key: &[u8]) -> Option<(GroupId, u64)> {
    let key: &[u8; 10] = key.try_into().ok()?;
    let (group, index) = key.split_at(2);
    Some((
        GroupId(u16::from_be_bytes(group.try_into().ok()?)),
        u64::from_be_bytes(index.try_into().ok()?),
    ))
}

pub(crate) fn fact_key(group: GroupId, tag: u8) -> [u8; 3] {
    let [high, low] = group.0.to_be_bytes();
    [high, low, tag]
}

pub(crate) fn seen_key(peer: NodeId) -> Vec<u8> {
    [SEEN_PREFIX, &peer.get().to_be_bytes()].concat()
}

pub(crate) fn parse_seen_key(key: &[u8]) -> Option<NodeId> {
    let peer = key.strip_prefix(SEEN_PREFIX)?.try_into().ok()?;
    NodeId::from_u64(u64::from_be_bytes(peer))
}

/// Splits a value into its running hash and the rest.
pub(crate) fn split_hash(value: &[u8]) -> Option<(u64, &[u8])> {
    let (hash, rest) = value.split_first_chunk::<8>()?;
    Some((u64::from_le_bytes(*hash), rest))
}

pub(crate) fn with_hash(hash: u64, rest: &[u8]) -> Vec<u8> {
    let mut value = Vec::with_capacity(8 + rest.len());
    value.extend_from_slice(&hash.to_le_bytes());
    value.extend_from_slice(rest);
    value
}

/// The running hash before a group's first record.
pub(crate) fn first_hash(group: GroupId) -> u64 {
    xxh64(&group.0.to_be_bytes(), 0)
}

/// The running hash after a record.
pub(crate) fn next_hash(before: u64, record: &[u8]) -> u64 {
    xxh64(record, before)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_pinned() {
        assert_eq!(entry_key(GroupId(258), 3), [1, 2, 0, 0, 0, 0, 0, 0, 0, 3]);
        assert_eq!(fact_key(GroupId(258), VOTE), [1, 2, b'v']);
        assert_eq!(fact_key(GroupId(258), PURGED), [1, 2, b'p']);
        assert_eq!(fact_key(GroupId(258), COMMITTED), [1, 2, b'c']);
        assert_eq!(fact_key(GroupId(258), FORKED), [1, 2, b'f']);
        assert_eq!(fact_key(GroupId(258), TERMS), [1, 2, b't']);
        let peer = NodeId::new(eggs_proto::ProcessRole::Shard, 3);
        assert_eq!(parse_seen_key(&seen_key(peer)), Some(peer));
        assert_eq!(first_hash(GroupId(0)), xxh64(&[0, 0], 0));
        assert_eq!(
            parse_entry_key(&entry_key(GroupId(7), 9)),
            Some((GroupId(7), 9))
        );
        assert_eq!(parse_entry_key(b"short"), None);
    }
}
