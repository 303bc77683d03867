//! One group's log: openraft's log storage interface.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::storage::kv::{Direction, IteratorMode, ReadOptions};
use eggs_proto::GroupId;
use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use tokio::sync::{mpsc, oneshot};

use super::batch::{Completion, LogChange, LogRecord, WriteJob};
use super::db::{LogDb, QUEUE_BYTES_MAX};
use super::marks::LogMarks;
use super::tail::{LogTail, RecentEntry};
use super::{RecoveredLog, keys};
use crate::storage::codec;
use crate::types::{LogEntry, LogId, TypeConfig, Vote};

/// Maximum size of the entries in one append request, in bytes. A single larger entry is sent on
/// its own.
const REPLICATE_BYTES_MAX: usize = 1 << 20;

/// One group's log. Clones share everything.
#[derive(Clone)]
pub(crate) struct GroupLog {
    pub(super) db: Arc<LogDb>,
    pub(super) group: GroupId,
    pub(super) tail: Arc<LogTail>,
    pub(super) marks: Arc<LogMarks>,
    /// Approximate size of the records since the last purge, in bytes.
    bytes: Arc<AtomicU64>,
    /// Approximate size of all records, in bytes.
    size: Arc<AtomicU64>,
}

impl GroupLog {
    pub(super) fn new(db: Arc<LogDb>, group: GroupId, recovered: RecoveredLog) -> Self {
        Self {
            db,
            group,
            tail: Arc::new(LogTail::new(group, &recovered)),
            bytes: Arc::new(AtomicU64::new(recovered.bytes)),
            size: Arc::new(AtomicU64::new(recovered.bytes)),
            marks: Arc::new(LogMarks::new(&recovered)),
        }
    }

    /// True if this group never had a vote or an entry.
    pub(crate) fn is_pristine(&self) -> bool {
        let ends = self.tail.lock();
        ends.vote.is_none() && ends.last.is_none()
    }

    /// The last purged entry and the last entry.
    pub(crate) fn ends(&self) -> (Option<LogId>, Option<LogId>) {
        let ends = self.tail.lock();
        (ends.purged, ends.last)
    }

