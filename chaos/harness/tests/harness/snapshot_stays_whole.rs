//! Promise T2: a snapshot stays whole until it is deleted, and then its space comes back.

use std::fs;
use std::io::Write as _;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_client::snapshot::SnapshotProgress;
use eggs_client::{Client, FollowLast};
use eggs_harness::{
    ClusterOptions, ImpatientCollector, SeededContent, TestCluster, eventually, until,
};
use eggs_proto::shard::{BeginSnapshot, VisitSnapshots};
use eggs_proto::snapshot::{MerkleDigest, SnapshotInfo, SnapshotOrigin, SnapshotRange};
use eggs_proto::{ExtentBlock, ExtentBody, InodeId, Name, ShardId};
use tokio::runtime::Runtime;

const BOUND: Duration = Duration::from_secs(180);
const SNAPSHOT: &str = "/tree/.snapshots/monday";
/// Each file is named for what happens to it after the snapshot.
const FILES: [(&str, usize); 8] = [
    ("a/deleted", 700_000),
    ("a/deleted-inline", 100),
    ("a/replaced", 700_000),
    ("a/appended", 300_001),
    ("a/edited", 700_000),
    ("a/b/moved-and-deleted", 700_000),
    ("a/b/converted", 700_000),
    ("gone/with-directory", 40_000),
];

fn content_of(file: &str) -> Vec<u8> {
    let mut all = (0..).zip(FILES);
    let (seed, (_, bytes)) = all
        .find(|(_, it)| it.0 == file)
        .expect("a file of the list");
    SeededContent { seed, bytes }.make()
}

fn begin_request(tree: InodeId) -> Result<BeginSnapshot> {
    let (name, origin) = (Name::new("monday")?, SnapshotOrigin::Request);
    Ok(BeginSnapshot::new(tree, name, origin))
}

struct SnapshotBench {
    client: Client,
    runtime: Runtime,
    _collector: ImpatientCollector,
    cluster: TestCluster,
}

impl SnapshotBench {
    fn start() -> Result<Self> {
        let cluster = TestCluster::start(ClusterOptions {
            variables: &[("EGGS_CLEAR_CONTENT", "true")],
            ..ClusterOptions::small()
        })?;
        let _collector = ImpatientCollector::replace_first(&cluster)?;
        cluster.operate("policy set / retention --keep 0s")?;
        cluster.operate("policy set / extent 20M=2+1")?;
        cluster.operate("policy set / edit on")?;
        let runtime = Runtime::new()?;
        Ok(Self {
            client: runtime.block_on(cluster.server_client())?,
            runtime,
            _collector,
            cluster,
        })
    }

    fn inode(&self, path: &str) -> Result<InodeId> {
        let resolved = self.client.resolve(path, FollowLast::No);
        Ok(self.runtime.block_on(resolved)?.inode)
    }

    fn write_tree(&self, top: &str) -> Result<InodeId> {
        for (file, _) in FILES {
            let path = self.cluster.mount().join(top).join(file);
            fs::create_dir_all(path.parent().context("a parent")?)?;
            fs::write(path, content_of(file))?;
        }
        self.inode(&format!("/{top}"))
    }

    fn take_snapshot(&self, tree: InodeId) -> Result<SnapshotInfo> {
        let progress = SnapshotProgress::default();
        let taken = self.client.create_snapshot(begin_request(tree)?, &progress);
        Ok(self.runtime.block_on(taken)?)
    }

    fn digest(&self, snapshot: &SnapshotInfo) -> Result<MerkleDigest> {
        let progress = SnapshotProgress::default();
        let digest = self.client.digest_snapshot(snapshot.id.root, &progress);
        Ok(self.runtime.block_on(digest)?)
    }

