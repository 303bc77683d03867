//! Starts the replicas of a process, and reports on them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use eggs_cluster::{
    AnnounceEnd, ClusterClient, Condition, HeartbeatExtra, Member, announce_process,
    report_members, report_space,
};
use eggs_proto::NodeId;
use eggs_proto::meta::GroupMembers;
use eggs_raft::{
    FatalFault, Group, GroupSpec, Node, NodeConfig, ResetCheck, StartError, Transport, lost_store,
};
use eggs_rpc::ActivityMeter;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::levels::note_levels;
use crate::presence::watch_store;
use crate::rebuild::Rebuild;
use crate::recovery::{RecoveryAgent, announce_address};
use crate::reset::report_replicas;
use crate::{DataDirectory, HostError, ProcessIncarnation};

/// A process with Raft replicas.
#[derive(Clone)]
pub struct ReplicaHost {
    pub directory: DataDirectory,
    /// Its present incarnation, which the label of the directory contains.
    pub incarnation: ProcessIncarnation,
    /// Asks the registry and the leaders of groups.
    pub cluster: ClusterClient,
    /// Its part in a recovery. The connections of `cluster` pass its gate.
    pub recovery: Arc<RecoveryAgent>,
    /// Time after which an empty directory counts as lost, if another one has acted as this
    /// process. `None` leaves the decision to the operator: the disk may just not be mounted.
    pub rebuild_empty_after: Option<Duration>,
    /// True if no other process can have a copy of the replicas. Then a lost store ends the
    /// process.
    pub is_alone: bool,
    /// The address that the process binds for requests.
    pub listen: SocketAddr,
    /// The address at which other processes reach it.
    pub advertised: SocketAddr,
}

/// How the replicas of a process start.
pub struct NodePlan {
    /// Directories, limits and timing.
    pub config: NodeConfig,
    /// The groups with their first members.
    pub groups: Vec<GroupSpec>,
    /// The way to the peers.
    pub transport: Arc<dyn Transport>,
}

impl ReplicaHost {
    /// Starts the replicas under the confirmed name. If their store is lost or damaged, starts them
    /// again under a new name. `plan` gets the name.
    pub async fn start_replicas(
        &mut self,
        plan: impl Fn(NodeId) -> NodePlan,
    ) -> Result<Arc<Node>, HostError> {
        self.recovery.bind_generation();
        self.recovery
            .greet_registry(&self.cluster, self.incarnation.node)
            .await?;
        self.refuse_if_of_earlier_era().await?;
        self.refuse_if_copy().await?;
        let node = self.incarnation.node;
        let started = match self.reset_check().await {
            Some(check) => Some((check, self.start_node(plan(node), check).await)),
            None => None,
        };
        match started {
            Some((ResetCheck::Off, Ok(started))) => return self.forget_reset().map(|()| started),
            None | Some((_, Err(StartError::Reset(_)))) => self.replace_reset_store().await?,
            Some((_, Err(error))) if error.is_lost() && !self.is_alone => {
                tracing::warn!(%node, %error, "the store is lost or damaged, so this process needs a new name");
                self.give_up_name().await?;
            }
            Some((_, started)) => return started.map_err(|error| self.not_started(error)),
        }
        let started = self.start_node(plan(self.incarnation.node), ResetCheck::Peers);
        started.await.map_err(|error| self.not_started(error))
    }

    async fn start_node(
        &self,
        mut plan: NodePlan,
        reset_check: ResetCheck,
    ) -> Result<Arc<Node>, StartError> {
        plan.config.reset_check = reset_check;
        let node = self.incarnation.node;
        if node != node.place() {
            // This process replaces an earlier one, so it is no first member of any group.
            plan.groups
                .iter_mut()
                .for_each(|group| group.members.clear());
        }
        let node = Node::start(plan.config, plan.groups, plan.transport).await?;
        lost_store::mark_store_created(&self.directory.path).await?;
        Ok(node)
    }

    fn not_started(&self, source: StartError) -> HostError {
        HostError::Replicas {
            node: self.incarnation.node,
            dir: self.directory.path.clone(),
            source,
        }
    }

