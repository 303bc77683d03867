//! `retention purge`: marks old versions of a file, which the garbage collector then erases.

use std::ffi::OsString;
use std::fmt;
use std::os::unix::ffi::OsStrExt as _;
use std::time::SystemTime;

use eggs_admin::format::show_printable;
use eggs_admin::format::time::{PointInTime, parse_when, show_log_ms};
use eggs_admin::reports::copies::find_in_snapshots;
use eggs_client::{Client, ClientError, PathContext as _};
use eggs_proto::shard::{BeginCollect, OldVersion};
use eggs_proto::{InodeId, Refusal, Time};
use serde::Serialize;

use crate::context::VerbContext;
use crate::output::{ListingPrinter, VerbOutput, VerbResult};

/// Permanently erase old versions of a file, unless a retention lock protects them.
#[derive(Debug, clap::Args)]
pub(crate) struct PurgeArgs {
    /// The current or former path of the file.
    path: OsString,
    /// Erase only the version that existed at TIME. `cat --help` shows the formats.
    #[arg(long, value_name = "TIME", value_parser = parse_when)]
    version: Option<PointInTime>,
    /// Erase the versions. Without this option, the command only lists them.
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct PurgedVersion {
    inode: String,
    removed_ms: Time,
    purged: bool,
    /// The paths under which snapshots keep its content.
    in_snapshots: Vec<String>,
}

impl fmt::Display for PurgedVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.purged {
            "purged"
        } else {
            "--yes purges"
        };
        let removed = show_log_ms(self.removed_ms);
        write!(f, "{verb} the version that ended at {removed}")?;
        self.in_snapshots
            .iter()
            .try_for_each(|path| write!(f, "\n  a snapshot still has it: {}", show_printable(path)))
    }
}

pub(super) async fn run(context: &VerbContext, args: PurgeArgs) -> VerbResult {
    let chosen = choose_versions(&context.client, &args).await;
    let (mut done, mut outcome) = (Vec::new(), Ok(()));
    // The oldest versions come first, so a lock stops only those that it protects.
    for (dir, version) in chosen.with_path("purge", &args.path)? {
        let (key, inode) = (version.key, version.inode);
        let in_snapshots = match Box::pin(find_in_snapshots(&context.client, inode)).await {
            Ok(paths) => paths,
            Err(error) => {
                outcome = Err(error);
                break;
            }
        };
        let mark = BeginCollect { dir, key, inode };
        if args.yes
            && let Err(error) = context.client.shard_change(dir.shard(), mark).await
        {
            outcome = Err(error);
            break;
        }
        done.push(PurgedVersion {
            inode: inode.to_string(),
            removed_ms: version.removed,
            purged: args.yes,
            in_snapshots,
        });
    }
    // Printing comes last, because a closed pipe ends the program with success.
    let mut listing = ListingPrinter::new(context.format, VerbOutput::new());
    let printed = done.iter().try_for_each(|one| listing.print_item(one));
    let printed = printed.and_then(|()| listing.finish());
    outcome.with_path("purge", args.path)?;
    printed
}

/// The versions with their directories, the oldest first. There is at least one.
async fn choose_versions(
    client: &Client,
    args: &PurgeArgs,
) -> Result<Vec<(InodeId, OldVersion)>, ClientError> {
    let time = args.version.map(|when| when.to_time(SystemTime::now()));
    let mut chosen = Vec::new();
    for place in client.path_history(args.path.as_bytes()).await? {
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
        return Err(Refusal::NoVersion.into());
    }
    chosen.retain(|(_, old)| !old.inode.is_directory());
    if chosen.is_empty() {
        return Err(Refusal::IsDirectory.into());
    }
    chosen.sort_by_key(|(_, old)| old.removed);
    Ok(chosen)
}
