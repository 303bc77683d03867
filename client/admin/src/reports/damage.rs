//! Lists unreadable and endangered files by path.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::time::Duration;

use eggs_client::maintenance::DamagedFile;
use eggs_client::{Client, ClientError};
use eggs_proto::redundancy::Losses;
use eggs_proto::shard::FileStage;
use eggs_proto::{InodeId, SHARD_COUNT, Scheme, ShardId, Time};
use futures::stream::{self, StreamExt as _};
use parking_lot::Mutex;
use serde::Serialize;

use super::named_file::{NamedFile, NamesByFile};
use crate::error::{AdminError, AdminResult, ErrorContext as _};
use crate::format::table::TextTable;
use crate::format::{as_text, show_list, show_optional};
use crate::outcome::ReportVerdict;
use crate::requests::SHARDS_IN_FLIGHT;
use crate::session::AdminSession;

/// The number of files that the status names, and its longest wait for their paths.
const SUMMARY_FILES_MAX: usize = 5;
const SUMMARY_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of names that [`list_examples`] returns for one file.
const EXAMPLE_NAMES_MAX: usize = 4;

/// The number of damaged files, and the worst of them.
#[derive(Debug, Default, Serialize)]
pub struct DamageReport {
    unreadable: usize,
    endangered: usize,
    files: Vec<FileDamage>,
    unknown_shards: usize,
    /// Why the files have no paths.
    names_error: Option<String>,
    /// Why some shards were not searched.
    #[serde(skip)]
    pub failure: Option<AdminError>,
}

#[derive(Debug, Serialize)]
struct FileDamage {
    #[serde(flatten)]
    file: NamedFile,
    state: &'static str,
    unreadable_bytes: u64,
    worst_extent: ExtentDamage,
    /// False for an old version that repair cannot help. The health report ignores those, too.
    raises_alarm: bool,
}

#[derive(Debug, Serialize)]
struct ExtentDamage {
    offset: u64,
    #[serde(serialize_with = "as_text")]
    scheme: Scheme,
    /// The failure domains that the extent can still lose; `None` if it is unreadable.
    survives_losses: Option<u8>,
    /// The disks that it can lose besides.
    survives_disks: Option<u8>,
    /// The failure domains that it survives with all its blocks.
    promised_losses: u8,
    damaged_blocks: u8,
    missing_blocks: u8,
    silent_blocks: u8,
    crowded_blocks: u8,
    repairable: bool,
}

/// Searches the metadata of all shards, and lists the `limit` files with the least redundancy.
///
/// # Errors
/// Fails if the registry is unreachable. For unreachable shards, see [`DamageReport::failure`].
pub async fn find_damaged_files(session: &AdminSession, limit: usize) -> AdminResult<DamageReport> {
    let client = &session.client;
    let facts = client
        .maintenance()
        .disk_facts()
        .await
        .context("ask the registry")?;
    let worst = Mutex::new(WorstFiles::new(limit));
    let progress = session.count_items("shards", SHARD_COUNT);
    let searches = stream::iter(ShardId::all()).map(async |shard| {
        let mut search = client.maintenance().damage_search(shard, &facts);
        while let Some(files) = search.next_batch().await? {
            files
                .into_iter()
                .for_each(|file| worst.lock().add_file(file));
        }
        Ok(())
    });
    let results = searches.buffer_unordered(SHARDS_IN_FLIGHT);
    let results: Vec<_> = results.inspect(|_| progress.advance(1)).collect().await;
    let mut report = worst.into_inner().look_up_names(client).await;
    report.unknown_shards = results.iter().filter(|result| result.is_err()).count();
    let searched: Result<(), ClientError> = results.into_iter().collect();
    let action = format!("search {} of {SHARD_COUNT} shards", report.unknown_shards);
    report.failure = searched.context(action).err();
    Ok(report)
}

