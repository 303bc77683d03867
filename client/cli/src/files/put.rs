//! `put`, and its older spelling `copy_into`.

use std::ffi::OsString;
use std::os::fd::AsFd as _;
use std::path::PathBuf;

use eggs_client::PathContext as _;
use eggs_proto::InodeKind;
use eggs_proto::units::parse_size;
use eggs_sync::{SyncTarget, Synchronizer, TreeNode};
use serde::Serialize;

use super::copying::{CopyJob, TreeCopyArgs};
use super::paths::{nonempty_path, resolve_target};
use crate::context::{VerbContext, masked_attributes};
use crate::failure::VerbFailure;
use crate::output::VerbResult;

/// Upload a local file. It appears atomically, and replaces a file of the same name.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct PutArgs {
    /// Upload the content of a directory, and create the target directory if needed. Files with the
    /// same size and modification time are skipped, so repeating the command resumes the upload.
    #[arg(short, long)]
    pub(super) recursive: bool,
    #[command(flatten)]
    pub(super) tree: TreeCopyArgs,
    /// Upload files of at least twice SIZE in hidden parts, so that repeating an interrupted
    /// command resumes within the file. 0 disables this [default: 1000M].
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    pub(super) part_size: Option<u64>,
    /// The local file, or `-` for standard input.
    pub(super) local: PathBuf,
    /// The target path. If it ends with `/`, or a file is copied to a directory, the copy keeps the
    /// name of the source.
    #[arg(value_parser = nonempty_path())]
    pub(super) path: OsString,
}

/// Older spelling of `put`, with the target path first.
#[derive(Debug, clap::Args)]
pub(crate) struct CopyIntoArgs {
    /// The target path.
    #[arg(value_parser = nonempty_path())]
    path: OsString,
    /// The local file, or `-` for standard input.
    local: PathBuf,
}

impl From<CopyIntoArgs> for PutArgs {
    fn from(CopyIntoArgs { path, local }: CopyIntoArgs) -> Self {
        Self {
            local,
            path,
            ..Self::default()
        }
    }
}

#[derive(Serialize)]
struct UploadReport {
    inode: Option<String>,
    size: u64,
    continued_bytes: u64,
}

pub(super) async fn run(context: &VerbContext, args: PutArgs) -> VerbResult {
    let local = &args.local;
    let mut job = CopyJob::new(context, local.as_os_str());
    job.part_bytes = args.part_size.unwrap_or(job.part_bytes);

    let client = &context.client;
    if local != "-" && local.is_dir() {
        if !args.recursive {
            return Err(VerbFailure::usage(format!(
                "{} is a directory; `put -r` copies it",
                local.display()
            )));
        }
        let (top, target) = (
            TreeNode::open_local(local).with_path("read", local)?,
            args.tree.choose_target(&args.path, local.file_name())?,
        );
        let copy = SyncTarget::open_cluster(client, &target).await?;
        return job
            .copy_tree(
                &args.tree,
                count_local_bytes(local.clone()),
                (top, local),
                (copy, &target),
            )
            .await;
    }
    let (input, name, size) = if local == "-" {
        let input = std::io::stdin().as_fd().try_clone_to_owned();
        (Some(input.with_path("read", "standard input")?), None, None)
    } else {
        (
            None,
            local.file_name(),
            Some(local.metadata().with_path("read", local)?.len()),
        )
    };
    args.tree.refuse_for_file()?;
    let target = resolve_target(client, &args.path, name, InodeKind::File).await?;
    let total = std::future::ready(size);
    let work = async |copier: Synchronizer<'_>| match input {
        Some(input) => {
            copier
                .upload_stream(
                    client,
                    (input.into(), local),
                    masked_attributes(0o666),
                    &target,
                )
                .await
        }
        None => copier.upload_file(client, local, &target).await,
    };
    let file = job.run_copy(total, work).await?;
    context.format.print_if_json(&UploadReport {
        inode: file.inode.map(|it| it.to_string()),
        size: file.size,
        continued_bytes: file.resumed_bytes,
    })
}

/// Adds up the sizes of all files. The copy itself reports what cannot be read.
async fn count_local_bytes(top: PathBuf) -> Option<u64> {
    let (mut left, mut bytes) = (vec![top], 0);
    while let Some(dir) = left.pop() {
        let Ok(mut entries) = tokio::fs::read_dir(dir).await else {
            continue;
        };
        while let Some(entry) = entries.next_entry().await.ok()? {
            match entry.metadata().await {
                Ok(found) if found.is_dir() => left.push(entry.path()),
                found => bytes += found.map_or(0, |found| found.len()),
            }
        }
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_into_takes_the_target_first() {
        let older: CopyIntoArgs = crate::tests::parse_args("/remote local").unwrap();
        let PutArgs { path, local, .. } = older.into();
        assert_eq!((path, local), ("/remote".into(), "local".into()));
    }
}
