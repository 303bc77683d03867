//! All that processes keep is on a file system that forgets what was not synced: the power of the
//! whole cluster goes at once, and any sectors and names that were not synced are lost.

use anyhow::{Context, Result};
use eggs_crashfs::{CrashPolicy, CrashTree, MountedCrashFs, PowerBudget, SurvivalRate};
use eggs_harness::{ClusterOptions, TestCluster, eventually};

use super::{Acknowledged, BOUND, WRITERS, check, write_until};

const CUTS: u64 = 3;
const FILES: usize = 40;

/// Gives what there was, synced or not, when nobody uses it any more.
fn unmount(machine: MountedCrashFs) -> Result<CrashTree> {
    let mut machine = Some(machine);
    eventually(BOUND, || {
        let mounted = machine.take().context("it was unmounted before")?;
        mounted.unmount().map_err(|in_use| {
            machine = Some(in_use);
            anyhow::anyhow!("the file system is in use")
        })
    })
}

#[test]
fn cluster_survives_a_power_cut_that_drops_unsynced_data() -> Result<()> {
    let seed: u64 = eggs_seeds::shift_seed(1);
    println!("seed {seed:#x}");
    let disk = tempfile::tempdir()?;
    let mount = |tree| MountedCrashFs::new(tree, PowerBudget::endless(), disk.path());
    let Some(mut machine) = mount(CrashTree::default())? else {
        return Ok(());
    };
    let cluster = TestCluster::start(ClusterOptions {
        data: Some(disk.path()),
        ..ClusterOptions::default()
    })?;
    let acknowledged = Acknowledged::default();
    for cut in 0..CUTS {
        write_until(&cluster, cut * WRITERS, FILES, &acknowledged, || {
            machine.cut_power();
            cluster.kill_everything()
        })?;
        println!("{} changes", machine.power().spent());
        let left =
            unmount(machine)?.survivor(&mut CrashPolicy::new(SurvivalRate::Some, seed ^ cut));
        machine = mount(left)?.context("it cannot be mounted again")?;
        cluster.start_again()?;
        check(&cluster, &acknowledged)?;
    }
    Ok(())
}
