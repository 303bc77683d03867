//! Takes a backup, moves all content, destroys all metadata, and restores the backup.
//!
//! The clients rest from the backup until the restore, so they must find all that was acknowledged.
//! The sweep afterwards runs beside them.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_proto::ShardId;
use eggs_proto::shard::GetUsage;
use serde_json::Value;

use super::context::NemesisContext;
use crate::{Random, TestCluster, eventually, lose_all_metadata};

const BOUND: Duration = Duration::from_secs(240);

pub(super) async fn run(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let mut domains = context.cluster.domains()?;
    let drained = domains.remove(random.below(domains.len()));
    // No policy of an earlier round survives its restore, but the converted files do.
    let scheme = format!("{}+4", 2 + context.workers.restarts() % 2);
    let what = format!("a restore after a conversion to {scheme} and a drain of {drained}");
    let rest = context.workers.rest_for_restart().await;
    let fault = context.recorder.fault(&what);
    let (cluster, runtime) = (context.cluster.clone(), tokio::runtime::Handle::current());
    let restoring = tokio::task::spawn_blocking(move || {
        let backup = cluster.scratch()?.join("backup");
        cluster.operate("gc resume collect")?;
        cluster.operate(&format!("meta backup {}", backup.display()))?;
        move_content(&cluster, &scheme, &drained)?;
        eventually(BOUND, || runtime.block_on(garbage_is_erased(&cluster)))?;
        lose_all_metadata(&cluster)?;
        cluster.start_with(&["--force-new-registry"])?;
        cluster.wait_healthy()?;
        json(&cluster, &format!("meta restore {}", backup.display()))
    });
    let restored = restoring.await.context("wait for the restore")??;
    let relinked = &restored["content"]["relinked_extents"];
    context
        .recorder
        .note(&format!("{relinked} extents were relinked"));
    context.recorder.healed(fault, &what);
    drop(rest);
    let cluster = context.cluster.clone();
    let sweeping = tokio::task::spawn_blocking(move || {
        cluster.operate("gc resume collect")?;
        cluster.operate("meta sweep --yes").map(drop)
    });
    sweeping.await.context("wait for the sweep")?
}

fn json(cluster: &TestCluster, words: &str) -> Result<Value> {
    let printed = cluster.operate(&format!("{words} --json"))?;
    serde_json::from_str(&printed).with_context(|| format!("{words}: {printed}"))
}

/// Encodes all files anew, and then moves some of the new blocks.
fn move_content(cluster: &TestCluster, scheme: &str, drained: &str) -> Result<()> {
    cluster.operate(&format!("policy set / extent 20M={scheme}"))?;
    cluster.operate("gc convert /")?;
    eventually(BOUND, || {
        let left = json(cluster, "gc convert")?;
        ensure!(left["conversions"][0].is_null(), "still converting: {left}");
        Ok(())
    })?;
    let disks = json(cluster, "disk list")?;
    let disks = disks.as_array().context("a list of disks")?.iter();
    let ours = disks.filter(|disk| disk["node"] == drained);
    let ours: Vec<&str> = ours.filter_map(|disk| disk["disk_id"].as_str()).collect();
    let drain = format!("disk drain --force --wait {}", ours.join(" "));
    cluster.operate(&drain).map(drop)
}

async fn garbage_is_erased(cluster: &TestCluster) -> Result<()> {
    let client = cluster.client().await?;
    for shard in ShardId::all() {
        let usage = client.shard_query(shard, GetUsage).await?;
        let is_erased = usage.garbage_blocks == 0;
        ensure!(is_erased, "shard {shard} has garbage: {usage:?}");
    }
    Ok(())
}
