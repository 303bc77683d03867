//! Encoding of stored values: a version byte, then [postcard](https://postcard.jamesbrown.io/).
//!
//! A new layout gets a new version and a [`Stored::migrate`] for the older ones. The next change of
//! a value writes it in the new layout, so a state may hold both. But while the level of the
//! cluster does not permit the new layout ([`eggs_proto::FeatureLevel`]), the leader's command has
//! to ask for the old one.
//!
//! **Invariant:** a stored value that does not decode completely is a fault, never a default.
//!
//! **Invariant:** every release reads the values of all earlier releases. `golden/` keeps a whole
//! state of each form.

use std::cmp::Ordering;

use eggs_proto::{Malformed, decode, encode_after};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Fault;

/// A value that is part of a group's state.
pub trait Stored: Serialize + DeserializeOwned {
    /// Name of the value in reports of damage.
    const WHAT: &'static str;
    /// First byte of the value.
    const VERSION: u8 = 1;

    /// Decodes an older version, without its version byte. Returns `None` if that version never
    /// existed.
    fn migrate(_version: u8, _bytes: &[u8]) -> Option<Result<Self, Malformed>> {
        None
    }
}

pub fn to_bytes<T: Stored>(value: &T) -> Vec<u8> {
    encode_after(vec![T::VERSION], value)
}

/// Decodes a value.
pub fn from_bytes<T: Stored>(bytes: &[u8]) -> Result<T, Fault> {
    let Some((version, rest)) = bytes.split_first() else {
        return Err(Fault::Damaged(format!("a value of {} is empty", T::WHAT)));
    };
    let read = match version.cmp(&T::VERSION) {
        Ordering::Equal => Some(decode(rest)),
        Ordering::Less => T::migrate(*version, rest),
        Ordering::Greater => {
            return Err(Fault::Newer(format!("a value of {}", T::WHAT)));
        }
    };
    let why = match read {
        Some(Ok(value)) => return Ok(value),
        Some(Err(Malformed)) => "does not decode".to_owned(),
        None => format!("has unknown version {version}"),
    };
    Err(Fault::Damaged(format!("a value of {} {why}", T::WHAT)))
}

/// Decodes a command of a committed log entry. `what` names its kind.
///
/// The log has checksums, and only leaders write commands. So a command that does not decode is
/// from a newer version, and stops the replica.
pub fn decode_command<T: DeserializeOwned>(what: &str, bytes: &[u8]) -> Result<T, Fault> {
    decode(bytes).map_err(|Malformed| Fault::Newer(format!("a command of {what}")))
}

/// A stored count or time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredNumber(pub u64);

impl Stored for StoredNumber {
    const WHAT: &'static str = "numbers";
}

/// The key of another table at which a long job continues.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredCursor(#[serde(with = "serde_bytes")] pub Vec<u8>);

impl Stored for StoredCursor {
    const WHAT: &'static str = "cursors";
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Version 1 had only a count.
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Sample {
        count: u64,
        label: String,
    }

    impl Stored for Sample {
        const WHAT: &'static str = "samples";
        const VERSION: u8 = 2;

        fn migrate(version: u8, bytes: &[u8]) -> Option<Result<Self, Malformed>> {
            let old = |count| Self {
                count,
                label: "old".into(),
            };
            (version == 1).then(|| decode(bytes).map(old))
        }
    }

    #[test]
    fn old_values_are_migrated_and_others_are_faults() {
        let new = Sample {
            count: 7,
            label: "new".into(),
        };
        let bytes = to_bytes(&new);
        assert_eq!(bytes[0], 2);
        assert_eq!(from_bytes::<Sample>(&bytes).unwrap(), new);
        let old = from_bytes::<Sample>(&[1, 7]).unwrap();
        assert_eq!((old.count, old.label.as_str()), (7, "old"));
        for bad in [&[][..], &[0, 7], &[1], &[1, 7, 7]] {
            let read = from_bytes::<Sample>(bad);
            assert!(matches!(read, Err(Fault::Damaged(_))), "{bad:?}");
        }
        assert!(matches!(
            from_bytes::<Sample>(&[3, 7]),
            Err(Fault::Newer(_))
        ));
    }

    #[test]
    fn bytes_of_numbers_and_cursors_are_pinned() {
        assert_eq!(to_bytes(&StoredNumber(300)), [1, 0xac, 0x02]);
        assert_eq!(to_bytes(&StoredCursor(vec![0, 5])), [1, 2, 0, 5]);
    }
}
