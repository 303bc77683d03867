//! The handle of one group's replica: propose, read, and watch the leader.

pub(crate) mod change;
mod clock;
pub(crate) mod lease;
pub(crate) mod lease_read;
pub(crate) mod members;
pub(crate) mod proposer;
pub(crate) mod read_index;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use eggs_machine::{Command, StateMachine, StoreRead};
use eggs_proto::registry::SpaceLevel;
use eggs_proto::{GroupId, NodeId};
use eggs_trace::fallible_step;
use futures::future::BoxFuture;
use openraft::async_runtime::WatchReceiver;
use openraft::metrics::RaftServerMetrics;
use openraft::raft::VoteProgress;
use tokio::time::Instant;

use crate::counters::EntryCause;
use crate::group::lease_read::LeaseReader;
use crate::group::members::{Members, Progress};
use crate::group::proposer::Proposer;
use crate::group::read_index::ReadIndexes;
use crate::history::fork_guard::ForkGuard;
use crate::net::Stalls;
use crate::node::catch_up::CatchUps;
use crate::node::space::PeerSpace;
use crate::published::PublishedState as _;
use crate::quiesce::{PeerMonitor, QuiesceState, ReplicaView, WakeResult};
use crate::storage::kv::{Bug, planted};
use crate::storage::log::GroupLog;
use crate::storage::state::{GroupReader, Raft, ReclaimState, RestoreStatus, StateDb};
use crate::types::{TypeConfig, Vote};
use crate::{LeaderLease, ProposeError, ReadError, Timing};

/// Delay before the leader asks a quorum again to confirm its leadership.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// One group's replica on this node. Cheap to clone.
#[derive(Clone)]
pub struct Group {
    pub(crate) replica: Arc<Replica>,
}

pub(crate) struct Replica {
    pub(crate) group: GroupId,
    pub(crate) node: NodeId,
    pub(crate) raft: Raft,
    pub(crate) log: GroupLog,
    pub(crate) fork_guard: ForkGuard,
    pub(crate) state: Arc<StateDb>,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) indexes: Arc<ReadIndexes>,
    pub(crate) machine: Arc<dyn StateMachine>,
    /// True while the group is restored from a backup. It serves no requests then.
    pub(crate) restoring: Arc<RestoreStatus>,
    pub(crate) reclaimed: ReclaimState,
    pub(crate) timing: Timing,
    pub(crate) space: Arc<PeerSpace>,
    /// Held during a membership change.
    pub(crate) changing: Arc<tokio::sync::Mutex<()>>,
    /// One more than the membership version in which this replica left its group; 0 if it is a
    /// member.
    pub(crate) left: AtomicU64,
    pub(crate) quiesce_state: Arc<QuiesceState>,
    pub(crate) lease_reader: Arc<LeaseReader>,
    pub(crate) steady_clock: parking_lot::Mutex<eggs_machine::SteadyClock>,
    pub(crate) monitor: Arc<PeerMonitor>,
    pub(crate) catch_ups: Arc<CatchUps>,
    pub(crate) stalls: Arc<Stalls>,
}

impl Replica {
    /// The fields that the failure detector needs.
    pub(crate) fn view(&self) -> ReplicaView<'_> {
        ReplicaView {
            group: self.group.0,
            raft: &self.raft,
            quiesce_state: &self.quiesce_state,
        }
    }

    /// Transfers the leadership to `successor`, if this replica leads. If `successor` never takes
    /// it, the members of a quiesced group elect a leader.
    pub(crate) async fn hand_over(&self, successor: NodeId) {
        self.quiesce_state.note_hand_over(self.raft.known_term());
        self.lease_reader
            .lease_state
            .hand_over(&self.raft, successor)
            .await;
    }

    pub(crate) fn may_campaign(&self) -> bool {
        self.quiesce_state.can_campaign() && self.is_participant() && !self.log.is_forked()
    }

    /// True unless this replica knows that it has left the group.
    pub(crate) fn is_participant(&self) -> bool {
        self.left.load(Ordering::Relaxed) == 0 && !self.reclaimed.is_set()
    }

    /// The membership version in which this replica left the group, as reported by other nodes.
    pub(crate) fn left_as_of(&self) -> Option<u64> {
        self.left.load(Ordering::Relaxed).checked_sub(1)
    }
}

