//! Tables and keys of the coordinator's state. All numbers are big-endian.
//!
//! | table | key | value |
//! |---|---|---|
//! | transactions | transaction | [`crate::transaction::Transaction`] |
//! | parents | directory | [`crate::state::ParentRecord`] |
//! | requests | client, sequence | [`crate::outcomes::RequestRecord`] |
//! | finished | time, client, sequence | empty |
//! | counters | name | a number, or a key of `finished` |
//! | stuck | transaction modulo 1024 | [`crate::StuckTransaction`] |
//! | leaving | directory | number of decided transactions that have yet to remove a name from it |

use eggs_machine::{Table, TableSpec};
use eggs_proto::{InodeId, RequestId, Time, TransactionId};

pub(crate) const TRANSACTIONS: Table = Table(16);
pub(crate) const PARENTS: Table = Table(17);
pub(crate) const REQUESTS: Table = Table(18);
pub(crate) const FINISHED: Table = Table(19);
pub(crate) const COUNTERS: Table = Table(20);
pub(crate) const STUCK: Table = Table(21);
pub(crate) const LEAVING: Table = Table(22);

pub const CDC_TABLES: [TableSpec; 7] = [
    table_spec(TRANSACTIONS, "cdc_transactions"),
    table_spec(PARENTS, "cdc_parents"),
    table_spec(REQUESTS, "cdc_requests"),
    table_spec(FINISHED, "cdc_finished"),
    table_spec(COUNTERS, "cdc_counters"),
    table_spec(STUCK, "cdc_stuck"),
    table_spec(LEAVING, "cdc_leaving"),
];

/// The number of transactions started so far. It numbers the transactions.
pub(crate) const BEGUN: &[u8] = b"begun";
/// The number of transactions finished so far.
pub(crate) const ENDED: &[u8] = b"ended";
/// The number of directories created so far. It numbers the directories.
pub(crate) const NAMED: &[u8] = b"named";
/// The key up to which the rows of `finished` are deleted.
pub(crate) const FORGET_FROM: &[u8] = b"forget_from";

/// The largest number of stuck transactions that are remembered.
const STUCK_MAX: u64 = 1024;

const fn table_spec(table: Table, name: &'static str) -> TableSpec {
    TableSpec { table, name }
}

pub(crate) fn transaction(id: TransactionId) -> [u8; 8] {
    id.0.to_be_bytes()
}

pub(crate) fn parse_transaction(key: &[u8]) -> Option<TransactionId> {
    Some(TransactionId(u64::from_be_bytes(key.try_into().ok()?)))
}

pub(crate) fn inode(id: InodeId) -> [u8; 8] {
    id.get().to_be_bytes()
}

pub(crate) fn parse_inode(bytes: &[u8]) -> Option<InodeId> {
    InodeId::try_from(u64::from_be_bytes(bytes.try_into().ok()?)).ok()
}

pub(crate) fn request(id: RequestId) -> [u8; 16] {
    let mut key = [0; 16];
    key[..8].copy_from_slice(&id.client.to_be_bytes());
    key[8..].copy_from_slice(&id.sequence.to_be_bytes());
    key
}

pub(crate) fn finished(time: Time, id: RequestId) -> [u8; 24] {
    let mut key = [0; 24];
    key[..8].copy_from_slice(&time.0.to_be_bytes());
    key[8..].copy_from_slice(&request(id));
    key
}

pub(crate) fn stuck(id: TransactionId) -> [u8; 8] {
    (id.0 % STUCK_MAX).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_pinned() {
        let id = RequestId {
            client: 1,
            sequence: 2,
        };
        assert_eq!(
            finished(Time(3), id),
            *b"\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02"
        );
        assert_eq!(inode(InodeId::ROOT), *b"\0\x08\0\0\0\0\0\0");
        assert_eq!(parse_inode(&inode(InodeId::ROOT)), Some(InodeId::ROOT));
        assert_eq!(parse_inode(b"short"), None);
        assert_eq!(
            parse_transaction(&transaction(TransactionId(7))),
            Some(TransactionId(7))
        );
        assert_eq!(stuck(TransactionId(1025)), 1u64.to_be_bytes());
    }
}
