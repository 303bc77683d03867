//! Seeds: each a cluster with operations and faults of its own. Together more than 10,000 simulated
//! seconds of them, in parts so that all cores have something to do.

use eggs_seeds::{SeededTest, shift_seed};
use eggs_sim::{Config, Workload, run};

/// Simulated seconds of operations and faults of each seed.
const SECONDS: u64 = 300;
/// Seeds of each part.
const SEEDS: u64 = 2;

fn check(part: u64) {
    let failed = SeededTest::Simulation.failed_seeds().iter().copied();
    let failed = failed.filter(|seed| seed % PARTS == part);
    for seed in failed.chain((part * SEEDS..(part + 1) * SEEDS).map(shift_seed)) {
        let config = Config::of_series(seed, SECONDS);
        let report = run(&config);
        if let Some(what) = report.wrong {
            panic!("{what}\n{}", config.repeat());
        }
        assert!(report.acknowledged > 100, "seed {seed} did too little");
        let published = report.coverage.count("a snapshot was published");
        assert_eq!(
            published > 0,
            config.workload == Workload::Snapshots,
            "seed {seed}"
        );
    }
}

macro_rules! parts {
    ($($name:ident: $part:expr,)*) => {
        const PARTS: u64 = [$($part),*].len() as u64;
        $(#[test] fn $name() { check($part) })*
    };
}

parts! {
    part_0: 0, part_1: 1, part_2: 2, part_3: 3, part_4: 4, part_5: 5,
    part_6: 6, part_7: 7, part_8: 8, part_9: 9, part_10: 10, part_11: 11,
    part_12: 12, part_13: 13, part_14: 14, part_15: 15, part_16: 16, part_17: 17,
}

const _: () = assert!(PARTS * SEEDS * SECONDS >= 10_000);

#[test]
fn same_seed_gives_the_same_history() {
    let config = Config::of_series(5, 60);
    let (first, second) = (run(&config), run(&config));
    assert_eq!((first.hash, first.events), (second.hash, second.events));
    assert_eq!(first.coverage, second.coverage);
    let other = run(&Config::new(6, 60));
    assert_ne!(first.hash, other.hash);
}

/// The checks of snapshots prove little unless the runs reach these states.
#[test]
fn snapshots_outlive_files_and_are_released() {
    let config = Config::of_series(1, 120);
    let report = run(&config);
    assert_eq!(report.wrong, None, "{}", config.repeat());
    let missing = report.coverage.missing(&[
        "a snapshot was published",
        "a client read a frozen file",
        "only snapshots hold a file",
        "a snapshot was deleted",
        "accepted ReleaseSnapshot",
    ]);
    assert_eq!(missing, [""; 0]);
}

/// Looking on must not change anything.
#[test]
fn verbose_output_does_not_change_the_run() {
    let verbose = Config {
        verbose: true,
        ..Config::new(5, 60)
    };
    let report = run(&verbose);
    assert!(!report.lines.is_empty());
    assert_eq!(report.hash, run(&Config::new(5, 60)).hash);
}
