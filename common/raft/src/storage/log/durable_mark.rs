//! The durable mark: number and hash of the last synced batch, in its own file.
//!
//! RocksDB truncates its write-ahead log at the first damaged record, without an error. A Raft
//! replica would then forget entries that it has acknowledged. The mark detects this. It may lag
//! behind the log by [`MARK_DELAY`]. Only the peers detect the loss of these last batches (ADR 73).
//! A sync of the mark for each commit would double the flushes of a lone writer (ADR 27).
//!
//! The file has two slots, written in turn, so that a torn write leaves the other one intact.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use xxhash_rust::xxh64::xxh64;

#[cfg(not(feature = "sim"))]
use super::mark_file::MarkFile;
use crate::fatal::FaultReporter;
#[cfg(feature = "sim")]
use crate::sim::mark_file::MarkFile;

/// Maximum delay between the sync of a batch and its mark.
const MARK_DELAY: Duration = Duration::from_millis(100);
const MAGIC: u64 = 0x6b72_616d_7367_6765;
const SLOT_BYTES: u64 = 4096;

/// Number and hash of a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DurableMark {
    pub(crate) number: u64,
    pub(crate) hash: u64,
}

/// Content of the mark's file.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum MarkFound {
    /// The file does not exist.
    Missing,
    /// The newest valid slot.
    Good(DurableMark),
    /// Neither slot is valid.
    Damaged,
}

pub(crate) fn read_mark(path: &Path) -> io::Result<MarkFound> {
    let Some(file) = MarkFile::open(path)? else {
        return Ok(MarkFound::Missing);
    };
    let newest = read_slots(&file).into_iter().flatten();
    Ok(newest
        .max_by_key(|mark| mark.number)
        .map_or(MarkFound::Damaged, MarkFound::Good))
}

fn read_slots(file: &MarkFile) -> [Option<DurableMark>; 2] {
    [0, SLOT_BYTES].map(|offset| decode(&file.read_at(offset)?))
}

/// Creates the file for an empty log.
pub(crate) fn create_mark(path: &Path) -> io::Result<()> {
    let file = MarkFile::create(path)?;
    file.write_at(&encode(DurableMark::default()), 0)?;
    file.sync_created(path.parent())
}

/// The batch number in a slot, if the slot is valid.
#[cfg(feature = "sim")]
pub(crate) fn slot_number(slot: &[u8]) -> Option<u64> {
    decode(slot.try_into().ok()?).map(|mark| mark.number)
}

fn encode(mark: DurableMark) -> [u8; 32] {
    let mut slot = [0; 32];
    slot[..8].copy_from_slice(&MAGIC.to_le_bytes());
    slot[8..16].copy_from_slice(&mark.number.to_le_bytes());
    slot[16..24].copy_from_slice(&mark.hash.to_le_bytes());
    let sum = xxh64(&slot[..24], 0);
    slot[24..].copy_from_slice(&sum.to_le_bytes());
    slot
}

fn decode(slot: &[u8; 32]) -> Option<DurableMark> {
    let word = |at: usize| -> Option<u64> {
        Some(u64::from_le_bytes(slot.get(at..at + 8)?.try_into().ok()?))
    };
    let good = word(0)? == MAGIC && word(24)? == xxh64(&slot[..24], 0);
    good.then_some(DurableMark {
        number: word(8)?,
        hash: word(16)?,
    })
}

#[derive(Debug, Default)]
struct MarkRequest {
    mark: DurableMark,
    stop: bool,
}

