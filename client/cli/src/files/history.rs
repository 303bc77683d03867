//! The verb `eggscli history`.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;

use eggs_admin::reports::history::{NamedVersion, fetch_history};
use eggs_admin::reports::rows::TableReport;
use eggs_client::PathContext as _;
use futures::TryStreamExt as _;

use crate::context::{VerbContext, show_path};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::VerbResult;

/// List all versions of a path, even if the path was removed.
#[derive(Debug, clap::Args)]
pub(crate) struct HistoryArgs {
    /// List the removed and replaced entries of the directory PATH instead.
    #[arg(long)]
    entries: bool,
    /// The current or former path.
    path: OsString,
}

pub(super) async fn run(context: &VerbContext, args: HistoryArgs) -> VerbResult {
    if args.entries {
        return list_old_entries(context, args).await;
    }
    let (path, action) = (&args.path, "show the history of");
    let places = context.client.path_history(path.as_bytes()).await;
    let places = places.with_path(action, path)?.into_iter();
    let places: Vec<_> = places.map(|place| place.versions).collect();
    let report = fetch_history(&context.client, &places, usize::MAX).await;
    let report = report.with_path(action, path)?;
    if report.0.is_empty() {
        let sentence = format!("{} does not exist and has no old versions", show_path(path));
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    context.format.print(&report)
}

async fn list_old_entries(context: &VerbContext, args: HistoryArgs) -> VerbResult {
    let action = "list the old versions in";
    let dir = context.resolve_directory(&args.path, action).await?.inode;
    let all = context.client.stream_old_versions(dir).try_collect().await;
    let mut all: Vec<_> = all.with_path(action, args.path)?;
    all.sort_by(|a, b| (&a.key.name, a.removed).cmp(&(&b.key.name, b.removed)));
    let rows = all.into_iter().map(NamedVersion::from).collect();
    context.format.print(&TableReport(rows))
}