    /// A client begins a snapshot, and dies when it has frozen some files.
    fn die_while_recording(&self, tree: InodeId) -> Result<()> {
        let (doomed, progress) = (Runtime::new()?, SnapshotProgress::default());
        let client = doomed.block_on(self.cluster.client())?;
        let has_begun = async {
            while progress.files.load(Ordering::Relaxed) == 0 {
                tokio::task::yield_now().await;
            }
        };
        doomed.block_on(async {
            tokio::select! {
                biased;
                () = has_begun => {}
                recorded = client.record_snapshot(begin_request(tree)?, &progress) => drop(recorded?),
            }
            anyhow::Ok(())
        })?;
        drop(doomed);
        ensure!(self.parts()?.iter().any(|part| part.first.tree == tree));
        Ok(())
    }

    fn parts(&self) -> Result<Vec<SnapshotRange>> {
        let mut all = Vec::new();
        for shard in ShardId::all() {
            let query = VisitSnapshots { after: None };
            let page = self.client.shard_query(shard, query);
            all.extend::<Vec<SnapshotRange>>(self.runtime.block_on(page)?);
        }
        Ok(all)
    }

    fn held_files(&self) -> Result<u64> {
        let held = self.client.held_space(InodeId::ROOT);
        Ok(self.runtime.block_on(held)?.files)
    }

    fn blocks_of(&self, file: &str) -> Result<Vec<ExtentBlock>> {
        let frozen = self.inode(&format!("{SNAPSHOT}/{file}"))?;
        let extents = self.runtime.block_on(async {
            let content = self.client.maintenance().content_inodes(frozen).await?;
            anyhow::Ok(
                self.client
                    .extents(*content.first().context("content")?)
                    .await?,
            )
        })?;
        match extents.into_iter().next().map(|extent| extent.body) {
            Some(ExtentBody::Blocks { blocks, .. }) => Ok(blocks),
            other => anyhow::bail!("{file} has no blocks: {other:?}"),
        }
    }

    /// Reads with a new process, which has no cache.
    fn check_file(&self, file: &str) -> Result<()> {
        let copy = self.cluster.scratch()?.join("copy");
        let words = format!("get {SNAPSHOT}/{file} {}", copy.display());
        self.cluster.operate(&words)?;
        ensure!(fs::read(&copy)? == content_of(file), "{file} has changed");
        Ok(fs::remove_file(copy)?)
    }

    fn check_snapshot(&self) -> Result<()> {
        FILES.iter().try_for_each(|(file, _)| self.check_file(file))
    }

    /// Damages the first block of a file, and any garbage with the same content.
    fn rot_first_block(&self, file: &str) -> Result<()> {
        let (content, mut blocks) = (content_of(file), self.cluster.blocks()?);
        blocks.retain(|block| block.begins_with_part_of(&content[..4096]));
        // The collector may erase the garbage at any moment.
        let rotten = blocks.iter().filter(|block| block.rot().is_ok()).count();
        ensure!(rotten > 0, "no disk has the beginning of {file}");
        Ok(())
    }
}

fn change_everything(bench: &SnapshotBench) -> Result<()> {
    let line = "set -e; cd tree; rm -r a/deleted a/deleted-inline gone; echo new > a/replaced
        printf edit | dd of=a/edited conv=notrunc seek=1 status=none
        mv a/b renamed; mv renamed/moved-and-deleted ../away; rm ../away";
    bench.cluster.shell("bash", line)?.ok()?;
    let appended = bench.cluster.mount().join("tree/a/appended");
    let mut file = fs::OpenOptions::new().append(true).open(appended)?;
    file.write_all(&[7; 500_000])?;
    drop(file);
    eventually(BOUND, || {
        let held = bench.held_files()?;
        ensure!(held >= 6, "only snapshots hold {held} files");
        Ok(())
    })
}

