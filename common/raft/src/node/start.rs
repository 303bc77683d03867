//! Starts a node: opens its stores, recovers its groups, and lets them campaign.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use eggs_durable::{make_directory, sync_directory};
use eggs_proto::NodeId;
use tokio::time::Instant;

use crate::fatal::FaultReporter;
use crate::group::Replica;
use crate::group::lease::LeaseState;
use crate::group::lease_read::LeaseReader;
use crate::group::members::{self, Members};
use crate::group::proposer::Proposer;
use crate::group::read_index::ReadIndexes;
use crate::history::fork_guard::ForkGuard;
use crate::history::stamp::StampedTransport;
use crate::net::{CommitNotices, GroupNetwork, PeerChannels, PeerServer};
use crate::node::backup::DigestStore;
use crate::node::space::PeerSpace;
use crate::node::{NodeInner, maintenance, scrub, space, watchdog};
use crate::quiesce::{PeerMonitor, QuiesceState};
use crate::storage::blocking::spawn_blocking;
use crate::storage::log::LogDb;
use crate::storage::rocks::SharedMemory;
use crate::storage::state::{GroupMachine, Raft, ReclaimState, ReplicaContext, StateDb};
use crate::{
    Group, GroupSpec, Limits, Node, NodeConfig, ResetCheck, StartError, Timing, Transport, history,
    quiesce,
};

/// An operator creates this file in a store to give up its forked replicas at the next start.
const REJOIN: &str = "rejoin";

/// Everything that must exist before the groups.
pub(crate) struct NodeBuilder {
    config: NodeConfig,
    raft: Arc<openraft::Config>,
    log: Arc<LogDb>,
    state: Arc<StateDb>,
    fatal: FaultReporter,
    peer_channels: Arc<PeerChannels>,
    space: Arc<PeerSpace>,
    digests: Arc<DigestStore>,
    monitor: Arc<PeerMonitor>,
}

struct StartedGroup {
    group: Group,
    notices: Arc<CommitNotices>,
    /// The voters in the log's newest membership.
    voters: BTreeSet<NodeId>,
    pristine: bool,
    /// End of the vote pause.
    votes_from: Instant,
}

impl NodeBuilder {
    pub(crate) async fn open(
        config: NodeConfig,
        transport: Arc<dyn Transport>,
    ) -> Result<Self, StartError> {
        let raft = raft_config(&config.timing, &config.limits)?;
        let fatal = FaultReporter::default();
        let (on_disk, fatal_there) = (config.clone(), fatal.clone());
        let opened = spawn_blocking(move || open_stores(&on_disk, &fatal_there));
        let (log, state) = opened
            .await
            .map_err(|cause| StartError::Config(cause.to_string()))??;
        match config.reset_check {
            ResetCheck::Reached(position) if !log.witness.has_been_at(position) => {
                return Err(StartError::Reset(position.batch));
            }
            ResetCheck::Reached(_) | ResetCheck::Peers => {}
            ResetCheck::Off => log.witness.trust_store(),
        }
        let transport: Arc<dyn Transport> = Arc::new(StampedTransport {
            node: config.node,
            witness: Arc::clone(&log.witness),
            inner: transport,
        });
        let monitor = PeerMonitor::new(config.node, Arc::clone(&transport), config.timing);
        let peer_channels = PeerChannels::new(transport, config.timing);
        let space = Arc::new(PeerSpace::new(config.node));
        Ok(Self {
            space,
            config,
            raft: Arc::new(raft),
            log,
            state,
            fatal,
            peer_channels,
            digests: Arc::default(),
            monitor,
        })
    }

