//! How any process asks any Raft group of a cluster.
//!
//! [`ClusterClient`] sends a request to a group until the group decides or a deadline passes. It
//! remembers leaders, follows hints to new ones, and keeps the cluster map current. Clients and
//! servers use the same code.
//!
//! | question | file |
//! |---|---|
//! | Which replica is asked first, and which after a failure? | `routing.rs`, without I/O |
//! | When does a call give up? | `group_call.rs` |
//! | May this process act under its name, or is it a copy? | `location.rs` |
//! | How old may the cluster map be? | `map.rs` |
//! | Which date does the cluster have? | `agreed_date.rs`, without I/O |
//! | Who leads a group, and how does a replica move? | `replica_move.rs` |
//! | Does a change fit into the quotas above it? | `quota/check.rs`, without I/O |
//! | Would a change end old versions early? | `retention.rs` |
//! | Which formats may this process use? | `program.rs`, [`ClusterClient::permits`] |
//! | Which rights does a request of a restricted client need? | `access/needs.rs`, without I/O |
//! | Does the client have them? | `access/check.rs`, without I/O |
//!
//! Servers also report to the registry in the background:
//!
//! - [`announce`] registers a process, sends heartbeats, and keeps its date.
//! - [`report_members`] reports the voters of its groups.
//! - [`report_space`] reports the free space for metadata.
//! - [`report_schemes`] reports the erasure schemes in use.
//! - [`report_activity`] reports its load.
//!
//! **Invariant:** every call ends by its deadline, however many replicas are dead.
//! **Invariant:** the epoch of the cluster map never decreases.

pub mod access;
mod activity;
mod agreed_date;
mod announce;
mod announcer;
mod client;
mod clocks;
mod confirmation;
mod deadline;
mod error;
mod expiring_map;
mod group_call;
mod identities;
mod location;
mod map;
pub mod moves;
mod pacing;
mod parents;
mod program;
mod quota;
mod registry;
mod renewal;
mod replica_health;
mod replica_move;
mod report;
mod retention;
mod routing;
mod schemes;
mod settings;
mod shard_query;
mod space;

pub use activity::report_activity;
pub use agreed_date::agreed_date;
pub use announce::{AnnounceEnd, Condition, Member, announce};
pub use announcer::{ANNOUNCE_TIMEOUT, AnnounceAction, AnnounceEvent, Announcer, HeartbeatExtra};
pub use client::ClusterClient;
pub use clocks::{CLOCK_SURVEY_PERIOD, ClockSurvey};
pub use deadline::{Backoff, Deadline};
pub use error::GroupError;
pub use expiring_map::ExpiringMap;
pub use group_call::{GroupCall, ReplicaChoice};
pub use location::{
    ClaimOutcome, ClaimedDisks, CopyRefused, LocationClaimer, ProcessLocation, location_of,
};
pub use map::ClusterSnapshot;
pub use program::{SUPPORTED_LEVELS, program_version};
pub use quota::{QuotaCheck, QuotaDemand, QuotaVerdict, QuotaView, QuotaWatch};
pub use replica_move::MoveProgress;
pub use report::report_members;
pub use retention::RetentionWatch;
pub use routing::{NextAttempt, Replica, ReplicaOrder, RetryPause, after_call_error};
pub use schemes::{SchemeNews, report_schemes};
pub use space::report_space;
