//! Concurrent programs on two mounts lose no acknowledged write: see `chaos/mount-model/ledger.py`.

use anyhow::Result;
use eggs_harness::ClusterOptions;

use crate::mount_checks::{run_on_two_mounts, small_cluster};

#[test]
fn no_acknowledged_write_is_lost_to_kills_renames_or_new_leaders() -> Result<()> {
    let cluster = small_cluster(ClusterOptions {
        args: &["--failure-domains=5"],
        ..ClusterOptions::default()
    })?;
    let eggsrun = format!("eggsrun --dir {}", cluster.dir().display());
    // Each process ends once, so each shard loses its leader.
    let faults = ["shard0", "shard1", "shard2"].map(|name| {
        let restart = format!("{eggsrun} kill {name} && {eggsrun} start {name}");
        format!("--fault={restart} && timeout 90 sh -c 'until {eggsrun} status; do sleep 1; done'")
    });
    run_on_two_mounts(&cluster, "ledger.py", &faults)
}