    /// Approximate size of the records since the last purge, in bytes.
    pub(crate) fn bytes_since_purge(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Counts [`Self::bytes_since_purge`] from zero, as a purge does.
    pub(crate) fn reset_bytes(&self) {
        self.bytes.store(0, Ordering::Relaxed);
    }

    /// Approximate size of all records, in bytes.
    pub(crate) fn total_bytes(&self) -> u64 {
        self.size.load(Ordering::Relaxed)
    }

    fn sender(&self) -> io::Result<mpsc::Sender<WriteJob>> {
        let jobs = self.db.jobs.lock();
        jobs.clone()
            .ok_or_else(|| io::Error::other("the log is closed"))
    }

    async fn submit_change(&self, change: LogChange, done: Completion) -> io::Result<()> {
        let job = WriteJob {
            group: self.group,
            change,
            done,
        };
        let sent = self.sender()?.send(job).await;
        sent.map_err(|_| io::Error::other("the log writer has stopped"))
    }

    async fn submit_and_wait(&self, change: LogChange) -> io::Result<()> {
        let (sender, receiver) = oneshot::channel();
        self.submit_change(change, Completion::Waiting(sender))
            .await?;
        receiver
            .await
            .map_err(|_| io::Error::other("the log writer has stopped"))?
    }

    /// Encodes entries, makes them readable, and returns their records and total size.
    fn stage_entries(
        &self,
        entries: impl Iterator<Item = LogEntry>,
    ) -> io::Result<(Vec<LogRecord>, usize)> {
        let mut ends = self.tail.lock();
        let (mut records, mut bytes) = (Vec::new(), 0);
        for entry in entries {
            let index = entry.log_id.index();
            let expected = ends.last.map_or(index, |last| last.index() + 1);
            if index != expected {
                return Err(io::Error::other(format!(
                    "{}: entry {index} appended where {expected} comes next",
                    self.group
                )));
            }
            let record = codec::encode_entry(&entry);
            let hash = keys::next_hash(ends.hash, &record);
            bytes += record.len();
            self.marks.terms.lock().append(entry.log_id, &record);
            ends.push(RecentEntry {
                entry,
                hash,
                bytes: record.len(),
            });
            records.push(LogRecord {
                index,
                hash,
                value: keys::with_hash(hash, &record),
            });
        }
        Ok((records, bytes))
    }

    /// The running hash after an entry of the log.
    fn hash_at(&self, index: u64) -> io::Result<u64> {
        {
            let ends = self.tail.lock();
            if index < ends.first {
                return Ok(ends.purged_hash); // the hash chain begins after the purged entries
            }
            let recent = ends
                .recent_from()
                .and_then(|from| index.checked_sub(from))
                .and_then(|at| ends.recent.get(usize::try_from(at).ok()?));
            if let Some(recent) = recent {
                return Ok(recent.hash);
            }
        }
        let entries = self.entries_family()?;
        let value = self
            .db
            .db
            .get_pinned_cf(entries, keys::entry_key(self.group, index))
            .map_err(|cause| self.db.fatal.check_log_error(cause))?;
        value
            .as_deref()
            .and_then(keys::split_hash)
            .map(|(hash, _)| hash)
            .ok_or_else(|| io::Error::other(format!("{}: entry {index} is gone", self.group)))
    }

    fn entries_family(&self) -> io::Result<&crate::storage::kv::ColumnFamily> {
        let handle = self.db.db.cf_handle(keys::ENTRIES);
        handle.ok_or_else(|| io::Error::other("no column family for entries"))
    }

    /// The entries of `start..end`, up to `bytes_max` bytes, but at least one if it exists.
    pub(super) fn read_entries(
        &self,
        start: u64,
        end: u64,
        bytes_max: usize,
    ) -> io::Result<Vec<LogEntry>> {
        let (start, end, recent) = self.read_recent(start, end);
        let mut found = Vec::new();
        let mut bytes = 0;
        if start < end {
            let mut options = ReadOptions::default();
            options.set_iterate_upper_bound(keys::entry_key(self.group, end));
            let from = keys::entry_key(self.group, start);
            let mode = IteratorMode::From(&from, Direction::Forward);
            let mut expected = start;
            for item in self
                .db
                .db
                .iterator_cf_opt(self.entries_family()?, options, mode)
            {
                let (_, value) = item.map_err(|cause| self.db.fatal.check_log_error(cause))?;
                let entry = decode(&value)?;
                if entry.log_id.index() != expected {
                    break;
                }
                expected += 1;
                bytes += value.len();
                if bytes > bytes_max && !found.is_empty() {
                    return Ok(found);
                }
                found.push(entry);
            }
            if expected != end {
                // A concurrent purge may have removed these entries. Then no reader needs them.
                if self.ends().0.is_some_and(|purged| purged.index() >= start) {
                    return Ok(Vec::new());
                }
                let cause = format!("{}: entry {expected} is missing", self.group);
                return Err(io::Error::other(cause));
            }
        }
        for one in recent {
            bytes += one.bytes;
            if bytes > bytes_max && !found.is_empty() {
                break;
            }
            found.push(one.entry);
        }
        Ok(found)
    }

    /// Splits a range into a part on disk and a part in memory.
    fn read_recent(&self, start: u64, end: u64) -> (u64, u64, Vec<RecentEntry>) {
        let ends = self.tail.lock();
        let start = start.max(ends.first);
        let end = end.min(ends.last.map_or(0, |id| id.index() + 1));
        let Some(from) = ends.recent_from() else {
            return (start, end, Vec::new());
        };
        let recent = ends
            .recent
            .iter()
            .filter(|r| (start..end).contains(&r.entry.log_id.index()))
            .cloned()
            .collect();
        (start, end.min(from), recent)
    }
}

fn decode(value: &[u8]) -> io::Result<LogEntry> {
    let (_, record) =
        keys::split_hash(value).ok_or_else(|| io::Error::other("a log record is too short"))?;
    codec::decode_entry(record).map_err(io::Error::other)
}

fn index_bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}

