//! Checks that the test covers each kind of change, or lists the reason why not.

use std::collections::BTreeMap;

use eggs_proto::shard::ShardChange;

const LINKS: &str = "only for links across directories: meta/cdc/tests, chaos/sim";

/// Changes without meaning for a single shard, and the tests that cover them.
const ELSEWHERE: &[(&str, &str)] = &[
    (
        "AbortForeign",
        "only for files of other shards: meta/cdc/tests, chaos/sim",
    ),
    ("AssignToHdd", "the model has no disks: meta/shard/src/fuzz"),
    ("RestartExtent", "the model has no disks: chaos/sim"),
    ("MarkBlocks", "the model has no disks: meta/shard/src/fuzz"),
    (
        "RelinkExtent",
        "only after a restore: meta/shard/src/relink",
    ),
    (
        "DiscardUnnamed",
        "only after a restore: meta/shard/src/relink",
    ),
    ("ScheduleSnapshots", "only collectors read a schedule: gc"),
    ("ScheduleThinned", "only collectors read a schedule: gc"),
    ("FillFlashQueues", "only collectors read the queues: gc"),
    ("SettleFlashQueues", "only collectors read the queues: gc"),
    ("QueueVersions", "only collectors read the queues: gc"),
    ("RecordUses", "only under a policy on use: chaos/harness"),
    ("ExpireFile", "only under a policy on use: chaos/harness"),
    ("SetLocks", "locks.rs"),
    ("TraceAncestors", "only before a directory moves: chaos/sim"),
    ("Delegate", "only leaders read its records: chaos/mount-sim"),
    (
        "Preallocate",
        "only files that a publish consumes: meta/shard/src/fuzz",
    ),
    (
        "Delegation",
        "only batches of other changes: chaos/mount-sim",
    ),
    ("AllowLongLeases", "only leaders read its record: chaos/sim"),
    ("WatchFiles", "only for files of other shards: chaos/sim"),
    (
        "SettleAbandoned",
        "only for files of other shards: chaos/sim",
    ),
    ("AddReference", LINKS),
    ("DropReference", LINKS),
    ("ReportReferences", LINKS),
    ("SettleReferences", LINKS),
    (
        "Fix",
        "only for what is damaged: meta/shard/src/invariants/tests.rs",
    ),
    (
        "AdvanceTime",
        "nothing but time; here each change is later than the last: gc, chaos/sim",
    ),
];

/// Returns the kinds of change that were neither accepted nor listed. Panics if the list is wrong.
pub fn find_missing(accepted: &BTreeMap<&str, usize>) -> Vec<&'static str> {
    for (kind, _) in ELSEWHERE {
        assert!(ShardChange::KINDS.contains(kind), "{kind} does not exist");
        assert!(!accepted.contains_key(kind), "{kind} is met after all");
    }
    let is_listed = |kind: &str| ELSEWHERE.iter().any(|(listed, _)| *listed == kind);
    let kinds = ShardChange::KINDS.iter().copied();
    kinds
        .filter(|kind| !accepted.contains_key(kind) && !is_listed(kind))
        .collect()
}
