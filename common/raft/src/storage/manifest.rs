//! Recovers from a power cut while RocksDB switches to a new manifest.
//!
//! RocksDB creates the manifest, points the file `CURRENT` to it, and only then syncs the
//! directory. So `CURRENT` can survive without its manifest. RocksDB deletes the previous manifest
//! and its files after that sync, so the previous manifest still describes the store.

use std::path::Path;
use std::{fs, io};

/// The manifest of a store that is being created, and has no rows yet.
const FIRST_MANIFEST: &str = "MANIFEST-000001";

/// Returns to the previous manifest if `CURRENT` names a missing one. Leaves all other damage for
/// RocksDB to report.
pub(super) fn undo_torn_switch(store: &Path) -> io::Result<()> {
    let current = store.join("CURRENT");
    let Ok(named) = fs::read_to_string(&current) else {
        return Ok(());
    };
    let mut manifests = Vec::new();
    for entry in fs::read_dir(store)? {
        let name = entry?.file_name().into_string().ok();
        manifests.extend(name.filter(|name| name.starts_with("MANIFEST-")));
    }
    match (named.trim_end(), &manifests[..]) {
        (FIRST_MANIFEST, []) => fs::remove_file(current),
        (named, [previous]) if named != previous => {
            tracing::warn!(store = %store.display(), "{named} is missing; using {previous}");
            eggs_durable::replace_file(&current, format!("{previous}\n").as_bytes())
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::rocks::{self, SharedMemory, StoreKind};
    use crate::{Limits, StartError};

    fn open_store(path: &Path) -> Result<rocks::LockedStore, StartError> {
        let limits = Limits::default();
        let memory = SharedMemory::new(&limits);
        rocks::open(StoreKind::Log, path, &["default"], &limits, &memory)
    }

    #[test]
    fn open_after_a_torn_switch_keeps_all_rows() {
        let dir = tempfile::tempdir().unwrap();
        let current = dir.path().join("CURRENT");
        fs::write(&current, "MANIFEST-000001\n").unwrap();
        let db = open_store(dir.path()).unwrap();
        db.put("flushed", "1").unwrap();
        db.flush().unwrap();
        db.put("logged", "2").unwrap();
        drop(db);
        fs::write(&current, "MANIFEST-000100\n").unwrap();
        let db = open_store(dir.path()).unwrap();
        assert_eq!(db.get("flushed").unwrap().unwrap(), b"1");
        assert_eq!(db.get("logged").unwrap().unwrap(), b"2");
    }

    #[test]
    fn second_open_is_refused_before_it_changes_a_file() {
        let dir = tempfile::tempdir().unwrap();
        let _first = open_store(dir.path()).unwrap();
        // The first one seems to be in the middle of a switch.
        let current = dir.path().join("CURRENT");
        fs::write(&current, "MANIFEST-000100\n").unwrap();
        assert!(matches!(open_store(dir.path()), Err(StartError::InUse(_))));
        assert_eq!(fs::read_to_string(&current).unwrap(), "MANIFEST-000100\n");
    }

    #[test]
    fn open_refuses_a_used_store_without_any_manifest() {
        let dir = tempfile::tempdir().unwrap();
        open_store(dir.path()).unwrap().put("key", "1").unwrap();
        let named = fs::read_to_string(dir.path().join("CURRENT")).unwrap();
        assert_ne!(named.trim_end(), FIRST_MANIFEST);
        fs::remove_file(dir.path().join(named.trim_end())).unwrap();
        assert!(open_store(dir.path()).is_err());
    }
}
