//! The verb `eggscli cp`.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use eggs_client::{Client, ClientError, FollowLast, PathContext as _, own_attributes};
use eggs_proto::InodeKind;
use eggs_sync::{SyncTarget, Synchronizer, TreeNode};

use super::copying::{CopyJob, TreeCopyArgs, count_bytes};
use super::paths::{file_name, nonempty_path, resolve_name, resolve_target};
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::VerbResult;

/// Copy within the cluster, and replace files of the same name. Where possible, the copy of a large
/// file shares its blocks and needs no additional space.
#[derive(Debug, clap::Args)]
pub(crate) struct CopyArgs {
    /// Copy the content of a directory, and create the target directory if needed. Files with the
    /// same size and modification time are skipped.
    #[arg(short, long)]
    recursive: bool,
    /// Make TARGET a hard link to the file instead of a copy. TARGET must not exist.
    #[arg(short, long, conflicts_with_all = ["recursive", "symbolic_link"])]
    link: bool,
    /// Make TARGET a symlink with the text SOURCE. TARGET must not exist.
    #[arg(short, long, conflicts_with = "recursive")]
    symbolic_link: bool,
    #[command(flatten)]
    pub(super) tree: TreeCopyArgs,
    /// The file or directory to copy.
    #[arg(value_parser = nonempty_path())]
    source: OsString,
    /// The target path. If it ends with `/`, or a file is copied to a directory, the copy keeps the
    /// name of the source.
    #[arg(value_parser = nonempty_path())]
    target: OsString,
}

pub(super) async fn run(context: &VerbContext, args: CopyArgs) -> VerbResult {
    if args.link || args.symbolic_link {
        args.tree.refuse_for_file()?;
        let created = create_link(&context.client, &args).await;
        created.with_path("create the link", args.target)?;
        return Ok(ExitStatus::Fine);
    }
    let found = context
        .resolve_path(&args.source, FollowLast::Yes, "read")
        .await?;
    let (source, path, name) = (found.attributes, Path::new(&args.source), file_name(&found));
    let client = &context.client;
    let job = CopyJob::new(context, &args.source);
    let total = count_bytes(context.client.clone(), source);
    if found.inode.is_directory() {
        if !args.recursive {
            let sentence = format!("{} is a directory; `cp -r` copies it", path.display());
            return Err(VerbFailure::usage(sentence));
        }
        let target = args.tree.choose_target(&args.target, name)?;
        let top = TreeNode::open_cluster(client, source.inode)
            .await
            .with_path("read", path)?;
        let copy = SyncTarget::open_cluster(client, &target).await?;
        return job
            .copy_tree(&args.tree, total, (top, path), (copy, &target))
            .await;
    }
    args.tree.refuse_for_file()?;
    let target = resolve_target(&context.client, &args.target, name, InodeKind::File).await?;
    let work =
        async |copier: Synchronizer<'_>| copier.copy_file(client, source, path, &target).await;
    job.run_copy(total, work).await?;
    Ok(ExitStatus::Fine)
}

async fn create_link(client: &Client, args: &CopyArgs) -> Result<(), ClientError> {
    let new = resolve_name(client, &args.target).await?;
    if args.symbolic_link {
        let (text, attributes) = (args.source.as_bytes(), own_attributes(0o777));
        client.symlink(new.dir, &new.name, text, attributes).await?;
        return Ok(());
    }
    let source = resolve_name(client, &args.source).await?;
    let file = client.lookup(source.dir, &source.name).await?.inode;
    client.hard_link(source, new, file).await
}
