//! Takes a backup.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::num::NonZeroU64;
use std::path::Path;
use std::time::Instant;

use eggs_client::{Client, ConsistentCut};
use eggs_proto::image::{Digester, PieceId, for_each_row};
use eggs_proto::meta::PinnedGroup;
use eggs_proto::settings::SettingChange;
use eggs_proto::{DiskState, GroupId};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::Serialize;

use super::cut::{GROUPS_AT_ONCE, fetch_piece, read_cut};
use super::image::{
    BackupImage, DiskImage, FORMAT, GroupImage, StoredPiece, TableImage, cluster_name, show_key,
};
use super::prune::{PrunedFiles, prune_images};
use super::store::BackupStore;
use crate::access::authority::fetch_identities;
use crate::error::{AdminError, AdminResult, ErrorContext as _, reject};
use crate::format::size::show_size;
use crate::format::time::{elapsed_ms, show_span};
use crate::requests::fetch_settings;
use crate::session::AdminSession;

/// A backup whose image is complete and durable.
#[derive(Debug, Serialize)]
pub struct BackupReport {
    image: u64,
    cluster: String,
    groups: usize,
    bytes: u64,
    stored_pieces: usize,
    stored_bytes: u64,
    /// An upper bound on how long transactions had to wait.
    cut_ms: f64,
    ms: f64,
    /// Absent if no pruning took place; `null` if a reader of the backup prevented it.
    #[serde(skip_serializing_if = "Option::is_none")]
    removed: Option<Option<PrunedFiles>>,
    /// Why a step after the image failed: notifying the registry, or removing older images.
    #[serde(skip)]
    pub failure: Option<AdminError>,
}

/// Adds an image to the backup in `dir`, and then removes all but the newest `keep` images.
///
/// # Errors
/// `Rejected` if `dir` is in use or belongs to another cluster, or if a group has no leader.
/// Earlier images stay intact after any error, so a retry is safe.
pub async fn take_backup(
    session: &AdminSession,
    dir: &Path,
    keep: Option<NonZeroU64>,
) -> AdminResult<BackupReport> {
    let (client, shown) = (&session.client, dir.display());
    let (cluster, begin) = (cluster_name(client), Instant::now());
    let store = BackupStore::create(dir)?;
    let before = store
        .newest_image()?
        .map(|number| store.read_image(Some(number)));
    let before = before.transpose()?;
    if let Some(before) = &before
        && before.cluster != cluster
    {
        reject!(
            "{shown} holds backups of another cluster ({}); choose another directory",
            before.cluster
        );
    }
    // Before the cut, so that the image has each locked directory.
    let locks = fetch_settings(client).await?.retention_locks.0;
    let quotas = client.map().quotas.clone();
    let identities = fetch_identities(client).await?;
    let (time, mut cut_ms) = (eggs_rpc::clock::wall(), 0.0);
    let copy_groups = async |cut: &ConsistentCut| {
        cut_ms = elapsed_ms(begin);
        let progress = session.count_items("groups copied", cut.groups.len());
        let copies = stream::iter(cut.groups.values()).map(|(_, pinned)| {
            let known = before.as_ref().and_then(|image| image.group(pinned.group));
            copy_group(client, &store, cut, *pinned, known)
        });
        let copies = copies.buffered(GROUPS_AT_ONCE);
        copies.inspect(|_| progress.advance(1)).try_collect().await
    };
    let (groups, stored): (Vec<_>, Vec<_>) = read_cut(client, copy_groups).await?;
    // The backup timer may fire while an empty cluster waits for its restore. Its image would be
    // the newest, which a restore takes by default.
    if let Some(before) = &before
        && has_regressed(&before.groups, &groups)
        && fetch_settings(client).await?.last_backup.is_none()
    {
        reject!(
            "this cluster was newly created and lacks the files of image {}, so no image was \
             added; run `eggscli meta restore {shown}`, or choose another directory",
            before.number
        );
    }
    let image = BackupImage {
        format: FORMAT,
        number: before.map_or(1, |before| before.number + 1),
        cluster,
        time_ms: time.0,
        groups,
        disks: list_inactive_disks(client),
        quotas,
        identities,
        retention_locks: locks
            .iter()
            .map(|(dir, lock)| (*dir, lock.keep_ms))
            .collect(),
        level: client.map().level,
    };
    store.publish_image(&image)?;
    let noted = client.change_setting(SettingChange::NoteBackup).await;
    // The new image is complete even if removing older ones fails.
    let pruned = keep.map(|keep| prune_images(&store, keep)).transpose();
    Ok(BackupReport {
        image: image.number,
        groups: image.groups.len(),
        bytes: image.bytes(),
        cluster: image.cluster,
        stored_pieces: stored.iter().map(Vec::len).sum(),
        stored_bytes: stored.iter().flatten().sum(),
        cut_ms,
        ms: elapsed_ms(begin),
        removed: *pruned.as_ref().unwrap_or(&None),
        failure: noted.context("record the backup").and(pruned).err(),
    })
}

