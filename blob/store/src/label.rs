//! The label of a disk: its id and key, wherever it is mounted.
//!
//! The label is a JSON file. Only its owner can read it, because it contains the key.

use std::fs::File;
use std::io;
use std::path::Path;

use eggs_durable::WholeFile;
use eggs_proto::hex::{from_hex, to_hex};
use eggs_proto::{DiskId, DiskKey, FailureDomainId, StorageClass};
use serde::{Deserialize, Serialize};

use crate::OpenError;
use crate::paths::DiskPaths;

/// A label is a few hundred bytes.
const LABEL_BYTES_MAX: u64 = 64 << 10;

/// How a disk stores blocks. The number is the format version in the label.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskLayout {
    /// Each block is a file: a new disk, or one whose file system cannot punch holes.
    Files = 3,
    /// Small blocks may be in packs.
    FilesAndPacks = 4,
}

impl DiskLayout {
    const fn from_version(version: u32) -> Option<Self> {
        match version {
            3 => Some(Self::Files),
            4 => Some(Self::FilesAndPacks),
            _ => None,
        }
    }
}

/// What the label says about a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskLabel {
    /// Id of the disk: random, never zero.
    pub disk_id: DiskId,
    pub key: DiskKey,
    pub class: StorageClass,
    pub domain: FailureDomainId,
    /// The format of the disk when it was opened.
    pub layout: DiskLayout,
}

/// The version field, which labels of all versions have.
#[derive(Deserialize)]
struct VersionOnly {
    format_version: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct LabelText {
    format_version: u32,
    disk_id: String,
    key: String,
    class: StorageClass,
    failure_domain: u32,
}

impl DiskLabel {
    pub(crate) fn generate(class: StorageClass, domain: FailureDomainId) -> io::Result<Self> {
        let mut key = [0; 32];
        getrandom::fill(&mut key).map_err(io::Error::other)?;
        let mut disk_id = 0;
        while disk_id == 0 {
            disk_id = getrandom::u64().map_err(io::Error::other)?;
        }
        Ok(Self {
            disk_id: DiskId(disk_id),
            key: DiskKey::new(key),
            class,
            domain,
            layout: DiskLayout::Files,
        })
    }

    pub(crate) fn read(paths: &DiskPaths) -> Result<Self, OpenError> {
        let path = || paths.root.clone();
        let bytes = match read_limited(&paths.label) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(OpenError::NotADisk(path()));
            }
            Err(error) => return Err(OpenError::io("read disk label", &paths.label)(error)),
        };
        let damaged = |reason: String| OpenError::DamagedLabel {
            path: path(),
            reason,
        };
        let version: VersionOnly =
            serde_json::from_slice(&bytes).map_err(|e| damaged(e.to_string()))?;
        if DiskLayout::from_version(version.format_version).is_none() {
            return Err(OpenError::Version {
                path: path(),
                found: version.format_version,
                newest: DiskLayout::FilesAndPacks as u32,
            });
        }
        let text: LabelText = serde_json::from_slice(&bytes).map_err(|e| damaged(e.to_string()))?;
        Self::from_text(&text).ok_or_else(|| damaged("disk or key is malformed".to_owned()))
    }

    /// Replaces the label atomically.
    pub(crate) fn write(&self, paths: &DiskPaths) -> Result<(), OpenError> {
        let mut text = serde_json::to_string_pretty(&self.to_text())
            .expect("a label has only strings and numbers");
        text.push('\n');
        let file = WholeFile {
            path: &paths.label,
            unfinished: &paths.tmp.join("label"),
            mode: 0o600,
        };
        let written = file.write(text.as_bytes());
        written.map_err(OpenError::io("write disk label", &paths.label))
    }

    fn to_text(&self) -> LabelText {
        LabelText {
            format_version: self.layout as u32,
            disk_id: self.disk_id.to_string(),
            key: to_hex(self.key.as_bytes()),
            class: self.class,
            failure_domain: self.domain.0,
        }
    }

    fn from_text(text: &LabelText) -> Option<Self> {
        let disk_id = u64::from_str_radix(&text.disk_id, 16).ok()?;
        let key = from_hex(&text.key).filter(|_| disk_id != 0)?;
        Some(Self {
            disk_id: DiskId(disk_id),
            key: DiskKey::new(key),
            class: text.class,
            domain: FailureDomainId(text.failure_domain),
            layout: DiskLayout::from_version(text.format_version)?,
        })
    }
}

fn read_limited(path: &Path) -> io::Result<Vec<u8>> {
    use std::io::Read;
    let mut bytes = Vec::new();
    File::open(path)?
        .take(LABEL_BYTES_MAX)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}
