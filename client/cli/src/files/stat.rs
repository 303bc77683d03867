//! The verb `eggscli stat`.

use std::ffi::OsString;

use eggs_admin::reports::file::FileReport;
use eggs_client::{FollowLast, PathContext as _};

use crate::context::{VerbContext, show_path};
use crate::output::VerbResult;

/// Show the metadata of a path: inode, shard, times, extents, the disks of its blocks, and
/// policies.
#[derive(Debug, clap::Args)]
pub(crate) struct StatArgs {
    /// Show the target of a symlink instead of the symlink.
    #[arg(short = 'L', long)]
    dereference: bool,
    /// The file, directory or symlink.
    path: OsString,
}

pub(super) async fn run(context: &VerbContext, args: StatArgs) -> VerbResult {
    let follow = if args.dereference {
        FollowLast::Yes
    } else {
        FollowLast::No
    };
    let found = context.resolve_path(&args.path, follow, "show").await?;
    let report = FileReport::fetch(&context.client, &show_path(&args.path), &found).await;
    context.format.print(&report.with_path("show", args.path)?)
}
