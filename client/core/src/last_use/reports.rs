//! Tells the shards which files this client reads, while a directory has a policy on use.
//!
//! A program may exit right after a read. So a [`FileReader`](crate::FileReader) waits for the
//! report of its file. A mount lives on, and reports once a second.
//!
//! **Invariant:** a report is repeated until its shard has acknowledged it.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use eggs_cluster::{ClusterClient, Deadline, GroupCall};
use eggs_proto::last_use::{USE_BATCH_MAX, UseGrain};
use eggs_proto::shard::{ReadLogRequest, ShardCall, ShardReply, ShardRequest};
use eggs_proto::{InodeId, ShardId};
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::Instant;

use crate::client::Client;
use crate::config::ClientConfig;
use crate::shards::CHANGE_ATTEMPT;

/// The time between two rounds of queued reports.
const PAUSE: Duration = Duration::from_secs(1);
/// How long a round waits for a shard.
const ROUND_TIMEOUT: Duration = Duration::from_secs(5);
/// Most files that the client remembers as reported, for 5 MB. Then it reports them again.
const RECENT_MAX: usize = 1 << 18;

pub(crate) struct ReadReports {
    cluster: ClusterClient,
    runtime: Handle,
    /// How long a reader waits for the report of its file.
    timeout: Duration,
    /// False if the program reports its reads itself.
    is_automatic: bool,
    state: Mutex<ReportState>,
}

#[derive(Debug, Default)]
struct ReportState {
    /// The files that need no report until this period has ended.
    recent: HashSet<InodeId>,
    period: Option<(UseGrain, Instant)>,
    /// The unacknowledged reports that no reader waits for. They need no limit, because a client
    /// can open no further files of a shard that does not answer.
    queued: BTreeMap<ShardId, HashSet<InodeId>>,
    is_sending: bool,
}

impl ReportState {
    /// Returns true if the caller has to report a read of the file.
    fn claim_report(&mut self, file: InodeId, grain: UseGrain, now: Instant) -> bool {
        let lasts = |(known, since): (UseGrain, Instant)| {
            known == grain && now - since < Duration::from_millis(grain.repeat_ms())
        };
        if !self.period.is_some_and(lasts) || self.recent.len() >= RECENT_MAX {
            (self.recent, self.period) = (HashSet::new(), Some((grain, now)));
        }
        self.recent.insert(file)
    }
}

impl Client {
    /// Reports within a second that a file is being read. This is for a program that has turned
    /// [`ClientConfig::reports_reads`](crate::ClientConfig::reports_reads) off, because it answers
    /// reads from a cache of its own. Without a policy on use, it does nothing.
    pub fn note_read(&self, file: InodeId) {
        if self.inner.read_reports.claim_report(file) {
            self.inner.read_reports.queue_report(file);
        }
    }

    /// Sends the reports that [`Client::note_read`] has queued, before the program ends. It gives
    /// up after five seconds.
    pub async fn flush_reads(&self) {
        self.inner.read_reports.send_queued().await;
    }
}

impl ReadReports {
    /// Background tasks run on the current runtime.
    pub(crate) fn new(cluster: ClusterClient, config: &ClientConfig) -> Self {
        Self {
            cluster,
            runtime: Handle::current(),
            timeout: config.timeout,
            is_automatic: config.reports_reads,
            state: Mutex::default(),
        }
    }

    /// Returns true if the caller has to report a read of the file.
    pub(crate) fn claim_report(&self, file: InodeId) -> bool {
        let claim = |grain| (self.state.lock()).claim_report(file, grain, Instant::now());
        self.cluster.heard_use_grain().is_some_and(claim)
    }

    /// Reports a use that reads no bytes: that of an empty file, or of a symlink.
    pub(crate) async fn report_use(self: &Arc<Self>, inode: InodeId) {
        if self.is_automatic && self.claim_report(inode) {
            Box::pin(self.report_read(inode)).await;
        }
    }

    /// Reports a read, and waits for that unless the shard has already failed to answer in time. If
    /// the caller drops the future, the report is queued.
    pub(crate) fn report_read(self: &Arc<Self>, file: InodeId) -> impl Future<Output = ()> {
        let is_failing = (self.state.lock().queued).contains_key(&file.shard());
        let queue = QueueOnDrop(self, file);
        async move {
            if !is_failing
                && self
                    .send_report(file.shard(), vec![file], self.timeout)
                    .await
            {
                std::mem::forget(queue);
            }
        }
    }

    fn queue_report(self: &Arc<Self>, file: InodeId) {
        let mut state = self.state.lock();
        state.queued.entry(file.shard()).or_default().insert(file);
        if !std::mem::replace(&mut state.is_sending, true) {
            self.runtime.spawn(Arc::clone(self).send_until_empty());
        }
    }

    async fn send_until_empty(self: Arc<Self>) {
        loop {
            tokio::time::sleep(PAUSE).await;
            self.send_queued().await;
            let mut state = self.state.lock();
            state.is_sending = !state.queued.is_empty();
            if !state.is_sending {
                return;
            }
        }
    }

    async fn send_queued(&self) {
        let queued = self.state.lock().queued.clone();
        let send_all = async |(shard, files): (ShardId, HashSet<InodeId>)| {
            for batch in Vec::from_iter(files).chunks(USE_BATCH_MAX) {
                if !self.send_report(shard, batch.to_vec(), ROUND_TIMEOUT).await {
                    return;
                }
                let mut state = self.state.lock();
                let mut left = state.queued.remove(&shard).unwrap_or_default();
                left = &left - &batch.iter().copied().collect();
                state
                    .queued
                    .extend((!left.is_empty()).then_some((shard, left)));
            }
        };
        join_all(Vec::from_iter(queued.into_iter().map(send_all))).await;
    }

    /// Returns true if the shard has acknowledged the report.
    async fn send_report(&self, shard: ShardId, files: Vec<InodeId>, timeout: Duration) -> bool {
        let request = ShardRequest::ReadLog(ReadLogRequest::Report(files));
        let call = GroupCall::to_shard(&ShardCall { shard, request }, CHANGE_ATTEMPT);
        let answer = (self.cluster).call_group::<ShardReply>(&call, Deadline::after(timeout));
        let failed = |error: &_| tracing::debug!(%shard, %error, "cannot report reads yet");
        answer.await.inspect_err(failed).is_ok()
    }
}

struct QueueOnDrop<'a>(&'a Arc<ReadReports>, InodeId);

impl Drop for QueueOnDrop<'_> {
    fn drop(&mut self) {
        self.0.queue_report(self.1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_reported_again_after_an_hour_and_under_another_grain() {
        let (mut state, start) = (ReportState::default(), Instant::now());
        for (minutes, grain, is_due) in [
            (0, UseGrain::DAY, true),
            (59, UseGrain::DAY, false),
            (60, UseGrain::DAY, true),
            (60, UseGrain::FINEST, true),
        ] {
            let now = start + Duration::from_mins(minutes);
            assert_eq!(state.claim_report(InodeId::ROOT, grain, now), is_due);
        }
    }
}
