//! Promise T1: a snapshot shows its tree at one moment, across all shards, while clients write and
//! metadata processes are killed.
//!
//! *Tokens* move between directories, so each snapshot must have each of them exactly once. Each
//! file of a *chain* is written after the one before it was acknowledged, in another directory. So
//! each snapshot must have a prefix of each chain.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eggs_client::snapshot::SnapshotProgress;
use eggs_client::{AttributeChange, Client, EntryName, InodeId, Name, RenameEntry, Replace};
use eggs_harness::{ClusterOptions, TestCluster, close, until};
use eggs_proto::shard::BeginSnapshot;
use eggs_proto::snapshot::SnapshotOrigin;
use tokio::runtime::Runtime;

const DIRECTORIES: usize = 12;
/// The process that is killed while each snapshot is recorded.
const VICTIMS: [Option<&str>; 8] = [
    None,
    None,
    None,
    None,
    Some("shard0"),
    None,
    Some("cdc1"),
    None,
];
const BOUND: Duration = Duration::from_secs(120);

#[derive(Clone, Copy, Debug)]
enum Interface {
    Library,
    Mount,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Work {
    Chain,
    MoveFile,
    /// The token is a directory with one file.
    MoveDirectory,
}

struct Writer {
    name: String,
    interface: Interface,
    work: Work,
    acknowledged: AtomicUsize,
}

struct Tree<'a> {
    runtime: &'a Runtime,
    client: Client,
    mounted: &'a Path,
    top: InodeId,
    dirs: Vec<InodeId>,
}

impl Tree<'_> {
    fn write_file(&self, interface: Interface, step: usize, name: &str) -> Result<()> {
        let dir = step % DIRECTORIES;
        match interface {
            Interface::Library => self.runtime.block_on(async {
                let attributes = eggs_client::own_attributes(0o644);
                let mut writer = self.client.create(self.dirs[dir], attributes, name);
                writer.write(name.as_bytes()).await?;
                let (name, change) = (Name::new(name)?, AttributeChange::default());
                writer.publish_as(&name, Replace::Never, change).await?;
                Ok(())
            }),
            Interface::Mount => {
                let mut file = File::create(self.mounted.join(format!("{dir}/{name}")))?;
                file.write_all(name.as_bytes())?;
                Ok(close(file)?)
            }
        }
    }

    fn move_token(&self, interface: Interface, step: usize, name: &str) -> Result<()> {
        let dirs = [step, step + 1].map(|step| step % DIRECTORIES);
        match interface {
            Interface::Library => {
                let name = Name::new(name)?;
                let [source, target] = dirs.map(|dir| EntryName::new(self.dirs[dir], name.clone()));
                let renamed = (self.client).rename(RenameEntry { source, target }, Replace::Never);
                Ok(self.runtime.block_on(renamed)?)
            }
            Interface::Mount => {
                let [from, to] = dirs.map(|dir| self.mounted.join(format!("{dir}/{name}")));
                Ok(fs::rename(from, to)?)
            }
        }
    }

    fn keep_writing(&self, writer: &Writer, stop: &AtomicBool) -> Result<()> {
        let (interface, name) = (writer.interface, &writer.name);
        match writer.work {
            Work::Chain => {}
            Work::MoveFile => self.write_file(interface, 0, name)?,
            Work::MoveDirectory => {
                let dir = self.mounted.join(format!("0/{name}.dir"));
                fs::create_dir(&dir)?;
                fs::write(dir.join(name), name)?;
            }
        }
        for step in (0..).take_while(|_| !stop.load(Ordering::SeqCst)) {
            match writer.work {
                Work::Chain => self.write_file(interface, step, &format!("{name}.{step}")),
                Work::MoveFile => self.move_token(interface, step, name),
                Work::MoveDirectory => self.move_token(interface, step, &format!("{name}.dir")),
            }
            .with_context(|| format!("step {step} of {name}"))?;
            writer.acknowledged.store(step + 1, Ordering::SeqCst);
        }
        Ok(())
    }

    /// Returns the numbers of the files of each writer. A token has the number 0.
    async fn list_files(&self, root: InodeId) -> Result<BTreeMap<String, Vec<usize>>> {
        let (mut found, mut walk) = (BTreeMap::<_, Vec<_>>::new(), self.client.walk_tree(root));
        while let Some(next) = walk.next().await? {
            let (name, dentry) = (next.entry.name.to_string(), next.entry.dentry);
            if !dentry.inode.is_directory() {
                let size = self.client.dentry_attributes(dentry).await?.size;
                ensure!(size == name.len() as u64, "{name} has {size} bytes");
                let (writer, step) = name.split_once('.').unwrap_or((&name, "0"));
                found.entry(writer.into()).or_default().push(step.parse()?);
            }
        }
        found.values_mut().for_each(|steps| steps.sort_unstable());
        Ok(found)
    }

    fn check_snapshots(&self, cluster: &TestCluster, writers: &[Writer]) -> Result<()> {
        let count_steps = || {
            writers
                .iter()
                .map(|it| it.acknowledged.load(Ordering::SeqCst))
        };
        for (round, victim) in VICTIMS.into_iter().enumerate() {
            let before = Vec::from_iter(count_steps());
            let waited = until("each writer has made a step", BOUND, || {
                count_steps().zip(&before).all(|(now, then)| now > *then)
            })?;
            let before = Vec::from_iter(count_steps());
            let request = BeginSnapshot::new(
                self.top,
                Name::new(round.to_string())?,
                SnapshotOrigin::Request,
            );
            let began = Instant::now();
            let found = self.runtime.block_on(async {
                let progress = SnapshotProgress::default();
                let kill = async {
                    // The cut is taken by then, and most of the tree is yet to be recorded.
                    while victim.is_some() && progress.directories.load(Ordering::SeqCst) == 0 {
                        tokio::time::sleep(Duration::from_millis(1)).await;
                    }
                    victim.map_or(Ok(()), |victim| cluster.kill_unseen(victim))
                };
                let create = async { Ok(self.client.create_snapshot(request, &progress).await?) };
                let (info, ()) = tokio::try_join!(Box::pin(create), kill)?;
                self.list_files(info.id.root).await
            })?;
            let took = began.elapsed();
            println!("snapshot {round} took {took:?}, after {waited:?} and steps {before:?}");
            for (writer, acknowledged) in writers.iter().zip(before) {
                let (name, steps) = (&writer.name, found.get(&writer.name));
                let steps = steps.with_context(|| format!("snapshot {round} lacks {name}"))?;
                let wanted = match writer.work {
                    Work::Chain => steps.len().max(acknowledged),
                    Work::MoveFile | Work::MoveDirectory => 1,
                };
                ensure!(
                    steps.iter().copied().eq(0..wanted),
                    "snapshot {round} has {steps:?} of {name}, after {acknowledged} steps"
                );
            }
        }
        Ok(())
    }
}

