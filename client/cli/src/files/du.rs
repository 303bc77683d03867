//! The verb `eggscli du`.

use std::ffi::OsString;

use eggs_admin::reports::quota::UsageReport;
use eggs_client::{FollowLast, PathContext as _};
use eggs_proto::tree::TreeTotals;

use crate::context::VerbContext;
use crate::output::VerbResult;

/// Show the space that current files and old versions use below a path. The totals lag behind
/// changes by a few seconds.
#[derive(Debug, clap::Args)]
pub(crate) struct UsageArgs {
    /// The directory or file.
    #[arg(default_value = "/")]
    path: OsString,
}

pub(super) async fn run(context: &VerbContext, args: UsageArgs) -> VerbResult {
    let (path, action) = (&args.path, "show the usage of");
    let found = context.resolve_path(path, FollowLast::Yes, action).await?;
    let mut totals = TreeTotals::default();
    if found.inode.is_directory() {
        let below = context.client.tree_totals(found.inode).await;
        totals = below.with_path(action, path)?;
    } else {
        totals.current.files = 1;
        totals.current.bytes = found.attributes.size.into();
        totals.current.physical_bytes = found.attributes.physical_bytes.into();
    }
    context.format.print(&UsageReport::from(totals))
}
