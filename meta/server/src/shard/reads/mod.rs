//! Notes which files clients read, for policies on use (ADR 133).
//!
//! A read costs no commit. It goes into the [`ReadLog`] of this server, and whoever asks for a last
//! use also asks the logs of all replicas. The server commits the reads of a shard once it has
//! many. The collector commits the others when it walks their trees.

mod log;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use eggs_cluster::{ClusterClient, Deadline, GroupCall};
use eggs_proto::last_use::{USE_BATCH_MAX, UseGrain};
use eggs_proto::shard::{
    ReadLogRequest, RecordUses, ShardCall, ShardReply, ShardRequest, UseEvent,
};
use eggs_proto::{CallError, CallResult, InodeId, InvalidArgument, Refusal, ShardId};
use eggs_shard::tracked_subject;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use self::log::{LoggedRead, READS_MAX, ReadLog, ShardReads};
use super::context::RequestContext;

/// The name of the file in the directory of the server.
const FILE_NAME: &str = "reads";
/// The server commits the reads of a shard once it has so many. Even if three replicas log each of
/// 10,000 reads, that is fewer than 100 commits.
const COMMIT_AT: usize = 512;
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after a failure to write the file or to commit.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct ReadRecorder {
    path: PathBuf,
    log: Mutex<ReadLog>,
    has_changed: Notify,
    has_many: Notify,
    /// The [`ReadLog::changes`] that are on the disk.
    durable: watch::Sender<u64>,
}

impl ReadRecorder {
    pub fn open(dir: &Path) -> anyhow::Result<Arc<Self>> {
        let path = dir.join(FILE_NAME);
        let bytes = match std::fs::read(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
            read => read.with_context(|| format!("read {}", path.display()))?,
        };
        Ok(Arc::new(Self {
            path,
            log: ReadLog::parse(&bytes).into(),
            has_changed: Notify::new(),
            has_many: Notify::new(),
            durable: watch::Sender::new(0),
        }))
    }

    pub async fn answer_request(
        &self,
        call: &RequestContext<'_>,
        grain: Option<UseGrain>,
        request: ReadLogRequest,
    ) -> CallResult<ShardReply> {
        let ReadLogRequest::Report(files) = request else {
            self.drop_recorded(call)?;
            let listed = self.log.lock().list_reads(call.shard);
            self.has_changed.notify_one();
            return Ok(ShardReply::LoggedReads(listed));
        };
        if files.len() > USE_BATCH_MAX {
            return Err(Refusal::Invalid(InvalidArgument::List).into());
        } else if self.log.lock().count_reads(call.shard) > READS_MAX / 2 {
            return Err(CallError::Overloaded);
        }
        if let Some(grain) = grain {
            // A replica that lags may lack the records of these files.
            call.ready_to_read().await?;
            self.note_reads(call, grain, files)?;
            let is_durable = self.wait_until_durable(call.deadline).await;
            is_durable.then_some(()).ok_or(CallError::Deadline)?;
        }
        Ok(ShardReply::Done)
    }

    /// Returns true if the reads so far have reached the disk before the deadline.
    pub async fn wait_until_durable(&self, deadline: Instant) -> bool {
        let (wanted, mut durable) = (self.log.lock().changes, self.durable.subscribe());
        let written = durable.wait_for(|changes| *changes >= wanted);
        tokio::time::timeout_at(deadline.into(), written)
            .await
            .is_ok()
    }

