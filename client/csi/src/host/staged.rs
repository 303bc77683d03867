//! The record of a volume that is staged on this host.
//!
//! **Invariant:** the record is written before the mount, and removed after it. A later release of
//! the driver reads it, so a field may only be added, with a default.

use std::fs;
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{HostDirectory, create_private};

const RECORD_NAME: &str = "volume.json";

/// Names a staged volume on this host: a hash of its staging path, short enough for a socket.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct StageKey(String);

impl StageKey {
    pub(crate) fn for_path(staging: &Path) -> Self {
        let hash = blake3::hash(staging.as_os_str().as_encoded_bytes());
        Self(hash.to_hex()[..24].to_owned())
    }
}

/// Where the credential of a volume comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum CredentialSource {
    /// The controller has stored it in the cluster.
    Controller,
    /// kubelet has read it from the Secret of a static volume.
    Request,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StagedVolume {
    pub(crate) volume_id: String,
    pub(crate) staging_path: PathBuf,
    pub(crate) is_read_only: bool,
    pub(crate) credential: CredentialSource,
    pub(crate) root: Option<String>,
    pub(crate) subdirectory: Option<String>,
}

impl StagedVolume {
    pub(crate) fn stage_key(&self) -> StageKey {
        StageKey::for_path(&self.staging_path)
    }
}

impl HostDirectory {
    pub(crate) fn volume_dir(&self, key: &StageKey) -> PathBuf {
        self.state.join("volumes").join(&key.0)
    }

    pub(crate) fn list_keys(&self) -> io::Result<Vec<StageKey>> {
        let entries = fs::read_dir(self.state.join("volumes"))?;
        let keys = entries.map(|entry| Ok(StageKey(entry?.file_name().to_string_lossy().into())));
        keys.collect()
    }

    pub(crate) fn read_staged(&self, key: &StageKey) -> io::Result<Option<StagedVolume>> {
        match fs::read(self.volume_dir(key).join(RECORD_NAME)) {
            Ok(content) => Ok(Some(serde_json::from_slice(&content)?)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(crate) fn write_staged(&self, volume: &StagedVolume) -> io::Result<()> {
        let dir = self.volume_dir(&volume.stage_key());
        create_private(&dir)?;
        let mut new = tempfile::NamedTempFile::new_in(&dir)?;
        new.write_all(&serde_json::to_vec(volume)?)?;
        new.as_file().sync_all()?;
        new.persist(dir.join(RECORD_NAME))?;
        Ok(())
    }

    /// Removes the record with the credential, and all else of this volume.
    pub(crate) fn remove_staged(&self, key: &StageKey) -> io::Result<()> {
        match fs::remove_dir_all(self.volume_dir(key)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
}
