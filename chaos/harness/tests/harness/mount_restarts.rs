//! The mount survives its daemon (ADR 96): see `chaos/mount-model/restarts`.

use std::path::Path;

use anyhow::Result;
use eggs_harness::ClusterOptions;

use crate::mount_checks::{run_script, small_cluster};
use crate::rolling_restart::folder_in;

pub fn run_checks(module: &str) -> Result<()> {
    run_checks_with(module, &[])
}

/// The `daemons` serve each mount in turn. Without any, the `eggsfuse` of this build does.
fn run_checks_with(module: &str, daemons: &[&Path]) -> Result<()> {
    let cluster = small_cluster(ClusterOptions::small())?;
    let mut args = vec![format!("--cluster={}", cluster.dir().display())];
    for daemon in daemons {
        args.push(format!("--daemon={}", daemon.display()));
    }
    args.push(module.to_owned());
    run_script(&cluster, "restart.py", &args)
}

#[test]
fn programs_notice_only_a_pause_when_the_daemon_hands_over() -> Result<()> {
    run_checks("planned")
}

#[test]
#[ignore = "needs the programs of two versions: make upgrade-test"]
fn two_versions_hand_a_mount_over_in_both_directions() -> Result<()> {
    let older = folder_in("EGGS_OLDER_PROGRAMS")?.join("eggsfuse");
    let newer = folder_in("EGGS_NEWER_PROGRAMS")?.join("eggsfuse");
    // The first daemon negotiates with the kernel for all later ones.
    run_checks_with("planned", &[&older, &newer])?;
    run_checks_with("planned", &[&newer, &older])
}

#[test]
fn readers_go_on_and_no_loss_is_silent_when_the_daemon_is_killed() -> Result<()> {
    run_checks("crashed")
}
