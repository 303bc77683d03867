//! Checks a backup, and compares it with groups that have not changed since.

use std::fmt::{self, Display};
use std::path::Path;

use eggs_client::{Client, ConsistentCut};
use eggs_proto::GroupId;
use eggs_proto::image::{Digester, for_each_row};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::Serialize;

use super::cut::{GROUPS_AT_ONCE, fetch_piece, read_cut};
use super::image::{
    BackupImage, FORMAT_WITH_DIGESTS, GroupImage, TableImage, cluster_name, show_key,
};
use super::store::BackupStore;
use crate::error::AdminResult;
use crate::outcome::ReportVerdict;
use crate::session::{AdminSession, StepProgress};

/// Whether an image is intact, and equal to the groups that have not changed since.
#[derive(Debug, Serialize)]
pub struct VerifyReport {
    image: u64,
    cluster: String,
    groups: usize,
    sound: bool,
    problems: Vec<String>,
    unchanged: usize,
    differs: Vec<String>,
}

/// Verifies the image with this number, or the newest one. It changes nothing.
///
/// # Errors
/// Fails if the image file is unreadable or a group has no leader. The report lists damaged pieces.
pub async fn verify_backup(
    session: &AdminSession,
    dir: &Path,
    number: Option<u64>,
) -> AdminResult<VerifyReport> {
    let store = BackupStore::open(dir)?;
    let image = store.read_image(number)?;
    let (client, (_, problems)) = (&session.client, find_damage(session, &store, &image));
    let (mut unchanged, mut differs) = (0, Vec::new());
    let compare_groups = async |cut: &ConsistentCut| {
        let comparisons = cut.groups.values().filter_map(|(_, pinned)| {
            let kept = image.group(pinned.group)?;
            let is_unchanged = (kept.term, kept.index) == (pinned.term, pinned.index);
            is_unchanged.then(|| compare_group(client, cut, kept))
        });
        let mut comparisons = stream::iter(comparisons).buffered(GROUPS_AT_ONCE);
        while let Some((group, is_same)) = comparisons.try_next().await? {
            if is_same {
                unchanged += 1;
            } else {
                differs.push(group.to_string());
            }
        }
        Ok(())
    };
    if cluster_name(client) == image.cluster && problems.is_empty() {
        read_cut(client, compare_groups).await?;
    }
    Ok(VerifyReport {
        image: image.number,
        cluster: image.cluster,
        groups: image.groups.len(),
        sound: problems.is_empty() && differs.is_empty(),
        problems,
        unchanged,
        differs,
    })
}

/// Reads all pieces of an image. Returns its number of rows, and one message for each problem.
pub(super) fn find_damage(
    session: &AdminSession,
    store: &BackupStore,
    image: &BackupImage,
) -> (u64, Vec<String>) {
    let progress = session.count_items("pieces verified", image.piece_count());
    let (mut rows, mut problems) = (0, Vec::new());
    for kept in &image.groups {
        match digest_tables(store, kept, &*progress) {
            Ok(tables) if image.format == FORMAT_WITH_DIGESTS && tables != kept.tables => {
                let group = GroupId(kept.group);
                problems.push(format!("{group}: its tables do not match their digests"));
            }
            Ok(tables) => rows += tables.iter().map(|table| table.rows).sum::<u64>(),
            Err(found) => problems.extend(found),
        }
    }
    (rows, problems)
}

/// Reads all pieces of a group. The error has a message for each piece that is damaged.
pub(super) fn digest_tables(
    store: &BackupStore,
    kept: &GroupImage,
    progress: &dyn StepProgress,
) -> Result<Vec<TableImage>, Vec<String>> {
    let (group, mut problems) = (GroupId(kept.group), Vec::new());
    let mut digester = Digester::default();
    for piece in &kept.pieces {
        let add_row = |table, key: &[u8], value: &[u8]| digester.add_row(table, key, value);
        let bytes = piece.piece_id().and_then(|id| store.read_piece(id));
        match bytes.map(|bytes| for_each_row(&bytes, add_row)) {
            Ok(true) => {}
            Ok(false) => problems.push(format!("{group}: cannot decode piece {}", piece.id)),
            Err(cause) => problems.push(format!("{group}: {cause}")),
        }
        progress.advance(1);
    }
    let tables = digester
        .finish()
        .iter()
        .map(TableImage::from_digest)
        .collect();
    if problems.is_empty() {
        Ok(tables)
    } else {
        Err(problems)
    }
}

/// Returns the group, and whether the cluster still returns the same pieces for it.
async fn compare_group(
    client: &Client,
    cut: &ConsistentCut,
    kept: &GroupImage,
) -> AdminResult<(GroupId, bool)> {
    let group = GroupId(kept.group);
    let mut after = None;
    let mut pieces = kept.pieces.iter();
    loop {
        let piece = pieces.next();
        let known = piece.and_then(|piece| piece.piece_id().ok());
        let sent = fetch_piece(client, cut, group, after, known).await?;
        let same = match (piece, &sent.bytes) {
            (Some(piece), None) => piece.until == sent.next.as_ref().map(show_key),
            (None, Some(bytes)) => bytes.is_empty(),
            (Some(_), Some(_)) | (None, None) => false,
        };
        match (same, sent.next) {
            (false, _) => return Ok((group, false)),
            (true, Some(next)) => after = Some(next),
            (true, None) => return Ok((group, pieces.next().is_none())),
        }
    }
}

impl VerifyReport {
    /// Returns `Degraded` if the image is damaged or differs from the cluster.
    pub const fn verdict(&self) -> ReportVerdict {
        ReportVerdict::Degraded.when(!self.sound)
    }
}

impl Display for VerifyReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for problem in &self.problems {
            writeln!(f, "{problem}")?;
        }
        for group in &self.differs {
            writeln!(f, "{group} differs from the cluster at the same log index")?;
        }
        let state = if self.sound { "intact" } else { "NOT intact" };
        writeln!(
            f,
            "image {} is {state}: {} groups; {} are unchanged and match the cluster",
            self.image, self.groups, self.unchanged
        )
    }
}
