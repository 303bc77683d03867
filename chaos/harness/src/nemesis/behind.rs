//! Keeps a metadata process away until the log of a shard is purged. It must catch up while the
//! shard stays busy.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_client::Client;
use eggs_proto::{InodeId, XATTR_VALUE_BYTES_MAX, Xattr, XattrMode, XattrName};
use tokio::time::Instant;

use super::context::NemesisContext;
use crate::{Random, meta};

const BOUND: Duration = Duration::from_secs(180);
/// More entries and more bytes than a log keeps.
const CHANGES: usize = 1200;
/// Replicas purge their logs within this time.
const PURGE: Duration = Duration::from_secs(3);

/// Adds a large entry to the log of the root directory's shard.
async fn change_root(client: &Client) -> Result<()> {
    let xattr = Xattr {
        name: XattrName::new("user.ballast")?,
        value: vec![7; XATTR_VALUE_BYTES_MAX],
    };
    let client = client.with_timeout(BOUND);
    let changed = client.set_xattr(InodeId::ROOT, xattr, XattrMode::Set).await;
    changed.context("change the root directory")
}

/// Changes the root directory until the replicas of its shard have purged their earlier entries.
pub async fn outrun_log(client: &Client) -> Result<()> {
    for _ in 0..CHANGES {
        change_root(client).await?;
    }
    tokio::time::sleep(PURGE).await;
    Ok(())
}

pub(super) async fn run(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let Some(name) = random.pick(&context.processes(&["shard"])?).cloned() else {
        return Ok(());
    };
    let what = format!("{name} misses more than the log keeps");
    let fault = context.recorder.fault(&what);
    context.order("kill", &name).await?;
    outrun_log(&context.client).await?;
    context.order("start", &name).await?;
    let begin = Instant::now();
    let writing = async {
        loop {
            if let Err(error) = change_root(&context.client).await {
                return error;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let catching_up = async {
        while !is_whole(context).await? {
            ensure!(begin.elapsed() < BOUND, "{name} does not catch up");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    };
    tokio::select! {
        error = writing => return Err(error),
        caught_up = catching_up => caught_up?,
    }
    context.recorder.healed(fault, &what);
    Ok(())
}

async fn is_whole(context: &NemesisContext) -> Result<bool> {
    let cluster = context.cluster.clone();
    let asked = tokio::task::spawn_blocking(move || meta(&cluster, &["status", "shard-000"]));
    Ok(asked.await.context("wait for eggscli")??.status.success())
}
