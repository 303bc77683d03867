//! The cluster keeps the last use of files, and expires unused ones.
//!
//! Most tests pause the collector, and walk the tree in its place. A read then counts as recent
//! until the next walk, however slow the machine is.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use eggs_client::{Client, ClientConfig, FollowLast, SurveyObserver, UnusedEntry, UnusedSearch};
use eggs_harness::{ClusterOptions, ImpatientCollector, TestCluster, eventually};
use eggs_proto::last_use::{TrackedTree, UseExpiry, UseGrain};
use eggs_proto::shard::{ExpireFile, RecordUses, UnlinkFile, UseEvent};
use eggs_proto::{InodeId, MessageKind, Name};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use tokio::runtime::Runtime;

const BOUND: Duration = Duration::from_secs(120);
const REPORTS: &str = r#"eggs_shard_client_requests_total{kind="ReadLog"}"#;

#[derive(Default)]
struct FoundPaths(Mutex<BTreeSet<String>>);

impl SurveyObserver for FoundPaths {
    fn note_entry(&self, entry: UnusedEntry) {
        let path = String::from_utf8_lossy(&entry.path).into_owned();
        self.0.lock().insert(path);
    }
}

impl FoundPaths {
    fn into_words(self) -> String {
        Vec::from_iter(self.0.into_inner()).join(" ")
    }
}

/// A cluster whose collector is paused, with the directory `/data`.
struct Site {
    operator: Client,
    runtime: Runtime,
    cluster: TestCluster,
}

impl Site {
    fn start(options: ClusterOptions<'_>, files: &str) -> Result<Self> {
        let (cluster, runtime) = (TestCluster::start(options)?, Runtime::new()?);
        cluster.operate("gc pause collect --for 1h")?;
        for name in files.split(' ') {
            let path = cluster.mount().join("data").join(name);
            fs::create_dir_all(path.parent().context("a parent")?)?;
            fs::write(path, name)?;
        }
        let operator = runtime.block_on(cluster.server_client())?;
        Ok(Self {
            operator,
            runtime,
            cluster,
        })
    }

    fn find_inode(&self, path: &str) -> Result<InodeId> {
        let found = self.operator.resolve(path, FollowLast::No);
        Ok(self.runtime.block_on(found)?.inode)
    }

    /// Does the collector's walk of `/data` under a rule, and returns the files that it removed.
    fn walk_tree(&self, expiry: Option<UseExpiry>) -> Result<String> {
        let dir = self.find_inode("/data")?;
        let tracking = self.runtime.block_on(self.operator.tracking_of(dir))?;
        let mut tree: TrackedTree = tracking.context("a policy")?;
        tree.policy.expiry = expiry;
        let removed = FoundPaths::default();
        (self.runtime).block_on(self.operator.follow_use_policy(tree, &removed))?;
        Ok(removed.into_words())
    }

    /// Sets a policy whose grain is short, and gives all files their records.
    fn begin_tracking(&self) -> Result<()> {
        self.cluster
            .operate("policy set /data expiry --after 16s")?;
        let trees = self.runtime.block_on(self.operator.tracked_trees())?;
        for mut tree in trees {
            tree.policy.expiry = None;
            let none = FoundPaths::default();
            (self.runtime).block_on(self.operator.follow_use_policy(tree, &none))?;
        }
        Ok(())
    }

    fn list_unused(&self, search: UnusedSearch) -> Result<String> {
        let (dir, found) = (self.find_inode("/data")?, FoundPaths::default());
        (self.runtime).block_on(self.operator.find_unused(dir, search, &found))?;
        Ok(found.into_words())
    }

    fn await_unused(&self, search: UnusedSearch, expected: &str) -> Result<()> {
        eventually(BOUND, || {
            let found = self.list_unused(search)?;
            ensure!(found == expected, "unused are `{found}`, not `{expected}`");
            Ok(())
        })
    }

