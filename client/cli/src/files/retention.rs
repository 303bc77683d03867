//! `retention lock|unlock|list`: shows and changes retention locks.

use std::ffi::OsStr;

use eggs_admin::{fetch_settings, find_directory_paths};
use eggs_proto::retention::RetentionLock;
use eggs_proto::settings::SettingChange;
use eggs_proto::{InodeId, Time};
use serde_json::{Value, json};

use super::args::RetentionVerb;
use crate::context::{VerbContext, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::time::{show_log_ms, show_span};
use crate::output::{OutputFormat, VerbOutput};

struct LockedTree {
    dir: InodeId,
    path: String,
    lock: RetentionLock,
}

pub(crate) async fn run(
    context: &VerbContext,
    verb: RetentionVerb,
) -> Result<ExitStatus, VerbFailure> {
    let change = match verb {
        RetentionVerb::Purge(arguments) => return super::purge::run(context, &arguments).await,
        RetentionVerb::List => None,
        RetentionVerb::Lock { path, keep, .. } => {
            let dir = context.directory(&path, "lock").await?.inode;
            Some((path, SettingChange::LockRetention { dir, keep_ms: keep }))
        }
        RetentionVerb::Unlock { path, .. } => {
            let dir = find_locked(context, &path).await?;
            Some((path, SettingChange::UnlockRetention(dir)))
        }
    };
    if let Some((path, change)) = change {
        let changed = context.client.change_setting(change).await;
        changed.map_err(|error| VerbFailure::remote("change the lock of", show(&path), &error))?;
    }
    let all = locked_trees(context).await?;
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => output.json(&all.iter().map(LockedTree::as_json).collect())?,
        OutputFormat::Text if all.is_empty() => output.line("no retention lock")?,
        OutputFormat::Text => all
            .iter()
            .try_for_each(|tree| output.line(tree.as_line()))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

async fn find_locked(context: &VerbContext, path: &OsStr) -> Result<InodeId, VerbFailure> {
    let (all, path) = (locked_trees(context).await?, show(path));
    let found = all
        .iter()
        .find(|tree| tree.path.trim_matches('/') == path.trim_matches('/'));
    found.map(|tree| tree.dir).ok_or_else(|| {
        let sentence = format!("{path} is not in `eggscli retention list`");
        VerbFailure::new(ExitStatus::Failed, sentence)
    })
}

async fn locked_trees(context: &VerbContext) -> Result<Vec<LockedTree>, VerbFailure> {
    let locks = fetch_settings(&context.client).await?.retention_locks.0;
    let paths = find_directory_paths(&context.client, locks.keys().copied()).await?;
    let show = |dir: InodeId| {
        paths
            .get(&dir)
            .map_or(format!("inode:{}", dir.get()), |path| {
                path.display().to_string()
            })
    };
    let all = locks.into_iter().map(|entry| (entry, show(entry.0)));
    Ok(all
        .map(|((dir, lock), path)| LockedTree { dir, path, lock })
        .collect())
}

impl LockedTree {
    /// The earliest date at which the lock can be removed, if its end was announced.
    fn removable(&self) -> Option<Time> {
        Some(self.lock.notice?.date.plus_ms(self.lock.keep_ms))
    }

    fn as_json(&self) -> Value {
        json!({
            "path": self.path,
            "inode": self.dir.to_string(),
            "keep_ms": self.lock.keep_ms,
            "removable_ms": self.removable().map(|date| date.0),
        })
    }

    fn as_line(&self) -> String {
        let line = format!("{}  keep {}", self.path, show_span(self.lock.keep_ms));
        match self.removable().map(show_log_ms) {
            Some(date) => format!("{line}  a second `unlock` removes the lock after {date}"),
            None => line,
        }
    }
}