/// The current leader, as far as this replica knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leadership {
    pub term: u64,
    /// The leader of this term, if known.
    pub leader: Option<NodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupStatus {
    pub group: GroupId,
    pub term: u64,
    /// The leader of this term, if known.
    pub leader: Option<NodeId>,
    /// Index of the last log entry.
    pub last_log: Option<u64>,
    /// Index of the last entry known to be committed.
    pub committed: Option<u64>,
    /// Index of the last applied entry.
    pub applied: Option<u64>,
    /// Index of the last entry that was purged from the log.
    pub purged: Option<u64>,
    /// The last committed membership that this replica knows.
    pub members: Members,
    /// Progress of the other members. Empty unless this replica leads.
    pub progress: BTreeMap<NodeId, Progress>,
}

type ServerWatch =
    openraft::type_config::alias::WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>;

pub struct LeaderWatch {
    metrics: ServerWatch,
    votes: VoteProgress<TypeConfig>,
    current: Leadership,
}

impl LeaderWatch {
    pub fn current(&self) -> Leadership {
        leadership_of(&self.metrics.borrow_watched())
    }

    /// The leadership from which the next one that [`Self::watch_leader`] returns will differ.
    pub(crate) const fn last(&self) -> Leadership {
        self.current
    }

    /// Waits for a leadership that differs from the last one returned. `None` if the group has
    /// stopped.
    pub async fn changed(&mut self) -> Option<Leadership> {
        loop {
            let (now, vote, own) = {
                let metrics = self.metrics.borrow_watched();
                (leadership_of(&metrics), metrics.vote, metrics.id)
            };
            if now != self.current {
                self.current = now;
                return Some(now);
            }
            // The metrics of a follower change with each message of its leader. Its vote does not.
            if now.leader.is_some_and(|leader| leader.get() != own) {
                let has_changed = |stored: &Option<Vote>| *stored != Some(vote);
                self.votes.wait_until(has_changed).await.ok()?;
            }
            self.metrics.changed().await.ok()?;
        }
    }
}

fn leadership_of(metrics: &RaftServerMetrics<TypeConfig>) -> Leadership {
    Leadership {
        term: metrics.vote.leader_id.term,
        leader: metrics.current_leader.and_then(NodeId::from_u64),
    }
}

impl Group {
    pub fn id(&self) -> GroupId {
        self.replica.group
    }

    /// Proposes a command and waits for its reply.
    ///
    /// If the leader has no lease, this waits for a new lease until `deadline`.
    pub async fn propose(
        &self,
        command: Command,
        deadline: std::time::Instant,
    ) -> Result<Vec<u8>, ProposeError> {
        self.propose_within(command, Duration::ZERO, deadline).await
    }

    /// Proposes the deferred commands now, because a request may be waiting for one of them.
    pub fn end_deferrals(&self) {
        self.replica.proposer.demand_entry(EntryCause::Request);
    }

    /// Like [`Group::propose`]. The command waits for up to `deferral`, so that it can share the
    /// entry of a later one. Commands keep their order.
    pub async fn propose_within(
        &self,
        command: Command,
        deferral: Duration,
        deadline: std::time::Instant,
    ) -> Result<Vec<u8>, ProposeError> {
        let leader = self.leader();
        if leader != Some(self.replica.node) {
            return Err(ProposeError::NotLeader { leader });
        }
        if self.replica.restoring.is_under_way() {
            return Err(ProposeError::Restoring);
        }
        let deadline = Instant::from_std(deadline);
        self.wake(deadline).await;
        self.replica
            .proposer
            .propose(command, deferral, deadline)
            .await
    }

    /// Reads linearizably: `read` sees every command that was answered before this call.
    ///
    /// `read` runs on the caller's task and must be short.
    pub async fn read<R, F>(&self, read: F, deadline: std::time::Instant) -> Result<R, ReadError>
    where
        F: FnOnce(&dyn StoreRead) -> R,
    {
        self.wait_readable(deadline).await?;
        Ok(self.read_local(read))
    }

    /// Waits until a [`Group::read_local`] right after it is linearizable. The leader needs a valid
    /// lease or the confirmation of a quorum.
    pub async fn wait_readable(&self, deadline: std::time::Instant) -> Result<(), ReadError> {
        self.confirm_leadership(deadline).await?;
        self.check_readable()
    }

