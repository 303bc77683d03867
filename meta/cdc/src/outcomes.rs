//! Remembers the outcome of each request, so that a retry gets the same reply.
//!
//! Outcomes are kept for [`REPLY_MS`], as in the reply table of each Raft group. Each finished
//! transaction deletes up to two that are older.

use std::ops::ControlFlow;

use eggs_machine::{Fault, Scan, Store, StoreRead, Stored, StoredCursor, from_bytes, to_bytes};
use eggs_proto::{REPLY_MS, RequestId, Time, TransactionId};
use serde::{Deserialize, Serialize};

use crate::{TransactionOutcome, keys};

const FORGET_PER_END: usize = 2;

/// The state of a request. Stored: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RequestRecord {
    Running(TransactionId),
    Finished(TransactionOutcome),
}

pub(crate) fn find_request(
    store: &dyn StoreRead,
    id: RequestId,
) -> Result<Option<RequestRecord>, Fault> {
    let Some(bytes) = store.get(keys::REQUESTS, &keys::request(id))? else {
        return Ok(None);
    };
    from_bytes(&bytes).map(Some)
}

impl Stored for RequestRecord {
    const WHAT: &'static str = "cdc_requests";
}

pub(crate) fn remember_running(store: &mut dyn Store, id: RequestId, transaction: TransactionId) {
    let record = to_bytes(&RequestRecord::Running(transaction));
    store.put(keys::REQUESTS, &keys::request(id), &record);
}

pub(crate) fn remember_finished(
    store: &mut dyn Store,
    id: RequestId,
    outcome: &TransactionOutcome,
    now: Time,
) -> Result<(), Fault> {
    let record = to_bytes(&RequestRecord::Finished(outcome.clone()));
    store.put(keys::REQUESTS, &keys::request(id), &record);
    store.put(keys::FINISHED, &keys::finished(now, id), &[]);
    forget_expired(store, now)
}

fn forget_expired(store: &mut dyn Store, now: Time) -> Result<(), Fault> {
    let Some(horizon) = now.0.checked_sub(REPLY_MS) else {
        return Ok(());
    };
    // Starting at this key avoids a scan over the tombstones of deleted rows.
    let from = match store.get(keys::COUNTERS, keys::FORGET_FROM)? {
        Some(bytes) => from_bytes::<StoredCursor>(&bytes)?.0,
        None => Vec::new(),
    };
    let mut old = Vec::new();
    let until = horizon.to_be_bytes();
    let scan = Scan::forward(keys::FINISHED, &from, Some(&until));
    store.scan(scan, &mut |key, _| {
        old.push(key.to_vec());
        if old.len() < FORGET_PER_END {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    })?;
    for key in &old {
        store.delete(keys::FINISHED, key);
        store.delete(keys::REQUESTS, key.get(8..).unwrap_or_default());
    }
    if let Some(last) = old.pop() {
        let cursor = to_bytes(&StoredCursor(last));
        store.put(keys::COUNTERS, keys::FORGET_FROM, &cursor);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use eggs_proto::Refusal;
    use expect_test::{Expect, expect};

    use super::*;

    fn check(record: &RequestRecord, expected: Expect) {
        let bytes = to_bytes(record);
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        expected.assert_eq(&hex);
        assert_eq!(from_bytes(&bytes).ok().as_ref(), Some(record));
        for bad in [&[][..], &[3, 0, 1], &bytes[..bytes.len() - 1], &[1]] {
            assert!(from_bytes::<RequestRecord>(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn bytes_are_pinned() {
        check(
            &RequestRecord::Running(TransactionId(300)),
            expect!["0100ac02"],
        );
        let refused = TransactionOutcome::Refused(Refusal::Loop);
        check(&RequestRecord::Finished(refused), expect!["0101020f"]);
        check(
            &RequestRecord::Finished(TransactionOutcome::Done),
            expect!["010100"],
        );
    }
}
