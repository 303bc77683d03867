//! The registry's state machine: processes, disks, group leaders, and the cluster map.
//!
//! Processes register and send heartbeats. The leader collects heartbeats in memory and proposes
//! one [`Observation`] per second. Through it, every replica knows when each process and disk last
//! reported, how full the disks are, and which process leads each group.
//!
//! The registry measures how long a process has been silent in *observed time*: the milliseconds on
//! the leader's monotonic clock during which that leader accepted heartbeats. So an outage of the
//! registry, a new leader or a jump of a wall clock makes no process stale. From feature level 2
//! on, only a heartbeat or a registration ends staleness. At level 1, an election ends it too.
//!
//! For each disk, the registry stores both the state that an operator has set and the state that it
//! observes. Clients see the combination of the two: [`DiskStanding::effective_state`].
//!
//! **Invariant:** the epoch never decreases. It grows with every change that clients act upon. A
//! heartbeat that reports no such change leaves it as it is.
//!
//! **Invariant:** the registry fences a disk with I/O errors only if every recently written file
//! stays readable ([`ClassNeeds`]), or if no more than one failure domain is then without a
//! writable disk. This limit does not apply to silent disks, because the registry only observes
//! their loss.
//!
//! **Invariant:** the registry takes slow disks out of use only after it has counted the failed and
//! silent ones. Slow disks count against the same limit, and enough failure domains for a write
//! always remain.
//!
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
