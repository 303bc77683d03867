//! The disks that this process served earlier.
//!
//! The notes keep a start from taking an empty mount point for a new disk.
//!
//! Each disk has a file in `known-disks/` in the directory of the process. Its name is the id of
//! the disk, its content the disk's path. An operator removes the file to declare the disk lost.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use eggs_durable::{WholeFile, make_directory};
use eggs_proto::DiskId;

/// Longest note, in bytes.
const FILE_BYTES_MAX: u64 = 4096;
/// Temporary name of a new note.
const UNFINISHED: &str = "unfinished";

/// The notes about earlier disks.
#[derive(Debug)]
pub(crate) struct KnownDisks {
    dir: PathBuf,
    /// The file of the note about each path.
    notes: BTreeMap<PathBuf, PathBuf>,
}

impl KnownDisks {
    /// Reads the notes in the directory of a process.
    pub(crate) fn read(process: &Path) -> anyhow::Result<Self> {
        let dir = process.join("known-disks");
        let context = || format!("read the notes on disks in {}", dir.display());
        make_directory(&dir).with_context(context)?;
        let mut notes = BTreeMap::new();
        for entry in fs::read_dir(&dir).with_context(context)? {
            let entry = entry.with_context(context)?;
            let found = entry.metadata().with_context(context)?;
            if entry.file_name() == UNFINISHED || !found.is_file() || found.len() > FILE_BYTES_MAX {
                continue; // not a note
            }
            let path = fs::read(entry.path()).with_context(context)?;
            notes.insert(OsString::from_vec(path).into(), entry.path());
        }
        Ok(Self { dir, notes })
    }

    /// The note about the disk at this path.
    pub(crate) fn note_of(&self, path: &Path) -> Option<&Path> {
        self.notes.get(path).map(PathBuf::as_path)
    }

    /// Notes the disk at a path. A failure is only logged, because the disk works without a note.
    pub(crate) fn record_disk(&mut self, path: &Path, disk_id: DiskId) {
        let note = self.dir.join(disk_id.to_string());
        let former = self.notes.insert(path.to_owned(), note.clone());
        if former.as_ref() == Some(&note) {
            return;
        }
        // The disk was at another path before.
        self.notes.retain(|at, other| at == path || *other != note);
        let write = || {
            let file = WholeFile {
                path: &note,
                unfinished: &self.dir.join(UNFINISHED),
                mode: 0o600,
            };
            file.write(path.as_os_str().as_bytes())?;
            // The old note goes last: two notes about a path are better than none.
            former.map_or(Ok(()), fs::remove_file)
        };
        if let Err(error) = write() {
            tracing::warn!(%error, note = %note.display(), disk = %path.display(),
                "cannot record a disk in known-disks; if it is not mounted at the next start, eggsblocks initializes an empty disk at its path");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_is_remembered_by_path_until_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let (one, other) = (Path::new("/disks/one"), Path::new("/disks/other"));
        let disks = [1, 2, 3].map(DiskId);
        let known = || KnownDisks::read(dir.path()).unwrap();
        let note = |path, disk_id| known().record_disk(path, disk_id);
        let names = || -> Vec<Option<OsString>> {
            let known = known();
            let name = |path| known.note_of(path)?.file_name().map(Into::into);
            [one, other].map(name).into()
        };
        let expected = |of: [Option<usize>; 2]| -> Vec<Option<OsString>> {
            of.map(|at| Some(disks[at?].to_string().into())).into()
        };
        assert_eq!(names(), [None, None]);
        fs::create_dir(dir.path().join("known-disks/not a note")).unwrap();
        note(one, disks[0]);
        note(other, disks[1]);
        note(one, disks[0]);
        assert_eq!(names(), expected([Some(0), Some(1)]));
        // Another disk in its place, and then the first one in the place of the other.
        note(one, disks[2]);
        assert_eq!(names(), expected([Some(2), Some(1)]));
        note(other, disks[2]);
        assert_eq!(names(), expected([None, Some(2)]));
        fs::remove_file(known().note_of(other).unwrap()).unwrap();
        assert_eq!(names(), [None, None]);
    }
}