#[test]
fn snapshots_have_each_renamed_file_once_and_a_prefix_of_each_chain() -> Result<()> {
    let (cluster, runtime) = (
        TestCluster::start(ClusterOptions::default())?,
        Runtime::new()?,
    );
    let client = runtime.block_on(cluster.client())?.with_timeout(BOUND);
    let make = |dir, name: String| -> Result<InodeId> {
        let (name, attributes) = (Name::new(name)?, eggs_client::own_attributes(0o755));
        Ok(runtime.block_on(client.make_directory(dir, &name, attributes))?)
    };
    let top = make(InodeId::ROOT, "tree".into())?;
    let dirs = (0..DIRECTORIES).map(|dir| make(top, dir.to_string()));
    let tree = Tree {
        runtime: &runtime,
        mounted: &cluster.mount().join("tree"),
        top,
        dirs: dirs.collect::<Result<_>>()?,
        client: client.clone(),
    };
    let mut writers = Vec::new();
    for interface in [Interface::Library, Interface::Mount] {
        let works = [Work::Chain, Work::MoveFile, Work::MoveDirectory];
        writers.extend(works.map(|work| Writer {
            name: format!("{interface:?}{work:?}"),
            interface,
            work,
            acknowledged: AtomicUsize::new(0),
        }));
    }
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let (tree, stop) = (&tree, &stop);
        let start = |writer| scope.spawn(move || tree.keep_writing(writer, stop));
        let threads = Vec::from_iter(writers.iter().map(start));
        let checked = tree.check_snapshots(&cluster, &writers);
        stop.store(true, Ordering::SeqCst);
        for thread in threads {
            thread.join().expect("the writers do not panic")?;
        }
        checked
    })?;
    cluster.wait_healthy()?;
    cluster.operate("fsck").map(drop)
}
