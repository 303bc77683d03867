use eggs_seeds::SeededTest;

use crate::{MountPromise, PlantedBug, TraceMode, simulate};

const SEEDS: u64 = 1500;

/// `MOUNT_SIM_SEEDS` is a range such as `0..100000`.
fn seeds() -> Vec<u64> {
    let usual = SeededTest::MountSimulation.list_seeds(0..SEEDS);
    std::env::var("MOUNT_SIM_SEEDS").map_or(usual, |text| {
        let (start, end) = text.split_once("..").expect("a range");
        (start.parse::<u64>().unwrap()..end.parse().unwrap()).collect()
    })
}

fn repeat_line(seed: u64) -> String {
    format!(
        "repeat: MOUNT_SIM_SEEDS={seed}..{} make unit ARGS=two_mounts_keep",
        seed + 1
    )
}

#[test]
fn two_mounts_keep_their_promises() {
    let (mut failures, mut acknowledged) = (Vec::new(), 0);
    for seed in seeds() {
        let run = std::panic::catch_unwind(|| simulate(seed, None, TraceMode::Silent));
        let report = run.unwrap_or_else(|_| panic!("{}", repeat_line(seed)));
        acknowledged += report.acknowledged;
        if let Some(violation) = report.violation {
            if failures.is_empty() {
                println!(
                    "{}",
                    simulate(seed, None, TraceMode::Traced).trace.join("\n")
                );
            }
            failures.push(format!("{violation:?}\n  {}", repeat_line(seed)));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(
        seeds().len() < 100 || acknowledged > 5 * seeds().len(),
        "only {acknowledged} writes"
    );
}

#[test]
fn a_seed_repeats_its_run() {
    let trace = || simulate(7, None, TraceMode::Traced).trace;
    assert!(trace().len() > 10);
    assert_eq!(trace(), trace());
}

#[test]
fn each_planted_bug_breaks_its_promise() {
    for (bug, promise) in [
        (PlantedBug::FlushDropped, MountPromise::Durable),
        (PlantedBug::RecallAnsweredEarly, MountPromise::Whole),
        (PlantedBug::KillOverlooked, MountPromise::Whole),
        (PlantedBug::EditMakesInode, MountPromise::SameInode),
        (PlantedBug::PolicyIgnored, MountPromise::Policy),
        (PlantedBug::BaseOmitted, MountPromise::Merged),
        (PlantedBug::UnlockBeforeShowing, MountPromise::Locks),
        (PlantedBug::EditOnHides, MountPromise::Visible),
        (PlantedBug::SyncHides, MountPromise::Visible),
    ] {
        let broken = |seed, bug| {
            simulate(seed, bug, TraceMode::Silent)
                .violation
                .map(|found| found.promise)
        };
        let seed = (0..SEEDS).find(|seed| broken(*seed, Some(bug)) == Some(promise));
        let seed = seed.unwrap_or_else(|| panic!("no seed finds {bug:?}"));
        println!("seed {seed} finds {bug:?}");
        assert_eq!(broken(seed, None), None, "{}", repeat_line(seed));
    }
}