/// Lists only the few damaged files that the registry knows, which needs no search.
///
/// # Errors
/// Fails if the registry or a shard of these files is unreachable.
pub async fn list_examples(client: &Client) -> Result<DamageReport, ClientError> {
    let files = client.maintenance().data_status().await?.examples;
    let mut names = client.maintenance().file_names(&files).await?;
    let (facts, mut worst) = (
        client.maintenance().disk_facts().await?,
        WorstFiles::new(files.len()),
    );
    for (file, names) in &mut names {
        names.truncate(EXAMPLE_NAMES_MAX);
        if let Some(found) = client.maintenance().examine_file(*file, &facts).await? {
            worst.add_file(found);
        }
    }
    Ok(worst.into_report(&names))
}

/// Counts damaged files, and keeps the worst ones.
pub(crate) struct WorstFiles {
    limit: usize,
    kept: BTreeMap<(Option<Losses>, InodeId), DamagedFile>,
    report: DamageReport,
}

impl WorstFiles {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            limit,
            kept: BTreeMap::new(),
            report: DamageReport::default(),
        }
    }

    pub(crate) fn add_file(&mut self, found: DamagedFile) {
        let (spare, file) = (found.risk.spare, found.file);
        if self.kept.insert((spare, file), found).is_some() {
            return; // another hard link
        }
        match spare {
            None => self.report.unreadable += 1,
            Some(_) => self.report.endangered += 1,
        }
        if self.kept.len() > self.limit {
            self.kept.pop_last();
        }
    }

    /// Finds the paths. If a shard does not answer, the report shows inode numbers.
    pub(crate) async fn look_up_names(mut self, client: &Client) -> DamageReport {
        let files: Vec<InodeId> = self.kept.keys().map(|(_, file)| *file).collect();
        let names = client.maintenance().file_names(&files).await;
        self.report.names_error = names.as_ref().err().map(ToString::to_string);
        self.into_report(&names.unwrap_or_default())
    }

    fn into_report(mut self, names: &NamesByFile) -> DamageReport {
        for found in self.kept.into_values() {
            let (file, risk) = (NamedFile::new(found.file, names), found.risk);
            let is_old = found.stage == FileStage::Removed || file.is_old_version();
            self.report.files.push(FileDamage {
                file,
                state: risk.spare.map_or("unreadable", |_| "endangered"),
                unreadable_bytes: found.unreadable_bytes,
                worst_extent: ExtentDamage {
                    offset: found.offset,
                    scheme: risk.scheme,
                    survives_losses: risk.spare.map(|it| it.domains),
                    survives_disks: risk.spare.map(|it| it.disks),
                    promised_losses: risk.promise.domains,
                    damaged_blocks: risk.damaged,
                    missing_blocks: risk.missing,
                    silent_blocks: risk.silent,
                    crowded_blocks: risk.crowded,
                    repairable: risk.is_repairable,
                },
                raises_alarm: risk.is_repairable || !is_old,
            });
        }
        self.report
    }
}

impl DamageReport {
    /// Returns `Degraded` if a file needs attention, or the list is truncated.
    pub fn verdict(&self) -> ReportVerdict {
        ReportVerdict::Degraded.when(self.alarms().count() > 0 || self.total() != self.files.len())
    }

    pub(crate) const fn total(&self) -> usize {
        self.unreadable + self.endangered
    }

    fn alarms(&self) -> impl Iterator<Item = &ExtentDamage> {
        let files = self.files.iter().filter(|file| file.raises_alarm);
        files.map(|file| &file.worst_extent)
    }

