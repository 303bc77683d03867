//! Switches each replica's election timer on or off, as its [`ElectionPolicy`] and the
//! [`CampaignWindow`] say. Wakes quiesced groups when a member returns.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use eggs_proto::{GroupId, NodeId};
use tokio::time::Instant;

use super::campaign_window::CampaignWindow;
use super::election_policy::ElectionPolicy;
use super::failure_detector::PeerStatus;
use super::peer_monitor::CampaignProspect;
use super::quiesce_state::WakeResult;
use crate::Timing;
use crate::group::Group;
use crate::node::NodeInner;
use crate::node::scan_throttle::{ScanRounds, next_scan};
use crate::storage::state::Raft;

/// Interval of the checks, unless a peer's status changes.
const ROUND: Duration = Duration::from_millis(100);
/// Interval of the checks while all groups have leaders and no peer's status changes. A check
/// mostly leaves out groups that rest, because a leader that steps down disputes their rest.
const ROUND_WITH_LEADERS: Duration = Duration::from_millis(500);
/// Interval while this replica campaigns as the successor.
const ROUND_AS_SUCCESSOR: Duration = Duration::from_millis(25);
/// Delay before the next campaign. Other followers' leases may end a little later.
const CAMPAIGN_AGAIN: Duration = Duration::from_millis(75);
/// Longest random delay before an election timer starts.
const START_DELAY_MAX: Duration = Duration::from_millis(60);

/// Runs until the node is dropped.
pub(crate) async fn run_timers(node: Weak<NodeInner>, timing: Timing) {
    let mut known = BTreeMap::new();
    let mut window = CampaignWindow::new(timing.campaign_turn());
    let (mut timers, mut scans) = (ElectionTimers::default(), ScanRounds::default());
    let mut scan = std::pin::pin!(next_scan(Instant::now(), ROUND));
    let mut due = Some(Instant::now());
    loop {
        let Some(node) = node.upgrade() else {
            return;
        };
        let changes = peer_changes(&node, &mut known);
        // A host that is reset with its memory does not start again. Before it can do harm, it
        // loses the peers that know better. So that loss begins a run, as a start does.
        if changes.left {
            node.log.witness.end_run();
        }
        for group in node.groups.iter().filter(|_| changes.returned) {
            if !changes.restarted.is_empty()
                && group
                    .leader()
                    .is_some_and(|l| changes.restarted.contains(&l))
            {
                group.replica.quiesce_state.forget_leader();
            }
            if group.is_leader() {
                wake_group(group).await;
            }
        }
        if changes.returned || changes.left || due.is_some() {
            if changes.returned || changes.left {
                scans.cover_all();
            }
            let round =
                adjust_timers(&node, scans.begin_scan(&node), &mut window, &mut timers).await;
            if round != ROUND_WITH_LEADERS {
                scans.cover_all();
            }
            scan.set(next_scan(due.take().unwrap_or_else(Instant::now), round));
        }
        let monitor = std::sync::Arc::clone(&node.monitor);
        drop(node);
        tokio::select! {
            at = &mut scan => due = Some(at),
            () = monitor.news.notified() => {}
            () = timers.start_delayed() => {}
        }
    }
}

/// Switches the election timers of openraft. A new replica's timer is off.
///
/// A timer that starts has usually expired long ago, so its replica campaigns at once. Replicas
/// often notice the loss of their leader at the same moment, and would split the votes. Therefore
/// each timer starts after a random delay.
#[derive(Default)]
struct ElectionTimers {
    /// The timers that wait for their start.
    starting: BTreeMap<GroupId, (Instant, Raft)>,
}

impl ElectionTimers {
    fn set_running(&mut self, group: &Group, runs: bool) {
        let raft = &group.replica.raft;
        let is_running = raft.runtime_config().is_elect_enabled();
        if !runs {
            self.starting.remove(&group.id());
            if is_running {
                raft.runtime_config().elect(false);
            }
        } else if !is_running {
            self.starting.entry(group.id()).or_insert_with(|| {
                let delay = START_DELAY_MAX.mul_f64(rand::random());
                (Instant::now() + delay, raft.clone())
            });
        }
    }

