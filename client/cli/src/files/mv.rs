//! The verb `eggscli mv`.

use std::ffi::OsString;

use eggs_client::{EntryPath, FollowLast, PathContext as _, RenameEntry};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::Replace;

use super::paths::{file_name, named_entry, nonempty_path, resolve_name, resolve_target};
use crate::context::{VerbContext, show_path};
use crate::failure::ExitStatus;
use crate::output::VerbResult;

/// Rename or move a file or directory atomically. An existing target file is replaced.
#[derive(Debug, clap::Args)]
pub(crate) struct MoveArgs {
    /// Fail if the target exists.
    #[arg(short, long, conflicts_with = "exchange")]
    no_clobber: bool,
    /// Swap source and target atomically.
    #[arg(long)]
    exchange: bool,
    /// The current path.
    #[arg(value_parser = nonempty_path())]
    source: OsString,
    /// The new path, or a directory to move the source into.
    #[arg(value_parser = nonempty_path())]
    target: OsString,
}

pub(super) async fn run(context: &VerbContext, args: MoveArgs) -> VerbResult {
    let (client, from, to) = (&context.client, &args.source, &args.target);
    let paths = format!("{} to {}", show_path(from), show_path(to));
    let found = context.resolve_path(from, FollowLast::No, "move").await?;
    let EntryPath { dir, name, .. } = named_entry(client, &found, from, "move").await?;
    let source = EntryName { dir, name };
    let target = if args.exchange {
        resolve_name(client, to).await.with_path("move", &paths)?
    } else {
        let target = resolve_target(client, to, file_name(&found), found.inode.kind());
        let EntryPath { dir, name, .. } = target.await?;
        EntryName { dir, name }
    };
    let replace = match (args.exchange, args.no_clobber) {
        (true, _) => Replace::Exchange,
        (false, true) => Replace::Never,
        (false, false) => Replace::Files,
    };
    let renamed = client.rename(RenameEntry { source, target }, replace).await;
    renamed.with_path("move", paths)?;
    Ok(ExitStatus::Fine)
}