    /// Registers the process at `address`, reports on its replicas, and restores those that an
    /// earlier incarnation has lost, until `stop`.
    pub fn spawn_reports(
        &self,
        node: &Arc<Node>,
        address: String,
        http: Option<SocketAddr>,
        meter: ActivityMeter,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) {
        let (host, survivor, own) = (self.clone(), node.clone(), address.clone());
        let stopped = stop.clone();
        tasks.spawn(async move {
            let findable = announce_address(&host.cluster, survivor.id(), own);
            let both = futures::future::join(findable, host.recovery.follow_generations(&survivor));
            stopped.run_until_cancelled(both).await;
        });
        let member = Member {
            node: node.id(),
            address,
            // Membership is reported separately, when it changes.
            groups: Vec::new(),
            disks: Vec::new(),
            location: self.location(),
            devices: Vec::new(),
            http,
        };
        let cluster = || self.cluster.clone();
        let (leader, mut activity) = (node.clone(), meter.into_reports());
        let condition = move |extra| Condition {
            activity: (extra == HeartbeatExtra::Statistics).then(&mut activity),
            leads: leader
                .groups()
                .filter(Group::is_leader)
                .map(|group| group.id())
                .collect(),
            ..Condition::default()
        };
        let announcing = announce_process(cluster(), member, condition, stop.clone());
        let refused = node.clone();
        tasks.spawn(async move {
            match announcing.await {
                AnnounceEnd::Stopped => {}
                end @ (AnnounceEnd::WrongLevel { .. } | AnnounceEnd::Copy(_)) => {
                    refused.report_fatal(&end.to_string())
                }
            }
        });
        let noting = note_levels(cluster(), self.directory.clone());
        tasks.spawn(stop.clone().run_until_cancelled_owned(noting));
        let (told, heard) = (node.clone(), node.clone());
        let known = move || (!told.is_at_rest()).then(|| told.decided_members());
        let hear = move |newer: &[GroupMembers]| heard.learn_members(newer);
        let members = report_members(cluster(), node.id(), known, hear, stop.clone());
        tasks.spawn(members);
        let looked = node.clone();
        let space = move || looked.space();
        tasks.spawn(report_space(cluster(), node.id(), space, stop.clone()));
        let reporting = report_replicas(cluster(), node.clone());
        tasks.spawn(stop.clone().run_until_cancelled_owned(reporting));
        let watching = watch_store(self.directory.path.clone(), node.clone());
        tasks.spawn(stop.clone().run_until_cancelled_owned(watching));
        let dir = self.directory.path.clone();
        // Each change waits for such a write, so it is too slow whatever the cause.
        let probe = move || {
            let _stores_report_errors = eggs_durable::probe_write(&dir, eggs_proto::PAGE_BYTES);
            eggs_cluster::ProbeExcuse::None
        };
        let probing = eggs_cluster::report_stalls(
            cluster(),
            eggs_proto::trouble::Trouble::MetadataDiskStalls,
            self.directory.path.clone(),
            probe,
        );
        tasks.spawn(stop.clone().run_until_cancelled_owned(probing));
        if !self.incarnation.places.is_empty() {
            tasks.spawn(self.clone().rebuild_replicas(stop.clone()));
        }
    }

    /// Replaces the earlier incarnations of this process in all groups, and records the end.
    async fn rebuild_replicas(self, stop: CancellationToken) {
        let node = self.incarnation.node;
        let rebuild = Rebuild {
            cluster: self.cluster,
            node,
            places: self.incarnation.places.clone(),
        };
        if stop.run_until_cancelled(rebuild.run()).await.is_none() {
            return;
        }
        let (directory, incarnation) = (self.directory, self.incarnation);
        let noted =
            tokio::task::spawn_blocking(move || directory.finish_rebuild(incarnation)).await;
        match noted {
            Ok(Ok(())) => {}
            // The next start tries again.
            Ok(Err(error)) => {
                tracing::warn!(%node, %error, "cannot record the end of the rebuild");
            }
            Err(error) => tracing::warn!(%node, %error, "cannot record the end of the rebuild"),
        }
    }

    /// Marks a store that was found damaged or reset while in use. The next start might not notice
    /// that. `reason` is the fault that ended the replicas.
    pub fn give_up_rotten_store(&self, reason: &FatalFault) {
        if let FatalFault::Reset(_) = reason {
            if let Err(error) = self.note_reset() {
                tracing::warn!(%error, "cannot mark the store as an older copy");
            }
            return;
        }
        if self.is_alone || !matches!(reason, FatalFault::Corrupt(_)) {
            return;
        }
        let node = self.incarnation.node;
        match self.directory.mark_lost(self.incarnation.clone()) {
            Ok(_) => {
                tracing::warn!(%node, "the store is corrupt; the next start rebuilds it from the other replicas");
            }
            Err(error) => tracing::warn!(%node, %error, "cannot mark the store as damaged"),
        }
    }
}
