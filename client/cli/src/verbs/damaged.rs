//! `gc damaged`: lists unreadable and endangered files by path.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_client::{Client, ClientError, DamagedFile, FileName, NameKind};
use eggs_proto::damage::{DataStatus, DiskFacts, ExtentRisk};
use eggs_proto::shard::FileStage;
use eggs_proto::{InodeId, SHARD_COUNT, ShardId};
use futures::stream::{self, StreamExt as _};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::table::{ColumnAlign, lines};
use crate::format::time::show_log;
use crate::output::{OutputFormat, VerbOutput};
use crate::progress::count_bar;

/// Shards that are searched at the same time.
const SHARDS_PARALLEL: usize = 16;
/// `status` names so many files, and waits so long for their paths.
const SUMMARY_FILES: usize = 5;
const SUMMARY_WAIT: Duration = Duration::from_secs(5);

pub(super) async fn run(context: &VerbContext, limit: usize) -> Result<ExitStatus, VerbFailure> {
    let client = &context.client;
    let failed = |error| VerbFailure::remote("search", "the cluster", &error);
    let facts = client.disk_facts().await.map_err(failed)?;
    let found = Mutex::new(WorstFiles::new(limit));
    let bar = count_bar("shards", SHARD_COUNT as u64);
    let searches = stream::iter(ShardId::all()).map(|shard| search(client, shard, &facts, &found));
    let results = searches.buffer_unordered(SHARDS_PARALLEL);
    let results: Vec<_> = results.inspect(|_| bar.inc(1)).collect().await;
    drop(bar);
    let failures: Vec<ClientError> = results.into_iter().filter_map(Result::err).collect();
    let list = found.into_inner().with_names(client).await;
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => {
            let mut shown = list.as_json();
            shown["unknown_shards"] = failures.len().into();
            output.json(&shown)?;
        }
        OutputFormat::Text if list.is_empty() && failures.is_empty() => {
            output
                .line("no file is known to be damaged; `eggscli gc scrub PATH` verifies files")?;
        }
        OutputFormat::Text => output.lines(&list.as_lines())?,
    }
    output.finish()?;
    match failures.first() {
        None => Ok(list.exit_status()),
        Some(error) => {
            let shards = format!("{} of {SHARD_COUNT} shards", failures.len());
            Err(VerbFailure::remote("search", shards, error))
        }
    }
}

async fn search(
    client: &Client,
    shard: ShardId,
    facts: &DiskFacts,
    found: &Mutex<WorstFiles>,
) -> Result<(), ClientError> {
    let mut search = client.damage_search(shard, facts);
    while let Some(files) = search.next().await? {
        files.into_iter().for_each(|file| found.lock().add(file));
    }
    Ok(())
}

/// Counts damaged files, and keeps the worst ones.
pub(super) struct WorstFiles {
    limit: usize,
    kept: BTreeMap<(Option<u8>, InodeId), DamagedFile>,
    unreadable: u64,
    endangered: u64,
}

impl WorstFiles {
    pub(super) const fn new(limit: usize) -> Self {
        Self {
            limit,
            kept: BTreeMap::new(),
            unreadable: 0,
            endangered: 0,
        }
    }

    pub(super) fn add(&mut self, found: DamagedFile) {
        let (spare, file) = (found.risk.spare, found.file);
        if self.kept.insert((spare, file), found).is_some() {
            return; // another hard link
        }
        match spare {
            None => self.unreadable += 1,
            Some(_) => self.endangered += 1,
        }
        if self.kept.len() > self.limit {
            self.kept.pop_last();
        }
    }

    /// Finds the paths. If a shard does not answer, the list shows inode numbers.
    pub(super) async fn with_names(self, client: &Client) -> DamageList {
        let files: Vec<InodeId> = self.kept.keys().map(|(_, file)| *file).collect();
        let names = client.file_names(&files).await;
        DamageList {
            unnamed: names.as_ref().err().map(ToString::to_string),
            names: names.unwrap_or_default(),
            files: self,
        }
    }
}

/// Damaged files with their names.
pub(super) struct DamageList {
    files: WorstFiles,
    names: BTreeMap<InodeId, Vec<FileName>>,
    /// Why the names are missing.
    unnamed: Option<String>,
}

impl DamageList {
    pub(super) const fn is_empty(&self) -> bool {
        self.total() == 0
    }

    const fn total(&self) -> u64 {
        self.files.unreadable + self.files.endangered
    }

    pub(super) fn exit_status(&self) -> ExitStatus {
        if self.current().next().is_none() && self.total() == self.files.kept.len() as u64 {
            ExitStatus::Fine
        } else {
            ExitStatus::Degraded
        }
    }

    /// The kept files, without the old versions that repair cannot help. Health ignores those, too.
    fn current(&self) -> impl Iterator<Item = &DamagedFile> {
        self.files.kept.values().filter(|found| {
            let names = self.names_of(found.file);
            let is_old = |name: &FileName| matches!(name.kind, NameKind::Old(_));
            let has_only_old_names = !names.is_empty() && names.iter().all(is_old);
            found.risk.is_repairable || !(found.stage == FileStage::Removed || has_only_old_names)
        })
    }

