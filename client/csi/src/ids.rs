//! The ids of volumes and snapshots.
//!
//! **Invariant:** an id is a harmless name of a file, and the name in a request determines it. So a
//! repeated request finds the work of the first one.

use derive_more::Display;
use eggs_client::Name;
use eggs_client::snapshot::MerkleDigest;
use serde::{Deserialize, Serialize};

/// Longest id of a volume. The name of its identity is 17 bytes longer.
const ID_BYTES_MAX: usize = 47;
/// Begins the name of the snapshot from which a volume is being cloned. No id has a dot.
const CLONE_PREFIX: &str = "clone.";

/// Keeps names such as `pvc-UUID` and `snapshot-UUID`, and hashes all others.
fn derive_id(name: &str) -> String {
    if is_valid_id(name) && !name.contains('_') {
        return name.to_owned();
    }
    format!("x_{}", &blake3::hash(name.as_bytes()).to_hex()[..32])
}

fn is_valid_id(text: &str) -> bool {
    let is_plain = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    (1..=ID_BYTES_MAX).contains(&text.len()) && !text.starts_with('-') && text.bytes().all(is_plain)
}

/// The id of a volume that the controller makes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Display)]
#[serde(try_from = "String")]
pub(crate) struct VolumeId(String);

impl VolumeId {
    pub(crate) fn for_name(name: &str) -> Self {
        Self(derive_id(name))
    }

    /// Returns `None` if no volume can have this id.
    pub(crate) fn parse_id(text: &str) -> Option<Self> {
        is_valid_id(text).then(|| Self(text.to_owned()))
    }

    pub(crate) fn to_name(&self) -> Name {
        Name::new(self.0.clone()).expect("an id is a valid name")
    }
}

impl TryFrom<String> for VolumeId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::parse_id(&text).ok_or("not the id of a volume")
    }
}

/// A snapshot in the catalog of a volume. Its id is `VOLUME/NAME`.
#[derive(Clone, Debug, PartialEq, Eq, Display)]
#[display("{volume}/{name}")]
pub(crate) struct SnapshotHandle {
    pub(crate) volume: VolumeId,
    pub(crate) name: Name,
}

impl SnapshotHandle {
    pub(crate) fn for_name(volume: VolumeId, name: &str) -> Self {
        let name = VolumeId::for_name(name).to_name();
        Self { volume, name }
    }

    /// The temporary snapshot of `source` from which `clone` gets its content.
    pub(crate) fn for_clone(source: &VolumeId, clone: &VolumeId) -> Self {
        let name = Name::new(format!("{CLONE_PREFIX}{clone}")).expect("an id is a short name");
        let volume = source.clone();
        Self { volume, name }
    }

    /// Also accepts snapshots that a schedule or an operator has made, but not by their digests.
    pub(crate) fn parse_id(text: &str) -> Option<Self> {
        let (volume, name) = text.split_once('/')?;
        let is_own = name.starts_with(CLONE_PREFIX);
        let (volume, name) = (VolumeId::parse_id(volume)?, Name::new(name).ok()?);
        (!is_own && MerkleDigest::from_name(&name).is_none()).then_some(Self { volume, name })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hostile_names_give_distinct_and_harmless_ids() {
        let usual = "snapshot-0b1c6f0e-58d5-4bd0-a0a5-1e2f3a4b5c6d";
        assert_eq!(derive_id(usual), usual);
        let hashed = derive_id("..");
        let names = [
            "..",
            ".",
            "a/b",
            "A",
            "a",
            "-a",
            "ä",
            &"a".repeat(128),
            &hashed,
        ];
        let ids: std::collections::BTreeSet<_> = names.map(derive_id).into();
        assert_eq!(ids.len(), names.len());
        assert!(ids.iter().all(|id| is_valid_id(id)), "{ids:?}");
    }

    #[test]
    fn snapshot_ids_stay_within_one_catalog() {
        assert!(SnapshotHandle::parse_id("a/2026-12-28T09:00:02Z").is_some());
        let digest = format!("a/{}", "0".repeat(64));
        for id in [
            "a",
            "a/",
            "/a",
            "../a",
            "a/..",
            "a/b/c",
            "a/clone.b",
            &digest,
        ] {
            assert_eq!(SnapshotHandle::parse_id(id), None, "{id}");
        }
    }
}
