//! Random system calls on mounts of a real cluster agree with the models in `chaos/mount-model`.
//!
//! `MOUNT_SEEDS=100` searches for longer, and `run.py` does so on any cluster.

use anyhow::Result;
use eggs_harness::{ClusterOptions, ExtraMount, TestCluster};
use eggs_seeds::{SeededTest, shift_seed};

use crate::mount_checks::{run_on_two_mounts, small_cluster};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../mount-model/run.py");
/// Sequences of calls for each kind of mount.
const SEEDS: u64 = 20;

#[test]
fn mounts_behave_like_their_models() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::one_replica())?;
    cluster.wait_healthy()?;
    let secret = cluster.dir().join("secret/client");
    let seeds = std::env::var("MOUNT_SEEDS").map_or(Ok(SEEDS), |seeds| seeds.parse())?;
    cluster.operate("mkdir /append /on")?;
    cluster.operate("policy set /on edit on")?;
    let second = ExtraMount::start(&cluster, &secret, &[])?;
    let beside = format!("--second {}/append", second.point().display());
    let kinds = [("append", ""), ("on", "--edits"), ("append", &beside)];
    for (number, (dir, model)) in (0..).zip(kinds) {
        println!("run.py {model} in /{dir}");
        let mount = ExtraMount::start(&cluster, &secret, &[])?;
        let point = mount.point().display();
        let places = format!("--mount {point}/{dir} --observer $PWD/{dir}");
        let failed = SeededTest::MountModel.failed_seeds().iter();
        let drawn = (shift_seed(number * seeds), seeds);
        for (first, count) in failed.map(|seed| (*seed, 1)).chain([drawn]) {
            let range = format!("--first-seed {first} --seeds {count}");
            let line = format!("python3 -B {SCRIPT} {places} {model} {range} >&2");
            cluster.shell("bash", &line)?.ok()?;
        }
    }
    Ok(())
}

/// `mount_checks` draws only the first quarter of these calls.
#[test]
fn acls_behave_as_on_a_local_disk() -> Result<()> {
    let cluster = small_cluster(ClusterOptions::small())?;
    let args = ["--random-calls=4000", "acls.random_calls"].map(String::from);
    run_on_two_mounts(&cluster, "check.py", &args)
}
