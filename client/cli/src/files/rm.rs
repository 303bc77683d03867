//! The verb `eggscli rm`.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;

use eggs_client::{Client, FollowLast, PathCause, PathContext as _, RemovalCounts};

use super::copying::FailureLog;
use super::paths::named_entry;
use crate::context::{VerbContext, show_path};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::VerbResult;

/// Remove files and symlinks, or directories with -r. `undelete` can restore them for as long as
/// the retention policy keeps old versions.
#[derive(Debug, clap::Args)]
pub(crate) struct RemoveArgs {
    /// Remove directories with all their content.
    #[arg(short, long)]
    pub(super) recursive: bool,
    /// Ignore paths that do not exist.
    #[arg(short, long)]
    force: bool,
    /// The paths to remove.
    #[arg(required = true)]
    paths: Vec<OsString>,
}

pub(super) async fn run(context: &VerbContext, args: RemoveArgs) -> VerbResult {
    let (mut removed, mut failed, mut first) = (0, 0, None);
    let log = FailureLog::default();
    for path in &args.paths {
        match remove_path(&context.client, path, &args, &log).await {
            Ok(counts) => {
                removed += counts.removed;
                failed += counts.failed;
            }
            Err(failure) => {
                failed += 1;
                failure.print();
                first.get_or_insert(failure.exit_status());
            }
        }
    }
    match (failed, removed) {
        (0, _) => Ok(ExitStatus::Fine),
        (_, 0) => Ok(first.unwrap_or(ExitStatus::Failed)),
        _ => Err(VerbFailure::new(
            ExitStatus::Partly,
            format!("removed {removed}, failed to remove {failed}; repeat the command to retry"),
        )),
    }
}

async fn remove_path(
    client: &Client,
    path: &OsStr,
    args: &RemoveArgs,
    log: &FailureLog,
) -> Result<RemovalCounts, VerbFailure> {
    let found = match client.resolve(path.as_bytes(), FollowLast::No).await {
        Err(error) if error.is_not_found() && args.force => return Ok(RemovalCounts::default()),
        found => found.with_path("remove", path)?,
    };
    let top = named_entry(client, &found, path, "remove").await?;
    if !found.inode.is_directory() {
        let unlinked = client.unlink(top.dir, &top.name, None).await;
        unlinked.with_path("remove", path)?;
        return Ok(RemovalCounts {
            removed: 1,
            failed: 0,
        });
    }
    if !args.recursive {
        let sentence = format!(
            "{} is a directory; `eggscli rm -r` removes it",
            show_path(path)
        );
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    let removal = client.remove_tree(&top, found.inode, |path, error| {
        log.print(PathCause::from(error).at_path("remove", path));
        Ok(())
    });
    Ok(removal.await.with_path("remove", path)?)
}
