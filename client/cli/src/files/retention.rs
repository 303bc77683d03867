//! The verb `eggscli retention lock|unlock|list`.

use std::ffi::OsString;

use eggs_admin::format::table::TextTable;
use eggs_admin::format::time::{show_log_ms, show_span};
use eggs_admin::reports::rows::{ReportRow, TableReport};
use eggs_admin::{fetch_settings, find_directory_paths};
use eggs_client::{Client, PathContext as _};
use eggs_proto::settings::SettingChange;
use eggs_proto::units::parse_span;
use eggs_proto::{InodeId, Time};
use serde::Serialize;

use super::purge;
use crate::context::{VerbContext, show_path};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::VerbResult;

/// Lock the retention of old versions, or purge old versions. Needs the cluster secret.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum RetentionVerb {
    /// Keep all old versions below a directory for a period that no operator can shorten. Files
    /// there can no longer be changed in place.
    Lock {
        /// The directory.
        path: OsString,
        /// How long to keep a version after its removal or replacement, such as 12h or 30d. The
        /// maximum is 100 years.
        #[arg(long, value_name = "DURATION", value_parser = parse_span)]
        keep: u64,
        /// Set the lock. Without this option, the command only describes it.
        #[arg(long)]
        yes: bool,
    },
    /// Start the notice period of a lock. Repeat the command one retention period later to remove
    /// the lock.
    Unlock {
        /// The directory, as `retention list` shows it.
        path: OsString,
    },
    /// List all retention locks.
    List,
    Purge(purge::PurgeArgs),
}

#[derive(Serialize)]
struct LockedTree {
    #[serde(skip)]
    dir: InodeId,
    path: String,
    inode: String,
    keep_ms: u64,
    /// The earliest date at which the lock can be removed, once its notice period has begun.
    removable_ms: Option<Time>,
}

pub(super) async fn run(context: &VerbContext, verb: RetentionVerb) -> VerbResult {
    let client = &context.client;
    match verb {
        RetentionVerb::Purge(args) => return purge::run(context, args).await,
        RetentionVerb::List => {}
        RetentionVerb::Lock { path, keep, yes } => {
            let dir = context.resolve_directory(&path, "lock").await?.inode;
            if !yes {
                let (path, keep) = (show_path(&path), show_span(keep));
                return context.format.print(&format!("{path} is unchanged; --yes locks its old versions for {keep}, and removing that lock takes {keep}, too"));
            }
            let lock = SettingChange::LockRetention { dir, keep_ms: keep };
            client.change_setting(lock).await.with_path("lock", path)?;
        }
        RetentionVerb::Unlock { path } => {
            let (all, path) = (list_locks(client).await?, show_path(&path));
            let is_named =
                |tree: &&LockedTree| tree.path.trim_matches('/') == path.trim_matches('/');
            let Some(tree) = all.iter().find(is_named) else {
                let sentence = format!("{path} has no lock; see `eggscli retention list`");
                return Err(VerbFailure::new(ExitStatus::Failed, sentence));
            };
            let unlocked = client.change_setting(SettingChange::UnlockRetention(tree.dir));
            unlocked.await.with_path("unlock", path)?;
        }
    }
    let report = TableReport(list_locks(client).await?);
    context.format.print(&report)
}

async fn list_locks(client: &Client) -> Result<Vec<LockedTree>, VerbFailure> {
    let locks = fetch_settings(client).await?.retention_locks.0;
    let paths = find_directory_paths(client, locks.keys().copied()).await?;
    let trees = locks.into_iter().map(|(dir, lock)| LockedTree {
        dir,
        path: match paths.get(&dir) {
            Some(path) => path.display().to_string(),
            None => format!("inode:{}", dir.get()),
        },
        inode: dir.to_string(),
        keep_ms: lock.keep_ms,
        removable_ms: lock.notice.map(|notice| notice.date.plus_ms(lock.keep_ms)),
    });
    Ok(trees.collect())
}

impl ReportRow for LockedTree {
    const TITLES: &str = "";
    const IF_EMPTY: &str = "no retention lock";

    fn add_to(&self, table: &mut TextTable) {
        let mut line = format!("{}  keep {}", self.path, show_span(self.keep_ms));
        if let Some(date) = self.removable_ms.map(show_log_ms) {
            line += &format!("  a second `unlock` removes the lock after {date}");
        }
        table.add_row(&[&line]);
    }
}
