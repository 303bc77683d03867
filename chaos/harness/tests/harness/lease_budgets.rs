//! The queries that a training job costs, on a cluster with one replica of its metadata (ADR 127).

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eggs_client::{Client, ClientConfig};
use eggs_harness::{ClusterOptions, ExtraMount, TestCluster, eventually};
use eggs_proto::{InodeId, LONG_LEASE_MS, Name};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rand::SeedableRng as _;
use rand::seq::SliceRandom as _;

const QUERY_KINDS: [&str; 7] = [
    "Lookup", "Walk", "Stat", "List", "Extents", "Lease", "GetXattr",
];
/// A directory gets long leases after it has not changed for ten seconds.
const WAIT_FOR_LONG_LEASES: Duration = Duration::from_secs(11);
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

fn count_queries(cluster: &TestCluster, work: impl FnOnce() -> Result<()>) -> Result<u64> {
    let name = |kind| format!("eggs_shard_client_requests_total{{kind=\"{kind}\"");
    cluster.count_during(&QUERY_KINDS.map(name), work)
}

/// Fails if `work` costs more than `budget` queries.
fn demand(
    cluster: &TestCluster,
    what: &str,
    budget: f64,
    work: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let began = Instant::now();
    let queries = count_queries(cluster, work)?;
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
    std::thread::sleep(WAIT_FOR_LONG_LEASES);
    // A new mount pays a few queries for the path, whatever the number of samples.
    let (all, path) = (count as f64, 30.0);
    for place in ["data", "data/.snapshots/v1"] {
        let mount = new_mount(&cluster)?;
        let dir = mount.point().join(place);
        demand(
            &cluster,
            &format!("first epoch in {place}"),
            all + path,
            || read_epoch(&dir, &names, 1),
        )?;
        demand(
            &cluster,
            &format!("second epoch in {place}"),
            0.1 * all,
            || read_epoch(&dir, &names, 2),
        )?;
        let mount = new_mount(&cluster)?;
        let dir = mount.point().join(place);
        demand(
            &cluster,
            &format!("ls -l {place}"),
            0.01 * all + path,
            || list_long(&dir, count),
        )?;
    }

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
    std::thread::sleep(WAIT_FOR_LONG_LEASES);
    let (mount, all) = (new_mount(&cluster)?, names.len() as f64);
    let dir = mount.point().join("data");
    demand(&cluster, "first epoch", all, || read_epoch(&dir, &names, 1))?;
    demand(&cluster, "second epoch", 0.1 * all, || {
        read_epoch(&dir, &names, 2)
    })
}

#[test]
fn a_first_path_costs_its_depth_and_one_query() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let path = PathBuf::from("b/c/d/e/f/sample");
    upload(&cluster, "/a", std::slice::from_ref(&path))?;
    // On a starved machine, a lease may end between two steps of the path.
    eventually(Duration::from_secs(120), || {
        let mount = new_mount(&cluster)?;
        let stat = || Ok(fs::metadata(mount.point().join("a").join(&path)).map(drop)?);
        let queries = count_queries(&cluster, stat)?;
        ensure!(queries <= 7 + 1, "{queries} queries");
        Ok(())
    })
}

