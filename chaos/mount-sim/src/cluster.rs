//! The servers: they execute the decisions of the shard's leader, collect, and take snapshots.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use eggs_client::snapshot::{
    CaptureTarget, SnapshotInfo, SnapshotOrigin, SnapshotProgress, record_tree,
};
use eggs_machine::MemoryStore;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    BeginSnapshot, CaptureQuery, CaptureReply, CollectVersion, DestroyTransient, GarbagePage,
    LeaseRequest, OldVersion, SetPolicy, ShardChange, ShardQuery, ShardReply, ShardRequest,
    SnapshotUpdate, UpdateSnapshot, Urgency, VisitGarbage,
};
use eggs_proto::{
    CLOCK_SKEW_MS_MAX, CallError, CallResult, ExtentPolicy, ExtentRow, OPEN_NOTICE_MS, Policy,
    Refusal, RequestId, RetentionPolicy, Scheme, ShardId,
};
use eggs_rpc::clock::wall;
use eggs_shard::leader::{
    ChangeOutcome, LEASE_MAX, LeaderStep, LeadershipWindow, PendingRequest, QuerySender,
    ShardLeader,
};
use eggs_shard::{CaptureStates, answer_capture};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::dice::{self, dawdle, sleep_ms};
use crate::refusals::InjectedRefusal;
use crate::shard::{DIR, NO_FAULT, SHARD, SimShard, place, view_of};

/// The time without a leader. It outlasts the ordinary leases of the last one.
const ELECTION: Duration = Duration::from_millis(150);

type ChangeObserver = Box<dyn Fn(&SimShard, &ShardChange, &ShardReply) + Send + Sync>;

pub struct SimCluster {
    pub shard: Mutex<SimShard>,
    /// Sees the shard after each change.
    pub observer: OnceLock<ChangeObserver>,
    /// Refuses changes that the shard would apply.
    pub fault: Mutex<Option<InjectedRefusal>>,
    /// Wakes the requests that wait at the leader.
    news: Notify,
}

impl SimCluster {
    pub fn start() -> Arc<Self> {
        let cluster = Arc::new(Self {
            shard: Mutex::new(SimShard::new()),
            observer: OnceLock::new(),
            fault: Mutex::default(),
            news: Notify::new(),
        });
        let row = ExtentRow {
            extent_bytes_max: 1 << 20,
            scheme: Scheme::new(1, 1).expect("a good scheme"),
        };
        cluster.set_policy(Policy::Extent(ExtentPolicy { rows: vec![row] }));
        cluster.repeat_each(1000, Self::collect_transients);
        cluster
    }

    fn repeat_each(self: &Arc<Self>, ms: u64, work: fn(&Self)) {
        let cluster = self.clone();
        tokio::spawn(async move {
            loop {
                sleep_ms(ms).await;
                work(&cluster);
            }
        });
    }

    pub fn set_policy(&self, policy: Policy) {
        self.apply_as_server(SetPolicy { dir: DIR, policy })
            .expect("the policy is valid");
    }

    /// From now on, the collector takes old versions and erases blocks as early as it may.
    pub fn keep_no_versions(self: &Arc<Self>) {
        self.set_policy(Policy::Retention(RetentionPolicy {
            keep_ms: Some(0),
            keep_versions: None,
            versioned: false,
        }));
        self.repeat_each(1000, Self::collect_versions);
    }

    /// The next leader knows no lease and no recall.
    pub fn change_leader(&self) {
        tracing::info!("the leader changes");
        let mut shard = self.shard.lock();
        shard.leader = ShardLeader::new(SHARD, dice::below(u64::MAX));
        shard.leads_since = Instant::now() + ELECTION;
        shard.cut_epoch += 1;
        self.news.notify_waiters();
    }

