//! The snapshots of a directory, and the differences between two of them.

use std::fmt::{self, Display};
use std::pin::pin;

use eggs_client::snapshot::{DirectoryDiff, EntryDiff};
use eggs_client::{Client, ClientError};
use eggs_proto::shard::FrozenInode;
use eggs_proto::snapshot::{
    KeptPeriods, SnapshotInfo, SnapshotOrigin, SnapshotSchedule, ThinnedSchedule,
};
use eggs_proto::{InodeId, Name};
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use serde::Serialize;

use super::quota::saturating_u64;
use crate::format::size::show_size;
use crate::format::table::TextTable;
use crate::format::time::{show_log, show_log_ms, show_span};
use crate::format::{encode_path, show_name, show_optional, show_printable};

#[derive(Serialize)]
pub struct SnapshotReport {
    #[serde(skip)]
    info: SnapshotInfo,
    name: String,
    created: String,
    origin: &'static str,
    files: u64,
    directories: u64,
    bytes: u64,
    /// Its digest, if that was computed.
    pub digest: Option<String>,
}

impl From<&SnapshotInfo> for SnapshotReport {
    fn from(info: &SnapshotInfo) -> Self {
        Self {
            info: info.clone(),
            name: String::from_utf8_lossy(info.name.as_bytes()).into(),
            created: show_log_ms(info.lineage.identity.date),
            origin: match info.origin {
                SnapshotOrigin::Request => "request",
                SnapshotOrigin::Schedule => "schedule",
                SnapshotOrigin::Mirror => "mirror",
                SnapshotOrigin::Operator => "operator",
                SnapshotOrigin::Copy => "copy",
                SnapshotOrigin::PartialCopy => "partial copy",
            },
            files: info.sums.files,
            directories: info.sums.directories,
            bytes: saturating_u64(info.sums.bytes),
            digest: info.digest.map(|digest| digest.to_string()),
        }
    }
}

impl Display for SnapshotReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, size) = (show_name(&self.info.name), show_size(self.bytes));
        let (files, directories) = (self.files, self.directories);
        write!(
            f,
            "{name}: {size} in {files} files and {directories} directories"
        )
    }
}

/// The snapshots of a directory, the oldest one first, and its schedule.
#[derive(Serialize)]
pub struct CatalogReport {
    snapshots: Vec<SnapshotReport>,
    schedule: Option<ScheduleReport>,
}

impl CatalogReport {
    /// # Errors
    /// The error of any request.
    pub async fn fetch(client: &Client, tree: InodeId) -> Result<Self, ClientError> {
        let catalog = client.snapshot_catalog(tree).await?;
        let mut published = Vec::from_iter(catalog.published());
        published.sort_by_key(|info| info.lineage.order); // copies may have arrived in any order
        Ok(Self {
            snapshots: published.into_iter().map(SnapshotReport::from).collect(),
            schedule: ScheduleReport::fetch(client, tree).await?,
        })
    }
}

impl Display for CatalogReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut table = TextTable::new("NAME|CREATED|ORIGIN|>FILES|>SIZE|DIGEST");
        for row in &self.snapshots {
            let (name, created) = (
                show_name(&row.info.name),
                show_log(row.info.lineage.identity.date),
            );
            let (size, digest) = (show_size(row.bytes), show_optional(row.info.digest));
            table.add_row(&[&name, &created, &row.origin, &row.files, &size, &digest]);
        }
        match self.snapshots.is_empty() {
            true => writeln!(f, "no snapshots")?,
            false => table.fmt(f)?,
        }
        (self.schedule.iter()).try_for_each(|it| writeln!(f, "schedule: {it}"))
    }
}

/// A schedule, such as `every 1h, keep 24, 30 daily`.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct ScheduleReport {
    #[serde(flatten)]
    schedule: SnapshotSchedule,
    #[serde(flatten)]
    periods: KeptPeriods,
}

impl ScheduleReport {
    pub(crate) async fn fetch(client: &Client, tree: InodeId) -> Result<Option<Self>, ClientError> {
        let found = client.snapshot_schedule(tree).await?;
        Ok(found.map(|ThinnedSchedule { schedule, periods }| Self { schedule, periods }))
    }
}

impl Display for ScheduleReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (SnapshotSchedule { every_ms, keep }, periods) = (self.schedule, self.periods);
        write!(f, "every {}, keep {keep}", show_span(every_ms))?;
        let counts = [
            (periods.hourly, "hourly"),
            (periods.daily, "daily"),
            (periods.weekly, "weekly"),
            (periods.monthly, "monthly"),
        ];
        let mut used = counts.into_iter().filter(|(count, _)| *count > 0);
        used.try_for_each(|(count, period)| write!(f, ", {count} {period}"))
    }
}

