//! `stat`: shows all data about a path.

use std::ffi::OsStr;

use eggs_client::{FollowLast, Resolved};
use eggs_proto::shard::DirectoryInfo;
use eggs_proto::{
    BlockState, ClusterMap, Extent, ExtentBlock, ExtentBody, InodeKind, MODE_MASK, SpecialKind,
};
use serde_json::{Value, json};

use super::ls::add_attributes;
use super::policy::{self, EffectivePolicy};
use crate::context::{VerbContext, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::mode::{show_kind, show_mode};
use crate::format::size::show_size;
use crate::format::table::{ColumnAlign, lines};
use crate::format::time::show_precise;
use crate::output::{OutputFormat, VerbOutput};

/// Data that only some kinds of inodes have.
#[derive(Default)]
struct InodeDetails {
    extents: Vec<Extent>,
    directory: Option<DirectoryInfo>,
    target: Option<Vec<u8>>,
    policies: Vec<EffectivePolicy>,
}

pub(crate) async fn run(
    context: &VerbContext,
    path: &OsStr,
    dereference: bool,
) -> Result<ExitStatus, VerbFailure> {
    let follow = if dereference {
        FollowLast::Yes
    } else {
        FollowLast::No
    };
    let found = context.resolve(path, follow, "show").await?;
    let details = details(context, &found).await;
    let details = details.map_err(|error| VerbFailure::remote("show", show(path), &error))?;
    let map = context.client.map();
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => output.json(&as_json(path, &found, &details, &map))?,
        OutputFormat::Text => output.lines(&as_lines(path, &found, &details, &map))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

async fn details(
    context: &VerbContext,
    found: &Resolved,
) -> Result<InodeDetails, eggs_client::ClientError> {
    let (client, inode) = (&context.client, found.inode);
    let mut details = InodeDetails::default();
    match inode.kind() {
        InodeKind::File => {
            details.extents = client.extents(inode).await?;
            details.policies = policy::effective(context, found.parent).await?;
        }
        InodeKind::Directory => {
            details.directory = Some(client.directory(inode).await?);
            details.policies = policy::effective(context, inode).await?;
        }
        InodeKind::Symlink if SpecialKind::of_mode(found.attributes.mode).is_some() => {}
        InodeKind::Symlink => details.target = Some(client.read_link(inode).await?),
    }
    Ok(details)
}

fn as_lines(
    path: &OsStr,
    found: &Resolved,
    details: &InodeDetails,
    map: &ClusterMap,
) -> Vec<String> {
    let (inode, a) = (found.inode, &found.attributes);
    let mut facts = vec![
        ("path", show(path)),
        ("kind", show_kind(inode.kind(), a.mode).to_owned()),
        ("inode", inode.to_string()),
        ("shard", inode.shard().to_string()),
        (
            "size",
            format!(
                "{} ({}), {} on disks",
                a.size,
                show_size(a.size),
                show_size(a.physical_bytes)
            ),
        ),
        (
            "mode",
            format!(
                "{:04o} ({})",
                a.mode & MODE_MASK,
                show_mode(inode.kind(), a.mode)
            ),
        ),
        ("links", a.links.to_string()),
        ("owner", format!("{}:{}", a.uid, a.gid)),
        ("mtime", show_precise(a.mtime)),
        ("ctime", show_precise(a.ctime)),
        ("atime", show_precise(a.atime)),
        ("created", show_precise(a.created)),
    ];
    if inode.kind() == InodeKind::File {
        facts.push(("version", a.version.to_string()));
    }
    if let Some(target) = &details.target {
        facts.push(("target", String::from_utf8_lossy(target).into_owned()));
    }
    if let Some(info) = &details.directory {
        facts.push(("parent", info.parent.to_string()));
        facts.push(("snapshots", info.snapshots.to_string()));
    }
    let rows: Vec<Vec<String>> = facts
        .into_iter()
        .map(|(name, value)| vec![name.to_owned(), value])
        .collect();
    let mut all = lines(&[ColumnAlign::Left, ColumnAlign::Left], &rows);
    for extent in &details.extents {
        all.push(format!(
            "extent {}..{}  {}",
            extent.offset,
            extent.end(),
            body(&extent.body, map)
        ));
        if let ExtentBody::Blocks { blocks, .. } = &extent.body {
            let rows: Vec<Vec<String>> = blocks
                .iter()
                .enumerate()
                .map(|(at, block)| block_row(at, block, map))
                .collect();
            let aligned = lines(
                &[
                    ColumnAlign::Right,
                    ColumnAlign::Left,
                    ColumnAlign::Left,
                    ColumnAlign::Left,
                    ColumnAlign::Left,
                    ColumnAlign::Left,
                ],
                &rows,
            );
            all.extend(aligned.into_iter().map(|line| format!("  {line}")));
        }
    }
    if !details.policies.is_empty() {
        all.push("policies".to_owned());
        all.extend(
            policy::as_lines(&details.policies)
                .into_iter()
                .map(|line| format!("  {line}")),
        );
    }
    all
}

fn body(body: &ExtentBody, map: &ClusterMap) -> String {
    match body {
        ExtentBody::Inline(bytes) => format!("inline, {} bytes in the metadata", bytes.len()),
        ExtentBody::Hole => "hole".to_owned(),
        ExtentBody::Blocks {
            class,
            layout,
            blocks,
        } => {
            let mut disks = blocks
                .iter()
                .filter_map(|block| map.service(block.whereabouts()));
            let on = if disks.all(|disk| disk.class == *class) {
                "on"
            } else {
                "moving to"
            };
            format!(
                "{} {on} {class}, {} stripes of cells of {}",
                layout.scheme,
                layout.stripes,
                show_size(layout.cell_bytes.into())
            )
        }
    }
}

fn block_row(at: usize, block: &ExtentBlock, map: &ClusterMap) -> Vec<String> {
    let state = show_state(block.state);
    if block.state == BlockState::Missing {
        return vec![at.to_string(), block.block.to_string(), state.to_owned()];
    }
    let (node, domain, service_state) = place(block, map);
    vec![
        at.to_string(),
        block.block.to_string(),
        state.to_owned(),
        format!("service {}", block.service),
        format!("{node} {domain}"),
        service_state.to_owned(),
    ]
}

fn place(block: &ExtentBlock, map: &ClusterMap) -> (String, String, &'static str) {
    match map.service(block.service) {
        Some(info) => (
            info.node.to_string(),
            info.domain.to_string(),
            crate::format::disk::show_state(info.state),
        ),
        None => ("?".to_owned(), "?".to_owned(), "unknown"),
    }
}

const fn show_state(state: BlockState) -> &'static str {
    match state {
        BlockState::Pending => "pending",
        BlockState::Stored => "stored",
        BlockState::Missing => "missing",
        BlockState::Damaged => "damaged",
    }
}

fn as_json(path: &OsStr, found: &Resolved, details: &InodeDetails, map: &ClusterMap) -> Value {
    let inode = found.inode;
    let mut value = json!({
        "path": show(path),
        "kind": show_kind(inode.kind(), found.attributes.mode),
        "inode": inode.to_string(),
        "shard": inode.shard().0,
        "parent": found.parent.to_string(),
    });
    add_attributes(&mut value, &found.attributes);
    if let Some(target) = &details.target {
        value["target"] = String::from_utf8_lossy(target).into();
    }
    if let Some(info) = &details.directory {
        value["snapshots"] = info.snapshots.into();
    }
    if inode.kind() == InodeKind::File {
        value["extents"] = details
            .extents
            .iter()
            .map(|extent| extent_json(extent, map))
            .collect();
    }
    if !details.policies.is_empty() {
        value["policies"] = policy::as_json(&details.policies);
    }
    value
}

fn extent_json(extent: &Extent, map: &ClusterMap) -> Value {
    let mut value = json!({ "offset": extent.offset, "size": extent.size });
    match &extent.body {
        ExtentBody::Inline(_) => value["kept"] = "inline".into(),
        ExtentBody::Hole => value["kept"] = "hole".into(),
        ExtentBody::Blocks {
            class,
            layout,
            blocks,
        } => {
            value["kept"] = "blocks".into();
            value["class"] = class.to_string().into();
            value["scheme"] = layout.scheme.to_string().into();
            value["stripes"] = layout.stripes.into();
            value["cell_bytes"] = layout.cell_bytes.into();
            value["block_bytes"] = layout.block_bytes().into();
            value["blocks"] = blocks.iter().map(|block| block_json(block, map)).collect();
        }
    }
    value
}

fn block_json(block: &ExtentBlock, map: &ClusterMap) -> Value {
    let (node, domain, service_state) = place(block, map);
    json!({
        "block": block.block.to_string(),
        "state": show_state(block.state),
        "service": block.service.to_string(),
        "node": node,
        "failure_domain": domain,
        "service_state": service_state,
    })
}