    /// Starts each timer when its delay ends. Never returns.
    async fn start_delayed(&mut self) {
        while let Some(first) = self.starting.values().map(|(at, _)| *at).min() {
            tokio::time::sleep_until(first).await;
            for (_, (_, raft)) in self.starting.extract_if(.., |_, (at, _)| *at <= first) {
                raft.runtime_config().elect(true);
            }
        }
        std::future::pending().await
    }
}

struct PeerChanges {
    /// At least one peer was not alive before and is alive now.
    returned: bool,
    /// At least one peer was alive before and is not alive now.
    left: bool,
    restarted: Vec<NodeId>,
}

fn peer_changes(
    node: &NodeInner,
    known: &mut BTreeMap<NodeId, (Option<u64>, PeerStatus)>,
) -> PeerChanges {
    let mut changes = PeerChanges {
        returned: false,
        left: false,
        restarted: Vec::new(),
    };
    let detector = node.monitor.detector();
    let peers: Vec<NodeId> = detector.watched_peers().collect();
    for peer in peers {
        let status = detector.status(peer);
        let (life, before) = known
            .get(&peer)
            .copied()
            .unwrap_or((None, PeerStatus::Unknown));
        let mut now = life;
        if let PeerStatus::Alive { incarnation } = status {
            let restarted = life.is_some_and(|life| life != incarnation);
            if restarted {
                changes.restarted.push(peer);
            }
            changes.returned |= restarted || !before.is_alive();
            now = Some(incarnation);
        } else if before.is_alive() {
            changes.left = true;
            tracing::info!(%peer, "a peer process does not respond");
        }
        known.insert(peer, (now, status));
    }
    changes
}

/// Wakes a quiesced group, so that its members get a heartbeat.
async fn wake_group(group: &Group) {
    if group.replica.quiesce_state.record_request() == WakeResult::Woken {
        // An error means that the group has stopped.
        let _ = group.replica.raft.trigger().heartbeat().await;
    }
}

/// Lets the groups campaign that lack a leader and have a turn. Returns the time until the next
/// check.
async fn adjust_timers(
    node: &NodeInner,
    covers: impl Fn(&Group) -> bool,
    window: &mut CampaignWindow,
    timers: &mut ElectionTimers,
) -> Duration {
    let (mut candidates, mut lacks_leader) = (Vec::new(), false);
    for group in node.groups.iter().filter(|group| covers(group)) {
        let replica = &group.replica;
        let policy = node.monitor.election_policy(replica.view());
        lacks_leader |= policy != ElectionPolicy::Stay;
        let prospect = match policy {
            ElectionPolicy::Campaign | ElectionPolicy::RunTimer if replica.may_campaign() => {
                node.monitor.campaign_prospect(replica.view())
            }
            ElectionPolicy::Campaign
            | ElectionPolicy::RunTimer
            | ElectionPolicy::Stay
            | ElectionPolicy::Defer => CampaignProspect::Hopeless,
        };
        match prospect {
            CampaignProspect::Hopeless => timers.set_running(group, false),
            CampaignProspect::Preferred | CampaignProspect::Eligible => {
                candidates.push((prospect, group, policy));
            }
        }
    }
    candidates.sort_by_key(|(prospect, ..)| *prospect);
    let leaderless: Vec<GroupId> = candidates.iter().map(|(_, group, _)| group.id()).collect();
    if let Some(at_once) = window.update_turns(&leaderless, Instant::now())
        && at_once < leaderless.len()
    {
        let groups = leaderless.len();
        tracing::info!(
            groups,
            at_once,
            "elections fail; fewer groups campaign at once"
        );
    }

    let lease = Duration::from_millis(node.monitor.timing.election_ms_max);
    let mut round = if lacks_leader {
        ROUND
    } else {
        ROUND_WITH_LEADERS
    };
    for (_, group, policy) in candidates {
        let (replica, has_turn) = (&group.replica, window.has_turn(group.id()));
        timers.set_running(group, has_turn);
        if has_turn && policy == ElectionPolicy::Campaign {
            round = ROUND_AS_SUCCESSOR;
            // A new campaign discards the answers to the last one. So it waits until they are due.
            let again = CAMPAIGN_AGAIN.max(node.monitor.detector().quickest_round_trip() * 2);
            if replica.quiesce_state.may_campaign_again(lease, again) {
                // Consensus ignores this while the dead leader's lease is valid. An error means
                // that the group has stopped.
                let _ = replica.raft.trigger().elect(true).await;
            }
        }
    }
    round
}
