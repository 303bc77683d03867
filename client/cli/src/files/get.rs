//! The verb `eggscli get`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use eggs_admin::format::time::{PointInTime, parse_when};
use eggs_client::PathContext as _;
use eggs_sync::{SyncTarget, Synchronizer, TreeNode};
use serde::Serialize;

use super::cat::print_content;
use super::copying::{CopyJob, TreeCopyArgs, count_bytes};
use super::paths::{file_name, nonempty_path, resolve_version};
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::VerbResult;

/// Download a file. It replaces a local file atomically; a device or a pipe is written to.
#[derive(Debug, clap::Args)]
pub(crate) struct GetArgs {
    /// Download the content of a directory, and create the local directory if needed. Files with
    /// the same size and modification time are skipped, so repeating the command resumes the
    /// download.
    #[arg(short, long, conflicts_with = "version")]
    pub(super) recursive: bool,
    #[command(flatten)]
    pub(super) tree: TreeCopyArgs,
    /// Read the version that existed at TIME. `cat --help` shows the formats.
    #[arg(long, value_name = "TIME", value_parser = parse_when)]
    pub(super) version: Option<PointInTime>,
    /// The path in the cluster.
    #[arg(value_parser = nonempty_path())]
    pub(super) path: OsString,
    /// The local path, or `-` for standard output. If it ends with `/`, or a file is copied to a
    /// directory, the copy keeps the name of the source.
    pub(super) local: PathBuf,
}

#[derive(Serialize)]
struct DownloadReport {
    local: String,
    size: u64,
}

pub(super) async fn run(context: &VerbContext, args: GetArgs) -> VerbResult {
    let found = resolve_version(context, &args.path, args.version).await?;
    let (source, path, mut local) = (found.attributes, Path::new(&args.path), args.local);
    let client = &context.client;
    let job = CopyJob::new(context, &args.path);

    let total = count_bytes(context.client.clone(), source);
    if found.inode.is_directory() {
        if !args.recursive {
            let sentence = format!(
                "{} is a directory; `eggscli get -r` copies it",
                path.display()
            );
            return Err(VerbFailure::new(ExitStatus::Failed, sentence));
        }
        let local = args
            .tree
            .choose_target(local.as_os_str(), file_name(&found))?;
        let top = TreeNode::open_cluster(client, source.inode)
            .await
            .with_path("read", path)?;
        return job
            .copy_tree(
                &args.tree,
                total,
                (top, path),
                (SyncTarget::open_local(&local)?, &local),
            )
            .await;
    }
    args.tree.refuse_for_file()?;
    if local == *"-" {
        print_content(&context.client, found.inode, &args.path).await?;
        return Ok(ExitStatus::Fine);
    }
    if local.is_dir() {
        local.extend(file_name(&found));
    }
    let work =
        async |copier: Synchronizer<'_>| copier.download_file(client, source, path, &local).await;
    let report = DownloadReport {
        size: job.run_copy(total, work).await?.size,
        local: local.display().to_string(),
    };
    context.format.print_if_json(&report)
}
