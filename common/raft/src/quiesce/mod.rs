//! Quiesced groups: idle groups without heartbeats or election timers. One failure detector per
//! pair of processes monitors their leaders.
//!
//! Most groups are idle most of the time. When a group is idle and every member has all entries,
//! the leader asks the members to quiesce. If all agree, it stops its heartbeats. Its followers
//! stop their election timers while the leader's *process* answers probes and confirms that it
//! leads. A probe needs an answer, so it tests both directions. A change wakes the group, which
//! costs one round trip to a quorum. A lone read costs the same, and leaves the group quiesced.
//! CockroachDB [quiesces
//! ranges](https://github.com/cockroachdb/cockroach/blob/master/docs/RFCS/20160824_quiesce_ranges.md)
//! in a similar way.
//!
//! The detector only decides when to campaign. Votes and reads still depend on consensus and its
//! leases, which have their own clocks.
//!
//! **Invariant:** the failure detector neither shortens nor extends a lease. The lease of a
//! quiesced leader ends after `election_ms_max`. It serves no requests until a quorum confirms it
//! again. **Invariant:** a follower without an election timer knows a leader whose process has
//! recently answered a probe. **Invariant:** a follower is quiesced only under a leader of its own
//! term whose last entry it has applied, and only until that process restarts. **Invariant:** a
//! follower with a live leader grants no pre-vote. So a returning or partitioned process cannot
//! depose the leader.

mod agree;
mod campaign_window;
mod election_policy;
mod election_timer;
mod failure_detector;
mod heartbeats;
mod liveness;
mod peer_monitor;
mod quiesce_state;
#[cfg(test)]
mod tests;
mod waking_clock;

pub(crate) use agree::answer_quiesce;
pub(crate) use election_policy::ElectionPolicy;
pub(crate) use election_timer::run_timers as run_election_timers;
pub(crate) use failure_detector::PeerStatus;
pub(crate) use heartbeats::send_heartbeats as run_heartbeats;
pub(crate) use liveness::probe_peers as run_probes;
pub(crate) use peer_monitor::{PeerMonitor, ReplicaView};
pub(crate) use quiesce_state::{QuiesceState, WakeResult};
