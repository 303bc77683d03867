//! An image: the metadata at one moment, as a list of pieces for each group. The file is JSON,
//! followed by a line with its SHA-256.

use eggs_client::Client;
use eggs_proto::image::{PieceId, StateKey, TableDigest};
use eggs_proto::{DiskState, FeatureLevel, GroupId, InodeId};
use serde::{Deserialize, Serialize};

/// Version of images and pieces. Later versions are refused.
pub(super) const FORMAT: u32 = 10;
/// The version of 0.3.0. It has a digest of each table, for which a backup reads all its pieces.
pub(super) const FORMAT_WITH_DIGESTS: u32 = 9;

/// The metadata at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BackupImage {
    pub(super) format: u32,
    /// Number of the image in its directory, from 1.
    pub(super) number: u64,
    /// Name of the cluster: 16 hexadecimal digits, derived from its secret.
    pub(super) cluster: String,
    /// Start of the backup, in milliseconds since 1970.
    pub(super) time_ms: u64,
    /// In order.
    pub(super) groups: Vec<GroupImage>,
    /// Disks with a state that a person set, or that were unused for another reason.
    pub(super) disks: Vec<DiskImage>,
    /// Directories with a retention lock, each with its period in milliseconds.
    pub(super) retention_locks: Vec<(InodeId, u64)>,
    pub(super) quotas: Vec<eggs_proto::Quota>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) tracked_trees: Vec<eggs_proto::last_use::TrackedTree>,
    /// With their revocations.
    pub(super) identities: Vec<eggs_proto::IssuedIdentity>,
    pub(super) level: FeatureLevel,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct GroupImage {
    /// Number of the group: shards from 0 to 255, then the coordinator, then the registry.
    pub(super) group: u16,
    /// Term of the last applied entry.
    pub(super) term: u64,
    pub(super) index: u64,
    /// Only in [`FORMAT_WITH_DIGESTS`].
    pub(super) tables: Vec<TableImage>,
    /// Pieces with the rows, in order.
    pub(super) pieces: Vec<StoredPiece>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TableImage {
    pub(super) table: u8,
    pub(super) rows: u64,
    /// XXH64, 16 hexadecimal digits.
    pub(super) digest: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoredPiece {
    /// SHA-256 of its content.
    pub(super) id: String,
    pub(super) bytes: u64,
    /// The last row, if another piece follows: table, and key in hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) until: Option<(u8, String)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DiskImage {
    pub(super) disk: String,
    pub(super) state: DiskState,
}

impl BackupImage {
    /// Returns the content of the image file.
    pub(super) fn encode(&self) -> String {
        let mut text = serde_json::to_string_pretty(self).expect("an image always has a text");
        text.push('\n');
        let sum = PieceId::of_bytes(text.as_bytes());
        text.push_str(&format!("sha256 {sum}\n"));
        text
    }

    /// Parses an image. The error says what is wrong.
    pub(super) fn decode(text: &str) -> Result<Self, String> {
        let (body, sum) = text
            .strip_suffix('\n')
            .and_then(|text| text.rsplit_once("\nsha256 "))
            .ok_or("it has no checksum")?;
        let body = format!("{body}\n");
        if PieceId::of_bytes(body.as_bytes()).to_string() != sum {
            return Err("it does not match its checksum".into());
        }
        // Another format has other fields.
        let image: serde_json::Value =
            serde_json::from_str(&body).map_err(|error| error.to_string())?;
        if image["format"] != FORMAT && image["format"] != FORMAT_WITH_DIGESTS {
            let format = &image["format"];
            return Err(format!(
                "it has format {format}; this program reads {FORMAT_WITH_DIGESTS} and {FORMAT}"
            ));
        }
        serde_json::from_value(image).map_err(|error| error.to_string())
    }

    pub(super) fn group(&self, group: GroupId) -> Option<&GroupImage> {
        self.groups.iter().find(|image| image.group == group.0)
    }

    pub(super) fn piece_count(&self) -> usize {
        self.groups.iter().map(|group| group.pieces.len()).sum()
    }

    /// Size of all groups in bytes.
    pub(super) fn bytes(&self) -> u64 {
        let pieces = self.groups.iter().flat_map(|group| &group.pieces);
        pieces.map(|piece| piece.bytes).sum()
    }
}

impl TableImage {
    pub(super) fn from_digest(digest: &TableDigest) -> Self {
        Self {
            table: digest.table,
            rows: digest.rows,
            digest: format!("{:016x}", digest.digest),
        }
    }
}

impl StoredPiece {
    pub(super) fn piece_id(&self) -> Result<PieceId, String> {
        let bad = |error| {
            format!(
                "the image has the invalid piece name '{}': {error}",
                self.id
            )
        };
        self.id.parse().map_err(bad)
    }
}

/// Names a row in an image.
pub(super) fn show_key(key: &StateKey) -> (u8, String) {
    (key.table, eggs_proto::hex::to_hex(&key.key))
}

/// Returns the name that images record for the client's cluster.
pub(super) fn cluster_name(client: &Client) -> String {
    let credential = client.cluster().rpc().credentials().current();
    format!("{:016x}", credential.trust().cluster)
}

#[cfg(test)]
impl GroupImage {
    /// A shard with one piece.
    pub(super) fn of_piece(id: String, bytes: u64) -> Self {
        let piece = StoredPiece {
            id,
            bytes,
            until: None,
        };
        Self {
            group: 0,
            term: 1,
            index: 1,
            tables: vec![],
            pieces: vec![piece],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_round_trips_and_wrong_images_are_refused() {
        let image = BackupImage {
            format: FORMAT,
            number: 3,
            cluster: "00000000000000ff".into(),
            time_ms: 5,
            groups: vec![GroupImage {
                group: 256,
                term: 2,
                index: 9,
                tables: vec![],
                pieces: vec![StoredPiece {
                    id: PieceId::of_bytes(b"x").to_string(),
                    bytes: 1,
                    until: Some((17, "00ff".into())),
                }],
            }],
            disks: vec![],
            quotas: vec![],
            tracked_trees: vec![],
            identities: vec![],
            retention_locks: vec![(InodeId::ROOT, 7)],
            level: FeatureLevel(2),
        };
        let text = image.encode();
        assert_eq!(BackupImage::decode(&text), Ok(image.clone()));
        for at in 0..text.len() {
            let mut bad = text.clone().into_bytes();
            bad[at] ^= 1;
            if let Ok(bad) = String::from_utf8(bad) {
                assert!(BackupImage::decode(&bad).is_err(), "{at}");
            }
            assert!(BackupImage::decode(&text[..at]).is_err(), "{at}");
        }
        let newer = BackupImage {
            format: 99,
            ..image
        };
        let why = BackupImage::decode(&newer.encode()).unwrap_err();
        assert!(why.contains("format 99"), "{why}");
    }
}
