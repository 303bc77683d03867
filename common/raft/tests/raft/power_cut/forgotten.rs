//! Power cuts on a simulated file system. Each unsynced name and sector survives or not at random.
//! The power fails before a random change, also while stores are created, opened and recovered.

use std::sync::Arc;
use std::time::Duration;

use eggs_crashfs::{CrashPolicy, CrashTree, MountedCrashFs, PowerBudget, SurvivalRate};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::{Acknowledged, check, cluster, of, start_work};
use crate::common::{Cluster, eventually};

const CUTS: u64 = 16;
/// Creating the stores takes about a hundred changes, and starting them as many again.
const CHANGES_MAX: u64 = 1500;

/// Ends the node as a crash would, and returns all files with their unsynced changes.
async fn end(cluster: &mut Cluster, machine: MountedCrashFs) -> CrashTree {
    cluster.crash(0).await;
    let mut machine = Some(machine);
    eventually("an unmounted file system", async || {
        match machine.take().unwrap().unmount() {
            Ok(tree) => Some(tree),
            Err(in_use) => {
                machine = Some(in_use);
                None
            }
        }
    })
    .await
}

/// RocksDB syncs the content of its directories. The directories themselves are ours to sync.
#[tokio::test]
async fn new_stores_are_durable_after_start() {
    let dir = tempfile::tempdir().unwrap();
    let mounted = dir.path().join("node0");
    std::fs::create_dir(&mounted).unwrap();
    let Some(machine) =
        MountedCrashFs::new(CrashTree::default(), PowerBudget::endless(), &mounted).unwrap()
    else {
        return;
    };
    let mut cluster = cluster(dir);
    cluster.start_node(0).await;
    let tree = end(&mut cluster, machine).await;
    let left = tree.survivor(&mut CrashPolicy::new(SurvivalRate::Nothing, 0));
    let machine = MountedCrashFs::new(left, PowerBudget::endless(), &mounted).unwrap();
    for name in ["log", "log.mark", "state"] {
        assert!(mounted.join(name).exists(), "{name}");
    }
    cluster.start_node(0).await;
    end(&mut cluster, machine.unwrap()).await;
}

/// Works until the power fails. Without leaders there is no work.
async fn work(cluster: &Cluster, machine: &MountedCrashFs, known: &Arc<Acknowledged>) {
    let mut workers = start_work(cluster, known);
    let is_off = async || machine.power().is_off().then_some(());
    eventually("a power cut", is_off).await;
    // A replica that acknowledges commands without power must get the time to do so.
    tokio::time::sleep(Duration::from_millis(300)).await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_entries_survive_loss_of_unsynced_data() {
    let seed = eggs_seeds::shift_seed(1);
    println!("seed {seed:#x}");
    let mut rng = StdRng::seed_from_u64(seed);
    let dir = tempfile::tempdir().unwrap();
    let mounted = dir.path().join("node0");
    std::fs::create_dir(&mounted).unwrap();
    let mount =
        |tree: CrashTree, power: PowerBudget| MountedCrashFs::new(tree, power, &mounted).unwrap();
    let mut cluster = cluster(dir);
    let known = Arc::new(Acknowledged::default());
    let mut tree = CrashTree::default();
    for _ in 0..CUTS {
        let Some(machine) = mount(
            tree,
            PowerBudget::for_changes(rng.random_range(0..CHANGES_MAX)),
        ) else {
            return;
        };
        match cluster.try_start_node(0).await {
            Ok(()) => work(&cluster, &machine, &known).await,
            Err(error) => assert!(machine.power().is_off(), "{error}"),
        }
        tree = end(&mut cluster, machine).await;
        tree = tree.survivor(&mut CrashPolicy::new(SurvivalRate::Some, rng.random()));
        // This time the power does not fail.
        let machine = mount(tree, PowerBudget::endless()).unwrap();
        cluster.start_node(0).await;
        check(&cluster, &of(&known), &known).await;
        tree = end(&mut cluster, machine).await;
    }
    println!("acknowledged: {:?}", of(&known));
    assert!(of(&known).iter().all(|sum| *sum > 20), "{:?}", of(&known));
}
