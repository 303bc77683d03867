//! The seeds of all randomized tests.
//!
//! The seeds are fixed, unless the environment variable `EGGS_SEED` shifts them. `make SEED=N` sets
//! this variable, and `make test-all` chooses a new value for each run.
//!
//! **Invariant:** a seed that has failed once is tried in each later run. The fixed seeds never
//! change, and [`SeededTest::failed_seeds`] lists the shifted seeds that have failed.

use std::ops::Range;

/// The options of each `eggstests run` that has failed. Its seed means little without the others.
pub const FAILED_CHAOS_RUNS: &[&str] = &[
    "--workload all --nemesis reset --time 10 --seed 853981024",
    "--workload all --nemesis roll --time 30 --seed 245014432",
    "--workload files --nemesis filled --time 60 --seed 826101889",
];

/// A randomized test. Those that use proptest keep their failures in `proptest-regressions`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeededTest {
    Simulation,
    MountSimulation,
    /// System calls on real mounts, compared with a model.
    MountModel,
    /// The file system exerciser.
    Fsx,
    /// Raft over disks that crash.
    RaftCrash,
    /// Transactions of the coordinator, with faults and restores.
    Transactions,
    /// Copies of random trees, compared by rsync.
    TreeCopies,
    /// Patterns and rights in local copies.
    CopyRules,
    /// Calls of an identity, compared with a local file system.
    IdentityModel,
    /// Mirrors with damage, rollbacks and interruptions.
    MirrorModel,
}

impl SeededTest {
    /// The drawn seeds that have ever failed. Add to them, and never remove one.
    pub const fn failed_seeds(self) -> &'static [u64] {
        match self {
            Self::Simulation | Self::TreeCopies | Self::MirrorModel => &[],
            Self::MountSimulation => &[
                2587,
                3170,
                3567,
                5227,
                6030,
                100_126,
                102_027,
                425_780,
                503_489,
                507_840,
                703_548,
                704_254,
                707_129,
                707_213,
                850_161_017,
            ],
            Self::CopyRules => &[],
            Self::IdentityModel => &[141_046_937],
            Self::MountModel => &[],
            Self::Transactions => &[676_903_295],
            Self::Fsx => &[],
            Self::RaftCrash => &[],
        }
    }

    /// All seeds of this run: those that have failed, and then the shifted `fixed` ones.
    pub fn list_seeds(self, fixed: Range<u64>) -> Vec<u64> {
        let failed = self.failed_seeds().iter().copied();
        failed.chain(fixed.map(shift_seed)).collect()
    }
}

/// The seed that this run uses in place of a fixed one.
///
/// # Panics
/// If `EGGS_SEED` is set, but is no number below 2³².
pub fn shift_seed(fixed: u64) -> u64 {
    let shift = std::env::var("EGGS_SEED").map_or(Ok(0), |text| text.parse::<u32>());
    fixed + u64::from(shift.expect("EGGS_SEED is a number below 2^32"))
}
