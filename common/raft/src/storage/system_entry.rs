//! Log entries that contain an instruction to all replicas instead of commands.
//!
//! An encoded [`eggs_machine::Entry`] begins with its number of commands. A system entry begins
//! with a number that is never reached. A program that predates system entries stops when it reads
//! one (`docs/design/formats.md`).

use bytes::Bytes;
use eggs_proto::image::StateKey;
use eggs_proto::{Malformed, Time};
use serde::{Deserialize, Serialize};

use crate::types::Proposal;

/// Read as a number of commands, this would be 2^32 - 1.
const SYSTEM_ENTRY_PREFIX: [u8; 5] = [0xff, 0xff, 0xff, 0xff, 0x0f];

/// The rows after a key, until they exceed a size. Equal replicas end it at the same row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DigestRange {
    pub after: Option<StateKey>,
    pub bytes_max: u64,
}

impl DigestRange {
    pub(crate) const WHOLE: Self = Self {
        after: None,
        bytes_max: u64::MAX,
    };
}

/// An instruction to all replicas of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum SystemEntry {
    /// Compute a digest of a range of the state, as of this entry.
    Digest {
        id: u64,
        range: DigestRange,
    },
    /// Begin to restore the empty group from a backup.
    RestoreBegin {
        restore: u64,
    },
    RestorePart {
        restore: u64,
        sequence: u32,
        /// Time of the leader.
        now: Time,
        chunk: Bytes,
    },
    RestoreEnd {
        restore: u64,
        parts: u32,
    },
    /// The group is bootstrapped anew: skip the ids that its lost majority may have given out.
    SkipIds {
        now: Time,
    },
}

impl SystemEntry {
    pub(crate) fn encode(&self) -> Proposal {
        Proposal(eggs_proto::encode_after(SYSTEM_ENTRY_PREFIX.to_vec(), self).into())
    }

    /// `None` if the proposal holds commands; an error if it is a malformed system entry.
    pub(crate) fn decode(proposal: &Proposal) -> Option<Result<Self, Malformed>> {
        let body = proposal.0.strip_prefix(&SYSTEM_ENTRY_PREFIX[..])?;
        Some(postcard::from_bytes(body).map_err(|_| Malformed))
    }
}

#[cfg(test)]
mod tests {
    use eggs_machine::Entry;
    use eggs_proto::BATCH_COMMANDS_MAX;

    use super::*;

    #[test]
    fn system_entries_are_distinguished_from_commands() {
        const { assert!(BATCH_COMMANDS_MAX < u32::MAX as usize) };
        let order = SystemEntry::RestorePart {
            restore: 7,
            sequence: 1,
            now: Time(5),
            chunk: Bytes::from_static(b"rows"),
        };
        assert_eq!(SystemEntry::decode(&order.encode()), Some(Ok(order)));
        let commands = postcard::to_vec(&Entry::default()).unwrap();
        assert_eq!(SystemEntry::decode(&Proposal(commands.into())), None);
        let nonsense = [&SYSTEM_ENTRY_PREFIX[..], &[99]].concat();
        assert!(matches!(
            SystemEntry::decode(&Proposal(nonsense.into())),
            Some(Err(_))
        ));
    }
}
