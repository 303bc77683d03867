//! `meta sweep`: frees the blocks that no file names. A restore leaves such blocks.
//!
//! The shards take them into their garbage, and the collector erases them as any other.

use eggs_client::Client;
use eggs_proto::shard::DiscardUnnamed;
use eggs_proto::{LIST_ENTRIES_MAX, ShardId};
use eggs_shard::relink::RelinkPlan;
use serde_json::json;

use super::search::BlockSearch;
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::size::show_size;
use crate::meta::changes::ChangeIntent;
use crate::output::{OutputFormat, VerbOutput};

/// Runs the command.
pub(in crate::meta) async fn sweep(
    context: &VerbContext,
    intent: ChangeIntent,
) -> Result<ExitStatus, VerbFailure> {
    let applies = intent == ChangeIntent::Do;
    let mut search = BlockSearch::new(&context.client).await?;
    let (mut blocks, mut bytes, mut spared) = (0, 0, 0);
    while let Some(plans) = search.next().await? {
        for (shard, plan) in plans {
            blocks += plan.unnamed.len();
            bytes += plan.unnamed.iter().map(|facts| facts.size).sum::<u64>();
            spared += plan.spared;
            if applies {
                discard(&context.client, shard, &plan).await?;
            }
        }
    }
    let absent: Vec<String> = search.absent.iter().map(ToString::to_string).collect();
    let mut lines = vec![format!(
        "blocks that no file names: {blocks}, {}",
        show_size(bytes)
    )];
    if spared > 0 {
        lines.push(format!(
            "{spared} further blocks stay: files may lack them (`eggscli meta relink`), or they \
             belong to other metadata (`eggscli meta restore`)"
        ));
    }
    if !absent.is_empty() {
        lines.push(format!("disks not searched: {}", absent.join(" ")));
    }
    if blocks > 0 {
        lines.push(String::from(if applies {
            "the collector erases them, unless `eggscli gc status` shows that it is paused"
        } else {
            "nothing was changed; --apply frees them, and newer backups then lose their content"
        }));
    }
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Text => output.lines(&lines)?,
        OutputFormat::Json => output.json(&json!({
            "blocks": blocks,
            "bytes": bytes,
            "spared_blocks": spared,
            "disks_not_searched": absent,
            "applied": applies,
        }))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

async fn discard(client: &Client, shard: ShardId, plan: &RelinkPlan) -> Result<(), VerbFailure> {
    for blocks in plan.unnamed.chunks(LIST_ENTRIES_MAX as usize) {
        let change = DiscardUnnamed {
            relinks: plan.relinks,
            blocks: blocks.to_vec(),
        };
        let what = format!("the blocks of shard {shard}");
        let discarded = client.shard_change(shard, change).await;
        discarded.map_err(|error| VerbFailure::remote("free", what, &error))?;
    }
    Ok(())
}