/// How a path differs between two trees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum DifferenceKind {
    /// Only the second tree has it.
    Added,
    /// Only the first tree has it.
    Removed,
    /// Its content or its attributes differ.
    Changed,
}

/// A path that differs between two trees.
#[derive(Serialize)]
pub struct PathDifference {
    change: DifferenceKind,
    path: String,
    /// The path with percent-encoding, which keeps bytes that are not UTF-8.
    encoded_path: String,
}

impl PathDifference {
    pub fn new(change: DifferenceKind, path: &[u8]) -> Self {
        Self {
            change,
            path: String::from_utf8_lossy(path).into(),
            encoded_path: encode_path(path),
        }
    }

    /// The path of a directory ends with `/`. That of the top directory is `./`.
    fn of_inode(change: DifferenceKind, path: &[u8], inode: InodeId) -> Self {
        let path: &[u8] = if path.is_empty() { b"." } else { path };
        let suffix: &[u8] = if inode.is_directory() { b"/" } else { b"" };
        Self::new(change, &[path, suffix].concat())
    }
}

impl Display for PathDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = match self.change {
            DifferenceKind::Added => '+',
            DifferenceKind::Removed => '-',
            DifferenceKind::Changed => 'M',
        };
        write!(f, "{sign} {}", show_printable(&self.path))
    }
}

/// The frozen directories to compare.
#[derive(Clone, Copy, Debug)]
pub struct ComparedTrees {
    pub old: InodeId,
    pub new: InodeId,
}

/// Passes each path that differs to `on_path`, also those within added and removed directories.
/// Calls `on_directory` for each directory that it has compared.
///
/// # Errors
/// The first error of `on_path`, or what `on_error` makes of the error of a request.
pub async fn list_differences<E>(
    client: &Client,
    trees: ComparedTrees,
    on_directory: impl Fn(),
    mut on_path: impl FnMut(PathDifference) -> Result<(), E>,
    on_error: impl Fn(ClientError) -> E,
) -> Result<(), E> {
    let mut dirs = pin!(client.diff_snapshots(Some(trees.old), trees.new));
    while let Some(dir) = dirs.try_next().await.map_err(&on_error)? {
        on_directory();
        for (change, path, inode) in own_differences(&dir) {
            on_path(PathDifference::of_inode(change, &path, inode))?;
            if change == DifferenceKind::Removed && inode.is_directory() {
                let mut below = pin!(removed_paths(client, &path, inode));
                while let Some(removed) = below.try_next().await.map_err(&on_error)? {
                    on_path(removed)?;
                }
            }
        }
    }
    Ok(())
}

/// The differences of a directory itself and of its entries. Its modification time does not count.
fn own_differences(dir: &DirectoryDiff) -> Vec<(DifferenceKind, Vec<u8>, InodeId)> {
    let path_of = |name: Option<&Name>| {
        let names = dir.path.iter().chain(name).map(Name::as_bytes);
        Vec::from_iter(names).join(&b'/')
    };
    let inode_of = |frozen: &FrozenInode| frozen.attributes.inode;
    let ownership = |it: &FrozenInode| (it.attributes.mode, it.attributes.uid, it.attributes.gid);
    let mut found = Vec::new();
    if let Some(old) = &dir.old
        && (ownership(old), &old.xattrs) != (ownership(&dir.new), &dir.new.xattrs)
    {
        found.push((DifferenceKind::Changed, path_of(None), inode_of(&dir.new)));
    }
    for EntryDiff { name, old, new } in &dir.entries {
        let mut add = |change, inode| found.push((change, path_of(Some(name)), inode));
        match (old.as_ref().map(inode_of), new.as_ref().map(inode_of)) {
            (Some(old), Some(new)) if !old.is_directory() && !new.is_directory() => {
                add(DifferenceKind::Changed, new);
            }
            (old, new) => {
                old.inspect(|old| add(DifferenceKind::Removed, *old));
                new.inspect(|new| add(DifferenceKind::Added, *new));
            }
        }
    }
    found
}

fn removed_paths(
    client: &Client,
    path: &[u8],
    dir: InodeId,
) -> impl Stream<Item = Result<PathDifference, ClientError>> {
    let entries = stream::try_unfold(client.walk_tree(dir), async |mut walk| {
        Ok(walk.next().await?.map(|entry| (entry, walk)))
    });
    entries.map(move |found: Result<_, ClientError>| {
        let found = found?;
        let path = [path, b"/", &found.path].concat();
        let inode = found.entry.dentry.inode;
        Ok(PathDifference::of_inode(
            DifferenceKind::Removed,
            &path,
            inode,
        ))
    })
}