    pub(crate) async fn start_node(
        self,
        mut specs: Vec<GroupSpec>,
    ) -> Result<Arc<Node>, StartError> {
        specs.sort_by_key(|spec| spec.group);
        let mut peer_server = PeerServer::new(
            Arc::clone(&self.monitor),
            Arc::clone(&self.space),
            Arc::clone(&self.digests),
            self.fatal.clone(),
        );
        let mut begun = Vec::with_capacity(specs.len());
        for spec in specs {
            let one = self.start_group(spec).await?;
            let alone = one.voters.len() == 1 && one.voters.contains(&self.config.node);
            let vote_pause = (!one.pristine && !alone).then_some(one.votes_from);
            peer_server.add_replica(&one.group.replica, Arc::clone(&one.notices), vote_pause);
            begun.push(one);
        }
        let shared = Arc::new(NodeInner {
            node: self.config.node,
            dir: self.config.dir.clone(),
            space: self.space,
            groups: begun.iter().map(|one| one.group.clone()).collect(),
            limits: self.config.limits,
            fatal: self.fatal,
            peer_server,
            peer_channels: self.peer_channels,
            monitor: self.monitor,
            log: self.log,
            state: self.state,
            stopping: AtomicBool::new(false),
            pins: Arc::default(),
            digests: self.digests,
            comparisons: scrub::Comparisons::default(),
            findings: parking_lot::Mutex::default(),
        });
        let (timing, node) = (self.config.timing, || Arc::downgrade(&shared));
        let period = Duration::from_millis(timing.heartbeat_ms);
        let tasks = [
            tokio::spawn(enable_elections(begun, timing)),
            tokio::spawn(maintenance::maintain_groups(node())),
            tokio::spawn(space::watch_space(node())),
            tokio::spawn(scrub::compare_groups(node())),
            tokio::spawn(history::persist_positions(node())),
            tokio::spawn(watchdog::watch_groups(node())),
            tokio::spawn(quiesce::run_heartbeats(node(), period)),
            tokio::spawn(quiesce::run_probes(node())),
            tokio::spawn(quiesce::run_election_timers(node(), timing)),
        ];
        #[cfg(not(feature = "sim"))]
        scrub::reread::spawn_reader(&shared);
        let tasks = tasks.map(|task| task.abort_handle()).into();
        Ok(Arc::new(Node { shared, tasks }))
    }

    async fn start_group(&self, spec: GroupSpec) -> Result<StartedGroup, StartError> {
        let group = spec.group;
        let failed = |cause: String| StartError::Group { group, cause };
        let log = self.log.group_log(group);
        let context = ReplicaContext {
            fatal: self.fatal.clone(),
            digests: Arc::clone(&self.digests),
            restoring: Arc::default(),
            reclaimed: ReclaimState::default(),
        };
        let (restoring, reclaimed) = (Arc::clone(&context.restoring), context.reclaimed.clone());
        let kept = Arc::clone(&spec.machine);
        let machine = GroupMachine::open(group, Arc::clone(&self.state), spec.machine, context)?;
        let pristine = log.is_pristine() && machine.is_pristine();
        let (purged, _) = log.ends();
        if purged.as_ref().map(|id| id.index()) > machine.applied_index() {
            return Err(StartError::LostDisk(format!(
                "the state of {group} ends before its log begins"
            )));
        }
        let notices = Arc::<CommitNotices>::default();
        let network = GroupNetwork {
            group,
            shared: Arc::clone(&self.peer_channels),
            notices: Arc::clone(&notices),
            reclaimed: reclaimed.clone(),
            log: log.clone(),
            catch_ups: Arc::default(),
            stalls: Arc::default(),
            announced: Default::default(),
        };
        let catch_ups = Arc::clone(&network.catch_ups);
        let stalls = Arc::clone(&network.stalls);
        let node = self.config.node;
        let raft = Raft::new(
            node.get(),
            Arc::clone(&self.raft),
            network,
            log.clone(),
            machine,
        )
        .await
        .map_err(|cause| failed(cause.to_string()))?;
        if pristine && spec.members.contains(&node) {
            let members: BTreeSet<u64> = spec.members.iter().map(|node| node.get()).collect();
            raft.initialize(members)
                .await
                .map_err(|cause| failed(cause.to_string()))?;
        }
        let members = raft
            .with_raft_state(|state| Members::from_stored(state.membership_state.effective()))
            .await
            .map_err(|cause| failed(cause.to_string()))?;
        // A reclaimed replica has left its group. It campaigns again once a later membership
        // includes it.
        let left = members.version.filter(|_| reclaimed.is_set());
        let proposer = Proposer::new(raft.clone(), self.config.limits.waiting_commands_max);
        let lease_reader = Arc::new(LeaseReader {
            raft: raft.clone(),
            node,
            timing: self.config.timing,
            lease_state: LeaseState::default(),
            slot: self.state.slot(group),
        });
        let indexes = ReadIndexes::new(
            group,
            Arc::clone(&lease_reader),
            Arc::clone(&self.peer_channels),
        );
        let replica = Arc::new(Replica {
            group,
            node,
            raft,
            fork_guard: ForkGuard::new(log.clone(), Arc::clone(&self.monitor)),
            log,
            state: Arc::clone(&self.state),
            proposer,
            machine: kept,
            restoring,
            reclaimed,
            indexes,
            timing: self.config.timing,
            space: Arc::clone(&self.space),
            changing: Arc::default(),
            left: AtomicU64::new(left.map_or(0, |version| version.saturating_add(1))),
            quiesce_state: Arc::new(QuiesceState::new()),
            lease_reader,
            catch_ups,
            stalls,
            steady_clock: parking_lot::Mutex::default(),
            monitor: Arc::clone(&self.monitor),
        });
        Ok(StartedGroup {
            group: Group { replica },
            notices,
            voters: members.voters,
            pristine,
            // openraft has just renewed the lease of the last leader, and would ignore a campaign
            // before its end. So the pause begins only now.
            votes_from: Instant::now() + self.config.timing.vote_pause(),
        })
    }
}

