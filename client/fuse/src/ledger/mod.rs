//! The ledger: what the next daemon has to know even if this one is killed.
//!
//! It is a file in memory with one record in each slot. A slot lies within one page and is written
//! by one system call, so a killed daemon leaves no half record.

mod records;

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::fs::{MemfdFlags, memfd_create};

pub(crate) use self::records::{
    HandleRecord, HandleStanding, KernelOffer, LEDGER_FORMAT, LedgerKey, LedgerRecord, MountHeader,
    NodeRecord, StoredContent, WritersEnding,
};

/// Room for the largest record, which has one name. Slot 0 has only the format.
const SLOT_BYTES: usize = 512;

/// The ledger of a mount. Without a supervisor it is off, and costs nothing.
#[derive(Clone, Default)]
pub struct Ledger(Option<Arc<Mutex<LedgerFile>>>);

struct LedgerFile {
    file: File,
    records: BTreeMap<LedgerKey, (u64, LedgerRecord)>,
    free_slots: Vec<u64>,
    slots: u64,
    /// Set after a write has failed. The file is then empty, so no daemon takes the mount over.
    is_void: bool,
}

impl Ledger {
    /// An empty ledger, for a mount whose supervisor can keep it.
    pub fn create() -> io::Result<Self> {
        let file = File::from(memfd_create("eggsfuse-ledger", MemfdFlags::CLOEXEC)?);
        file.write_all_at(&LEDGER_FORMAT.to_le_bytes(), 0)?;
        Self::load(file)
    }

    /// Reads the ledger of an earlier daemon, and continues it.
    pub(crate) fn load(file: File) -> io::Result<Self> {
        let mut bytes = vec![0; usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?];
        file.read_exact_at(&mut bytes, 0)?;
        if !bytes.starts_with(&LEDGER_FORMAT.to_le_bytes()) {
            return Err(io::Error::other("its ledger has another format"));
        }
        let (mut records, mut free_slots) = (BTreeMap::new(), Vec::new());
        for (slot, bytes) in (0..).zip(bytes.chunks(SLOT_BYTES)).skip(1) {
            match postcard::from_bytes::<Option<LedgerRecord>>(bytes).map_err(io::Error::other)? {
                Some(record) => drop(records.insert(record.key(), (slot, record))),
                None => free_slots.push(slot),
            }
        }
        Ok(Self(Some(Arc::new(Mutex::new(LedgerFile {
            file,
            records,
            free_slots,
            slots: bytes.len().div_ceil(SLOT_BYTES) as u64,
            is_void: false,
        })))))
    }

    /// A copy of its descriptor, unless it is off.
    pub(crate) fn descriptor(&self) -> io::Result<Option<OwnedFd>> {
        let copy = |ledger: &Arc<Mutex<LedgerFile>>| Ok(ledger.lock().file.try_clone()?.into());
        self.0.as_ref().map(copy).transpose()
    }

    /// Adds or replaces a record.
    pub(crate) fn put(&self, record: impl FnOnce() -> LedgerRecord) {
        let Some(ledger) = &self.0 else { return };
        let record = record();
        let ledger = &mut *ledger.lock();
        let slot = match ledger.records.get(&record.key()) {
            Some((_, known)) if *known == record => return,
            Some((slot, _)) => *slot,
            None => ledger.free_slots.pop().unwrap_or(ledger.slots),
        };
        ledger.slots = ledger.slots.max(slot + 1);
        ledger.write_slot(slot, Some(&record));
        ledger.records.insert(record.key(), (slot, record));
    }

    /// Removes a record, if there is one.
    pub(crate) fn remove(&self, key: LedgerKey) {
        let Some(ledger) = &self.0 else { return };
        let ledger = &mut *ledger.lock();
        if let Some((slot, _)) = ledger.records.remove(&key) {
            ledger.write_slot(slot, None);
            ledger.free_slots.push(slot);
        }
    }

    pub(crate) fn records(&self) -> Vec<LedgerRecord> {
        let Some(ledger) = &self.0 else {
            return Vec::new();
        };
        let ledger = ledger.lock();
        let records = ledger.records.values();
        records.map(|(_, record)| record.clone()).collect()
    }

    /// `None` until the file system is mounted.
    pub(crate) fn header(&self) -> Option<MountHeader> {
        match self.0.as_ref()?.lock().records.get(&LedgerKey::Header) {
            Some((_, LedgerRecord::Header(header))) => Some(header.clone()),
            Some(_) | None => None,
        }
    }
}

impl LedgerFile {
    fn write_slot(&mut self, slot: u64, record: Option<&LedgerRecord>) {
        if self.is_void {
            return;
        }
        let mut buffer = [0; SLOT_BYTES];
        let encoded = postcard::to_slice(&record, &mut buffer).map_err(io::Error::other);
        let offset = slot * SLOT_BYTES as u64;
        if let Err(error) = encoded.and_then(|bytes| self.file.write_all_at(bytes, offset)) {
            self.is_void = true;
            let _needs_no_memory = self.file.set_len(0);
            tracing::error!(%error, "cannot write the ledger, so the mount will not survive this process");
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeId, NAME_BYTES_MAX};

    use super::*;

    fn reload(ledger: &Ledger) -> io::Result<Ledger> {
        Ledger::load(ledger.descriptor().unwrap().unwrap().into())
    }

    fn largest_record(node: u64) -> LedgerRecord {
        let attributes = crate::samples::attributes((1 << 40) - 1, u32::MAX);
        let content = StoredContent {
            attributes,
            place: crate::samples::place(&"n".repeat(NAME_BYTES_MAX)),
            base: (attributes.inode, attributes.content()),
        };
        LedgerRecord::Node(node, NodeRecord::Stored(content, WritersEnding::Lose))
    }

    #[test]
    fn next_daemon_reads_the_records_and_reuses_free_slots() {
        let first = Ledger::create().unwrap();
        first.put(|| largest_record(1));
        first.put(|| largest_record(u64::MAX));
        first.put(|| LedgerRecord::Loss(InodeId::ROOT, 5));
        first.put(|| LedgerRecord::Loss(InodeId::ROOT, 28));
        first.remove(LedgerKey::Node(1));
        let second = reload(&first).unwrap();
        second.put(|| LedgerRecord::FurtherLosses);
        let expected = [
            largest_record(u64::MAX),
            LedgerRecord::Loss(InodeId::ROOT, 28),
            LedgerRecord::FurtherLosses,
        ];
        assert_eq!(reload(&second).unwrap().records(), expected);
        assert_eq!(second.0.unwrap().lock().slots, 4);
    }

    #[test]
    fn ledger_of_another_format_is_refused() {
        let ledger = Ledger::create().unwrap();
        let file = File::from(ledger.descriptor().unwrap().unwrap());
        let other = (LEDGER_FORMAT + 1).to_le_bytes();
        file.write_all_at(&other, 0).unwrap();
        assert!(reload(&ledger).is_err());
    }
}