    pub async fn serve_request(
        &self,
        request: ShardRequest,
        deadline: Instant,
    ) -> CallResult<ShardReply> {
        let since = self.shard.lock().leads_since;
        tokio::time::sleep_until(since.into()).await;
        self.require_leader(since)?;
        match request {
            ShardRequest::Query { route, query, .. } => {
                let sender = QuerySender::of_route(route, PeerRole::Client);
                let look = || {
                    let shard = self.shard.lock();
                    let answer = shard.query(PeerRole::Client, &query);
                    let met = PendingRequest::for_query(
                        view_of(&shard.store),
                        sender,
                        &query,
                        answer.as_ref().ok(),
                    );
                    (answer, met.expect(NO_FAULT))
                };
                if let (_, Some(pending)) = look() {
                    self.await_turn(pending, since, deadline).await?;
                }
                match look() {
                    (_, Some(met)) if met.has_met_delegation() => Err(Refusal::Locked.into()),
                    (answer, _) => Ok(answer?),
                }
            }
            ShardRequest::Change {
                id,
                urgency,
                change,
                ..
            } => {
                let pending = PendingRequest::for_change(
                    view_of(&self.shard.lock().store),
                    since,
                    id.client,
                    &change,
                );
                let mut turn = self
                    .await_turn(pending.expect(NO_FAULT), since, deadline)
                    .await?;
                if urgency == Urgency::Deferred {
                    sleep_ms(dice::below(eggs_proto::DEFERRAL_MS)).await;
                }
                dawdle().await; // other changes may overtake this one on the way to the log
                self.require_leader(since)?;
                if let Some(fault) = &mut *self.fault.lock() {
                    fault.check_change(id, &change)?;
                }
                turn.ending = ChangeOutcome::Applied;
                Ok(self.apply(PeerRole::Client, Some(id), change)?)
            }
            ShardRequest::AwaitRecall(poll) => {
                let pending = PendingRequest::for_poll(poll, deadline - Instant::now());
                match self
                    .await_turn(pending, since, deadline)
                    .await?
                    .step
                    .clone()
                {
                    LeaderStep::Recall(recall) => Ok(ShardReply::Recall(recall)),
                    LeaderStep::Serve | LeaderStep::Wait(..) => Ok(ShardReply::Recall(None)),
                }
            }
            ShardRequest::Lease(wanted) => Ok(self.grant_lease(&wanted)?),
            ShardRequest::ReadLog(_) => Ok(ShardReply::Done),
            ShardRequest::QuietShards => Ok(ShardReply::Quiet(Vec::new())),
            ShardRequest::Leases(all) => {
                let grant = |wanted| match self.grant_lease(wanted) {
                    Ok(ShardReply::Leased(lease)) => lease,
                    _refused => None,
                };
                Ok(ShardReply::ManyLeased(all.iter().map(grant).collect()))
            }
            ShardRequest::Quotas(_) => Ok(ShardReply::Quotas(self.shard.lock().quotas())),
        }
    }

    fn require_leader(&self, since: Instant) -> CallResult<()> {
        match self.shard.lock().leads_since == since {
            true => Ok(()),
            false => Err(CallError::NotLeader { leader: None }),
        }
    }