#[test]
fn samples_keep_their_budgets_while_another_host_writes_into_a_parent() -> Result<()> {
    /// A change of the parent costs each reader a new lease, and queries while it is under way.
    const QUERIES_PER_FILE: f64 = 20.0;
    const WRITER_PAUSE: Duration = Duration::from_millis(250);
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let names = Vec::from_iter((0..10_000).map(|it| PathBuf::from(format!("data/{it}.npy"))));
    upload(&cluster, "/job", &names)?;
    let (mount, is_over) = (new_mount(&cluster)?, AtomicBool::new(false));
    let (here, there) = (mount.point().join("job"), cluster.mount().join("job"));
    let write = || {
        let mut log = fs::File::create(there.join("log"))?;
        for step in (0..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
            std::io::Write::write_all(&mut log, b"step\n")?;
            log.sync_all()?;
            fs::write(there.join(format!("step{step}")), "")?;
            fs::create_dir(there.join(format!("run{step}")))?;
            ensure!(here.join(format!("run{step}")).is_dir());
            ensure!(fs::metadata(&here)?.modified()? == fs::metadata(&there)?.modified()?);
            std::thread::sleep(WRITER_PAUSE);
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let writer = scope.spawn(write);
        let epochs = [(1, 1.0), (2, 0.1)]
            .into_iter()
            .try_for_each(|(epoch, budget)| {
                let began = Instant::now();
                let queries = count_queries(&cluster, || read_epoch(&here, &names, epoch))? as f64;
                let files = began.elapsed().div_duration_f64(WRITER_PAUSE);
                // A slow machine meets more changes for each sample.
                let limit = (budget * names.len() as f64).max(2.0 * QUERIES_PER_FILE * files);
                eprintln!("epoch {epoch}: {queries} queries of {limit:.0}");
                ensure!(
                    queries <= limit.min(names.len() as f64),
                    "{queries} queries"
                );
                Ok(())
            });
        is_over.store(true, Ordering::Relaxed);
        epochs.and(writer.join().expect("the writer does not panic"))
    })
}

#[test]
fn a_stat_costs_no_more_on_a_thousand_hosts_than_on_eight() -> Result<()> {
    const STATS: usize = 20;
    /// The budget of a host for all its stats. Without long leases, each stat would cost two.
    const QUERIES_MAX: f64 = 4.0;
    /// A host relies on a long lease for this time. It needs one for each of two directories.
    const RENEWAL_PERIOD: Duration = Duration::from_millis(LONG_LEASE_MS / 10 * 9);
    let cluster = TestCluster::start(ClusterOptions::small())?;
    upload(&cluster, "/data", &["sample".into()])?;
    let (data, sample) = (Name::new("data")?, Name::new("sample")?);
    let runtime = tokio::runtime::Runtime::new()?;
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    let current = limit.maximum;
    rustix::process::setrlimit(
        rustix::process::Resource::Nofile,
        rustix::process::Rlimit { current, ..limit },
    )?;
    let connect = async |_| {
        let mut config =
            ClientConfig::new(vec![cluster.registry()], cluster.credentials()?, "host");
        config.accepts_long_leases = true;
        anyhow::Ok(Client::connect(config).await?)
    };
    let hosts = stream::iter(0..1000).map(connect).buffered(16);
    let hosts: Vec<Client> = runtime.block_on(hosts.try_collect())?;
    let stat = async |host: &Client| {
        let dir = host.lookup(InodeId::ROOT, &data).await?.inode;
        anyhow::Ok(host.lookup(dir, &sample).await?)
    };
    // Each host stats in turn, so the time between two stats exceeds a short lease.
    let demand_only_renewals = |hosts: &[Client]| {
        let began = Instant::now();
        let queries = count_queries(&cluster, || {
            for _ in 0..STATS {
                let round = stream::iter(hosts).map(stat).buffer_unordered(16);
                runtime.block_on(round.try_for_each(async |_| Ok(())))?;
                std::thread::sleep(Duration::from_millis(150));
            }
            Ok(())
        })?;
        let renewals = began.elapsed().div_duration_f64(RENEWAL_PERIOD).ceil();
        // A slow attempt meets more renewals, but must not raise the budget.
        let limit = (2.0 * renewals).min(QUERIES_MAX);
        let (count, each) = (hosts.len(), queries as f64 / hosts.len() as f64);
        eprintln!("{count} hosts: {each:.2} queries of {limit} for {STATS} stats");
        ensure!(each <= limit, "{count} hosts: {each} > {limit}");
        Ok(())
    };
    std::thread::sleep(WAIT_FOR_LONG_LEASES);
    // The first attempt of a host also pays for getting its long leases.
    for hosts in [&hosts[..8], &hosts] {
        eventually(Duration::from_secs(300), || demand_only_renewals(hosts))?;
    }

    fs::write(cluster.mount().join("data/sample"), "longer content")?;
    for host in &hosts {
        let seen = runtime.block_on(stat(host))?.attributes;
        ensure!(seen.is_some_and(|it| it.size == 14), "{seen:?}");
    }
    Ok(())
}