fn convert_and_drain(bench: &SnapshotBench) -> Result<()> {
    let cluster = &bench.cluster;
    cluster.operate("policy set /tree extent 20M=2+2")?;
    ensure!(cluster.operate(&format!("gc convert {SNAPSHOT}")).is_err());
    cluster.operate("gc convert /tree")?;
    eventually(BOUND, || {
        let left = cluster.operate("gc convert")?;
        ensure!(left.contains("no conversion"), "{left}");
        Ok(())
    })?;
    ensure!(bench.blocks_of("a/b/converted")?.len() == 4);
    let disk = bench.blocks_of("a/deleted")?[0].disk_id;
    cluster.operate(&format!("disk drain --wait {disk}"))?;
    let blocks = bench.blocks_of("a/deleted")?;
    ensure!(blocks.iter().all(|block| block.disk_id != disk));
    Ok(())
}

fn repair_rot(bench: &SnapshotBench) -> Result<()> {
    let rotten = bench.blocks_of("a/replaced")?[0].block;
    bench.rot_first_block("a/replaced")?;
    eventually(BOUND, || {
        let read = bench.check_file("a/replaced");
        if read.is_ok() {
            let first = bench.blocks_of("a/replaced")?[0].block;
            ensure!(first != rotten, "the report of the reader has no effect");
        }
        Ok(read)
    })??;
    bench.rot_first_block("a/b/moved-and-deleted")?;
    let scrubbed = bench.cluster.operate("gc scrub /tree/.snapshots")?;
    ensure!(scrubbed.contains("1 damaged, 1 repaired"), "{scrubbed}");
    Ok(())
}

/// Damages all blocks, and checks that the operator learns which snapshots are lost.
fn lose_content(bench: &SnapshotBench) -> Result<()> {
    for block in bench.cluster.blocks()? {
        drop(block.rot()); // the collector may have erased it
    }
    let words = format!("gc scrub {SNAPSHOT}/a/deleted");
    ensure!(bench.cluster.operate(&words).is_err());
    let listed = bench.cluster.cli(&["gc", "damaged"])?.stdout;
    for words in ["/tree/.snapshots (held by a snapshot)", "snapshot delete"] {
        ensure!(listed.contains(words), "{listed}");
    }
    eventually(BOUND, || {
        let status = bench.cluster.cli(&["status"])?.stdout;
        ensure!(status.contains("FILES_UNREADABLE"), "{status}");
        Ok(())
    })
}

#[test]
fn snapshot_stays_whole_until_it_is_deleted() -> Result<()> {
    let bench = SnapshotBench::start()?;
    let (cluster, client, runtime) = (&bench.cluster, &bench.client, &bench.runtime);
    // A stored digest cannot change. So a twin gives the expected one, and the snapshot gets its
    // own only at the end.
    let twin = bench.write_tree("twin")?;
    let of_twin = bench.take_snapshot(twin)?;
    let expected = bench.digest(&of_twin)?;
    runtime.block_on(client.delete_snapshot(of_twin.id))?;
    bench.die_while_recording(twin)?;
    cluster.shell("bash", "rm -r twin/*")?.ok()?;

    let snapshot = bench.take_snapshot(bench.write_tree("tree")?)?;
    change_everything(&bench)?;
    bench.check_snapshot()?;
    eventually(BOUND, || {
        let parts = bench.parts()?;
        ensure!(
            parts.iter().all(|part| part.first == snapshot.id),
            "{parts:?}"
        );
        Ok(())
    })?;
    ensure!(runtime.block_on(client.snapshot_catalog(twin))?.snapshots == []);
    convert_and_drain(&bench)?;
    repair_rot(&bench)?;
    bench.check_snapshot()?;
    ensure!(bench.digest(&snapshot)? == expected);
    bench.cluster.check_metadata()?;

    cluster.shell("bash", "rm -r tree/*")?.ok()?;
    lose_content(&bench)?;
    runtime.block_on(client.delete_snapshot(snapshot.id))?;
    until("all blocks are gone", BOUND, || {
        cluster.blocks().is_ok_and(|blocks| blocks.is_empty())
    })?;
    eventually(BOUND, || {
        ensure!(bench.held_files()? == 0 && bench.parts()?.is_empty());
        let health = runtime.block_on(client.health())?;
        ensure!(health.findings.is_empty(), "{health:?}");
        Ok(())
    })?;
    bench.cluster.check_metadata()
}
