//! The verb `eggscli ls`.

use std::ffi::OsString;
use std::io::IsTerminal as _;
use std::os::unix::ffi::OsStrExt as _;

use eggs_admin::format::{encode_path, show_printable};
use eggs_admin::reports::listing::{EntryReport, InodeReport};
use eggs_admin::reports::rows::TableReport;
use eggs_client::{FollowLast, PathContext as _};
use eggs_proto::Attributes;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::paths::file_name;
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{OutputFormat, VerbOutput, VerbResult};

/// Most symlinks that are read concurrently.
const SYMLINKS_IN_FLIGHT: usize = 32;

/// List a directory, or show a file.
#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    /// Also show type, mode, owner, size and modification time.
    #[arg(short, long)]
    long: bool,
    /// Print a directory as a tree, with the sizes of files.
    #[arg(long, conflicts_with = "long")]
    tree: bool,
    /// Descend at most LEVELS directories.
    #[arg(long, value_name = "LEVELS", default_value_t = 3, requires = "tree")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1000))]
    depth: u32,
    /// The directory or file.
    #[arg(default_value = "/")]
    path: OsString,
}

pub(super) async fn run(context: &VerbContext, args: ListArgs) -> VerbResult {
    if args.tree {
        return super::tree::run(context, &args.path, args.depth).await;
    }
    let args = ListArgs {
        long: args.long || context.format == OutputFormat::Json,
        ..args
    };
    let mut listed = list_path(context, &args).await?;
    listed.sort_by(|a, b| a.0.cmp(&b.0));
    if !args.long {
        let (mut output, is_terminal) = (VerbOutput::new(), std::io::stdout().is_terminal());
        for (name, _) in listed {
            // A program gets the exact bytes.
            let printable = is_terminal.then(|| show_printable(&name).into_bytes());
            output.write_line(printable.unwrap_or(name))?;
        }
        return output.finish().map(|()| ExitStatus::Fine);
    }
    let rows = stream::iter(listed).map(async |(name, attributes)| {
        let encoded_name = encode_path(&name);
        let name = String::from_utf8_lossy(&name).into_owned();
        let attributes = attributes.expect("a long listing has all attributes");
        let inode = InodeReport::fetch(&context.client, attributes).await;
        inode.map(|inode| EntryReport {
            name,
            encoded_name,
            inode,
        })
    });
    let rows = rows.buffered(SYMLINKS_IN_FLIGHT).try_collect().await;
    let report = TableReport(rows.with_path("list", args.path)?);
    context.format.print(&report)
}

async fn list_path(
    context: &VerbContext,
    ListArgs { long, path, .. }: &ListArgs,
) -> Result<Vec<(Vec<u8>, Option<Attributes>)>, VerbFailure> {
    if let Some(roots) = context.roots_at(path) {
        let mut listed = Vec::new();
        for name in roots {
            let found = context
                .resolve_path(name.as_ref(), FollowLast::No, "list")
                .await;
            listed.push((name.into_bytes(), Some(found?.attributes)));
        }
        return Ok(listed);
    }
    let found = context.resolve_path(path, FollowLast::No, "list").await?;
    let entries = if !found.inode.is_directory() {
        let name = file_name(&found).unwrap_or_default();
        return Ok(vec![(name.as_bytes().to_vec(), Some(found.attributes))]);
    } else if *long {
        context.client.stream_with_attributes(found.inode)
    } else {
        context.client.stream_entries(found.inode)
    };
    let listed = entries.map_ok(|entry| (entry.name.as_bytes().to_vec(), entry.dentry.attributes));
    Ok(listed.try_collect().await.with_path("list", path)?)
}