    fn connect_client(&self, reports_reads: bool) -> Result<Client> {
        let (registry, credentials) = (self.cluster.registry(), self.cluster.credentials()?);
        let mut config = ClientConfig::new(vec![registry], credentials, "harness");
        config.reports_reads = reports_reads;
        Ok(self.runtime.block_on(Client::connect(config))?)
    }

    fn read_file(&self, client: &Client, path: &str) -> Result<()> {
        self.runtime.block_on(async {
            let file = client.resolve(path, FollowLast::No).await?.inode;
            client.open(file).await?.read_at(0, 100).await?;
            Ok(())
        })
    }
}

const fn at_once(depth: Option<u8>) -> UseExpiry {
    UseExpiry { after_ms: 1, depth }
}

#[test]
fn each_kind_of_use_keeps_a_file_also_after_a_crash() -> Result<()> {
    let all = "appended backup cached cat copied empty idle library listed old/file open renamed snapshot";
    let site = Site::start(ClusterOptions::default(), all)?;
    let (cluster, data) = (&site.cluster, site.cluster.mount().join("data"));
    fs::write(data.join("empty"), "")?;
    cluster.operate("snapshot create --no-digest /data first")?;
    let (library, backup) = (site.connect_client(true)?, site.connect_client(false)?);
    let reports = cluster.count_during(&[REPORTS], || {
        fs::read(data.join("cached"))?;
        site.read_file(&library, "/data/library")?;
        cluster.operate("cat /data/cat").map(drop)
    })?;
    ensure!(reports == 0, "{reports} reports without a policy");
    let open = fs::File::open(data.join("open"))?;
    site.begin_tracking()?;
    fs::metadata(data.join("listed"))?;
    let files = UnusedSearch::Files(1);
    site.await_unused(files, &all.replace(" open", ""))?;

    fs::read(data.join("cached"))?;
    fs::read(data.join(".snapshots/first/snapshot"))?;
    fs::rename(data.join("renamed"), data.join("moved"))?;
    std::io::Write::write_all(
        &mut fs::File::options()
            .append(true)
            .open(data.join("appended"))?,
        b"x",
    )?;
    fs::metadata(data.join("listed"))?;
    site.read_file(&library, "/data/library")?;
    site.read_file(&backup, "/data/backup")?;
    for words in [
        "cat /data/cat",
        "cat /data/empty",
        "cp /data/copied /copy",
        "stat /data/idle",
    ] {
        cluster.operate(words)?;
    }
    cluster.operate("snapshot digest /data first")?;
    // Like the kernel client and those of 0.3.0, it does not promise to report its reads.
    let silent = site.connect_client(false)?;
    let rpc = silent.cluster().rpc();
    let detached = rpc.connect_detached(cluster.registry().into(), MessageKind::Registry);
    site.runtime.block_on(detached)?;
    site.runtime
        .block_on(silent.stat(site.find_inode("/data/old/file")?))?;
    site.await_unused(files, "backup idle listed")?;
    drop(open);

    for name in ["shard0", "shard1", "shard2"] {
        cluster.kill_unseen(name)?;
    }
    site.await_unused(files, "backup idle listed")?;
    let removed = eventually(BOUND, || site.walk_tree(Some(at_once(None))))?;
    ensure!(removed == "backup idle listed", "{removed}");

    cluster.operate("undelete /data/idle")?;
    ensure!(!site.list_unused(files)?.contains("idle"));
    cluster.check_metadata()
}