    async fn await_turn(
        &self,
        pending: PendingRequest,
        since: Instant,
        deadline: Instant,
    ) -> CallResult<RequestTurn<'_>> {
        let mut turn = RequestTurn {
            cluster: self,
            since,
            pending: Some(pending),
            step: LeaderStep::Serve,
            ending: ChangeOutcome::Dropped,
        };
        while Instant::now() < deadline {
            self.require_leader(since)?;
            let pending = turn.pending.as_mut().expect("only a drop takes it");
            let step =
                self.decide(|leader, store| leader.step_request(Instant::now(), store, pending));
            turn.step = step.expect(NO_FAULT);
            let LeaderStep::Wait(_, until) = turn.step else {
                return Ok(turn);
            };
            let _ = tokio::time::timeout_at(until.min(deadline).into(), self.news.notified()).await;
        }
        Err(CallError::Deadline)
    }

    fn decide<T>(&self, step: impl FnOnce(&mut ShardLeader, &MemoryStore) -> T) -> T {
        let shard = &mut *self.shard.lock();
        let decision = step(&mut shard.leader, &shard.store);
        if !shard.leader.take_woken().is_empty() {
            self.news.notify_waiters();
        }
        decision
    }

    fn grant_lease(&self, wanted: &LeaseRequest) -> Result<ShardReply, Refusal> {
        let now = Instant::now();
        let window = LeadershipWindow {
            epoch: (0, 0),
            until: now + LEASE_MAX,
        };
        let reply =
            self.decide(|leader, store| leader.grant_lease(now, view_of(store), window, wanted));
        let record =
            self.decide(|leader, store| leader.wanted_record(view_of(store), wall(), wanted.dir));
        if let Some(record) = record.expect(NO_FAULT) {
            self.apply_as_server(record)?;
        }
        reply.expect(NO_FAULT)
    }

    fn apply(
        &self,
        origin: PeerRole,
        id: Option<RequestId>,
        change: ShardChange,
    ) -> Result<ShardReply, Refusal> {
        let mut shard = self.shard.lock();
        let reply = shard.apply(origin, id, change.clone())?;
        if let Some(observe) = self.observer.get() {
            observe(&shard, &change, &reply);
        }
        Ok(reply)
    }

    fn apply_as_server(&self, change: impl Into<ShardChange>) -> Result<ShardReply, Refusal> {
        self.apply(PeerRole::Server, None, change.into())
    }

    /// Ends the drafts and other transient files whose deadlines have passed.
    fn collect_transients(&self) {
        let all = self.shard.lock().transients();
        for due in all.iter().filter(|found| found.deadline <= wall()) {
            if due.draft.is_some() {
                tracing::info!("the collector ends the draft {}", due.file);
            }
            let _tries_again = self.apply_as_server(DestroyTransient { file: due.file });
        }
    }

    fn collect_versions(&self) {
        let mut due = self.shard.lock().old_versions();
        due.retain(|old| old.removed_steady.plus_ms(OPEN_NOTICE_MS) <= wall());
        for OldVersion { key, inode, .. } in due {
            if self
                .apply_as_server(CollectVersion {
                    dir: DIR,
                    key,
                    inode,
                })
                .is_ok()
            {
                tracing::info!("the collector takes the old version {inode}");
            }
        }
        let (mut shard, after, limit) = (self.shard.lock(), None, 1000);
        if let Some(ShardReply::Garbage(GarbagePage { blocks, .. })) =
            shard.inspect(&ShardQuery::VisitGarbage(VisitGarbage { after, limit }))
        {
            for garbage in blocks
                .iter()
                .filter(|it| it.write_expiry.plus_ms(CLOCK_SKEW_MS_MAX) < wall())
            {
                shard.blocks.remove(&garbage.facts.block);
            }
        }
    }

    /// Recalls all drafts and delegations, and records the directory as `.snapshots/NAME`.
    pub async fn take_snapshot(&self, name: &str) -> CallResult<()> {
        let since = self.shard.lock().leads_since;
        let met = PendingRequest::for_pin(view_of(&self.shard.lock().store));
        if let Some(pending) = met.expect(NO_FAULT) {
            self.await_turn(pending, since, Instant::now() + Duration::from_secs(30))
                .await?;
        }
        let begin = BeginSnapshot::new(DIR, place(name).name, SnapshotOrigin::Request);
        let begun = Box::<SnapshotInfo>::try_from(self.apply_as_server(begin)?);
        let snapshot = begun.expect("the reply fits the request").id;
        self.shard.lock().cut_epoch += 1;
        let pinned = PinnedShard(self, self.shard.lock().store.clone());
        let sums = Box::pin(record_tree(&pinned, snapshot, &SnapshotProgress::default())).await?;
        let update = SnapshotUpdate::Publish(sums);
        self.apply_as_server(UpdateSnapshot { snapshot, update })?;
        Ok(())
    }
}

/// A request that the leader knows. It ends when this is dropped.
struct RequestTurn<'a> {
    cluster: &'a SimCluster,
    since: Instant,
    pending: Option<PendingRequest>,
    step: LeaderStep,
    ending: ChangeOutcome,
}

impl Drop for RequestTurn<'_> {
    fn drop(&mut self) {
        if let (Some(pending), Ok(())) =
            (self.pending.take(), self.cluster.require_leader(self.since))
        {
            (self.cluster)
                .decide(|leader, _| leader.finish_request(Instant::now(), pending, self.ending));
        }
    }
}

struct PinnedShard<'a>(&'a SimCluster, MemoryStore);

impl CaptureTarget for PinnedShard<'_> {
    type Error = Refusal;

    fn tracking_shards(&self) -> Vec<ShardId> {
        vec![SHARD]
    }

    async fn read_pinned(&self, _: ShardId, query: CaptureQuery) -> Result<CaptureReply, Refusal> {
        let (pinned, current) = (&self.1, &self.0.shard.lock().store);
        answer_capture(SHARD, CaptureStates { pinned, current }, &query).expect(NO_FAULT)
    }

    async fn apply_change(&self, _: ShardId, change: ShardChange) -> Result<ShardReply, Refusal> {
        dawdle().await;
        self.0.apply_as_server(change)
    }
}
