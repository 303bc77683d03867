//! Destroys files for good: all their blocks rot on the same page.
//!
//! The files are acknowledged, but no workload reads them. So only the survey at the end of the run
//! meets the loss. The run is sound if health then reports it.

use std::ffi::OsStr;

use anyhow::{Context, Result, ensure};
use eggs_proto::shard::Replace;
use eggs_proto::{AttributeChange, ExtentBody, InodeId, Name, NewAttributes};

use super::context::NemesisContext;
use crate::{Random, SeededContent, StoredBlock};

/// So large that each block has a file of its own, which is named after the block.
const FILE_BYTES: usize = 2_000_000;

/// Writes one file and destroys it.
pub(super) async fn run(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let seed = random.between(0, u32::MAX.into());
    let text = format!("ruined-{seed}");
    let attributes = NewAttributes::new(0o644, 0, 0);
    let content = SeededContent {
        seed,
        bytes: FILE_BYTES,
    };
    let mut writer = context.client.create(InodeId::ROOT, attributes, &text);
    writer.write(&content.make()).await?;
    let name = Name::new(text.clone())?;
    let linked = writer.publish_as(&name, Replace::Files, AttributeChange::default());
    linked.await.context("write the file to destroy")?;
    let file = context.client.lookup(InodeId::ROOT, &name).await?.inode;
    let extents = context.client.extents(file).await?;
    let Some(ExtentBody::Blocks { blocks, .. }) = extents.first().map(|extent| &extent.body) else {
        anyhow::bail!("/{text} has no blocks");
    };
    let what = format!("all blocks of /{text} rot");
    let fault = context.recorder.fault(&what);
    let names: Vec<String> = blocks.iter().map(|block| block.block.to_string()).collect();
    let is_ours = |found: &OsStr| names.iter().any(|name| found == name.as_str());
    let mut paths = context.cluster.block_files()?;
    paths.retain(|path| path.file_name().is_some_and(is_ours));
    ensure!(!paths.is_empty(), "the blocks of /{text} were not found");
    for block in paths.iter().flat_map(|path| StoredBlock::all_in(path)) {
        block.rot()?;
    }
    context.recorder.healed(fault, &what);
    Ok(())
}