    /// Like [`Group::wait_readable`], and grants a [`LeaderLease`]: no other replica leads until it
    /// ends.
    ///
    /// The lease lasts at most `most`, which must be less than the longest election timeout. A
    /// leadership transfer waits for its end. `None` if the current lease has no time left.
    pub async fn leader_lease(
        &self,
        deadline: std::time::Instant,
        most: Duration,
    ) -> Result<Option<LeaderLease>, ReadError> {
        self.replica.quiesce_state.record_request(); // only heartbeats keep the lease long
        self.wait_readable(deadline).await?;
        let (replica, lease_reader) = (&self.replica, &self.replica.lease_reader);
        let restored = replica.restoring.begun_count();
        let granted =
            lease_reader
                .lease_state
                .grant_lease(&replica.raft, replica.node, replica.timing, most);
        Ok(granted.map(|(term, until)| LeaderLease {
            epoch: (term, restored),
            until,
        }))
    }

    /// Returns a time shortly after the election of this replica, or now if it does not lead. No
    /// other replica has got a [`Group::leader_lease`] since then.
    pub fn leads_since(&self) -> std::time::Instant {
        let (replica, lease) = (&self.replica, &self.replica.lease_reader.lease_state);
        lease.leads_since(&replica.raft, replica.node).into_std()
    }

    /// Fails if the state of this replica was deleted, has forked, or is being restored from a
    /// backup. Call it after the read index is known: a later restore may go unnoticed.
    pub(crate) fn check_readable(&self) -> Result<(), ReadError> {
        if self.replica.reclaimed.is_set() || self.replica.log.is_forked() {
            return Err(ReadError::NotLeader { leader: None });
        }
        if self.replica.restoring.is_under_way() {
            Err(ReadError::Restoring)
        } else {
            Ok(())
        }
    }

    /// Waits until this replica has confirmed its leadership and has applied every answered
    /// command.
    pub(crate) async fn confirm_leadership(
        &self,
        deadline: std::time::Instant,
    ) -> Result<(), ReadError> {
        if self.replica.log.is_forked() {
            return Err(ReadError::NotLeader { leader: None });
        }
        let deadline = Instant::from_std(deadline);
        let quiesce_state = &self.replica.quiesce_state;
        if self.replica.lease_reader.has_lease() || (planted(Bug::LeaseIgnored) && self.is_leader())
        {
            quiesce_state.note_leased_read();
            return Ok(());
        }
        quiesce_state.note_unleased_read();
        let confirming = async {
            loop {
                let checked = tokio::time::timeout_at(deadline, self.ask_quorum(deadline)).await;
                match checked.unwrap_or(Err(ReadError::Deadline))? {
                    Some(_) => return Ok(()),
                    None => {
                        // Without a quorum the group must wake, so that its leader can be replaced.
                        quiesce_state.record_request();
                        tokio::time::sleep(RETRY_DELAY).await;
                    }
                }
            }
        };
        fallible_step(|| "confirm leadership".to_owned(), confirming).await
    }

    /// Wakes a quiesced group. Its leader needs a new lease before it can propose.
    pub(crate) async fn wake(&self, deadline: Instant) {
        if self.replica.quiesce_state.record_request() == WakeResult::Woken {
            // On failure, the caller's next step fails with the same error.
            let _ = self.ask_quorum(deadline).await;
        }
    }

    /// True if this group is quiesced, as far as this replica knows.
    pub fn is_quiesced(&self) -> bool {
        let (leader, vote) = self.replica.raft.leader_and_vote();
        if leader == Some(self.replica.node) {
            return self.replica.quiesce_state.is_quiesced();
        }
        let (quiesced_in, _) = self.replica.quiesce_state.follower_state();
        leader.is_some() && quiesced_in == Some(vote.leader_id.term)
    }

    async fn ask_quorum(&self, deadline: Instant) -> Result<Option<u64>, ReadError> {
        let timeout = deadline.saturating_duration_since(Instant::now());
        let asking = timeout.min(self.replica.timing.vote_pause());
        self.replica
            .lease_reader
            .confirm_leadership(asking, timeout)
            .await
    }

    /// Reads the applied state of this replica without any confirmation. The state may be stale. On
    /// a follower that installs a checkpoint it may be incomplete.
    pub fn read_local<R, F>(&self, read: F) -> R
    where
        F: FnOnce(&dyn StoreRead) -> R,
    {
        let (state, group) = (&self.replica.state, self.replica.group);
        read(&GroupReader::new(
            state,
            group,
            &self.replica.lease_reader.slot,
        ))
    }

    /// The current leader, as far as this replica knows.
    pub fn leader(&self) -> Option<NodeId> {
        let leader = self.replica.raft.known_leader();
        leader.filter(|_| !self.replica.log.is_forked())
    }

    /// True if this replica believes that it leads. A deposed leader may not know it yet.
    pub fn is_leader(&self) -> bool {
        self.leader() == Some(self.replica.node)
    }

