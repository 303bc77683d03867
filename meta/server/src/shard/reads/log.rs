//! The read log of a server: the reads that no commit has recorded yet, in memory and in a file.
//!
//! The file begins with the number of the log. Each entry has the subject, the `until` of its
//! record, and the date of the read. All numbers have eight bytes and are big-endian.
//!
//! **Invariant:** a log that may have lost an acknowledged read has another number.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::Path;

use eggs_proto::shard::LoggedReads;
use eggs_proto::{InodeId, ShardId, Time};

/// Most reads of one shard. They pile up only while the shard commits nothing.
pub(super) const READS_MAX: usize = 1 << 16;
/// The file is rewritten when it has this many entries more than twice those in memory.
const OUTDATED_MAX: usize = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LoggedRead {
    /// The `until` of the record at the time of the read. A later one has recorded the read.
    pub until: Time,
    pub date: Time,
}

pub(super) type ShardReads = BTreeMap<InodeId, LoggedRead>;

#[derive(Debug)]
pub(super) struct ReadLog {
    number: u64,
    shards: BTreeMap<ShardId, ShardReads>,
    unwritten: Vec<u8>,
    /// The entries in the file; `None` if the next write has to replace it.
    written: Option<usize>,
    /// Grows with each change that the file has to get.
    pub changes: u64,
}

/// What brings the file up to date.
pub(super) enum FileUpdate {
    Append(Vec<u8>),
    Replace(Vec<u8>),
}

impl FileUpdate {
    /// Returns when the update is durable.
    pub fn write_to(&self, path: &Path) -> io::Result<()> {
        match self {
            Self::Replace(bytes) => eggs_durable::replace_file(path, bytes),
            Self::Append(bytes) => {
                let mut file = OpenOptions::new().append(true).open(path)?;
                file.write_all(bytes)?;
                file.sync_data()
            }
        }
    }
}

impl ReadLog {
    /// Reads the content of the file. A torn end was never acknowledged.
    pub fn parse(bytes: &[u8]) -> Self {
        let numbers = Vec::from_iter(bytes.as_chunks().0.iter().map(|it| u64::from_be_bytes(*it)));
        let (number, entries) = match numbers.split_first() {
            Some((number, entries)) => (*number, entries),
            None => (rand::random(), &[][..]),
        };
        let mut shards = BTreeMap::<_, ShardReads>::new();
        for &[subject, until, date] in entries.as_chunks().0 {
            if let Ok(subject) = InodeId::try_from(subject) {
                let (until, date) = (Time(until), Time(date));
                let reads = shards.entry(subject.shard()).or_default();
                reads.insert(subject, LoggedRead { until, date });
            }
        }
        Self {
            number,
            shards,
            unwritten: Vec::new(),
            written: None,
            changes: 0,
        }
    }

    pub fn add_read(&mut self, subject: InodeId, read: LoggedRead) {
        let reads = self.shards.entry(subject.shard()).or_default();
        if reads.len() >= READS_MAX && !reads.contains_key(&subject) {
            return self.admit_loss();
        }
        if (reads.insert(subject, read)).is_none_or(|known| known.until != read.until) {
            push_entry(&mut self.unwritten, subject, read);
            self.changes += 1;
        }
    }

    /// Takes another number, so that the files of all shards of this server count as used.
    pub fn admit_loss(&mut self) {
        (self.number, self.written) = (rand::random(), None);
        self.changes += 1;
    }

    pub fn count_reads(&self, shard: ShardId) -> usize {
        self.shards.get(&shard).map_or(0, BTreeMap::len)
    }

    pub fn reads_of(&self, shard: ShardId) -> ShardReads {
        self.shards.get(&shard).cloned().unwrap_or_default()
    }

    /// Drops reads that the shard has recorded, unless their subjects have been read since.
    pub fn drop_recorded(&mut self, shard: ShardId, recorded: &ShardReads) {
        if let Some(reads) = self.shards.get_mut(&shard) {
            let is_recorded = |subject: &InodeId, read: &LoggedRead| {
                (recorded.get(subject)).is_some_and(|it| it.until == read.until)
            };
            reads.retain(|subject, read| !is_recorded(subject, read));
        }
    }

    /// The reply to a collector. From now on, the number has to outlast a restart.
    pub fn list_reads(&mut self, shard: ShardId) -> LoggedReads {
        self.changes += u64::from(self.written.is_none());
        let reads = self.shards.get(&shard).into_iter().flatten();
        LoggedReads {
            log: self.number,
            reads: reads.map(|(subject, read)| (*subject, read.date)).collect(),
        }
    }

    /// Returns what the file lacks. If that cannot be written, call [`Self::admit_loss`].
    pub fn take_update(&mut self) -> FileUpdate {
        let added = std::mem::take(&mut self.unwritten);
        let count: usize = self.shards.values().map(BTreeMap::len).sum();
        let written = self.written.map(|it| it + added.len() / 24);
        if written.is_some_and(|it| it <= 2 * count + OUTDATED_MAX) {
            self.written = written;
            return FileUpdate::Append(added);
        }
        self.written = Some(count);
        let mut bytes = self.number.to_be_bytes().to_vec();
        for (subject, read) in self.shards.values().flatten() {
            push_entry(&mut bytes, *subject, *read);
        }
        FileUpdate::Replace(bytes)
    }
}

fn push_entry(bytes: &mut Vec<u8>, subject: InodeId, read: LoggedRead) {
    let numbers = [subject.get(), read.until.0, read.date.0];
    bytes.extend(numbers.into_iter().flat_map(u64::to_be_bytes));
}

#[cfg(test)]
mod tests {
    use eggs_proto::InodeKind;

    use super::*;

    const SHARD: ShardId = ShardId(7);

    fn add_reads(log: &mut ReadLog, counters: std::ops::Range<u64>) {
        for counter in counters {
            let (until, date) = (Time(1), Time(counter));
            let file = InodeId::new(InodeKind::File, SHARD, counter);
            log.add_read(file, LoggedRead { until, date });
        }
    }

    #[test]
    fn reads_outlast_a_restart_with_a_torn_write_and_the_file_stays_small() {
        let dir = tempfile::tempdir().unwrap();
        let (path, mut log) = (dir.path().join("reads"), ReadLog::parse(&[]));
        for round in 0..20 {
            log.drop_recorded(SHARD, &log.reads_of(SHARD));
            add_reads(&mut log, round * 1000..(round + 1) * 1000);
            log.take_update().write_to(&path).unwrap();
        }
        let mut bytes = std::fs::read(&path).unwrap();
        assert!(bytes.len() < 24 * (3000 + OUTDATED_MAX));
        bytes.extend([0xff; 13]);
        let before = log.list_reads(SHARD);
        let after = ReadLog::parse(&bytes).list_reads(SHARD);
        assert_eq!((before.log, before.reads.len()), (after.log, 1000));
        assert!(after.reads.ends_with(&before.reads));
    }

    #[test]
    fn log_that_loses_a_read_gets_another_number() {
        let mut log = ReadLog::parse(&[]);
        let first = log.number;
        assert_ne!(ReadLog::parse(&[]).number, first);
        add_reads(&mut log, 0..READS_MAX as u64);
        assert_eq!(log.number, first);
        add_reads(&mut log, 0..READS_MAX as u64 + 1);
        assert_ne!(log.number, first);
    }
}
