//! The registry's state machine: processes, disks, group leaders, and the cluster map.
//!
//! Processes register and send heartbeats. The leader collects heartbeats in memory and proposes
//! one [`Observation`] per second. Through it, every replica knows when each process and disk last
//! reported, how full the disks are, and which process leads each group.
//!
//! Silence is counted in *observed time*: milliseconds on the leader's monotonic clock during which
//! that leader accepted heartbeats. An outage of the registry, a new leader or a jump of a wall
//! clock therefore makes no process stale.
//!
//! The state that an operator sets and the state that the registry observes are stored apart.
//! Clients see the state that follows from both, see [`DiskStanding::effective_state`].
//!
//! **Invariant:** the epoch never decreases. It grows with every change that clients act upon. A
//! heartbeat without news leaves it unchanged.
//! **Invariant:** the registry fences disks with I/O errors only while every recently written file
//! stays readable ([`ClassNeeds`]), or in a single failure domain. Silence has no such limit: it
//! is a fact, not a decision.
//! **Invariant:** slow disks are set aside last. They count against the same limit, and enough
//! failure domains for a write always remain.
//! **Invariant:** keys of disks have a table of their own and are never part of a
//! [`eggs_proto::ClusterMap`].
//!
//! Read `command.rs` first.

mod activity;
mod command;
mod condition;
mod data;
mod disk_latency;
mod disks;
mod events;
mod fill_level;
mod health;
mod heard_processes;
mod inventory;
mod limits;
mod machine;
mod map_log;
mod ops;
mod record;
mod redundancy_guard;
mod replicas;
mod schemes;
mod tables;
mod totals;
mod transaction;
mod view;

pub use activity::{ClusterActivity, LISTED_CLIENTS_MAX};
pub use command::{RegistryChange, RegistryCommand};
pub use condition::DiskStanding;
pub use data::{DataView, data_status, is_news};
pub use disk_latency::{DiskLatency, LATENCY_AGE_MS_MAX, PARDON_MS, PEERS_MIN, SlowRules};
pub use events::{
    ClusterEvent, EVENTS_MAX, EventKind, EventNumber, EventSubject, LoggedEvent, NewEvent,
    NotedCondition, detect_events, latest_events,
};
pub use fill_level::FillLevel;
pub use health::{
    FailingPaths, GroupCondition, HEALTH_CODES, JobLag, Remedy, check_health, correct_remedies,
    failing_paths, registry_without_quorum, replica_troubles,
};
pub use heard_processes::{HeardProcesses, ReportUrgency};
pub use inventory::{HostRecord, read_devices, read_hosts};
pub use limits::{
    ADDRESS_BYTES_MAX, BACKUP_AGE_MS_MAX, DISKS_MAX, DISKS_PER_NODE_MAX, ELAPSED_MS_MAX,
    GROUPS_MAX, NODES_MAX, REPLICAS_MAX, SCHEME_AGAIN_MS, SCHEME_KEPT_MS, STALE_MS,
    SUCCESSION_PAUSE_MS,
};
pub use machine::{RegistryMachine, RegistryOutcome};
pub use map_log::{map_changes, named_entries};
pub use ops::{
    ClaimNews, NameContender, Observation, TokenChange, compare_claim, known_certificate,
    lost_processes, metrics_tokens, read_certificates, read_jobs, read_reviews, read_revocations,
    read_settings, token_record, tracked_trees,
};
pub use replicas::{HANDOVER_MS, ReplicaFacts, replica_report};
pub use schemes::{ClassNeeds, SchemeNeeds};
pub use tables::TABLES;
pub use totals::{ClassTotals, ClusterTotals};
pub use view::{
    ClusterView, NodeCondition, address_of, client_identities, client_identity, disk_keys,
    is_bound, map_epochs, map_version, observed_time, read_members, schemes_need_note,
    serving_nodes, silent_nodes, space_of, upgrade_status,
};
