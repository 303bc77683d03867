//! The verb `eggscli du`.

use std::ffi::OsString;

use eggs_admin::reports::quota::UsageReport;
use eggs_client::{FollowLast, PathContext as _};

use crate::context::VerbContext;
use crate::output::VerbResult;

/// Show the space that current files and old versions use below a path, and what only snapshots
/// hold. The totals lag behind changes by a few seconds.
#[derive(Debug, clap::Args)]
pub(crate) struct UsageArgs {
    /// The directory or file.
    #[arg(default_value = "/")]
    path: OsString,
    /// Add up the files that have been unused for this long, such as 90d. This reads the whole
    /// tree, and needs the policy `last-use`.
    #[arg(long, value_name = "DURATION", value_parser = super::unused::parse_period)]
    unused: Option<u64>,
}

pub(super) async fn run(context: &VerbContext, args: UsageArgs) -> VerbResult {
    if let Some(unused_ms) = args.unused {
        return super::unused::add_up(context, &args.path, unused_ms).await;
    }
    let (path, action) = (&args.path, "show the usage of");
    let found = context.resolve_path(path, FollowLast::Yes, action).await?;
    let report = UsageReport::fetch(&context.client, &found.attributes).await;
    context.format.print(&report.with_path(action, path)?)
}
