//! The verb `eggscli versions`.

use std::ffi::OsString;

use eggs_admin::reports::history::NamedVersion;
use eggs_admin::reports::rows::TableReport;
use eggs_client::PathContext as _;
use futures::TryStreamExt as _;

use crate::context::VerbContext;
use crate::output::VerbResult;

/// List the old versions in a directory: its removed and replaced entries.
#[derive(Debug, clap::Args)]
pub(crate) struct VersionsArgs {
    /// The directory.
    #[arg(default_value = "/")]
    path: OsString,
}

pub(super) async fn run(context: &VerbContext, args: VersionsArgs) -> VerbResult {
    let action = "list the old versions in";
    let dir = context.resolve_directory(&args.path, action).await?.inode;
    let all = context.client.stream_old_versions(dir).try_collect().await;
    let mut all: Vec<_> = all.with_path(action, args.path)?;
    all.sort_by(|a, b| (&a.key.name, a.removed).cmp(&(&b.key.name, b.removed)));
    let rows = all.into_iter().map(NamedVersion::from).collect();
    context.format.print(&TableReport(rows))
}