pub(crate) struct MarkThread {
    wanted: Arc<(Mutex<MarkRequest>, Condvar)>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl MarkThread {
    pub(crate) fn start(
        path: &Path,
        written: DurableMark,
        fatal: FaultReporter,
    ) -> io::Result<Self> {
        let file = MarkFile::open(path)?
            .ok_or_else(|| io::Error::other("the log mark has disappeared"))?;
        let wanted = Arc::new((
            Mutex::new(MarkRequest {
                mark: written,
                stop: false,
            }),
            Condvar::new(),
        ));
        let thread = spawn(MarkWriter::new(file, written), Arc::clone(&wanted), fatal)?;
        Ok(Self {
            wanted,
            thread: Mutex::new(thread),
        })
    }

    /// Call this when a batch is synced.
    pub(crate) fn raise_mark(&self, mark: DurableMark) {
        let (wanted, changed) = &*self.wanted;
        wanted.lock().mark = mark;
        changed.notify_one();
    }

    /// Writes the last mark and ends the thread.
    pub(crate) fn stop(&self) {
        let (wanted, changed) = &*self.wanted;
        wanted.lock().stop = true;
        changed.notify_one();
        let thread = self.thread.lock().take();
        if let Some(thread) = thread {
            let _ = thread.join(); // the thread reports its own errors
        }
    }
}

/// Runs the mark writer on its own thread.
#[cfg(not(feature = "sim"))]
fn spawn(
    mut writer: MarkWriter,
    shared: Arc<(Mutex<MarkRequest>, Condvar)>,
    fatal: FaultReporter,
) -> io::Result<Option<JoinHandle<()>>> {
    let thread = std::thread::Builder::new()
        .name("raft-mark".into())
        .spawn(move || {
            if let Err(cause) = keep(&mut writer, &shared) {
                fatal.report_fault(format!("sync of the log mark failed: {cause}"));
            }
        })?;
    Ok(Some(thread))
}

/// In simulations a task writes the mark.
#[cfg(feature = "sim")]
fn spawn(
    mut writer: MarkWriter,
    shared: Arc<(Mutex<MarkRequest>, Condvar)>,
    fatal: FaultReporter,
) -> io::Result<Option<JoinHandle<()>>> {
    tokio::spawn(async move {
        loop {
            tokio::time::sleep(MARK_DELAY).await;
            let (mark, stop) = {
                let wanted = shared.0.lock();
                (wanted.mark, wanted.stop)
            };
            if let Err(cause) = writer.write_mark(mark) {
                return fatal.report_fault(format!("sync of the log mark failed: {cause}"));
            }
            if stop {
                return;
            }
        }
    });
    Ok(None)
}

/// Writes the two slots in turn.
struct MarkWriter {
    file: MarkFile,
    written: DurableMark,
    offset: u64,
}

impl MarkWriter {
    fn new(file: MarkFile, written: DurableMark) -> Self {
        let [first, second] = read_slots(&file).map(|slot| slot.map(|mark| mark.number));
        Self {
            file,
            written,
            offset: if first > second { SLOT_BYTES } else { 0 }, // the older slot is next
        }
    }

    fn write_mark(&mut self, mark: DurableMark) -> io::Result<()> {
        if mark != self.written {
            self.file.write_at(&encode(mark), self.offset)?;
            self.file.sync()?;
            self.offset = SLOT_BYTES - self.offset;
            self.written = mark;
        }
        Ok(())
    }
}

#[cfg(not(feature = "sim"))]
fn keep(writer: &mut MarkWriter, shared: &(Mutex<MarkRequest>, Condvar)) -> io::Result<()> {
    let (wanted, changed) = shared;
    loop {
        let mut guard = wanted.lock();
        changed.wait_while(&mut guard, |w| w.mark == writer.written && !w.stop);
        let (mark, stop) = (guard.mark, guard.stop);
        drop(guard);
        writer.write_mark(mark)?;
        if stop {
            return Ok(());
        }
        std::thread::sleep(MARK_DELAY);
    }
}

#[cfg(test)]
#[cfg(not(feature = "sim"))]
mod tests {
    use std::fs::OpenOptions;
    use std::os::unix::fs::FileExt;

    use super::*;

    #[test]
    fn a_torn_slot_leaves_the_other() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("mark");
        assert_eq!(read_mark(&path).unwrap(), MarkFound::Missing);
        create_mark(&path).unwrap();
        let mark_thread =
            MarkThread::start(&path, DurableMark::default(), FaultReporter::default()).unwrap();
        let mark = DurableMark { number: 7, hash: 8 };
        mark_thread.raise_mark(mark);
        mark_thread.stop();
        assert_eq!(read_mark(&path).unwrap(), MarkFound::Good(mark));
        let file = OpenOptions::new().write(true).open(&path).unwrap();
        file.write_all_at(&[1], SLOT_BYTES + 9).unwrap();
        assert_eq!(
            read_mark(&path).unwrap(),
            MarkFound::Good(DurableMark::default())
        );
        file.write_all_at(&[1], 9).unwrap();
        assert_eq!(read_mark(&path).unwrap(), MarkFound::Damaged);
    }
}
