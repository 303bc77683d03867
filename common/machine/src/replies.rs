//! The reply table: a retry of a change gets the original reply.
//!
//! **Invariant:** a request id is applied at most once within [`REPLY_MS`] of steady time. A
//! retry gets the first reply byte for byte from any leader, because the table is part of the
//! replicated state.
//!
//! The replies of ten minutes form a *generation*. Lookups cover the present generation and the one
//! before. When a new one begins, all older ones are dropped as one range of keys. So time
//! bounds the table's size, expiry costs next to nothing, and no row needs a time of its own.

use eggs_proto::{REPLY_MS, RequestId, Time};
use serde::{Deserialize, Serialize};

use crate::bugs::{Bug, planted};
use crate::{
    Fault, Overlay, Store as _, StoreRead, Stored, Table, TableSpec, from_bytes, to_bytes,
};

/// The clocks and the present generation. All machines share this table; their own tables start at
/// 16.
pub(crate) const SYSTEM: Table = Table(0);
/// (generation, client, sequence) → reply. A group reads each row once per request, so caching it
/// does not pay.
pub const REPLIES: Table = Table(1);

/// The tables that every group has in addition to those of its machine.
pub const REPLY_TABLES: [TableSpec; 2] = [
    TableSpec {
        table: SYSTEM,
        name: "system",
    },
    TableSpec {
        table: REPLIES,
        name: "replies",
    },
];

const GENERATION: &[u8] = b"reply_generation";

/// A stored reply, encoded by the machine.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct StoredReply(#[serde(with = "serde_bytes")] Vec<u8>);

impl Stored for StoredReply {
    const WHAT: &'static str = "replies";
}

/// The generations of a group's replies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplyTable {
    /// The latest generation with replies. Only the one before it is kept, too.
    generation: u64,
    /// Whether the generation before has replies.
    previous: bool,
    /// Whether this record is in the store.
    #[serde(skip)]
    stored: bool,
}

impl Stored for ReplyTable {
    const WHAT: &'static str = "generations of replies";
}

impl ReplyTable {
    /// Reads the record as of the last entry.
    pub(crate) fn read(store: &dyn StoreRead) -> Result<Self, Fault> {
        if let Some(bytes) = store.get(SYSTEM, GENERATION)? {
            let mut table: Self = from_bytes(&bytes)?;
            table.stored = true;
            return Ok(table);
        }
        Ok(Self {
            generation: 0,
            previous: false,
            stored: false,
        })
    }

    /// The stored reply of a request.
    pub(crate) fn find_reply(
        &self,
        store: &dyn StoreRead,
        id: RequestId,
    ) -> Result<Option<Vec<u8>>, Fault> {
        let look = |key: &[u8]| {
            let found = store.get(REPLIES, key)?;
            found.map(|bytes| from_bytes(&bytes)).transpose()
        };
        let key = reply_key(self.generation, id);
        let mut found: Option<StoredReply> = look(&key)?;
        if found.is_none() && self.previous {
            let previous = self.generation.saturating_sub(1);
            found = look(&reply_key(previous, id))?;
        }
        Ok(found.map(|reply| reply.0))
    }

    /// Stores a reply and drops expired generations.
    pub(crate) fn store_reply(
        &mut self,
        view: &mut Overlay<'_>,
        steady: Time,
        id: RequestId,
        reply: &[u8],
    ) {
        let generation = steady.0 / REPLY_MS;
        if generation > self.generation || !self.stored {
            self.begin_generation(view, generation);
        }
        if !planted(Bug::DedupRecordLost) {
            let stored = StoredReply(reply.to_vec());
            view.put(REPLIES, &reply_key(self.generation, id), &to_bytes(&stored));
        }
    }

    fn begin_generation(&mut self, view: &mut Overlay<'_>, generation: u64) {
        let previous = generation.saturating_sub(1);
        self.previous = self.stored && self.generation == previous;
        self.generation = generation;
        if self.stored {
            view.drop_span(REPLIES, &[], Some(&previous.to_be_bytes()));
        }
        self.stored = true;
        view.put(SYSTEM, GENERATION, &to_bytes(self));
    }
}

fn reply_key(generation: u64, id: RequestId) -> [u8; 24] {
    let mut key = [0u8; 24];
    key[..8].copy_from_slice(&generation.to_be_bytes());
    key[8..16].copy_from_slice(&id.client.to_be_bytes());
    key[16..].copy_from_slice(&id.sequence.to_be_bytes());
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_pinned() {
        assert_eq!(to_bytes(&StoredReply(vec![0, 7])), [1, 2, 0, 7]);
        let table = ReplyTable {
            generation: 300,
            previous: true,
            stored: true,
        };
        assert_eq!(to_bytes(&table), [1, 0xac, 0x02, 1]);
    }
}
