//! The verbs `eggscli snapshot create` and `eggscli snapshot digest`.

use std::ffi::OsString;
use std::path::Path;
use std::sync::atomic::Ordering;

use eggs_admin::format::show_name;
use eggs_admin::reports::snapshot::SnapshotReport;
use eggs_client::snapshot::SnapshotProgress;
use eggs_client::{ClientError, PathContext as _};
use eggs_proto::shard::BeginSnapshot;
use eggs_proto::snapshot::SnapshotOrigin;
use eggs_proto::{InodeId, Name, Refusal};
use serde::Serialize;

use super::{resolve_frozen, resolve_tree, snapshot_name, snapshot_path};
use crate::context::{VerbContext, show_path};
use crate::failure::{ExitStatus, VerbFailure};
use crate::files::digest::{DigestReport, show_hashing};
use crate::files::paths::nonempty_path;
use crate::output::VerbResult;
use crate::progress::show_while;

/// Record a directory tree at one moment, without copying content. Then compute its digest, which
/// reads the content that no earlier snapshot has. An interrupted command leaves a whole snapshot
/// or none.
#[derive(Debug, clap::Args)]
pub(crate) struct CreateArgs {
    /// Do not compute the digest. `snapshot digest` does that later.
    #[arg(long)]
    no_digest: bool,
    /// The directory.
    #[arg(value_parser = nonempty_path())]
    dir: OsString,
    /// The name of the new snapshot.
    #[arg(value_parser = snapshot_name())]
    name: Name,
}

/// Print the digest of a snapshot, and compute it first if necessary. An interrupted command
/// resumes.
#[derive(Debug, clap::Args)]
pub(crate) struct DigestArgs {
    /// The directory with the snapshot. Without NAME: a directory in a snapshot, such as
    /// /data/.snapshots/monday/train.
    #[arg(value_parser = nonempty_path())]
    pub(crate) dir: OsString,
    /// The snapshot.
    name: Option<OsString>,
    /// DIR is a local directory or file, and no cluster is needed. A snapshot with the same names,
    /// modes and contents has the same digest.
    #[arg(long, conflicts_with = "name")]
    pub(crate) local: bool,
}

#[derive(Serialize)]
struct CreationReport {
    #[serde(flatten)]
    snapshot: SnapshotReport,
    hashed_files: u64,
    hashed_bytes: u64,
}

pub(super) async fn create_snapshot(context: &VerbContext, args: CreateArgs) -> VerbResult {
    let (action, dir) = ("make a snapshot of", &args.dir);
    let request = BeginSnapshot::new(
        resolve_tree(context, dir, action).await?,
        args.name.clone(),
        SnapshotOrigin::Request,
    );
    let progress = SnapshotProgress::default();
    let recording = context.client.create_snapshot(request, &progress);
    let info = match show_while(Box::pin(recording), || show_recording(&progress)).await {
        Err(ClientError::Refused(Refusal::Exists)) => {
            let (dir, name) = (show_path(dir), show_name(&args.name));
            let sentence = format!(
                "{dir} already has a snapshot named {name}; choose another name, or delete it \
                 with `eggscli snapshot delete`"
            );
            return Err(VerbFailure::new(ExitStatus::Failed, sentence));
        }
        created => created.with_path(action, dir)?,
    };
    let mut report = CreationReport {
        snapshot: SnapshotReport::from(&info),
        hashed_files: 0,
        hashed_bytes: 0,
    };
    let format = context.format;
    format.print_step(&format!("created snapshot {}", report.snapshot));
    if args.no_digest {
        return format.print_if_json(&report);
    }
    match compute_digest(context, info.id.root, &snapshot_path(dir, &args.name)).await {
        Ok(computed) => {
            format.print_step(&format!("digest: {computed}"));
            report.hashed_files = computed.hashed_files;
            report.hashed_bytes = computed.hashed_bytes;
            report.snapshot.digest = Some(computed.digest);
            format.print_if_json(&report)
        }
        Err(failure) => {
            failure.print();
            format.print_if_json(&report)?;
            let sentence = "the snapshot exists; `eggscli snapshot digest` completes its digest";
            Err(VerbFailure::new(ExitStatus::Partly, sentence))
        }
    }
}

pub(super) async fn print_digest(context: &VerbContext, args: DigestArgs) -> VerbResult {
    let found = resolve_frozen(context, &args.dir, args.name.as_deref(), "digest").await;
    let (root, path) = found?;
    let report = compute_digest(context, root, &path).await?;
    context.format.print(&report)
}

async fn compute_digest(
    context: &VerbContext,
    root: InodeId,
    path: &Path,
) -> Result<DigestReport, VerbFailure> {
    let (client, progress) = (&context.client, SnapshotProgress::default());
    // A restricted identity cannot compute a digest, but it can read the one in the catalog.
    if client.identity().is_some() {
        let parent = client
            .directory_info(root)
            .await
            .with_path("digest", path)?;
        if let Some(tree) = parent.parent.catalog_owner() {
            let catalog = client.snapshot_catalog(tree).await;
            let catalog = catalog.with_path("digest", path)?;
            let info = catalog.published().find(|info| info.id.root == root);
            if let Some(digest) = info.and_then(|info| info.digest) {
                return Ok(DigestReport::new(digest, &progress));
            }
        }
    }
    let hashing = Box::pin(client.digest_snapshot(root, &progress));
    let digest = show_while(hashing, || show_hashing(&progress)).await;
    let digest = digest.with_path("digest", path)?;
    Ok(DigestReport::new(digest, &progress))
}

fn show_recording(progress: &SnapshotProgress) -> String {
    if progress.is_waiting.load(Ordering::Relaxed) {
        return "waiting for another snapshot of this directory".into();
    }
    let counters = [&progress.files, &progress.directories];
    let [files, directories] = counters.map(|counter| counter.load(Ordering::Relaxed));
    format!("recorded {files} files and {directories} directories")
}
