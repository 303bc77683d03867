//! The thread that writes the logs of all groups. It writes all queued changes as one batch, with
//! one sync.

use std::sync::Arc;
#[cfg(not(feature = "sim"))]
use std::time::Duration;

use crate::storage::kv::{Bug, WriteBatch, WriteOptions, planted};
use crate::storage::rocks::LockedStore;
use tokio::sync::mpsc;
use xxhash_rust::xxh64::xxh64;

use super::batch::{Durability, LogChange, WriteJob};
use super::completions::{CompletionQueue, WriteResult};
use super::durable_mark::{DurableMark, MarkThread};
use super::keys;
use crate::fatal::FaultReporter;
use crate::history::witness::ResetWitness;

const BATCH_JOBS_MAX: usize = 1024;
/// After a batch with several changes, the writer waits this long for more. The sync of a batch
/// with two or three changes takes a tenth of their CPU time (ADR 29).
#[cfg(not(feature = "sim"))]
const GATHER: Duration = Duration::from_micros(400);

pub(crate) struct LogWriter {
    pub(crate) db: Arc<LockedStore>,
    pub(crate) last: DurableMark,
    pub(crate) mark_thread: Arc<MarkThread>,
    pub(crate) witness: Arc<ResetWitness>,
    pub(crate) fatal: FaultReporter,
    /// After a failure, all later batches get the same result.
    pub(crate) outcome: WriteResult,
    pub(crate) completions: Arc<CompletionQueue>,
    #[cfg(feature = "sim")]
    pub(crate) dir: std::path::PathBuf,
}

impl LogWriter {
    /// Runs until all senders are dropped.
    #[cfg(not(feature = "sim"))]
    pub(crate) fn run(mut self, mut jobs: mpsc::Receiver<WriteJob>) {
        let mut gathered = Vec::with_capacity(BATCH_JOBS_MAX);
        let mut crowded = false;
        while jobs.blocking_recv_many(&mut gathered, BATCH_JOBS_MAX) > 0 {
            if crowded {
                std::thread::sleep(GATHER);
                while gathered.len() < BATCH_JOBS_MAX
                    && let Ok(job) = jobs.try_recv()
                {
                    gathered.push(job);
                }
            }
            crowded = gathered.len() > 1;
            self.run_batch(&mut gathered);
        }
    }

    /// In simulations each sync takes a fixed time.
    #[cfg(feature = "sim")]
    pub(crate) async fn run(mut self, mut jobs: mpsc::Receiver<WriteJob>) {
        let mut gathered = Vec::with_capacity(BATCH_JOBS_MAX);
        while jobs.recv_many(&mut gathered, BATCH_JOBS_MAX).await > 0 {
            tokio::time::sleep(std::time::Duration::from_millis(2)).await;
            self.run_batch(&mut gathered);
        }
    }

    fn run_batch(&mut self, gathered: &mut Vec<WriteJob>) {
        if self.outcome.is_ok() {
            self.outcome = self.write_jobs(gathered);
            if let Err(cause) = &self.outcome {
                // The content of the disk is unknown now, so no write is retried.
                self.fatal
                    .report_fault(format!("write to the log failed: {cause}"));
            }
        }
        let done = gathered.drain(..).map(|job| job.done).collect();
        self.completions.add_result(done, self.outcome.clone());
        #[cfg(all(feature = "bugs", not(feature = "sim")))]
        self.sync_too_late();
    }

    /// Plants the bug: syncs after the acknowledgement.
    #[cfg(all(feature = "bugs", not(feature = "sim")))]
    fn sync_too_late(&mut self) {
        if planted(Bug::AcknowledgedBeforeSync) {
            let synced = self.db.flush_wal(true);
            self.outcome = synced.map_err(crate::storage::kv::Error::into_string);
            self.mark_thread.raise_mark(self.last);
        }
    }

    fn write_jobs(&mut self, jobs: &[WriteJob]) -> Result<(), String> {
        let entries = self.db.cf_handle(keys::ENTRIES).ok_or("no entries")?;
        let facts = self.db.cf_handle(keys::FACTS).ok_or("no facts")?;
        let mut batch = WriteBatch::default();
        let mut hash = self.last.hash;
        let mut synced = false;
        for job in jobs {
            let group = job.group;
            synced |= job.change.durability() == Durability::Synced;
            match &job.change {
                LogChange::Append(records) => {
                    for record in records {
                        batch.put_cf(entries, keys::entry_key(group, record.index), &record.value);
                        hash = xxh64(&record.hash.to_le_bytes(), hash);
                    }
                }
                LogChange::Truncate { from } => batch.delete_range_cf(
                    entries,
                    keys::entry_key(group, *from),
                    keys::entry_key(group, u64::MAX),
                ),
                LogChange::Purge { upto, value } => {
                    batch.delete_range_cf(
                        entries,
                        keys::entry_key(group, 0),
                        keys::entry_key(group, upto.saturating_add(1)),
                    );
                    batch.put_cf(facts, keys::fact_key(group, keys::PURGED), value);
                }
                LogChange::Fact { key, value } => batch.put_cf(facts, key, value),
                LogChange::Vote(vote) => {
                    batch.put_cf(facts, keys::fact_key(group, keys::VOTE), vote);
                    hash = xxh64(vote, hash);
                }
            }
        }
        if synced && let Some(runs) = self.witness.begin_batch(self.last.number) {
            batch.put_cf(facts, keys::RUNS_KEY, eggs_proto::encode(&runs));
        }
        let mark = DurableMark {
            number: self.last.number + 1,
            hash,
        };
        let value = keys::with_hash(mark.number, &mark.hash.to_le_bytes());
        batch.put_cf(facts, keys::BATCH_KEY, value);
        let mut options = WriteOptions::default();
        // The simulated disk implements this bug itself.
        let early = cfg!(not(feature = "sim")) && planted(Bug::AcknowledgedBeforeSync);
        options.set_sync(synced && !early);
        crate::LOG_COUNTERS
            .flushes
            .fetch_add(synced.into(), std::sync::atomic::Ordering::Relaxed);
        #[cfg(feature = "sim")]
        crate::sim::forget_promises(&self.dir, jobs);
        self.db
            .write_opt(batch, &options)
            .map_err(|cause| self.fatal.check_log_error(cause).to_string())?;
        #[cfg(feature = "sim")]
        crate::sim::record_promises(&self.dir, jobs);
        self.last = mark;
        if synced && !early {
            self.mark_thread.raise_mark(mark);
            self.witness.end_batch(mark.number);
        }
        Ok(())
    }
}
