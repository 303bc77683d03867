//! Read access to the coordinator's state, except for pending steps.

use std::ops::ControlFlow;

use eggs_machine::{Fault, Scan, ScanDirection, StoreRead, Stored, Table, from_bytes};
use eggs_proto::cdc::CdcStatus;
use eggs_proto::{InodeId, LIST_ENTRIES_MAX, Refusal, RequestId, Time, TransactionId};
use serde::{Deserialize, Serialize};

use crate::outcomes::{self, RequestRecord};
use crate::state::ParentRecord;
use crate::transaction::Transaction;
use crate::{CdcAnswer, keys, state};

/// A committed transaction with a step that a shard refused. This is a bug; the record helps to
/// find it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StuckTransaction {
    /// The transaction.
    pub transaction: TransactionId,
    /// Steady time of the refusal.
    pub time: Time,
    /// The record of the transaction, as text.
    pub record: String,
    /// The shard's refusal.
    pub refusal: Refusal,
}

impl Stored for StuckTransaction {
    const WHAT: &'static str = "cdc_stuck";
}

impl StuckTransaction {
    pub(crate) fn new(
        transaction: TransactionId,
        record: &Transaction,
        refusal: Refusal,
        time: Time,
    ) -> Self {
        Self {
            transaction,
            time,
            record: format!("{record:?}"),
            refusal,
        }
    }
}

/// Returns the running transactions.
pub fn status(store: &dyn StoreRead) -> Result<CdcStatus, Fault> {
    let mut running = Vec::new();
    visit(store, keys::TRANSACTIONS, |key, _| {
        running.extend(keys::parse_transaction(key));
        if running.len() < LIST_ENTRIES_MAX as usize {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    })?;
    Ok(CdcStatus {
        running,
        finished: state::counter(store, keys::ENDED)?,
    })
}

/// The state of a request, if it is known.
pub fn recorded(store: &dyn StoreRead, request: RequestId) -> Result<Option<CdcAnswer>, Fault> {
    Ok(
        outcomes::recall(store, request)?.map(|record| match record {
            RequestRecord::Running(transaction) => CdcAnswer::Running(transaction),
            RequestRecord::Finished(outcome) => CdcAnswer::Finished { request, outcome },
        }),
    )
}

/// The last 1024 stuck transactions.
pub fn stuck(store: &dyn StoreRead) -> Result<Vec<StuckTransaction>, Fault> {
    let mut found = Vec::new();
    visit(store, keys::STUCK, |_, value| {
        found.extend(from_bytes::<StuckTransaction>(value)); // skips damaged records, because this is only for people
        ControlFlow::Continue(())
    })?;
    Ok(found)
}

/// The parent of a directory. `None` for root and for directories without a name.
pub fn parent_of(store: &dyn StoreRead, dir: InodeId) -> Result<Option<InodeId>, Fault> {
    state::parent(store, dir)
}

/// All directories with their parents, except root. Checks use it.
pub fn parents(store: &dyn StoreRead) -> Result<Vec<(InodeId, InodeId)>, Fault> {
    let mut found = Vec::new();
    visit(store, keys::PARENTS, |key, value| {
        found.extend(
            keys::parse_inode(key).zip(from_bytes::<ParentRecord>(value).ok().map(|p| p.0)),
        );
        ControlFlow::Continue(())
    })?;
    Ok(found)
}

fn visit(
    store: &dyn StoreRead,
    table: Table,
    mut visit: impl FnMut(&[u8], &[u8]) -> ControlFlow<()>,
) -> Result<(), Fault> {
    let scan = Scan {
        table,
        from: &[],
        until: None,
        direction: ScanDirection::Forward,
    };
    store.scan(scan, &mut visit)
}

#[cfg(test)]
mod tests {
    use eggs_machine::to_bytes;
    use expect_test::expect;

    use super::*;

    #[test]
    fn bytes_are_pinned() {
        let stuck = StuckTransaction {
            transaction: TransactionId(2),
            time: Time(3),
            record: "x".into(),
            refusal: Refusal::Changed,
        };
        let bytes = to_bytes(&stuck);
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        expect!["010203017814"].assert_eq(&hex);
        let read = |bytes: &[u8]| from_bytes::<StuckTransaction>(bytes).ok();
        assert_eq!(read(&bytes), Some(stuck));
        assert_eq!(read(b"nonsense"), None);
    }
}
