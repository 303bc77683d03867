//! Shows a file by its paths: the current ones, and those of old versions, drafts and snapshots.

use std::collections::BTreeMap;

use eggs_client::maintenance::{FileName, NameKind};
use eggs_proto::{InodeId, Time};
use serde::Serialize;

use crate::format::time::show_log;
use crate::format::{encode_path, show_printable};

/// The kind of a name that is a directory `.snapshots`.
const IN_SNAPSHOT: &str = "snapshot";

pub(super) type NamesByFile = BTreeMap<InodeId, Vec<FileName>>;

/// A file with all its known paths.
#[derive(Debug, Serialize)]
pub(crate) struct NamedFile {
    inode: String,
    names: Vec<KnownPath>,
}

#[derive(Debug, Serialize)]
struct KnownPath {
    path: String,
    /// Percent-encoded, and so exact even if the path is not UTF-8.
    encoded_path: String,
    kind: &'static str,
    removed_ms: Option<Time>,
}

impl NamedFile {
    pub(super) fn new(file: InodeId, names: &NamesByFile) -> Self {
        let names = names.get(&file).into_iter().flatten().map(|name| {
            let (kind, removed_ms) = match name.kind {
                NameKind::Current => ("current", None),
                NameKind::Draft => ("draft", None),
                NameKind::Old(removed) => ("old", Some(removed)),
                NameKind::Snapshot => (IN_SNAPSHOT, None),
            };
            KnownPath {
                path: String::from_utf8_lossy(&name.path).into(),
                encoded_path: encode_path(&name.path),
                kind,
                removed_ms,
            }
        });
        let (inode, names) = (file.to_string(), names.collect());
        Self { inode, names }
    }

    pub(crate) fn list(files: &[InodeId], names: &NamesByFile) -> Vec<Self> {
        files.iter().map(|file| Self::new(*file, names)).collect()
    }

    pub(crate) fn is_old_version(&self) -> bool {
        !self.names.is_empty() && self.names.iter().all(|name| name.removed_ms.is_some())
    }

    /// Returns true if only old versions and snapshots have the file. Returns false if its names
    /// are unknown.
    pub(super) fn has_no_current_name(&self) -> bool {
        let is_past = |name: &KnownPath| name.removed_ms.is_some() || name.kind == IN_SNAPSHOT;
        !self.names.is_empty() && self.names.iter().all(is_past)
    }

    pub(crate) fn is_in_snapshot(&self) -> bool {
        self.names.iter().any(|name| name.kind == IN_SNAPSHOT)
    }

    /// Returns one text for each name, or the inode number if the file has none.
    pub(crate) fn show_names(&self) -> Vec<String> {
        let show_name = |name: &KnownPath| {
            let path = show_printable(&name.path);
            match name.removed_ms {
                Some(removed) => format!("{path} (old version, removed {})", show_log(removed)),
                None if name.kind == "draft" => format!("{path} (draft)"),
                None if name.kind == IN_SNAPSHOT => format!("{path} (held by a snapshot)"),
                None => path,
            }
        };
        if self.names.is_empty() {
            return vec![format!("inode {}", self.inode)];
        }
        self.names.iter().map(show_name).collect()
    }
}