    /// Logs those reads that the records of their subjects do not cover. Returns true if the file
    /// lacks any of them.
    pub fn note_reads(
        &self,
        call: &RequestContext<'_>,
        grain: UseGrain,
        inodes: impl IntoIterator<Item = InodeId>,
    ) -> CallResult<bool> {
        let (mut clock, mut is_new) = (None, false);
        for inode in inodes {
            let found = call.read_state(|store| tracked_subject(call.shard, store, inode))?;
            let Some((subject, record)) = found else {
                continue;
            };
            let now = clock.get_or_insert_with(|| call.group.clock());
            if !record.covers(now.date, now.steady, grain) {
                let (until, date, mut log) = (record.until, now.date, self.log.lock());
                log.add_read(subject, LoggedRead { until, date });
                is_new |= log.changes > *self.durable.borrow();
                self.has_changed.notify_one();
                if log.count_reads(call.shard) >= COMMIT_AT {
                    self.has_many.notify_one();
                }
            }
        }
        Ok(is_new)
    }

    /// Drops the reads that another process has committed, and those of files that are gone.
    fn drop_recorded(&self, call: &RequestContext<'_>) -> CallResult<()> {
        let mut recorded = ShardReads::new();
        let reads = self.log.lock().reads_of(call.shard);
        // A replica that is being rebuilt lacks records that exist.
        let knows_all = call.group.is_leader();
        for (subject, read) in reads {
            let found = call.read_state(|store| tracked_subject(call.shard, store, subject))?;
            if found.map_or(knows_all, |(_, record)| record.until > read.until) {
                recorded.insert(subject, read);
            }
        }
        self.log.lock().drop_recorded(call.shard, &recorded);
        Ok(())
    }

    /// Writes the file, and commits reads, for ever.
    pub async fn run(self: Arc<Self>, cluster: ClusterClient) {
        tokio::join!(self.write_loop(), self.commit_loop(&cluster));
    }

    async fn write_loop(&self) {
        let mut has_warned = false;
        loop {
            while self.log.lock().changes == *self.durable.borrow() {
                self.has_changed.notified().await;
            }
            let (changes, update) = {
                let mut log = self.log.lock();
                (log.changes, log.take_update())
            };
            let path = self.path.clone();
            let write = move || {
                let written = update.write_to(&path);
                // After a restart, the file would pass for a whole log.
                written.inspect_err(|_| drop(std::fs::remove_file(&path)))
            };
            match tokio::task::spawn_blocking(write).await {
                Ok(Ok(())) => {
                    self.durable.send_replace(changes);
                    has_warned = false;
                }
                Ok(Err(error)) => {
                    if !std::mem::replace(&mut has_warned, true) {
                        let path = self.path.display();
                        tracing::warn!(%path, %error, "cannot log reads, so no file expires");
                    }
                    self.log.lock().admit_loss();
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                Err(_is_shutting_down) => return,
            }
        }
    }

    async fn commit_loop(&self, cluster: &ClusterClient) {
        loop {
            self.has_many.notified().await;
            let has_many = |shard: &ShardId| self.log.lock().count_reads(*shard) >= COMMIT_AT;
            let due = ShardId::all().filter(has_many);
            let committed = join_all(due.map(|shard| self.commit_reads(cluster, shard))).await;
            if committed.contains(&false) {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            if !committed.is_empty() {
                self.has_many.notify_one();
            }
        }
    }

    /// Returns false if the shard has not answered.
    async fn commit_reads(&self, cluster: &ClusterClient, shard: ShardId) -> bool {
        let all = self.log.lock().reads_of(shard);
        let reads = ShardReads::from_iter(all.into_iter().take(USE_BATCH_MAX));
        let events = (reads.iter()).map(|(subject, read)| (*subject, UseEvent::Read(read.date)));
        let change = RecordUses {
            grain: (cluster.fetched_use_tracking().grain()).unwrap_or(UseGrain::DAY),
            events: events.collect(),
        };
        let request = ShardRequest::change(cluster.next_request_id(), change.into());
        let call = GroupCall::to_shard(&ShardCall { shard, request }, COMMIT_TIMEOUT);
        let answer = cluster.call_group::<ShardReply>(&call, Deadline::after(COMMIT_TIMEOUT));
        let is_committed = answer.await.is_ok();
        if is_committed {
            self.log.lock().drop_recorded(shard, &reads);
        }
        is_committed
    }
}
