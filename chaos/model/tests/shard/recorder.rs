//! Runs the client's walk over a tree one request at a time, so that other operations come between.

use std::cell::RefCell;
use std::rc::Rc;

use eggs_client::snapshot::{CaptureTarget, SnapshotProgress, record_tree};
use eggs_machine::MemoryStore;
use eggs_proto::shard::{CaptureQuery, CaptureReply, ShardChange, ShardReply};
use eggs_proto::snapshot::SnapshotId;
use eggs_proto::tree::TreeSums;
use eggs_proto::{Refusal, ShardId};
use eggs_shard::{CaptureStates, answer_capture};
use futures::FutureExt as _;
use futures::channel::oneshot;
use futures::future::LocalBoxFuture;

use crate::cluster::{Cluster, SHARD};

/// Serves a request with the shard and its pinned state, and sends the answer to the walk.
type SentRequest = Box<dyn FnOnce(&mut Cluster, &MemoryStore)>;

#[derive(Clone, Default)]
struct RequestQueue(Rc<RefCell<Vec<SentRequest>>>);

/// A client that records a snapshot.
pub struct Recorder {
    pub snapshot: SnapshotId,
    pinned: MemoryStore,
    requests: RequestQueue,
    walk: LocalBoxFuture<'static, Result<TreeSums, Refusal>>,
}

impl Recorder {
    /// Pins the current state.
    pub fn new(cluster: &Cluster, snapshot: SnapshotId) -> Self {
        let requests = RequestQueue::default();
        let target = requests.clone();
        let walk =
            async move { record_tree(&target, snapshot, &SnapshotProgress::default()).await };
        Self {
            snapshot,
            pinned: cluster.store().clone(),
            requests,
            walk: walk.boxed_local(),
        }
    }

    /// Serves one of the open requests. Returns the result of the walk once it has ended.
    pub fn serve_request(
        &mut self,
        cluster: &mut Cluster,
        which: usize,
    ) -> Option<Result<TreeSums, Refusal>> {
        if let Some(result) = (&mut self.walk).now_or_never() {
            return Some(result);
        }
        let mut requests = self.requests.0.borrow_mut();
        let index = which.checked_rem(requests.len())?;
        requests.remove(index)(cluster, &self.pinned);
        None
    }
}

impl RequestQueue {
    async fn send_request<T: 'static>(
        &self,
        serve: impl FnOnce(&mut Cluster, &MemoryStore) -> T + 'static,
    ) -> T {
        let (sender, receiver) = oneshot::channel();
        self.0.borrow_mut().push(Box::new(|cluster, pinned| {
            assert!(sender.send(serve(cluster, pinned)).is_ok());
        }));
        receiver.await.unwrap()
    }
}

impl CaptureTarget for RequestQueue {
    type Error = Refusal;

    fn tracking_shards(&self) -> Vec<ShardId> {
        vec![SHARD]
    }

    async fn read_pinned(&self, _: ShardId, query: CaptureQuery) -> Result<CaptureReply, Refusal> {
        let read = self.send_request(move |cluster, pinned| {
            let current = cluster.store();
            answer_capture(SHARD, CaptureStates { pinned, current }, &query).unwrap()
        });
        read.await
    }

    async fn apply_change(&self, _: ShardId, change: ShardChange) -> Result<ShardReply, Refusal> {
        self.send_request(|cluster, _| cluster.change(change)).await
    }
}