fn open_stores(
    config: &NodeConfig,
    fatal: &FaultReporter,
) -> Result<(Arc<LogDb>, Arc<StateDb>), StartError> {
    let failed = |action: &str| {
        let action = format!("{action} {}", config.dir.display());
        |source| StartError::Io { action, source }
    };
    make_directory(&config.dir).map_err(failed("create"))?;
    if let Err(error) = space::make_room(&config.dir, config.limits.reserve_bytes) {
        tracing::debug!(%error, "cannot read the free disk space");
    }
    let memory = SharedMemory::new(&config.limits);
    let log = LogDb::open(&config.dir, &config.limits, &memory, fatal)?;
    let state = StateDb::open(&config.dir, &config.tables, &config.limits, &memory)?;
    // The stores sync their own directories, but not this parent directory.
    sync_directory(&config.dir).map_err(failed("sync"))?;
    state.finish_installs()?;
    let rejoin = config.dir.join(REJOIN);
    if rejoin.exists() {
        log.discard_forks(&state)?;
        std::fs::remove_file(rejoin).map_err(failed("remove `rejoin` from"))?;
        sync_directory(&config.dir).map_err(failed("sync"))?;
    }
    Ok((log, state))
}

fn raft_config(timing: &Timing, limits: &Limits) -> Result<openraft::Config, StartError> {
    let config = openraft::Config {
        cluster_name: "eggsfs".into(),
        // `quiesce::heartbeats` sends the heartbeats. openraft uses this value only as the
        // timeout of a heartbeat.
        heartbeat_interval: timing.election_ms_min.saturating_sub(1),
        enable_heartbeat: false,
        election_timeout_min: timing.election_ms_min,
        election_timeout_max: timing.election_ms_max,
        heartbeat_min_interval: Some(0),
        max_payload_entries: 64,
        max_append_entries: Some(64),
        // `node::maintenance` decides when to make a checkpoint, and what to purge.
        snapshot_policy: openraft::SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        replication_lag_threshold: limits.kept_entries.max(limits.checkpoint_entries),
        purge_batch_size: 64,
        api_channel_size: Some(1024),
        notification_channel_size: Some(1024),
        state_machine_channel_size: Some(256),
        api_batch_capacity: Some(64),
        // A reset host that has taken part stays, see `history`. Its leaders send its log again.
        allow_log_reversion: Some(true),
        // A restarted leader must be elected again, because the state that it had applied may not
        // have been durable.
        enable_leader_restore: Some(false),
        enable_pre_vote: Some(true),
        // `quiesce::election_timer` switches the timer on and off.
        enable_elect: false,
        backoff: Some("50ms 100ms 200ms ...500ms".into()),
        ..openraft::Config::default()
    };
    config
        .validate()
        .map_err(|cause| StartError::Config(cause.to_string()))
}

/// Lets groups campaign. Groups that prefer this node begin, the others follow a little later. So a
/// cluster that starts together spreads its leaders without competing elections.
async fn enable_elections(begun: Vec<StartedGroup>, timing: Timing) {
    let start = Instant::now();
    let head_start = Duration::from_millis(2 * timing.election_ms_min);
    let (mut first, mut second) = (Vec::new(), Vec::new());
    for one in begun {
        let replica = &one.group.replica;
        let preferred = members::preferred_leader(replica.group.0, &one.voters);
        let ours = preferred == Some(replica.node);
        let at = if one.voters.len() == 1 || one.pristine {
            start
        } else {
            one.votes_from
        };
        if ours {
            first.push((at, one));
        } else {
            second.push((at + head_start, one));
        }
    }
    first.sort_by_key(|(at, _)| *at);
    second.sort_by_key(|(at, _)| *at);
    let campaigns = first.into_iter().map(|(at, one)| (at, one, true));
    let followers = second.into_iter().map(|(at, one)| (at, one, false));
    for (at, one, campaign) in campaigns.chain(followers) {
        tokio::time::sleep_until(at).await;
        let replica = &one.group.replica;
        let raft = &replica.raft;
        replica.quiesce_state.allow_campaign();
        if campaign && replica.may_campaign() {
            // An error means that the group has stopped already.
            let _ = raft.trigger().elect(!one.pristine).await;
        }
    }
}
