//! `retention purge`: marks old versions of a file, which the collector then erases.

use std::os::unix::ffi::OsStrExt as _;
use std::time::SystemTime;

use eggs_client::{Client, ClientError};
use eggs_proto::shard::{BeginCollect, Snapshot};
use eggs_proto::{InodeId, Refusal};
use serde_json::json;

use super::args::PurgeArguments;
use crate::context::{VerbContext, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::time::show_log_ms;
use crate::output::{OutputFormat, VerbOutput};

pub(super) async fn run(
    context: &VerbContext,
    arguments: &PurgeArguments,
) -> Result<ExitStatus, VerbFailure> {
    let failed = |error| VerbFailure::remote("purge", show(&arguments.path), &error);
    let chosen = choose_versions(&context.client, arguments).await;
    let (mut done, mut outcome) = (Vec::new(), Ok(ExitStatus::Fine));
    // The oldest versions come first, so a lock stops only those that it protects.
    for (dir, version) in chosen.map_err(failed)? {
        let Snapshot {
            key,
            inode,
            removed,
            ..
        } = version;
        let mark = BeginCollect { dir, key, inode };
        if arguments.apply
            && let Err(error) = context.client.shard_change(dir.shard(), mark).await
        {
            outcome = Err(failed(error));
            break;
        }
        done.push((inode, removed));
    }
    let (mut output, purged) = (VerbOutput::new(), arguments.apply);
    match context.format {
        OutputFormat::Json => {
            let all = done.iter().map(|(inode, removed)| {
                json!({"inode": inode.to_string(), "removed_ms": removed.0, "purged": purged})
            });
            output.json(&all.collect())?;
        }
        OutputFormat::Text => {
            let verb = if purged { "purged" } else { "--apply purges" };
            for (_, removed) in done {
                let removed = show_log_ms(removed);
                output.line(format!("{verb} the version that ended at {removed}"))?;
            }
        }
    }
    output.finish()?;
    outcome
}

/// The versions with their directories, the oldest first. There is at least one.
async fn choose_versions(
    client: &Client,
    arguments: &PurgeArguments,
) -> Result<Vec<(InodeId, Snapshot)>, ClientError> {
    let time = arguments.version.map(|when| when.time(SystemTime::now()));
    let mut chosen = Vec::new();
    for place in client.path_history(arguments.path.as_bytes()).await? {
        let versions = &place.versions;
        let wanted = match time {
            Some(time) => Vec::from_iter(versions.set_aside_at(time).or(versions.old_at(time))),
            None => versions.old.iter().collect(),
        };
        let owned = wanted
            .into_iter()
            .filter(|old| old.owned && !old.collecting);
        chosen.extend(owned.map(|old| (versions.entry.dir, old.clone())));
    }
    if chosen.is_empty() {
        return Err(Refusal::NoSnapshot.into());
    }
    chosen.retain(|(_, old)| !old.inode.is_directory());
    if chosen.is_empty() {
        return Err(Refusal::IsDirectory.into());
    }
    chosen.sort_by_key(|(_, old)| old.removed);
    Ok(chosen)
}