    fn advice(&self) -> Vec<&'static str> {
        let any = |test: fn(&ExtentDamage) -> bool| self.alarms().any(test);
        let is_lost = |it: &ExtentDamage| {
            it.damaged_blocks.saturating_add(it.missing_blocks) > it.scheme.parity
        };
        let lost = || self.files.iter().filter(|it| is_lost(&it.worst_extent));
        let advice = [
            any(|extent| extent.silent_blocks > 0)
                .then_some("bring back the silent disks of `eggscli disk list` with their blocks"),
            lost()
                .any(|it| it.raises_alarm && !it.file.has_no_current_name())
                .then_some("replace unreadable files with copies from elsewhere, or delete them"),
            lost().any(|it| it.file.is_in_snapshot()).then_some(
                "`eggscli gc scrub DIR/.snapshots/NAME` checks a snapshot; copy what you need \
                 from the damaged ones, and then use `eggscli snapshot delete`",
            ),
            any(|extent| extent.damaged_blocks > 0)
                .then_some("`eggscli gc scrub /` finds damage that no reader has met yet"),
            any(|extent| extent.repairable)
                .then_some("`eggscli gc status` shows the progress of repair"),
            any(|extent| extent.survives_losses.is_some() && !extent.repairable).then_some(
                "repair has no place for some blocks; start storage hosts, or add disks or hosts",
            ),
        ];
        advice.into_iter().flatten().collect()
    }

    /// One row for each name, the worst first. Files with the same name and damage share a row,
    /// because all files of a directory's snapshots have the name `.snapshots`.
    fn to_table(&self) -> TextTable {
        let mut rows: BTreeMap<_, usize> = BTreeMap::new();
        for damage in &self.files {
            let extent = &damage.worst_extent;
            let counts = [
                (extent.damaged_blocks, "damaged"),
                (extent.missing_blocks, "missing"),
                (extent.silent_blocks, "silent"),
                (extent.crowded_blocks, "crowded"),
            ];
            let counts = counts.into_iter().filter(|(count, _)| *count > 0);
            let blocks = show_list(counts.map(|(count, kind)| format!("{count} {kind}")));
            let (scheme, spare) = (extent.scheme, extent.survives_losses);
            let survives = show_optional(spare.map(|it| match extent.survives_disks {
                Some(disks @ 1..) => Losses { domains: it, disks }.to_string(),
                Some(0) | None => format!("{it} of {}", extent.promised_losses),
            }));
            let cells = [damage.state.into(), scheme.to_string(), survives, blocks];
            for name in damage.file.show_names() {
                *rows.entry((spare, name, cells.clone())).or_default() += 1;
            }
        }
        let mut table = TextTable::new("STATE|SCHEME|SURVIVES|BLOCKS|PATH");
        for ((_, name, [state, scheme, survives, blocks]), files) in rows {
            let name = match files {
                1 => name,
                _ => format!("{name}: {files} files"),
            };
            table.add_row(&[&state, &scheme, &survives, &blocks, &name]);
        }
        table
    }
}

impl Display for DamageReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.total() == 0 {
            return f.write_str(match self.unknown_shards {
                0 => "no file is known to be damaged; `eggscli gc scrub PATH` verifies files\n",
                _ => "",
            });
        }
        let (unreadable, endangered, shown) = (self.unreadable, self.endangered, self.files.len());
        self.to_table().fmt(f)?;
        writeln!(f, "files: {unreadable} unreadable, {endangered} endangered")?;
        if let old @ 1.. = shown - self.alarms().count() {
            writeln!(f, "old versions among them: {old}; they raise no alarm")?;
        }
        if self.total() > shown {
            writeln!(f, "these are the worst {shown}; --limit shows more")?;
        }
        if let Some(why) = &self.names_error {
            writeln!(f, "no paths: {why}")?;
        }
        let mut advice = self.advice().into_iter();
        advice.try_for_each(|line| writeln!(f, "next: {line}"))
    }
}

/// The registry's count of damaged files, and the paths of the first ones.
#[derive(Debug, Serialize)]
pub(super) struct DamageSummary {
    unreadable: u64,
    endangered: u64,
    old_unreadable: u64,
    is_partial: bool,
    examples: Vec<NamedFile>,
    scrubbed_ms: Option<Time>,
}

