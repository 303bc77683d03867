//! Deletes the directory of a metadata or registry process, or damages its log. The cluster must
//! rebuild it without an operator.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use eggs_proto::NodeId;
use tokio::time::Instant;

use super::context::NemesisContext;
use crate::{Random, TestCluster};

/// Longest time in which a rebuild moves no group. The registry must miss the process first, and
/// other faults may delay this.
const BOUND: Duration = Duration::from_secs(120);

#[derive(Clone, Copy)]
enum DirectoryLoss {
    Destroyed,
    Damaged,
}

pub(super) async fn run(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let names = context.processes(&["shard", "cdc", "shuckle"])?;
    let Some(name) = random.pick(&names).cloned() else {
        return Ok(());
    };
    let Ok(_turn) = context.membership_lock.try_lock() else {
        return Ok(());
    };
    let before = acting(context, &name).await?;
    if before != name.parse().ok() {
        return Ok(()); // who was rebuilt a moment ago is not rebuilt again so soon
    }
    let loss = match random.below(2) {
        // A process with little work may have a new, empty log, which cannot be damaged.
        _ if !name.starts_with("cdc") && !is_busy(context, before) => DirectoryLoss::Destroyed,
        0 => DirectoryLoss::Destroyed,
        _ => DirectoryLoss::Damaged,
    };
    let what = match loss {
        DirectoryLoss::Destroyed => format!("the directory of {name} is destroyed"),
        DirectoryLoss::Damaged => format!("the log of {name} is damaged"),
    };
    let fault = context.recorder.fault(&what);
    let (cluster, victim) = (context.cluster.clone(), name.clone());
    let losing = tokio::task::spawn_blocking(move || lose(&cluster, &victim, loss));
    losing.await.context("wait for a loss")??;
    let rebuilt = is_rebuilt(context, &name, before).await;
    rebuilt.with_context(|| what.clone())?;
    context.recorder.healed(fault, &what);
    Ok(())
}

fn lose(cluster: &TestCluster, name: &str, loss: DirectoryLoss) -> Result<()> {
    let dir = cluster.data(name);
    cluster.eggsrun(&["kill", name])?.ok()?;
    match loss {
        DirectoryLoss::Destroyed => fs::remove_dir_all(&dir).context("remove a directory")?,
        DirectoryLoss::Damaged => damage(&newest_log(&dir.join("raft/log"))?)?,
    }
    cluster.eggsrun(&["start", name])?.ok().map(drop)
}

/// The log in use. Older ones may be recycled.
fn newest_log(dir: &Path) -> Result<PathBuf> {
    let entries = fs::read_dir(dir).with_context(|| format!("list {}", dir.display()))?;
    let logs = entries
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|e| e == "log"));
    logs.max().context("no write-ahead log")
}

/// Flips bits near the beginning of a file, so that later records cannot be read. The end of the
/// file may hold data of an earlier use.
fn damage(path: &Path) -> Result<()> {
    const AT: usize = 4096;
    let mut bytes = fs::read(path).with_context(|| format!("read {}", path.display()))?;
    if bytes.len() <= AT {
        bail!("{} is too short to be damaged", path.display());
    }
    let rotten = bytes.iter_mut().skip(AT).take(64);
    rotten.for_each(|byte| *byte ^= 0x55);
    fs::write(path, bytes).with_context(|| format!("damage {}", path.display()))
}

/// Whether a process votes in enough groups to write its log constantly.
fn is_busy(context: &NemesisContext, node: Option<NodeId>) -> bool {
    const MANY: usize = 64;
    count_groups(context, node) >= MANY
}

fn count_groups(context: &NemesisContext, node: Option<NodeId>) -> usize {
    let map = context.client.map();
    let replicas = map.groups.iter().flat_map(|group| &group.replicas);
    replicas.filter(|replica| Some(**replica) == node).count()
}

/// The current node id of the process in a place.
pub(super) async fn acting(context: &NemesisContext, name: &str) -> Result<Option<NodeId>> {
    let place: NodeId = name.parse().context("the name of a process")?;
    let map = context.client.with_timeout(BOUND).refresh_map().await;
    let map = map.context("ask the registry for the map")?;
    let nodes = map.nodes.iter().map(|info| info.node);
    Ok(nodes.filter(|node| node.place() == place).max())
}

pub(super) async fn is_rebuilt(
    context: &NemesisContext,
    name: &str,
    before: Option<NodeId>,
) -> Result<()> {
    let (mut fewest, mut progressed) = (usize::MAX, Instant::now());
    loop {
        let now = acting(context, name).await?;
        let map = context.client.map();
        let left = count_groups(context, before);
        if now > before && left == 0 && before.is_none_or(|b| map.node(b).is_none()) {
            return Ok(());
        }
        if left < fewest {
            (fewest, progressed) = (left, Instant::now());
        }
        if progressed.elapsed() > BOUND {
            bail!(
                "the rebuild of {name} has stood still for {BOUND:?}, with {left} groups left: it \
                 acts as {now:?}, before as {before:?}"
            );
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
