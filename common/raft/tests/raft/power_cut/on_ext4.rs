//! Power cuts on ext4 in a file. The test shuts the file system down during writes, without
//! flushing its journal, and mounts it again. All unsynced data is lost.

use std::sync::Arc;

use eggs_crashfs::Ext4Volume;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::{Acknowledged, check, cluster, of, start_work};
use crate::common::eventually;

const CUTS: u64 = 8;
const VOLUME_BYTES: u64 = 512 << 20;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_entries_survive_power_cuts() {
    let dir = tempfile::tempdir().unwrap();
    let (image, mounted) = (dir.path().join("image"), dir.path().join("node0"));
    let Some(volume) = Ext4Volume::new(image, mounted, VOLUME_BYTES).unwrap() else {
        return;
    };
    let mut cluster = cluster(dir);
    let known = Arc::new(Acknowledged::default());
    let mut promised = of(&known);
    let mut rng = StdRng::seed_from_u64(eggs_seeds::shift_seed(1));
    for _ in 0..CUTS {
        // A replica that has lost acknowledged data would not start.
        cluster.start_node(0).await;
        check(&cluster, &promised, &known).await;
        let mut workers = start_work(&cluster, &known);
        let all = || of(&known).iter().sum::<u64>();
        let enough = all() + rng.random_range(200..2000);
        eventually("changes", async || (all() >= enough).then_some(())).await;
        promised = of(&known);
        volume.cut_power().unwrap();
        workers.shutdown().await;
        cluster.crash(0).await;
        eventually("an unmounted volume", async || {
            volume.unmount().then_some(())
        })
        .await;
        assert!(volume.mount(), "the file system cannot be mounted again");
    }
    cluster.start_node(0).await;
    check(&cluster, &promised, &known).await;
    assert!(of(&known).iter().all(|sum| *sum > 50), "{:?}", of(&known));
    println!("acknowledged: {:?}", of(&known));
    cluster.crash(0).await;
    drop(volume);
}
