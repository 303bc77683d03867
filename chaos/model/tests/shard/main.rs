//! Compares one shard with the reference file system. Both run the same random operations, and must
//! give equal answers and files. After deleting and collecting all files, nothing may remain.

#![allow(clippy::unwrap_used)] // helpers of tests are tests

mod cluster;
mod compare;
mod determinism;
mod drawn;
mod frozen;
mod locks;
mod recorder;
mod run;

use std::collections::BTreeMap;

use eggs_generator::random::Random;
use proptest::prelude::{ProptestConfig, Strategy, any, prop, proptest};

use crate::run::Run;
use crate::run::operations::{LABELS, OperationMix};

/// The seeds of some operations. To shrink a failure, proptest leaves operations out.
fn seeds(count_max: usize) -> impl Strategy<Value = Vec<u64>> {
    prop::collection::vec(any::<u64>().no_shrink(), 1..count_max)
}

fn run_operations(mix: OperationMix, seeds: &[u64]) -> Run {
    let mut run = Run::new();
    for seed in seeds {
        run.perform_random(mix, *seed);
    }
    run
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn shard_matches_the_model(seeds in seeds(120)) {
        run_operations(OperationMix::Files, &seeds).delete_everything();
    }

    #[test]
    fn snapshots_match_the_model(seeds in seeds(160)) {
        run_operations(OperationMix::Snapshots, &seeds).delete_everything();
    }

    #[test]
    fn same_log_gives_the_same_state_in_any_batching(
        seeds in seeds(60),
        cuts in prop::collection::vec(1usize..9, 1..9),
    ) {
        determinism::check(run_operations(OperationMix::Snapshots, &seeds).cluster(), &cuts);
    }
}

/// The comparison proves little if operations rarely succeed. While one has succeeded too seldom,
/// the test adds runs, so that it does not depend on a lucky seed.
#[test]
fn most_operations_succeed_sometimes() {
    const RUNS_MIN: usize = 150;
    const RUNS_MAX: usize = 600;
    let mut accepted: BTreeMap<&str, usize> = BTreeMap::new();
    let mut changes: BTreeMap<&str, usize> = BTreeMap::new();
    let mut random = Random::new(eggs_seeds::shift_seed(1));
    for runs in 1.. {
        let mix = match runs % 4 {
            0 => OperationMix::Snapshots,
            _ => OperationMix::Files,
        };
        let mut run = run_operations(mix, &[(); 100].map(|()| random.word()));
        for (label, times) in run.accepted() {
            *accepted.entry(label).or_default() += times;
        }
        run.delete_everything();
        for (kind, times) in &run.cluster().accepted {
            *changes.entry(*kind).or_default() += times;
        }
        let missing = drawn::find_missing(&changes);
        let are_frequent = accepted.len() == LABELS && accepted.values().all(|times| *times >= 10);
        if runs >= RUNS_MIN && missing.is_empty() && are_frequent {
            return;
        }
        assert!(
            runs < RUNS_MAX,
            "draw these changes, or say in drawn.rs why not: {missing:?}\n\
             each of {LABELS} operations must succeed ten times: {accepted:?}"
        );
    }
}