impl DamageSummary {
    pub(super) async fn fetch(client: &Client) -> AdminResult<Self> {
        let mut status = client
            .maintenance()
            .data_status()
            .await
            .context("ask the registry")?;
        status.examples.truncate(SUMMARY_FILES_MAX);
        // The search lists whole directories. Without its result, the summary shows inode numbers.
        let names = tokio::time::timeout(
            SUMMARY_TIMEOUT,
            client.maintenance().file_names(&status.examples),
        );
        let names = names.await.ok().and_then(Result::ok).unwrap_or_default();
        Ok(Self {
            unreadable: status.unreadable,
            endangered: status.endangered,
            old_unreadable: status.old_unreadable,
            is_partial: status.is_partial,
            examples: NamedFile::list(&status.examples, &names),
            scrubbed_ms: status.scrubbed,
        })
    }
}

impl Display for DamageSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The unreadable files come first.
        let state = |at: usize| {
            if (at as u64) < self.unreadable {
                "unreadable"
            } else {
                "endangered"
            }
        };
        for (at, file) in self.examples.iter().enumerate() {
            writeln!(f, "  {}: {}", state(at), file.show_names()[0])?;
        }
        let total = self.unreadable + self.endangered;
        if let more @ 1.. = total.saturating_sub(self.examples.len() as u64) {
            writeln!(f, "  and {more} more")?;
        }
        if let old @ 1.. = self.old_unreadable {
            writeln!(
                f,
                "unreadable old versions: {old}; `eggscli gc damaged` lists them"
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use eggs_client::maintenance::{FileName, NameKind};
    use eggs_proto::InodeKind;
    use eggs_proto::damage::ExtentRisk;

    use super::*;

    #[test]
    fn the_list_keeps_the_worst_files_and_shows_each_hard_link() {
        let file = |number| InodeId::new(InodeKind::File, ShardId(0), number);
        let mut files = WorstFiles::new(2);
        for (number, damaged) in [(1, 1), (2, 3), (3, 2), (2, 3)] {
            let risk = ExtentRisk {
                spare: (2u8.checked_sub(damaged)).map(|domains| Losses { domains, disks: 0 }),
                promise: Losses {
                    domains: 2,
                    disks: 0,
                },
                scheme: Scheme { data: 1, parity: 2 },
                damaged,
                missing: 0,
                silent: 0,
                crowded: 0,
                is_repairable: damaged < 3,
            };
            files.add_file(DamagedFile {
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
        let mut removed = files.kept[&(None, file(2))].clone();
        let report = files.into_report(&names.clone().into());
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
        assert_eq!(Vec::from_iter(report.to_string().lines()), expected);

        removed.stage = FileStage::Removed;
        let mut held = removed.clone();
        let mut files = WorstFiles::new(2);
        files.add_file(removed);
        let report = files.into_report(&names.into());
        assert!(report.advice().is_empty(), "the file is deleted already");
        assert_eq!(report.verdict(), ReportVerdict::Healthy);

        held.stage = FileStage::Held;
        let (mut files, mut names) = (WorstFiles::new(2), NamesByFile::new());
        for number in [2, 3] {
            held.file = file(number);
            files.add_file(held.clone());
            let (kind, path) = (NameKind::Snapshot, "/d/.snapshots".into());
            names.insert(held.file, vec![FileName { kind, path }]);
        }
        let report = files.into_report(&names);
        assert_eq!(report.verdict(), ReportVerdict::Degraded);
        let text = report.to_string();
        let expected = [
            "unreadable  1+2     -         3 damaged  /d/.snapshots (held by a snapshot): 2 files",
            "files: 2 unreadable, 0 endangered",
        ];
        assert_eq!(Vec::from_iter(text.lines())[1..3], expected);
        assert!(report.advice()[0].contains("snapshot delete"), "{text}");
    }
}