    fn names_of(&self, file: InodeId) -> &[FileName] {
        self.names.get(&file).map_or(&[], Vec::as_slice)
    }

    pub(super) fn as_lines(&self) -> Vec<String> {
        if self.is_empty() {
            return Vec::new();
        }
        let mut rows = Vec::new();
        for found in self.files.kept.values() {
            for name in show_names(found.file, self.names_of(found.file)) {
                rows.push((found.risk.spare, name, found.risk));
            }
        }
        rows.sort_by(|a, b| (a.0, &a.1).cmp(&(b.0, &b.1)));
        let heading = ["STATE", "SCHEME", "SURVIVES", "BLOCKS", "PATH"].map(String::from);
        let rows = rows.into_iter().map(|(_, name, risk)| row(&risk, name));
        let rows: Vec<_> = std::iter::once(heading.to_vec()).chain(rows).collect();
        let mut text = lines(&[ColumnAlign::Left; 5], &rows);
        let (unreadable, endangered) = (self.files.unreadable, self.files.endangered);
        text.push(format!(
            "files: {unreadable} unreadable, {endangered} endangered"
        ));
        let shown = self.files.kept.len();
        if let old @ 1.. = shown - self.current().count() {
            text.push(format!(
                "old versions among them: {old}; they raise no alarm"
            ));
        }
        if self.total() > shown as u64 {
            text.push(format!("these are the worst {shown}; --limit shows more"));
        }
        text.extend(self.unnamed.iter().map(|why| format!("no paths: {why}")));
        text.extend(
            self.advice()
                .into_iter()
                .map(|line| format!("next: {line}")),
        );
        text
    }

    fn advice(&self) -> Vec<&'static str> {
        let any = |is: fn(&ExtentRisk) -> bool| self.current().any(|one| is(&one.risk));
        let advice = [
            (
                any(|risk| risk.silent > 0),
                "bring back the silent disks of `eggscli disk list`; their blocks return with them",
            ),
            (
                any(|risk| risk.damaged.saturating_add(risk.missing) > risk.scheme.parity),
                "replace unreadable files with copies from elsewhere, or delete them",
            ),
            (
                any(|risk| risk.damaged > 0),
                "`eggscli gc scrub /` finds damage that no reader has met yet",
            ),
            (
                any(|risk| risk.is_repairable),
                "`eggscli gc status` shows the progress of repair",
            ),
            (
                any(|risk| risk.spare.is_some() && !risk.is_repairable),
                "repair needs a failure domain for each block; start or add storage hosts",
            ),
        ];
        let due = advice.into_iter().filter(|(is_due, _)| *is_due);
        due.map(|(_, line)| line).collect()
    }

    pub(super) fn as_json(&self) -> Value {
        let file = |found: &DamagedFile| {
            let risk = &found.risk;
            json!({
                "inode": found.file.to_string(),
                "state": show_state(risk),
                "names": names_json(self.names_of(found.file)),
                "unreadable_bytes": found.unreadable_bytes,
                "worst_extent": {
                    "offset": found.offset,
                    "scheme": risk.scheme.to_string(),
                    "survives_losses": risk.spare,
                    "damaged_blocks": risk.damaged,
                    "missing_blocks": risk.missing,
                    "silent_blocks": risk.silent,
                    "crowded_blocks": risk.crowded,
                },
            })
        };
        json!({
            "unreadable": self.files.unreadable,
            "endangered": self.files.endangered,
            "files": self.files.kept.values().map(file).collect::<Vec<_>>(),
        })
    }
}

/// What `status` shows: the registry's count, and the paths of the first files.
pub(super) struct DamageSummary {
    status: DataStatus,
    names: BTreeMap<InodeId, Vec<FileName>>,
}

impl DamageSummary {
    pub(super) async fn fetch(client: &Client) -> Result<Self, ClientError> {
        let mut status = client.data_status().await?;
        status.examples.truncate(SUMMARY_FILES);
        // The search lists whole directories. Without its result, the summary shows inode numbers.
        let names = tokio::time::timeout(SUMMARY_WAIT, client.file_names(&status.examples)).await;
        let names = names.ok().and_then(Result::ok).unwrap_or_default();
        Ok(Self { status, names })
    }

    fn examples(&self) -> impl Iterator<Item = (InodeId, &[FileName])> {
        let names = |file| self.names.get(file).map_or(&[][..], Vec::as_slice);
        let files = self.status.examples.iter();
        files.map(move |file| (*file, names(file)))
    }