impl RaftLogReader<TypeConfig> for GroupLog {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<LogEntry>, io::Error>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (start, end) = index_bounds(&range);
        self.read_entries(start, end, usize::MAX)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.tail.lock().vote)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<LogEntry>, io::Error> {
        self.read_entries(start, end, REPLICATE_BYTES_MAX)
    }
}

impl RaftLogStorage<TypeConfig> for GroupLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let ends = self.tail.lock();
        Ok(LogState {
            last_purged_log_id: ends.purged,
            last_log_id: ends.last,
        })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        self.submit_and_wait(LogChange::Vote(codec::encode_vote(vote)))
            .await?;
        self.tail.lock().vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let (records, bytes) = self.stage_entries(entries.into_iter())?;
        let Some(last) = records.last().map(|record| record.index) else {
            callback.io_completed(Ok(()));
            return Ok(());
        };
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        self.size.fetch_add(bytes as u64, Ordering::Relaxed);
        let wanted = u32::try_from(bytes.clamp(1, QUEUE_BYTES_MAX)).unwrap_or(u32::MAX);
        let permit = Arc::clone(&self.db.bytes)
            .acquire_many_owned(wanted)
            .await
            .map_err(|_| io::Error::other("the log is closed"))?;
        let done = Completion::Appended {
            callback,
            tail: Arc::clone(&self.tail),
            last,
            _bytes: permit,
        };
        self.submit_change(LogChange::Append(records), done).await
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        let from = last_log_id.as_ref().map_or(0, |id| id.index() + 1);
        if self.ends().1.is_none_or(|last| last.index() < from) {
            return Ok(()); // there are no later entries
        }
        let hash = match last_log_id {
            None => keys::first_hash(self.group),
            Some(id) => self.hash_at(id.index())?,
        };
        {
            let mut ends = self.tail.lock();
            ends.truncate_from(from);
            self.marks.terms.lock().truncate(from);
            ends.last = last_log_id;
            ends.first = ends.first.min(from);
            ends.hash = hash;
        }
        self.submit_and_wait(LogChange::Truncate { from }).await?;
        self.tail.lock().mark_unwritten_from(from);
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        let index = log_id.index();
        let (purged, last) = self.ends();
        if purged.is_some_and(|purged| purged.index() >= index) {
            return Ok(());
        }
        // A checkpoint may be ahead of the log. Then a new chain of hashes begins after it.
        let beyond = last.is_none_or(|last| last.index() < index);
        let hash = if beyond {
            keys::first_hash(self.group)
        } else {
            self.hash_at(index)?
        };
        let terms = {
            let mut terms = self.marks.terms.lock();
            terms.purge(log_id);
            LogChange::Fact {
                key: keys::fact_key(self.group, keys::TERMS).to_vec(),
                value: eggs_proto::encode(&*terms),
            }
        };
        // They come first, so that no crash leaves a purge with older terms.
        self.submit_change(terms, Completion::Ignored).await?;
        {
            let mut ends = self.tail.lock();
            ends.drop_upto(index);
            ends.purged = Some(log_id);
            ends.first = ends.first.max(index + 1);
            ends.purged_hash = hash;
            if beyond {
                ends.last = Some(log_id);
                ends.hash = hash;
            }
        }
        self.reset_bytes();
        // The entries count as equally large.
        let end = last.map_or(0, |id| id.index() + 1);
        let before = end.saturating_sub(purged.map_or(0, |id| id.index() + 1));
        let size = self.total_bytes() / before.max(1) * end.saturating_sub(index + 1);
        self.size.store(size, Ordering::Relaxed);
        let value = keys::with_hash(hash, &codec::encode_log_id(&log_id));
        self.submit_change(LogChange::Purge { upto: index, value }, Completion::Ignored)
            .await
    }
}