/// Returns true if a shard or the coordinator has applied fewer entries than in an earlier image.
/// The registry does not count, because it may be recreated alone.
fn has_regressed(before: &[GroupImage], now: &[GroupImage]) -> bool {
    let pairs = before.iter().zip(now);
    let mut pairs = pairs.filter(|(old, _)| old.group != GroupId::REGISTRY.0);
    pairs.any(|(old, new)| new.index < old.index)
}

fn list_inactive_disks(client: &Client) -> Vec<DiskImage> {
    let map = client.map();
    let all = map.disks.iter().map(|info| DiskImage {
        disk: info.disk_id.to_string(),
        state: info.state,
    });
    all.filter(|it| it.state != DiskState::Active).collect()
}

/// Copies one group. Also returns the size of each piece that it had to store.
async fn copy_group(
    client: &Client,
    store: &BackupStore,
    cut: &ConsistentCut,
    pinned: PinnedGroup,
    before: Option<&GroupImage>,
) -> AdminResult<(GroupImage, Vec<u64>)> {
    let group = pinned.group;
    // Pieces of the earlier image by their first row.
    let mut begins: BTreeMap<Option<(u8, String)>, PieceId> = BTreeMap::new();
    let mut at = None;
    for piece in before.iter().flat_map(|before| &before.pieces) {
        if let Ok(id) = piece.piece_id() {
            begins.insert(at, id);
        }
        at = piece.until.clone();
    }
    let had: BTreeSet<PieceId> = begins.values().copied().collect();
    let (mut pieces, mut digester, mut stored) = (Vec::new(), Digester::default(), Vec::new());
    let mut after = None;
    loop {
        let known = begins.get(&after.as_ref().map(show_key)).copied();
        // A damaged piece is stored again.
        let kept = known.and_then(|id| store.read_piece(id).ok().map(|bytes| (id, bytes)));
        let known = kept.as_ref().map(|(id, _)| *id);
        let sent = fetch_piece(client, cut, group, after, known).await?;
        let bytes = match (sent.bytes, kept) {
            (Some(bytes), _) if PieceId::of_bytes(&bytes) == sent.id => {
                // The last piece of a group is empty and not stored.
                let is_new = !had.contains(&sent.id) || store.read_piece(sent.id).is_err();
                if is_new && !bytes.is_empty() {
                    store.write_piece(sent.id, &bytes)?;
                    stored.push(bytes.len() as u64);
                }
                bytes.to_vec()
            }
            (None, Some((id, bytes))) if id == sent.id => bytes,
            (Some(_) | None, _) => reject!("a piece of {group} does not match its hash; try again"),
        };
        if !for_each_row(&bytes, |table, key, value| {
            digester.add_row(table, key, value)
        }) {
            reject!("cannot decode the rows in a piece of {group}");
        }
        if !bytes.is_empty() {
            pieces.push(StoredPiece {
                id: sent.id.to_string(),
                bytes: bytes.len() as u64,
                until: sent.next.as_ref().map(show_key),
            });
        }
        match sent.next {
            Some(next) => after = Some(next),
            None => break,
        }
    }
    let tables = digester
        .finish()
        .iter()
        .map(TableImage::from_digest)
        .collect();
    let image = GroupImage {
        group: group.0,
        term: pinned.term,
        index: pinned.index,
        tables,
        pieces,
    };
    Ok((image, stored))
}

impl Display for BackupReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "image {} of {} groups, {}; {} new pieces, {}; took {}",
            self.image,
            self.groups,
            show_size(self.bytes),
            self.stored_pieces,
            show_size(self.stored_bytes),
            show_span(self.ms as u64)
        )?;
        match self.removed {
            None => Ok(()),
            Some(None) => writeln!(
                f,
                "older images are kept this time: another command is reading the backup"
            ),
            Some(Some(pruned @ PrunedFiles { images, pieces, .. })) => {
                let size = show_size(pruned.bytes);
                writeln!(f, "removed {images} images and {pieces} pieces, {size}")
            }
        }
    }
}