    pub(super) fn as_lines(&self) -> Vec<String> {
        let first = |(file, names)| show_names(file, names).into_iter().take(1);
        let paths = self.examples().flat_map(first);
        let mut text: Vec<String> = paths.map(|path| format!("  damaged: {path}")).collect();
        let DataStatus {
            unreadable,
            endangered,
            old_unreadable,
            ..
        } = self.status;
        if let more @ 1.. = (unreadable + endangered).saturating_sub(text.len() as u64) {
            text.push(format!("  damaged: {more} more"));
        }
        if old_unreadable > 0 {
            text.push(format!(
                "unreadable old versions: {old_unreadable}; `eggscli gc damaged` lists them"
            ));
        }
        text
    }

    pub(super) fn as_json(&self) -> Value {
        let one = |(file, names): (InodeId, _)| json!({ "inode": file.to_string(), "names": names_json(names) });
        json!({
            "unreadable": self.status.unreadable,
            "endangered": self.status.endangered,
            "old_unreadable": self.status.old_unreadable,
            "is_partial": self.status.is_partial,
            "examples": self.examples().map(one).collect::<Vec<_>>(),
            "scrubbed_ms": self.status.scrubbed.map(|time| time.0),
        })
    }
}

const fn show_state(risk: &ExtentRisk) -> &'static str {
    match risk.spare {
        None => "unreadable",
        Some(_) => "endangered",
    }
}

fn row(risk: &ExtentRisk, name: String) -> Vec<String> {
    let counts = [
        (risk.damaged, "damaged"),
        (risk.missing, "missing"),
        (risk.silent, "silent"),
        (risk.crowded, "crowded"),
    ];
    let counts = counts.into_iter().filter(|(count, _)| *count > 0);
    let blocks: Vec<String> = counts.map(|(n, what)| format!("{n} {what}")).collect();
    let parity = risk.scheme.parity;
    vec![
        show_state(risk).into(),
        risk.scheme.to_string(),
        risk.spare
            .map_or_else(|| "-".into(), |spare| format!("{spare} of {parity}")),
        blocks.join(", "),
        name,
    ]
}

/// One text for each name of a file, or its inode number if it has none.
pub(crate) fn show_names(file: InodeId, names: &[FileName]) -> Vec<String> {
    let show = |name: &FileName| {
        let path = String::from_utf8_lossy(&name.path).replace(char::is_control, "?");
        match name.kind {
            NameKind::Current => path,
            NameKind::Draft => format!("{path} (draft)"),
            NameKind::Old(removed) => {
                format!("{path} (old version, removed {})", show_log(removed))
            }
        }
    };
    if names.is_empty() {
        return vec![format!("inode {file}")];
    }
    names.iter().map(show).collect()
}

pub(crate) fn names_json(names: &[FileName]) -> Value {
    let one = |name: &FileName| {
        let (kind, removed) = match name.kind {
            NameKind::Current => ("current", None),
            NameKind::Draft => ("draft", None),
            NameKind::Old(removed) => ("old", Some(removed.0)),
        };
        json!({ "path": String::from_utf8_lossy(&name.path), "kind": kind, "removed_ms": removed })
    };
    names.iter().map(one).collect()
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, Scheme};

    use super::*;

    #[test]
    fn the_list_keeps_the_worst_files_and_shows_each_hard_link() {
        let file = |number| InodeId::new(InodeKind::File, ShardId(0), number);
        let mut files = WorstFiles::new(2);
        for (number, damaged) in [(1, 1), (2, 3), (3, 2), (2, 3)] {
            let risk = ExtentRisk {
                spare: 2u8.checked_sub(damaged),
                scheme: Scheme { data: 1, parity: 2 },
                damaged,
                missing: 0,
                silent: 0,
                crowded: 0,
                is_repairable: damaged < 3,
            };
            files.add(DamagedFile {
                file: file(number),
                stage: FileStage::Named,
                risk,
                offset: 0,
                unreadable_bytes: 0,
            });
        }
        let name = |path: &str| FileName {
            kind: NameKind::Current,
            path: path.into(),
        };
        let names = [
            (file(2), vec![name("/b"), name("/c\n")]),
            (file(3), vec![name("/a")]),
        ];
        let list = DamageList {
            files,
            names: names.into(),
            unnamed: None,
        };
        let expected = [
            "STATE       SCHEME  SURVIVES  BLOCKS     PATH",
            "unreadable  1+2     -         3 damaged  /b",
            "unreadable  1+2     -         3 damaged  /c?",
            "endangered  1+2     0 of 2    2 damaged  /a",
            "files: 1 unreadable, 2 endangered",
            "these are the worst 2; --limit shows more",
            "next: replace unreadable files with copies from elsewhere, or delete them",
            "next: `eggscli gc scrub /` finds damage that no reader has met yet",
            "next: `eggscli gc status` shows the progress of repair",
        ];
        assert_eq!(list.as_lines(), expected);

        let mut list = list;
        list.files.kept.pop_last();
        list.files.endangered = 0;
        for found in list.files.kept.values_mut() {
            found.stage = FileStage::Removed;
        }
        assert!(list.advice().is_empty(), "the file is deleted already");
        assert!(matches!(list.exit_status(), ExitStatus::Fine));
    }
}
