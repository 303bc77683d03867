//! The queries that a training job costs, on a cluster with one replica of its metadata (ADR 127).

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eggs_harness::{ClusterOptions, ExtraMount, TestCluster};
use rand::SeedableRng as _;
use rand::seq::SliceRandom as _;

const QUERY_KINDS: [&str; 7] = [
    "Lookup", "Walk", "Stat", "List", "Extents", "Lease", "GetXattr",
];
/// A directory gets long leases after it has not changed for ten seconds.
const SETTLING: Duration = Duration::from_secs(11);
/// The threads of a data loader.
const LOADERS: usize = 4;
/// Leases are renewed by time, so a slow machine may cost so many more queries. A fast upload puts
/// the time of its directory ahead, which then has short leases for a while.
const QUERIES_PER_SECOND: f64 = 15.0;
/// The long leases of a path may end at any moment.
const PATH_RENEWALS: f64 = 3.0;

/// Each sample holds its own name.
fn upload(cluster: &TestCluster, dir: &str, names: &[PathBuf]) -> Result<()> {
    let source = tempfile::tempdir()?;
    for name in names {
        let path = source.path().join(name);
        fs::create_dir_all(path.parent().unwrap_or(source.path()))?;
        fs::write(path, name.as_os_str().as_encoded_bytes())?;
    }
    let source = source.path().display().to_string();
    cluster.cli(&["put", "-r", &source, dir])?.ok().map(drop)
}

/// Reads all samples in random order.
fn read_epoch(dir: &Path, names: &[PathBuf], seed: u64) -> Result<()> {
    let mut names = names.to_vec();
    names.shuffle(&mut rand::rngs::SmallRng::seed_from_u64(seed));
    let read = |part: &[PathBuf]| {
        for name in part {
            ensure!(fs::read(dir.join(name))? == name.as_os_str().as_encoded_bytes());
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let parts = names.chunks(names.len().div_ceil(LOADERS));
        let loaders = Vec::from_iter(parts.map(|part| scope.spawn(move || read(part))));
        (loaders.into_iter()).try_for_each(|it| it.join().expect("a loader does not panic"))
    })
}

/// Fails if `work` costs more than `budget` queries.
fn demand(
    cluster: &TestCluster,
    what: &str,
    budget: f64,
    work: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let name = |kind| format!("eggs_shard_client_requests_total{{kind=\"{kind}\"");
    let began = Instant::now();
    let queries = cluster.count_during(&QUERY_KINDS.map(name), work)?;
    let limit = budget + PATH_RENEWALS + QUERIES_PER_SECOND * began.elapsed().as_secs_f64();
    eprintln!("{what}: {queries} queries of {limit:.0}");
    ensure!(queries as f64 <= limit, "{what}: {queries} > {limit:.0}");
    Ok(())
}

fn new_mount(cluster: &TestCluster) -> Result<ExtraMount> {
    ExtraMount::start(cluster, &cluster.dir().join("secret/client"), &[])
}

fn list_long(dir: &Path, count: usize) -> Result<()> {
    let entries = fs::read_dir(dir)?.map(|entry| fs::symlink_metadata(entry?.path()));
    ensure!(entries.collect::<Result<Vec<_>, _>>()?.len() == count);
    Ok(())
}

/// Trains from a directory of so many samples, by its path and by that of its snapshot.
fn train_from_one_directory(count: usize) -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let names = Vec::from_iter((0..count).map(|it| PathBuf::from(format!("{it}.npy"))));
    upload(&cluster, "/data", &names)?;
    cluster.cli(&["snapshot", "create", "/data", "v1"])?.ok()?;
    std::thread::sleep(SETTLING);
    // A new mount pays a few queries for the path, whatever the number of samples.
    let (all, path) = (count as f64, 30.0);
    for place in ["data", "data/.snapshots/v1"] {
        let mount = new_mount(&cluster)?;
        let dir = mount.point().join(place);
        // In a snapshot, the first lookup does not bring the extents yet.
        let first = if place == "data" { all } else { 2.0 * all };
        demand(
            &cluster,
            &format!("first epoch in {place}"),
            first + path,
            || read_epoch(&dir, &names, 1),
        )?;
        demand(
            &cluster,
            &format!("second epoch in {place}"),
            0.1 * all,
            || read_epoch(&dir, &names, 2),
        )?;
    }
    let mount = new_mount(&cluster)?;
    let dir = mount.point().join("data");
    demand(&cluster, "ls -l", 0.01 * all + path, || {
        list_long(&dir, count)
    })?;

    let mount = new_mount(&cluster)?;
    let (dir, few) = (mount.point().join("data"), &names[..count / 20]);
    demand(&cluster, "some samples", few.len() as f64 + path, || {
        read_epoch(&dir, few, 3)
    })?;
    // Another host's changes are seen at once.
    let snapshot = dir.join(".snapshots/v1");
    read_epoch(&snapshot, few, 4)?;
    cluster.cli(&["snapshot", "delete", "/data", "v1"])?.ok()?;
    ensure!(!snapshot.exists());
    fs::write(cluster.mount().join("data").join(&few[0]), "new")?;
    ensure!(fs::read(dir.join(&few[0]))? == b"new");
    Ok(())
}

#[test]
fn samples_of_a_small_directory_keep_their_budgets() -> Result<()> {
    train_from_one_directory(100)
}

#[test]
fn samples_of_a_large_directory_keep_their_budgets() -> Result<()> {
    train_from_one_directory(100_000)
}

#[test]
fn samples_of_many_directories_keep_their_budgets() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let names = (0..20_000).map(|it| PathBuf::from(format!("{}/{it}.jpg", it % 400)));
    let names = Vec::from_iter(names);
    upload(&cluster, "/data", &names)?;
    std::thread::sleep(SETTLING);
    let (mount, all) = (new_mount(&cluster)?, names.len() as f64);
    let dir = mount.point().join("data");
    demand(&cluster, "first epoch", all, || read_epoch(&dir, &names, 1))?;
    demand(&cluster, "second epoch", 0.1 * all, || {
        read_epoch(&dir, &names, 2)
    })
}
