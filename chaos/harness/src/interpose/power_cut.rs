//! Simulates a power cut of one process: undoes its unsynced writes.
//!
//! `shim/faults.c` logs each write to a regular file with the bytes that it overwrites, and each
//! sync. Undoing the log backwards restores each file to its last sync. `make test
//! STAGES=raft-crash` covers the other case, in which a part of the writes survives.
//!
//! Not simulated: lost creates, renames and removals. Truncation counts as synced.
//!
//! **Invariant:** synced data is never undone.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

use anyhow::{Context, Result, bail};
use parking_lot::Mutex;

const NOTE_WRITE: u64 = 1;
const NOTE_SYNC: u64 = 2;
const NOTE_BYTES: usize = 48;

/// Inode number and birth time of a file.
type FileKey = (u64, u64);

/// Processes whose power was cut, with their data directories.
#[derive(Debug, Default)]
pub(super) struct UnsyncedWrites {
    cut: Mutex<BTreeMap<String, PathBuf>>,
    writes: AtomicU64,
}

impl UnsyncedWrites {
    /// Marks the unsynced writes of a process as lost.
    pub fn cut_power(&self, process: &str, dir: PathBuf) {
        let mut cut = self.cut.lock();
        cut.insert(process.to_owned(), dir);
    }

    pub fn writes(&self) -> u64 {
        self.writes.load(Ordering::Relaxed)
    }

    /// Undoes unsynced writes, if the power of the process was cut. The process must not run.
    pub fn undo_unsynced(&self, process: &str, journal: &Path) -> Result<()> {
        let cut = {
            let mut cut = self.cut.lock();
            cut.remove(process)
        };
        let Some(dir) = cut else {
            return Ok(());
        };
        let notes = fs::read(journal).with_context(|| format!("read {}", journal.display()))?;
        let mut files = BTreeMap::new();
        find(&dir, &mut files)?;
        let writes = undo(&parse(&notes)?, &files)?;
        self.writes.fetch_add(writes, Ordering::Relaxed);
        // After a power cut, all remaining data is durable.
        fs::write(journal, b"").with_context(|| format!("empty {}", journal.display()))
    }
}

struct NotedWrite<'a> {
    at: u64,
    file: FileKey,
    offset: u64,
    size_before: u64,
    overwritten: &'a [u8],
}

struct WriteNotes<'a> {
    writes: Vec<NotedWrite<'a>>,
    /// For each file, the position in the log up to which writes are synced.
    synced: BTreeMap<FileKey, u64>,
}

fn parse(notes: &[u8]) -> Result<WriteNotes<'_>> {
    let (mut writes, mut synced) = (Vec::new(), BTreeMap::new());
    let mut rest = notes;
    // The last record may be incomplete. Its write never began.
    while let Some((note, after)) = rest.split_at_checked(NOTE_BYTES) {
        let at = (notes.len() - rest.len()) as u64;
        let mut words = note.as_chunks().0.iter().copied().map(u64::from_ne_bytes);
        let mut next = || words.next().expect("six words in a note");
        let (kind, inode, born) = (next(), next(), next());
        let (offset, size_before, bytes) = (next(), next(), next());
        let file = (inode, born);
        match kind {
            NOTE_WRITE => {
                let Some((overwritten, after)) = after.split_at_checked(bytes as usize) else {
                    break;
                };
                rest = after;
                writes.push(NotedWrite {
                    at,
                    file,
                    offset,
                    size_before,
                    overwritten,
                });
            }
            NOTE_SYNC => {
                rest = after;
                let upto: &mut u64 = synced.entry(file).or_default();
                *upto = (*upto).max(offset);
            }
            other => bail!("a note of kind {other} at {at}"),
        }
    }
    Ok(WriteNotes { writes, synced })
}