#[test]
fn data_set_goes_whole_or_not_at_all() -> Result<()> {
    let all = "a/idle/x a/idle/y/z a/read/x a/read/y/z b/half/x b/half/y b/nested/own/x b/nested/y \
               b/spared/x b/spared/y";
    let site = Site::start(ClusterOptions::small(), all)?;
    let (cluster, data) = (&site.cluster, site.cluster.mount().join("data"));
    std::os::unix::fs::symlink("x", data.join("a/idle/link"))?;
    fs::hard_link(data.join("a/idle/x"), data.join("a/idle/y/same"))?;
    fs::create_dir(cluster.mount().join("outside"))?;
    fs::write(cluster.mount().join("outside/x"), "x")?;
    cluster.operate("policy set /data/b/nested/own last-use")?;
    cluster.operate("policy set /outside expiry --after 16s")?;
    site.begin_tracking()?;
    let sets = UnusedSearch::Expiring(at_once(Some(2)));
    site.await_unused(sets, "a/idle a/read b/half b/spared")?;

    cluster.operate("cat /data/a/read/y/z")?;
    cluster.operate("policy clear /outside last-use")?;
    cluster.operate("mv /outside /data/a/arrived")?;
    // A collector has begun with two data sets, and died. One of them is used again.
    for set in ["/data/b/half", "/data/b/spared"] {
        let (dir, operator) = (site.find_inode(set)?, &site.operator);
        let (grain, events) = (
            UseGrain::FINEST,
            vec![(dir.to_catalog(), UseEvent::ExpiryBegun)],
        );
        (site.runtime)
            .block_on(operator.shard_change(dir.shard(), RecordUses { grain, events }))?;
        let expire = ExpireFile(UnlinkFile::new(dir, Name::new("x")?));
        (site.runtime).block_on(operator.shard_change(dir.shard(), expire))?;
    }
    cluster.operate("cat /data/b/spared/y")?;
    let preview = cluster.operate("policy set /data expiry --after 1s --depth 2 --dry-run")?;
    ensure!(!preview.contains("read"), "{preview}");

    let removed = site.walk_tree(Some(at_once(Some(2))))?;
    let expected = "a/idle/link a/idle/x a/idle/y/same a/idle/y/z b/half/y";
    ensure!(removed == expected, "{removed}");
    ensure!(!data.join("a/idle").exists() && !data.join("b/half").exists());
    ensure!(fs::read(data.join("b/spared/x"))? == b"b/spared/x");
    cluster.operate("undelete -r /data/a/idle")?;
    ensure!(fs::read(data.join("a/idle/y/z"))? == b"a/idle/y/z");
    ensure!(!site.list_unused(sets)?.contains("a/idle"));
    cluster.check_metadata()
}

/// Runs a command of `eggscli` when a walk has listed so many pages.
struct Interference<'a> {
    cluster: &'a TestCluster,
    pages: Mutex<u32>,
    words: &'a str,
}

impl SurveyObserver for Interference<'_> {
    fn count_names(&self, _: usize) {
        let mut pages = self.pages.lock();
        *pages = pages.wrapping_sub(1);
        if *pages == 0 {
            self.cluster.operate(self.words).expect("the command works");
        }
    }

    fn note_entry(&self, _: UnusedEntry) {}
}

#[test]
fn use_during_a_walk_saves_the_files() -> Result<()> {
    let site = Site::start(ClusterOptions::small(), "set/a set/deep/b")?;
    site.begin_tracking()?;
    // The fifth page is `deep` once more, after `a` has been removed.
    for (depth, pages, words, top) in [
        (Some(1), 5, "cat /data/set/deep/b", "data/set"),
        (None, 1, "mv /data/set /rescued", "rescued"),
    ] {
        eventually(BOUND, || {
            site.walk_tree(None)?;
            let unused = site.list_unused(UnusedSearch::Files(1))?;
            ensure!(unused == "set/a set/deep/b", "{unused}");
            Ok(())
        })?;
        let mut tree = site.runtime.block_on(site.operator.tracked_trees())?[0];
        tree.policy.expiry = Some(at_once(depth));
        let (cluster, pages) = (&site.cluster, Mutex::new(pages));
        let user = Interference {
            cluster,
            pages,
            words,
        };
        let expired = (site.runtime).block_on(site.operator.follow_use_policy(tree, &user))?;
        let top = cluster.mount().join(top);
        ensure!(expired.files == 0 && top.join("a").exists() && top.join("deep/b").exists());
    }
    Ok(())
}

