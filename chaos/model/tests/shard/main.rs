//! Compares one shard with the reference file system. Both run the same random operations, and must
//! give equal answers and files. After deleting and collecting all files, nothing may remain.

#![allow(clippy::unwrap_used)] // helpers of tests are tests

mod cluster;
mod compare;
mod determinism;
mod drawn;
mod frozen;
mod locks;
mod operation;
mod recorder;
mod run;

use std::collections::BTreeMap;

use eggs_proto::Name;
use proptest::prelude::{ProptestConfig, any, prop, proptest};

use crate::operation::{Operation, SnapshotStep};
use crate::run::Run;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn shard_matches_the_model(
        operations in prop::collection::vec(any::<(u8, u8, u8, u8)>(), 1..120)
    ) {
        let mut run = Run::new();
        for numbers in &operations {
            run.perform(&Operation::from_numbers(*numbers));
        }
        run.delete_everything();
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn snapshots_match_the_model(
        operations in prop::collection::vec(any::<(u8, u8, u8, u8)>(), 1..160)
    ) {
        let mut run = Run::new();
        for numbers in &operations {
            run.perform(&Operation::with_snapshots(*numbers));
        }
        run.delete_everything();
    }

    #[test]
    fn same_log_gives_the_same_state_in_any_batching(
        operations in prop::collection::vec(any::<(u8, u8, u8, u8)>(), 1..60),
        cuts in prop::collection::vec(1usize..9, 1..9),
    ) {
        let mut run = Run::new();
        for numbers in &operations {
            run.perform(&Operation::with_snapshots(*numbers));
        }
        determinism::check(run.cluster(), &cuts);
    }
}

/// A new snapshot takes over the entries that the release of a deleted one has not reached yet.
#[test]
fn snapshot_begins_during_a_release() {
    let name = |text: &str| Name::new(text).unwrap();
    let (dir, which) = (0, 0);
    let mut run = Run::new();
    run.fill_root();
    for (step, unreleased) in [
        (
            SnapshotStep::Take {
                dir,
                name: name("a"),
            },
            0,
        ),
        (SnapshotStep::Delete { which }, 1),
        (SnapshotStep::Release { which }, 1),
        (
            SnapshotStep::Begin {
                dir,
                name: name("b"),
            },
            1,
        ),
        (SnapshotStep::Record { which, requests: 3 }, 1),
        (SnapshotStep::Release { which }, 0),
        (SnapshotStep::Finish { which }, 0),
        (
            SnapshotStep::Take {
                dir,
                name: name("c"),
            },
            0,
        ),
        (SnapshotStep::Delete { which }, 1),
        // The other copy shares all entries, so one request is enough.
        (SnapshotStep::Release { which }, 0),
    ] {
        run.perform(&Operation::Snapshot(step));
        assert_eq!(run.deleted_snapshots().len(), unreleased);
    }
    run.release_all_snapshots();
}

/// The comparison proves little if operations rarely succeed.
#[test]
fn most_operations_succeed_sometimes() {
    let mut accepted: BTreeMap<&str, usize> = BTreeMap::new();
    let mut changes: BTreeMap<&str, usize> = BTreeMap::new();
    let mut state = 1u32;
    for round in 0..150 {
        let draw = if round < 110 {
            Operation::from_numbers
        } else {
            Operation::with_snapshots
        };
        let mut run = Run::new();
        for _ in 0..100 {
            state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            let mixed = state.wrapping_mul(2_654_435_761).rotate_left(13);
            let [a, b, c, d] = mixed.to_be_bytes();
            run.perform(&draw((a, b, c, d)));
        }
        for (label, times) in run.accepted() {
            *accepted.entry(label).or_default() += times;
        }
        run.delete_everything();
        for (kind, times) in &run.cluster().accepted {
            *changes.entry(*kind).or_default() += times;
        }
    }
    drawn::check(&changes);
    let rare: Vec<_> = accepted.iter().filter(|(_, times)| **times < 10).collect();
    assert!(
        rare.is_empty() && accepted.len() == operation::LABELS,
        "{accepted:?}"
    );
}
