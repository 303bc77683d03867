//! `audit watch|unwatch|list|show`: which client changed or read what.

use std::collections::{BTreeMap, BTreeSet};
use std::io::BufRead as _;

use eggs_proto::InodeId;
use eggs_proto::settings::{AuditScope, SettingChange};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::args::AuditVerb;
use super::identity::settings;
use crate::context::{VerbContext, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{OutputFormat, VerbOutput};

/// Most changes in memory.
const CHANGES_MAX: usize = 2_000_000;

pub(crate) async fn run(context: &VerbContext, verb: AuditVerb) -> Result<ExitStatus, VerbFailure> {
    let change = match verb {
        AuditVerb::Show => return show_changes(context).await,
        AuditVerb::List => None,
        AuditVerb::Watch { path, reads, .. } => Some(SettingChange::Watch(
            context.directory(&path, "watch").await?.inode,
            if reads {
                AuditScope::Reads
            } else {
                AuditScope::Changes
            },
        )),
        AuditVerb::Unwatch { path, .. } => {
            let all = watched(context).await?;
            let dir = match all.iter().find(|(_, shown)| shown.path == show(&path)) {
                Some((dir, _)) => *dir,
                None => context.directory(&path, "unwatch").await?.inode,
            };
            if !all.contains_key(&dir) {
                let sentence = format!("{} is not in `eggscli audit list`", show(&path));
                return Err(VerbFailure::new(ExitStatus::Failed, sentence));
            }
            Some(SettingChange::Unwatch(dir))
        }
    };
    if let Some(change) = change {
        let changed = context.client.change_setting(change).await;
        changed
            .map_err(|error| VerbFailure::remote("change", "the watched directories", &error))?;
    }
    let mut all: Vec<_> = watched(context).await?.into_values().collect();
    all.sort();
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => output.json(&json!(all))?,
        OutputFormat::Text if all.is_empty() => output.line("no directory is watched")?,
        OutputFormat::Text => all.iter().try_for_each(|dir| output.line(dir.text()))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct WatchedDirectory {
    path: String,
    reads: bool,
}

impl WatchedDirectory {
    fn text(&self) -> String {
        let scope = if self.reads { "  (with reads)" } else { "" };
        format!("{}{scope}", self.path)
    }
}

async fn watched(
    context: &VerbContext,
) -> Result<BTreeMap<InodeId, WatchedDirectory>, VerbFailure> {
    let audited = settings(&context.client).await?.audited;
    let paths = paths(context, audited.keys().copied().collect()).await?;
    let described = paths.into_iter().map(|(dir, path)| {
        let reads = audited[&dir] == AuditScope::Reads;
        (dir, WatchedDirectory { path, reads })
    });
    Ok(described.collect())
}

/// The present paths of directories. A removed one is `inode:NUMBER`.
pub(crate) async fn paths(
    context: &VerbContext,
    dirs: BTreeSet<InodeId>,
) -> Result<BTreeMap<InodeId, String>, VerbFailure> {
    let dirs = Vec::from_iter(dirs);
    let found = context.client.directory_paths(&dirs).await;
    let found = found.map_err(|error| VerbFailure::remote("find", "the directories", &error))?;
    let path = |dir: InodeId| match found.get(&dir) {
        Some(path) => (dir, String::from_utf8_lossy(path).into_owned()),
        None => (dir, format!("inode:{}", dir.get())),
    };
    Ok(dirs.into_iter().map(path).collect())
}

/// A line of a server about a change or a read.
#[derive(Debug, Serialize, Deserialize)]
struct LoggedChange {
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

    fn find_paths(&mut self, known: &BTreeMap<InodeId, String>) {
        let file = self.inode.filter(|inode| !inode.is_directory());
        let file = file.map(|file| format!("inode:{}", file.get()));
        let mut names = self.names.iter().cloned().chain(file);
        for dir in &self.directories {
            self.paths.push(match names.next() {
                Some(name) => format!("{}/{name}", known[dir].trim_end_matches('/')),
                None => known[dir].clone(),
            });
        }
        self.paths.extend(names);
    }

    fn text(&self) -> String {
        let Self {
            time,
            peer,
            program,
            change,
            ..
        } = self;
        let (identity, paths) = (
            self.identity.as_deref().unwrap_or("-"),
            self.paths.join(" -> "),
        );
        let refusal = self
            .refusal
            .as_ref()
            .map(|why| format!("  (refused: {why})"))
            .unwrap_or_default();
        let uid = self.uid.map_or("-".to_owned(), |uid| uid.to_string());
        // Clients choose names, and must not forge lines with them.
        format!("{time}  {identity}  uid={uid}  {peer}  {program}  {change} {paths}{refusal}")
            .replace(char::is_control, "?")
    }
}

async fn show_changes(context: &VerbContext) -> Result<ExitStatus, VerbFailure> {
    let mut changes = Vec::new();
    for line in std::io::stdin().lock().split(b'\n') {
        let line = line.map_err(|error| VerbFailure::local("read", "standard input", &error))?;
        changes.extend(LoggedChange::parse(&String::from_utf8_lossy(&line)));
        if changes.len() > CHANGES_MAX {
            return Err(VerbFailure::usage(
                "these logs have too many changes; give a shorter time",
            ));
        }
    }
    let mut changes = in_order(changes);
    let dirs = changes.iter().flat_map(|change| &change.directories);
    let known = paths(context, dirs.copied().collect()).await?;
    changes
        .iter_mut()
        .for_each(|change| change.find_paths(&known));
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => output.json(&json!(changes))?,
        OutputFormat::Text => changes
            .iter()
            .try_for_each(|change| output.line(change.text()))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

/// Sorts lines by time, and joins each refusal with the last line of its request. Repeated requests
/// stay, because clients choose the ids.
fn in_order(mut lines: Vec<LoggedChange>) -> Vec<LoggedChange> {
    lines.sort_by(|a, b| a.time.cmp(&b.time));
    let mut changes: Vec<LoggedChange> = Vec::new();
    let mut open = BTreeMap::new();
    for line in lines {
        let LoggedChange {
            id,
            peer,
            change,
            directories,
            names,
            inode,
            ..
        } = &line;
        let request = format!("{:?}", (id, peer, change, directories, names, inode));
        if line.refusal.is_none() {
            open.insert(request, changes.len());
            changes.push(line);
        } else if let Some(at) = open.remove(&request) {
            changes[at].refusal = line.refusal;
        }
    }
    changes
}