#[test]
fn server_that_has_lost_its_read_log_starts_all_unused_times_again() -> Result<()> {
    let site = Site::start(ClusterOptions::small(), "a b")?;
    site.begin_tracking()?;
    site.await_unused(UnusedSearch::Files(1), "a b")?;
    site.cluster.operate("cat /data/a")?;
    fs::remove_file(site.cluster.data("shard0").join("reads"))?;
    site.cluster.kill_unseen("shard0")?;
    let removed = eventually(BOUND, || site.walk_tree(Some(at_once(None))))?;
    ensure!(removed.is_empty(), "{removed}");
    site.await_unused(UnusedSearch::Files(1), "a b")
}

#[test]
fn reading_ten_thousand_files_costs_few_commits() -> Result<()> {
    const FILES: usize = 10_000;
    let site = Site::start(ClusterOptions::default(), "first")?;
    let local = site.cluster.scratch()?.join("samples");
    let path_of = |number: usize| format!("{}/{number}", number % 16 * (number % 3).min(1));
    for path in (0..FILES).map(|number| local.join(path_of(number))) {
        fs::create_dir_all(path.parent().context("a parent")?)?;
        fs::write(path, "sample")?;
    }
    (site.cluster).operate(&format!("put -r {} /data/samples", local.display()))?;
    site.begin_tracking()?;
    let count_unused = || anyhow::Ok(site.list_unused(UnusedSearch::Files(1))?.split(' ').count());
    eventually(BOUND, || {
        (count_unused()? == FILES + 1)
            .then_some(())
            .context("some are in use")
    })?;

    let (client, shards) = (&site.connect_client(true)?, &Mutex::new(BTreeSet::new()));
    let kinds = ["client", "server"]
        .map(|sender| format!(r#"eggs_shard_{sender}_requests_total{{kind="RecordUses"}}"#));
    let commits = site.cluster.count_during(&kinds, || {
        let reads = stream::iter(0..FILES).map(|number| async move {
            let path = format!("/data/samples/{}", path_of(number));
            let file = client.resolve(path, FollowLast::No).await?.inode;
            shards.lock().insert(file.shard());
            client.open(file).await?.read_at(0, 100).await?;
            anyhow::Ok(())
        });
        (site.runtime).block_on(reads.buffer_unordered(64).try_collect::<()>())?;
        site.walk_tree(None).map(drop)
    })?;
    let shards = shards.lock().len() as u64;
    println!("{commits} commits for {FILES} files on {shards} shards");
    ensure!((shards..=100 + shards).contains(&commits));
    Ok(())
}

#[test]
fn collector_expires_files_and_keeps_them_whatever_the_retention() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let _collector = ImpatientCollector::replace_first(&cluster)?;
    let data = cluster.mount().join("data");
    fs::create_dir(&data)?;
    fs::write(data.join("old"), [7; 100_000])?;
    let refused = cluster.cli(&["du", "--unused", "90d", "/data"])?.stderr;
    ensure!(refused.contains("policy set /data last-use"), "{refused}");
    let refused = cluster.cli(&["policy", "set", "/data", "expiry", "--after=1s"])?;
    ensure!(refused.stderr.contains("cluster secret"));
    cluster.operate("policy set /data retention --keep 1s")?;
    cluster.operate("policy set /data expiry --after 1s")?;
    let policies = cluster.operate("policy get /data")?;
    ensure!(policies.contains("after 1s without use"), "{policies}");
    eventually(BOUND, || {
        (!data.join("old").exists())
            .then_some(())
            .context("it is still there")
    })?;

    cluster.operate("policy clear /data expiry")?;
    fs::write(data.join("deleted"), "x")?;
    fs::remove_file(data.join("deleted"))?;
    eventually(BOUND, || {
        let old = cluster.operate("history --entries /data")?;
        (!old.contains("deleted"))
            .then_some(())
            .context("it is not collected yet")
    })?;
    cluster.operate("undelete /data/old")?;
    ensure!(fs::read(data.join("old"))? == [7; 100_000]);
    ensure!(cluster.operate("stat /data/old")?.contains("last used"));
    let unused = cluster.operate("du --unused 90d /data")?;
    ensure!(unused.contains("in 0 files"), "{unused}");
    Ok(())
}