/// Undoes writes. Returns their number.
fn undo(notes: &WriteNotes<'_>, files: &BTreeMap<FileKey, PathBuf>) -> Result<u64> {
    let mut undone = 0;
    let mut open: BTreeMap<FileKey, File> = BTreeMap::new();
    for write in notes.writes.iter().rev() {
        let synced = notes.synced.get(&write.file).copied().unwrap_or(0);
        let Some(path) = files.get(&write.file).filter(|_| write.at >= synced) else {
            continue;
        };
        undone += 1;
        let file = match open.entry(write.file) {
            std::collections::btree_map::Entry::Occupied(entry) => entry.into_mut(),
            std::collections::btree_map::Entry::Vacant(entry) => {
                let file = OpenOptions::new().write(true).open(path);
                entry.insert(file.with_context(|| format!("open {}", path.display()))?)
            }
        };
        let size = file.metadata().context("look at a file")?.len();
        if size > write.size_before {
            file.set_len(write.size_before).context("cut a file off")?;
        }
        // A file that was truncated later stays short.
        let there = size.min(write.size_before).saturating_sub(write.offset);
        let there = usize::try_from(there).unwrap_or(usize::MAX);
        let old = &write.overwritten[..write.overwritten.len().min(there)];
        file.write_all_at(old, write.offset)
            .with_context(|| format!("write {}", path.display()))?;
    }
    Ok(undone)
}

fn find(dir: &Path, files: &mut BTreeMap<FileKey, PathBuf>) -> Result<()> {
    for entry in fs::read_dir(dir).with_context(|| format!("list {}", dir.display()))? {
        let entry = entry.context("list a directory")?;
        let metadata = entry.metadata().context("look at a file")?;
        if metadata.is_dir() {
            find(&entry.path(), files)?;
        } else if metadata.is_file() {
            let born = metadata.created().context("when a file was made")?;
            let born = born.duration_since(SystemTime::UNIX_EPOCH);
            let born = born.map_or(0, |age| age.as_nanos() as u64);
            files.insert((metadata.ino(), born), entry.path());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::interpose::faults;

    #[test]
    fn power_cut_keeps_only_synced_data() {
        let dir = tempfile::tempdir().unwrap();
        let library = faults::compile(dir.path()).unwrap();
        let (journal, data) = (dir.path().join("journal"), dir.path().join("data"));
        fs::create_dir(&data).unwrap();
        // The cases: written, synced, appended and overwritten; never synced; deleted, so that its
        // inode number may be reused.
        let line = "import os\n\
            a = os.open('a', os.O_CREAT | os.O_WRONLY); os.write(a, b'one two'); os.fsync(a)\n\
            os.write(a, b' three'); os.pwrite(a, b'ONE', 0); os.pwrite(a, b'.' * 20, 2)\n\
            b = os.open('b', os.O_CREAT | os.O_WRONLY); os.write(b, b'lost')\n\
            c = os.open('c', os.O_CREAT | os.O_WRONLY); os.write(c, b'gone'); os.unlink('c'); os.close(c)\n\
            d = os.open('d', os.O_CREAT | os.O_WRONLY); os.write(d, b'kept'); os.fdatasync(d)\n\
            os.write(d, b', not this'); os.rename('d', 'e')\n\
            os.kill(os.getpid(), 9)";
        let none = dir.path().join("faults");
        faults::ProcessFaults::default().write(&none).unwrap();
        let mut command = Command::new("python3");
        command.arg("-c").arg(line).current_dir(&data);
        command
            .env("LD_PRELOAD", library)
            .env("EGGS_FAULTS", &none)
            .env("EGGS_UNSYNCED", &journal);
        command.status().unwrap();
        let read = |name: &str| fs::read_to_string(data.join(name)).unwrap();
        assert_eq!(read("a"), format!("ON{}", ".".repeat(20)));
        let unsynced = UnsyncedWrites::default();
        unsynced.undo_unsynced("x", &journal).unwrap();
        assert_eq!(read("b"), "lost", "the power was not cut");
        unsynced.cut_power("x", data.clone());
        unsynced.undo_unsynced("x", &journal).unwrap();
        assert_eq!(read("a"), "one two");
        assert_eq!(read("b"), "");
        assert_eq!(read("e"), "kept");
        unsynced.cut_power("x", data.clone());
        unsynced.undo_unsynced("x", &journal).unwrap();
        assert_eq!(read("e"), "kept", "it is lost once");
        assert_eq!(unsynced.writes(), 5);
    }
}
