//! The content of one file: current, durable and unsynced.

use rustix::io::Errno;

use crate::crash_policy::CrashPolicy;

/// Unit that a disk writes atomically.
const SECTOR_BYTES: usize = 512;
/// Protects the memory of the machine.
const FILE_BYTES_MAX: u64 = 1 << 30;

#[derive(Clone, Debug, Default)]
pub struct FileContent {
    now: Vec<u8>,
    durable: Vec<u8>,
    /// Unsynced changes, in order.
    unsynced: Vec<ContentChange>,
}

#[derive(Clone, Debug)]
enum ContentChange {
    Write { at: usize, bytes: Vec<u8> },
    Length(usize),
}

fn end(at: u64, len: u64) -> Result<usize, Errno> {
    let end = at.checked_add(len).filter(|end| *end <= FILE_BYTES_MAX);
    end.map(|end| end as usize).ok_or(Errno::FBIG)
}

fn put(target: &mut Vec<u8>, at: usize, bytes: &[u8]) {
    let end = at + bytes.len();
    target.resize(target.len().max(end), 0);
    target[at..end].copy_from_slice(bytes);
}

impl FileContent {
    /// Size in bytes.
    pub const fn len(&self) -> usize {
        self.now.len()
    }

    /// Reads up to `len` bytes.
    pub fn read(&self, at: u64, len: usize) -> &[u8] {
        let from = self
            .now
            .len()
            .min(usize::try_from(at).unwrap_or(usize::MAX));
        let to = self.now.len().min(from.saturating_add(len));
        &self.now[from..to]
    }

    /// Writes bytes. The file may grow.
    pub fn write(&mut self, at: u64, bytes: &[u8]) -> Result<(), Errno> {
        end(at, bytes.len() as u64)?;
        let at = at as usize;
        put(&mut self.now, at, bytes);
        let bytes = bytes.to_vec();
        self.unsynced.push(ContentChange::Write { at, bytes });
        Ok(())
    }

    /// Truncates the file, or appends zeros.
    pub fn set_len(&mut self, len: u64) -> Result<(), Errno> {
        let len = end(len, 0)?;
        self.now.resize(len, 0);
        self.unsynced.push(ContentChange::Length(len));
        Ok(())
    }

    /// Allocates a range. The file may grow.
    pub fn allocate(&mut self, at: u64, len: u64) -> Result<(), Errno> {
        let end = end(at, len)?;
        if end > self.now.len() {
            self.set_len(end as u64)?;
        }
        Ok(())
    }

    /// Turns a range into zeros. The file keeps its size.
    pub fn punch_hole(&mut self, at: u64, len: u64) -> Result<(), Errno> {
        match self.read(at, end(0, len)?).len() {
            0 => Ok(()),
            inside => self.write(at, &vec![0; inside]),
        }
    }

    pub fn sync(&mut self) {
        for change in self.unsynced.drain(..) {
            match change {
                ContentChange::Write { at, bytes } => put(&mut self.durable, at, &bytes),
                ContentChange::Length(len) => self.durable.resize(len, 0),
            }
        }
    }

    /// The content after a power cut: all synced data, and any part of the later sectors and
    /// lengths.
    pub fn survivor(&self, policy: &mut CrashPolicy) -> Self {
        let mut left = self.durable.clone();
        for change in &self.unsynced {
            match change {
                ContentChange::Length(len) if policy.keeps() => left.resize(*len, 0),
                ContentChange::Length(_) => {}
                ContentChange::Write { at, bytes } => survive(&mut left, *at, bytes, policy),
            }
        }
        Self {
            now: left.clone(),
            durable: left,
            unsynced: Vec::new(),
        }
    }
}

/// The length may survive without the data. With delayed allocation, the file then contains zeros.
fn survive(left: &mut Vec<u8>, at: usize, bytes: &[u8], policy: &mut CrashPolicy) {
    if policy.keeps() {
        left.resize(left.len().max(at + bytes.len()), 0);
    }
    let mut done = 0;
    while done < bytes.len() {
        let in_sector = SECTOR_BYTES - (at + done) % SECTOR_BYTES;
        let next = bytes.len().min(done + in_sector);
        if policy.keeps() {
            put(left, at + done, &bytes[done..next]);
        }
        done = next;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SurvivalRate;

    fn policy(survival: SurvivalRate, seed: u64) -> CrashPolicy {
        let mut policy = CrashPolicy::new(survival, seed);
        policy.next();
        policy
    }

    #[test]
    fn crash_keeps_synced_bytes_and_may_lose_others() {
        let mut content = FileContent::default();
        content.write(0, &[1; 1000]).unwrap();
        content.sync();
        content.write(500, &[2; 2000]).unwrap();
        content.allocate(0, 9000).unwrap();
        assert_eq!(content.len(), 9000);
        assert_eq!(content.read(499, 2), [1, 2]);
        assert_eq!(content.read(8999, 10), [0]);
        assert!(content.read(u64::MAX, 10).is_empty());
        let nothing = content.survivor(&mut policy(SurvivalRate::Nothing, 0));
        assert_eq!(nothing.read(0, 9999), [1; 1000]);
        let everything = content.survivor(&mut policy(SurvivalRate::Everything, 0));
        assert_eq!(everything.now, content.now);
    }

    #[test]
    fn sectors_survive_on_their_own_in_any_order() {
        let mut content = FileContent::default();
        content.write(0, &[1; 8 * SECTOR_BYTES]).unwrap();
        let mut holes = 0;
        for seed in 0..50 {
            let left = content.survivor(&mut policy(SurvivalRate::Some, seed)).now;
            for sector in left.chunks(SECTOR_BYTES) {
                assert!(
                    sector.iter().all(|byte| *byte == sector[0]),
                    "a sector was torn"
                );
            }
            holes += usize::from(left.contains(&0) && left.contains(&1));
        }
        assert!(holes > 5, "{holes}");
    }

    #[test]
    fn file_size_is_limited() {
        let mut content = FileContent::default();
        assert_eq!(content.write(FILE_BYTES_MAX, &[1]), Err(Errno::FBIG));
        assert_eq!(content.set_len(u64::MAX), Err(Errno::FBIG));
        assert_eq!(content.allocate(u64::MAX, 2), Err(Errno::FBIG));
        assert_eq!(content.len(), 0);
    }
}
