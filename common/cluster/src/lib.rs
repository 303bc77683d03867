//! Sends requests from any process to any Raft group of a cluster.
//!
//! [`ClusterClient`] sends a request to a group until the group decides or a deadline passes. It
//! remembers leaders, follows hints to new ones, and keeps the cluster map current. Clients and
//! servers use the same code.
//!
//! | question | file |
//! |---|---|
//! | Which replica is asked first, and which after a failure? | `routing.rs`, without I/O |
//! | When does a call give up? | `group_call.rs` |
//! | May this process act under its name, or is it a copy? | `report/location.rs` |
//! | How old may the cluster map be? | `map.rs` |
//! | Which date does the cluster have? | `agreed_date.rs`, without I/O |
//! | Who leads a group, and how does a replica move? | `replica_move.rs` |
//! | Which formats may this process use? | `program.rs`, [`ClusterClient::permits`] |
//! | What do servers report to the registry? | `report/` |
//!
//! **Invariant:** every call ends by its deadline, however many replicas are dead.
//! **Invariant:** the epoch of the cluster map never decreases.
//!
//! Read `group_call.rs` first.

mod agreed_date;
mod client;
mod clocks;
mod confirmation;
mod deadline;
mod error;
mod expiring_map;
mod group_call;
mod identities;
mod map;
pub mod moves;
mod pacing;
mod program;
mod registry;
mod renewal;
mod replica_health;
mod replica_move;
mod report;
mod routing;
mod settings;
mod use_tracking;

pub use agreed_date::agreed_date;
pub use client::ClusterClient;
pub use clocks::{CLOCK_SURVEY_PERIOD, ClockSurvey};
pub use deadline::{Backoff, Deadline};
pub use error::{GroupError, decode_reply, extract_reply};
pub use expiring_map::ExpiringMap;
pub use group_call::{GroupCall, ReplicaChoice};
pub use map::KnownCluster;
pub use program::{SUPPORTED_LEVELS, program_version};
pub use replica_move::MoveProgress;
pub use report::announce::{AnnounceEnd, Condition, Member, announce_process};
pub use report::announcer::{
    ANNOUNCE_TIMEOUT, AnnounceAction, AnnounceEvent, Announcer, HeartbeatExtra, HeartbeatSender,
};
pub use report::location::{
    ClaimOutcome, ClaimedDisks, CopyRefused, LocationClaimer, ProcessLocation, location_of,
};
pub use report::members::report_members;
pub use report::schemes::{SchemeNews, report_schemes};
pub use report::space::report_space;
pub use report::stalls::{ProbeExcuse, SLOW_WRITE, report_stalls};
pub use routing::{NextAttempt, Replica, ReplicaOrder, RetryPause, after_call_error};
