//! The mount survives its daemon (ADR 96): see `chaos/mount-model/restarts`.

use anyhow::Result;
use eggs_harness::ClusterOptions;

use crate::mount_checks::{run_script, small_cluster};

pub fn run_checks(module: &str) -> Result<()> {
    let cluster = small_cluster(ClusterOptions::small())?;
    let dir = format!("--cluster={}", cluster.dir().display());
    run_script(&cluster, "restart.py", &[dir, module.to_owned()])
}

#[test]
fn programs_notice_only_a_pause_when_the_daemon_hands_over() -> Result<()> {
    run_checks("planned")
}

#[test]
fn readers_go_on_and_no_loss_is_silent_when_the_daemon_is_killed() -> Result<()> {
    run_checks("crashed")
}
