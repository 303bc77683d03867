//! Read access to the coordinator's state, except for pending steps.

use eggs_machine::{Fault, StoreRead, Stored, from_bytes};
use eggs_proto::cdc::CdcStatus;
use eggs_proto::{InodeId, LIST_ENTRIES_MAX, Refusal, RequestId, Time, TransactionId};
use serde::{Deserialize, Serialize};

use crate::outcomes::{self, RequestRecord};
use crate::{CdcAnswer, keys, state};

/// A committed transaction with a step that a shard refused. This is a bug; the record helps to
/// find it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StuckTransaction {
    pub transaction: TransactionId,
    /// Steady time of the refusal.
    pub time: Time,
    pub record: String,
    pub refusal: Refusal,
}

impl Stored for StuckTransaction {
    const WHAT: &'static str = "cdc_stuck";
}

/// Returns the running transactions.
pub fn status(store: &dyn StoreRead) -> Result<CdcStatus, Fault> {
    let rows = state::read_rows(store, keys::TRANSACTIONS, &[], LIST_ENTRIES_MAX as usize)?;
    let running = rows
        .iter()
        .flat_map(|(key, _)| keys::parse_transaction(key));
    Ok(CdcStatus {
        running: running.collect(),
        finished: state::read_counter(store, keys::ENDED)?,
    })
}

/// The state of a request, if it is known.
pub fn recorded_answer(
    store: &dyn StoreRead,
    request: RequestId,
) -> Result<Option<CdcAnswer>, Fault> {
    Ok(
        outcomes::find_request(store, request)?.map(|record| match record {
            RequestRecord::Running(transaction) => CdcAnswer::Running(transaction),
            RequestRecord::Finished(outcome) => CdcAnswer::Finished { request, outcome },
        }),
    )
}

/// The last 1024 stuck transactions.
pub fn stuck_transactions(store: &dyn StoreRead) -> Result<Vec<StuckTransaction>, Fault> {
    let rows = state::read_rows(store, keys::STUCK, &[], usize::MAX)?;
    // Skips damaged records, because the list only helps with debugging.
    Ok(rows.iter().flat_map(|row| from_bytes(&row.1)).collect())
}

/// The parent of a directory. `None` unless the coordinator has given it its name.
pub fn parent_of(store: &dyn StoreRead, dir: InodeId) -> Result<Option<InodeId>, Fault> {
    state::read_parent(store, dir)
}

/// All directories with their parents, except root. Checks use it.
pub fn list_parents(store: &dyn StoreRead) -> Result<Vec<(InodeId, InodeId)>, Fault> {
    state::read_parents(store, None, usize::MAX)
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
