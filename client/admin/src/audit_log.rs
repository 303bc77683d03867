//! The audit log, which records which client changed or read what.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::io::BufRead;
use std::path::{Path, PathBuf};

use eggs_client::Client;
use eggs_proto::InodeId;
use eggs_proto::settings::{AuditScope, SettingChange};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::{AdminError, AdminResult, ErrorContext as _, reject};
use crate::format::table::TextTable;
use crate::format::{show_optional, show_printable};
use crate::reports::rows::{ReportRow, TableReport};
use crate::requests::{fetch_settings, find_directory_paths, resolve_directory};

/// The most log records that are sorted in memory.
const CHANGES_MAX: usize = 2_000_000;

/// A directory whose use is logged.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct WatchedDirectory {
    path: String,
    reads: bool,
    #[serde(skip)]
    dir: InodeId,
}

/// Starts to log the use of a directory tree.
///
/// # Errors
/// Fails if the path is no directory, or the client lacks the cluster secret. A retry is safe.
pub async fn watch_directory(client: &Client, path: &Path, scope: AuditScope) -> AdminResult<()> {
    let dir = resolve_directory(client, path, "watch").await?;
    let changed = client.change_setting(SettingChange::Watch(dir, scope));
    changed.await.context("change the watched directories")
}

/// Stops logging a directory tree. A removed directory is named as [`list_watched`] shows it.
///
/// # Errors
/// `Rejected` if the directory is not watched.
pub async fn unwatch_directory(client: &Client, path: &Path) -> AdminResult<()> {
    let (TableReport(all), shown) = (list_watched(client).await?, path.to_string_lossy());
    let dir = match all.iter().find(|watched| watched.path == shown) {
        Some(watched) => watched.dir,
        None => resolve_directory(client, path, "unwatch").await?,
    };
    if all.iter().all(|watched| watched.dir != dir) {
        reject!("{shown} is not watched; see `eggscli access audit list`");
    }
    let changed = client.change_setting(SettingChange::Unwatch(dir));
    changed.await.context("change the watched directories")
}

/// Lists the watched directories.
///
/// # Errors
/// Fails if the cluster is unreachable, or the client lacks the cluster secret.
pub async fn list_watched(client: &Client) -> AdminResult<TableReport<WatchedDirectory>> {
    let audited = fetch_settings(client).await?.audited;
    let paths = find_directory_paths(client, audited.keys().copied()).await?;
    let mut all = Vec::from_iter(audited.into_iter().map(|(dir, scope)| WatchedDirectory {
        path: show_directory(dir, &paths),
        reads: scope == AuditScope::Reads,
        dir,
    }));
    all.sort();
    Ok(TableReport(all))
}

/// Returns the current path, or `inode:NUMBER` for a removed directory.
pub(crate) fn show_directory(dir: InodeId, paths: &BTreeMap<InodeId, PathBuf>) -> String {
    let path = paths.get(&dir).map(|path| path.display().to_string());
    path.unwrap_or_else(|| format!("inode:{}", dir.get()))
}

impl ReportRow for WatchedDirectory {
    const TITLES: &str = "";
    const IF_EMPTY: &str = "no directory is watched";

    fn add_to(&self, table: &mut TextTable) {
        let scope = if self.reads { "  (with reads)" } else { "" };
        table.add_row(&[&format!("{}{scope}", self.path)]);
    }
}

/// A record that a server has logged about a change or a read.
#[derive(Debug, Serialize, Deserialize)]
pub struct LoggedChange {
    #[serde(default)]
    time: String,
    /// Retries of a request have the same id. A read has none.
    id: Option<String>,
    identity: Option<String>,
    /// As the client asserts it.
    uid: Option<u32>,
    peer: String,
    program: String,
    change: String,
    directories: Vec<InodeId>,
    names: Vec<String>,
    inode: Option<InodeId>,
    refusal: Option<String>,
    /// Whether the client has read the copy that a snapshot has of this path.
    #[serde(default)]
    in_snapshot: bool,
    #[serde(default)]
    paths: Vec<String>,
}

impl LoggedChange {
    /// Understands both formats of logs.
    fn parse(line: &str) -> Option<Self> {
        let record: Value = serde_json::from_str(line).unwrap_or_default();
        let message = record["message"]
            .as_str()
            .or(record["fields"]["message"].as_str());
        let (before, object) = message.unwrap_or(line).split_once("audit {")?;
        let object = format!("{{{object}");
        let change: Self = serde_json::Deserializer::from_str(&object)
            .into_iter()
            .next()?
            .ok()?;
        let time = before.split(' ').find(|word| word.ends_with('Z'));
        let time = record["timestamp"].as_str().or(time).unwrap_or("-").into();
        Some(Self { time, ..change })
    }

    fn find_paths(&mut self, known: &BTreeMap<InodeId, PathBuf>) {
        let file = self.inode.filter(|inode| !inode.is_directory());
        let file = file.map(|file| format!("inode:{}", file.get()));
        let mut names = self.names.iter().cloned().chain(file);
        for dir in &self.directories {
            let path = show_directory(*dir, known);
            self.paths.push(match names.next() {
                Some(name) => format!("{}/{name}", path.trim_end_matches('/')),
                None => path,
            });
        }
        self.paths.extend(names);
    }
}

impl Display for LoggedChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (identity, uid) = (
            show_optional(self.identity.as_ref()),
            show_optional(self.uid),
        );
        let paths = self.paths.join(" -> ");
        let mut line = format!(
            "{}  {identity}  uid={uid}  {}  {}  {} {paths}",
            self.time, self.peer, self.program, self.change
        );
        line.extend(self.in_snapshot.then_some("  (in a snapshot)"));
        line.extend(self.refusal.iter().map(|why| format!("  (refused: {why})")));
        // Clients choose names, and must not forge lines with them.
        f.write_str(&show_printable(line))
    }
}

/// Extracts the audit records from server logs, sorts them by time, and adds current paths.
///
/// # Errors
/// `InvalidArgument` if the logs have more than two million records.
pub async fn read_audit_log(client: &Client, logs: impl BufRead) -> AdminResult<Vec<LoggedChange>> {
    let mut changes = Vec::new();
    for line in logs.split(b'\n') {
        let line = line.context("read the logs")?;
        changes.extend(LoggedChange::parse(&String::from_utf8_lossy(&line)));
        if changes.len() > CHANGES_MAX {
            let message = format!("the logs exceed {CHANGES_MAX} records; select a shorter period");
            return Err(AdminError::InvalidArgument(message));
        }
    }
    let mut changes = merge_records(changes);
    let dirs = changes.iter().flat_map(|change| &change.directories);
    let paths = find_directory_paths(client, dirs.copied()).await?;
    changes.iter_mut().for_each(|it| it.find_paths(&paths));
    Ok(changes)
}

/// Sorts lines by time, and joins each refusal with the last line of its request. Repeated requests
/// stay, because clients choose the ids.
fn merge_records(mut lines: Vec<LoggedChange>) -> Vec<LoggedChange> {
    lines.sort_by(|a, b| a.time.cmp(&b.time));
    let mut changes: Vec<LoggedChange> = Vec::new();
    let mut open = BTreeMap::new();
    for line in lines {
        let target = (&line.directories, &line.names, line.inode);
        let request = format!("{:?}", (&line.id, &line.peer, &line.change, target));
        if line.refusal.is_none() {
            open.insert(request, changes.len());
            changes.push(line);
        } else if let Some(at) = open.remove(&request) {
            changes[at].refusal = line.refusal;
        }
    }
    changes
}
