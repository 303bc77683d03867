//! The verb `eggscli get`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use eggs_admin::format::time::{PointInTime, parse_when};
use eggs_client::FileCopier;
use serde::Serialize;

use super::cat::print_content;
use super::copying::{CopyJob, count_bytes};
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
    /// With -r: remove local entries that the directory in the cluster lacks.
    #[arg(long, requires = "recursive")]
    pub(super) delete: bool,
    /// Read the version that existed at TIME. `cat --help` shows the formats.
    #[arg(long, value_name = "TIME", value_parser = parse_when)]
    pub(super) version: Option<PointInTime>,
    /// The path in the cluster.
    #[arg(value_parser = nonempty_path())]
    pub(super) path: OsString,
    /// The local file or directory, or `-` for standard output.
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
    let mut job = CopyJob::new(context, &args.path);
    job.delete = args.delete;
    let total = count_bytes(context.client.clone(), source);
    if found.inode.is_directory() {
        if !args.recursive {
            let sentence = format!(
                "{} is a directory; `eggscli get -r` copies it",
                path.display()
            );
            return Err(VerbFailure::new(ExitStatus::Failed, sentence));
        }
        let work = async |copier: &FileCopier| copier.download_tree(source, path, &local).await;
        return job.print_summary(job.run_copy(total, work).await?);
    }
    if local == *"-" {
        print_content(&context.client, found.inode, &args.path).await?;
        return Ok(ExitStatus::Fine);
    }
    if local.is_dir() {
        local.extend(file_name(&found));
    }
    let work = async |copier: &FileCopier| copier.download_file(source, path, &local).await;
    let report = DownloadReport {
        size: job.run_copy(total, work).await?,
        local: local.display().to_string(),
    };
    context.format.print_if_json(&report)
}
