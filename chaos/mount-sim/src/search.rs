//! Runs many seeds, each in a process of its own.

use std::process::Command;

use clap::ValueEnum as _;
use eggs_fuse::bugs::MountBug;
use eggs_seeds::{SeededTest, shift_seed};

use crate::refusals::list_pairings;
use crate::verdict::MountPromise;

/// Most seeds in which a planted bug has to show.
const BUG_SEEDS_MAX: u64 = 10_000;
/// Fewest calls that the oracles judge in an average run.
const JUDGED_MIN: u64 = 5;

/// Returns the number of judged calls, or the broken promise.
fn run_seed(seed: u64, options: &[&str]) -> Result<u64, String> {
    // A build may replace the file of this program meanwhile.
    let mut command = Command::new("/proc/self/exe");
    command
        .args(["run", "--quiet", &seed.to_string()])
        .args(options);
    let output = command.output().expect("this program can start again");
    let said = String::from_utf8_lossy(&output.stdout);
    let judged = said.trim().parse().ok().filter(|_| output.status.success());
    judged.ok_or_else(|| format!("{} ({})", said.trim(), output.status))
}

/// Returns true if no seed breaks a promise.
pub fn check_seeds(count: u64) -> bool {
    let (mut judged, mut failed) = (0, 0);
    let seeds = SeededTest::MountSimulation.list_seeds(0..count);
    for (done, seed) in (1..).zip(&seeds) {
        match run_seed(*seed, &[]) {
            Ok(calls) => judged += calls,
            Err(broken) => {
                failed += 1;
                println!("{broken}; repeat: eggs-mount-sim run {seed}");
            }
        }
        if done % 1000 == 0 || done == seeds.len() {
            println!("{done} seeds, {failed} failed, {judged} calls judged");
        }
    }
    failed == 0 && judged >= JUDGED_MIN * count
}

/// Returns true if no refusal breaks a promise.
pub fn check_refusals() -> bool {
    let (count, mut failed) = (list_pairings().len(), 0);
    for number in 0..count {
        let seed = shift_seed(number as u64);
        if let Err(broken) = run_seed(seed, &["--refusal", &number.to_string()]) {
            failed += 1;
            println!("{broken}; repeat: eggs-mount-sim run {seed} --refusal {number}");
        }
    }
    println!("{count} pairings of a refusal and a program, {failed} failed");
    failed == 0
}

/// Returns true if each bug breaks its promise, with a seed that passes without the bug.
pub fn find_planted_bugs() -> bool {
    let missed = MountBug::value_variants().iter().filter(|bug| {
        let promise = format!("{:?}:", promise_against(**bug));
        let value = bug.to_possible_value().expect("each bug has a name");
        let finds = |seed: &u64| {
            let is_broken = run_seed(*seed, &["--bug", value.get_name()])
                .is_err_and(|it| it.starts_with(&promise));
            is_broken && run_seed(*seed, &[]).is_ok()
        };
        let found = (0..BUG_SEEDS_MAX).map(shift_seed).find(finds);
        match found {
            Some(seed) => println!("seed {seed} finds {bug:?}"),
            None => println!("no seed finds {bug:?}"),
        }
        found.is_none()
    });
    missed.count() == 0
}

const fn promise_against(bug: MountBug) -> MountPromise {
    match bug {
        MountBug::FlushDropped => MountPromise::Durable,
        MountBug::MappedBytesHidden => MountPromise::Holes,
        MountBug::RefusedBytesDropped | MountBug::EmptyDirectoryUnguarded => MountPromise::Kept,
        MountBug::RefusalForgotten => MountPromise::RefusedEarly,
        MountBug::RecallAnsweredEarly | MountBug::KillOverlooked => MountPromise::Whole,
        MountBug::EditMakesInode => MountPromise::SameInode,
        MountBug::PolicyIgnored => MountPromise::Policy,
        MountBug::BaseOmitted | MountBug::AppendTorn => MountPromise::Merged,
        MountBug::UnlockBeforePublishing => MountPromise::Locks,
        MountBug::EditOnHides => MountPromise::Visible,
        MountBug::SyncHides => MountPromise::PowerCut,
        MountBug::PagesKept | MountBug::SizeBeforePages | MountBug::DepartedReaderIgnored => {
            MountPromise::Fresh
        }
        MountBug::OpenFileUnguarded
        | MountBug::AcceptedBytesRefused
        | MountBug::KeptLockNotReturned => MountPromise::Available,
        MountBug::QuotaIgnored => MountPromise::Quota,
        MountBug::DelegationUsedTooLong | MountBug::LossUnreported | MountBug::QueueOvertaken => {
            MountPromise::Delegations
        }
    }
}
