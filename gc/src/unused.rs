//! Follows the policies on use of the directories on this collector's shards (ADR 133).
//!
//! Each such tree is walked once in its grain, which is a day unless files expire within days.
//!
//! **Invariant:** a walk may stop anywhere. It does so when a policy changes.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::shard_reader::ShardReader as _;
use eggs_client::{Client, ClientError, OptionalResult as _, SurveyObserver, UnusedEntry};
use eggs_proto::last_use::{TrackedTree, UseGrain};
use eggs_proto::shard::GetUsage;
use eggs_proto::{Epoch, FileTime, InodeId};
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use crate::cluster::{Cluster as _, RemoteCluster};
use crate::metrics::GcMetrics;
use crate::worker::run_worker;

/// The time between two looks at the cluster map, whose epoch grows with each change of a policy.
const POLL: Duration = Duration::from_secs(2);
/// A failed walk is repeated after this time, or after its grain.
const RETRY: Duration = Duration::from_secs(60);
/// The walks of a large tree take a tenth of the time, but rest for at most so many grains.
const REST_FACTOR: u32 = 9;

/// When each tree is walked next, unless its policy changes.
type WalkSchedule = BTreeMap<InodeId, (TrackedTree, Instant)>;

/// Follows the policies for ever.
pub(crate) async fn unused_loop(client: &Client, cluster: &RemoteCluster, metrics: &GcMetrics) {
    let (mut schedule, mut known) = (WalkSchedule::new(), Vec::new());
    let mut epoch = None;
    loop {
        known = tokio::select! {
            changed = wait_for_change(client, &known, &mut epoch) => changed,
            () = walk_loop(client, cluster, metrics, &known, &mut schedule) => return,
        };
        schedule.retain(|_, (tree, _)| known.contains(tree));
    }
}

/// Returns the policies once they differ from the known ones.
async fn wait_for_change(
    client: &Client,
    known: &[TrackedTree],
    fetched: &mut Option<Epoch>,
) -> Vec<TrackedTree> {
    loop {
        // The other loops keep the map fresh.
        let epoch = Some(client.cluster().map().epoch);
        if epoch != *fetched
            && let Ok(trees) = client.tracked_trees().await
        {
            *fetched = epoch;
            if trees != known {
                return trees;
            }
        }
        sleep(POLL).await;
    }
}

async fn walk_loop(
    client: &Client,
    cluster: &RemoteCluster,
    metrics: &GcMetrics,
    trees: &[TrackedTree],
    schedule: &mut WalkSchedule,
) {
    if trees.is_empty() {
        return std::future::pending().await;
    }
    run_worker("expire unused files", async || {
        let mut failure = None;
        for &tree in trees.iter().filter(|it| cluster.is_mine(it.dir.shard())) {
            let began = Instant::now();
            if schedule.get(&tree.dir).is_some_and(|(_, due)| began < *due) {
                continue;
            }
            let grain = Duration::from_millis(UseGrain::of_policy(tree.policy).ms());
            let pause = match walk_tree(client, cluster, metrics, tree).await {
                Ok(()) => grain,
                Err(error) => {
                    failure = Some(format!("{}: {error}", tree.dir));
                    grain.min(RETRY)
                }
            };
            let pause = pause.max((began.elapsed() * REST_FACTOR).min(grain * REST_FACTOR));
            schedule.insert(tree.dir, (tree, Instant::now() + pause));
        }
        // Meanwhile, a tree may pass from one collector to another.
        schedule.retain(|dir, _| cluster.is_mine(dir.shard()));
        let due = schedule.values().map(|(_, due)| *due);
        let next = due.fold(Instant::now() + RETRY, Instant::min);
        (failure, sleep_until(next))
    })
    .await;
}

async fn walk_tree(
    client: &Client,
    cluster: &RemoteCluster,
    metrics: &GcMetrics,
    tree: TrackedTree,
) -> Result<(), ClientError> {
    let dir = tree.dir;
    match client.directory_info(dir).await.if_found()? {
        Some(info) if info.removed => return Ok(()), // an undelete may follow
        Some(_) => {}
        // An empty shard may wait for its restore.
        None if cluster.query(dir.shard(), GetUsage).await?.changed == FileTime(0) => return Ok(()),
        None => return client.set_use_policy(dir, None).await,
    }
    let top = match tree.policy.expiry {
        Some(_) => client.directory_paths(&[dir]).await?.remove(&dir),
        None => None,
    };
    let top = top.unwrap_or_else(|| dir.to_string().into_bytes());
    let log = ExpiryLog { top, metrics };
    let expired = Box::pin(client.follow_use_policy(tree, &log)).await?;
    if expired.files > 0 {
        let (path, files, bytes) = (log.show_path(b""), expired.files, expired.bytes);
        tracing::info!(path, files, bytes, "turned unused files into old versions");
    }
    Ok(())
}

/// Writes each expired file into the audit log.
struct ExpiryLog<'a> {
    /// The path of the tree.
    top: Vec<u8>,
    metrics: &'a GcMetrics,
}

impl ExpiryLog<'_> {
    fn show_path(&self, below: &[u8]) -> String {
        let top = self.top.strip_suffix(b"/").unwrap_or(&self.top);
        String::from_utf8_lossy(&[top, b"/", below].concat()).into_owned()
    }
}

impl SurveyObserver for ExpiryLog<'_> {
    fn note_entry(&self, entry: UnusedEntry) {
        self.metrics.expired_files.inc();
        let last_used = i64::try_from(entry.last_used.0).unwrap_or(0);
        let last_used = jiff::Timestamp::from_millisecond(last_used).unwrap_or_default();
        let line = json!({
            "event": "expire",
            "path": self.show_path(&entry.path),
            "inode": entry.inode,
            "bytes": u64::try_from(entry.sums.bytes).unwrap_or(u64::MAX),
            "last_used": last_used.strftime("%F").to_string(),
        });
        tracing::warn!("audit {line}");
    }
}