    /// A value that changes whenever the state may have changed without a command of this leader:
    /// in another term, or by a restore. `None` unless this replica leads and serves.
    pub fn leader_epoch(&self) -> Option<(u64, u64)> {
        let metrics = self.replica.raft.data_metrics();
        let term = metrics.borrow_watched().last_applied?.leader_id.term;
        let restoring = &self.replica.restoring;
        let restores = restoring.begun_count();
        (self.is_leader() && !restoring.is_under_way()).then_some((term, restores))
    }

    /// True if this replica has applied an entry of the current term, and so all older entries.
    pub fn has_applied_own_term(&self) -> bool {
        let raft = &self.replica.raft;
        let term = raft.known_term();
        let applied = raft.data_metrics().borrow_watched().last_applied;
        applied.is_some_and(|applied| applied.leader_id.term == term)
    }

    /// The current status of this replica.
    pub fn status(&self) -> GroupStatus {
        let change_context = self.replica.change_context();
        let is_forked = self.replica.log.is_forked();
        let metrics = self.replica.raft.metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader.filter(|_| !is_forked);
        GroupStatus {
            group: self.replica.group,
            term: metrics.current_term,
            leader: leader.and_then(NodeId::from_u64),
            last_log: metrics.last_log_index,
            committed: metrics.local_committed.map(|id| id.index()),
            applied: metrics.last_applied.map(|id| id.index()),
            purged: metrics.purged.map(|id| id.index()),
            members: Members::from_stored(&metrics.committed_membership_config),
            progress: change_context.map_or_else(BTreeMap::new, |(known, _)| known.progress),
        }
    }

    /// Transfers leadership to `to`, if this replica leads. Returns at once;
    /// [`Group::watch_leader`] reports the outcome.
    pub fn transfer_leader(&self, to: NodeId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if to != self.replica.node {
                self.replica.quiesce_state.record_request();
                self.replica.hand_over(to).await;
            }
        })
    }

    /// Space level of the best majority of the group's voters. The leader rejects commands that
    /// need space unless the level is ample.
    pub fn space(&self) -> SpaceLevel {
        let (space, now) = (&self.replica.space, Instant::now());
        if space.is_ample_everywhere(now) {
            return SpaceLevel::Ample;
        }
        space.group_level(self.members().target.iter(), now)
    }

    /// The last committed membership that this replica knows.
    pub fn members(&self) -> Members {
        let metrics = self.replica.raft.metrics();
        Members::from_stored(&metrics.borrow_watched().committed_membership_config)
    }

    /// True if this replica is a member of the last committed membership that it knows.
    pub fn is_member(&self) -> bool {
        let metrics = self.replica.raft.metrics();
        let metrics = metrics.borrow_watched();
        let members = metrics.committed_membership_config.membership();
        self.replica.is_participant() && members.get_node(&self.replica.node.get()).is_some()
    }

    /// The preferred leader, if all members are healthy.
    pub fn preferred_leader(&self) -> Option<NodeId> {
        let metrics = self.replica.raft.metrics();
        let members = Members::from_stored(&metrics.borrow_watched().membership_config);
        members::preferred_leader(self.replica.group.0, &members.target)
    }

    /// Tells this replica that it is no member since membership `version`. It stops campaigning
    /// until a later membership includes it.
    pub fn leave(&self, version: u64) {
        let known = self.members().version;
        if known.is_some_and(|known| known < version) {
            let left = version.saturating_add(1);
            if self.replica.left.swap(left, Ordering::Relaxed) != left {
                tracing::info!(group = %self.replica.group, "this replica has left its group");
            }
        }
    }

    /// Undoes [`Group::leave`] if a later membership includes this replica.
    pub(crate) fn return_if_readmitted(&self) {
        let left = self.replica.left.load(Ordering::Relaxed);
        if left == 0 || self.replica.reclaimed.is_set() {
            return;
        }
        let members = self.members();
        let node = &self.replica.node;
        let admitted = members.voters.contains(node) || members.learners.contains(node);
        if admitted && members.version.is_some_and(|version| version >= left) {
            self.replica.left.store(0, Ordering::Relaxed);
        }
    }

    pub fn watch_leader(&self) -> LeaderWatch {
        let metrics = self.replica.raft.server_metrics();
        let current = leadership_of(&metrics.borrow_watched());
        LeaderWatch {
            metrics,
            votes: self.replica.raft.watch_vote_progress(),
            current,
        }
    }
}
