//! `meta backup`: takes a backup.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::path::Path;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use eggs_client::Client;
use eggs_proto::image::{Digester, PieceId, for_each_row};
use eggs_proto::meta::PinnedGroup;
use eggs_proto::registry::{GetSettings, ListIdentities};
use eggs_proto::settings::{ClusterSettings, SettingChange};
use eggs_proto::{GroupId, NodeId, ServiceState};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::cut::{self, ConsistentCut};
use super::image::{BackupImage, DiskImage, FORMAT, GroupImage, StoredPiece, TableImage, show_key};
use super::prune::prune;
use super::store::BackupStore;
use super::taken::{FinishedBackup, StoredAmount};
use super::{GROUPS_AT_ONCE, draw};
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::disk::show_state;
use crate::progress::count_bar;

/// Takes a backup. Keeps the newest `keep` images.
pub(crate) async fn take(
    context: &VerbContext,
    dir: &Path,
    keep: Option<NonZeroU64>,
) -> Result<ExitStatus, VerbFailure> {
    let cluster = context.cluster_name()?;
    let begin = Instant::now();
    let store = BackupStore::create(dir)?;
    let before = match store.newest()? {
        Some(number) => Some(store.image(Some(number))?),
        None => None,
    };
    if let Some(before) = &before
        && before.cluster != cluster
    {
        let sentence = format!(
            "{} holds backups of another cluster ({}); give another directory",
            dir.display(),
            before.cluster
        );
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    let client = &context.client;
    // Before the cut, so that the image has each locked directory.
    let locks = fetch_settings(client).await?.retention_locks.0;
    let quotas = client.map().quotas.clone();
    let identities = client.registry(ListIdentities).await;
    let identities =
        identities.map_err(|error| VerbFailure::remote("list", "the identities", &error))?;
    let pin = draw(client);
    let time_ms = SystemTime::now().duration_since(UNIX_EPOCH);
    let cut = ConsistentCut::take(client, pin).await?;
    let held = begin.elapsed();
    let copied = copy_all(client, &store, &cut, before.as_ref()).await;
    cut::unpin(client, pin).await;
    let (groups, stored) = copied?;
    if let Some(before) = &before
        && went_back(&before.groups, &groups)
        && !has_backup(client).await?
    {
        let sentence = format!(
            "this cluster was founded anew and lacks the files of image {}, so no image was added; \
             type `eggscli meta restore {}`, or give another directory",
            before.number,
            dir.display()
        );
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    let image = BackupImage {
        format: FORMAT,
        number: before.map_or(1, |before| before.number + 1),
        cluster,
        time_ms: time_ms.map_or(0, |since| since.as_millis() as u64),
        groups,
        disks: disks(client),
        quotas,
        identities,
        retention_locks: locks
            .iter()
            .map(|(dir, lock)| (*dir, lock.keep_ms))
            .collect(),
        level: client.map().level,
    };
    store.publish(&image)?;
    let noted = client.change_setting(SettingChange::NoteBackup).await;
    // The new image is complete even if removing older ones fails.
    let pruned = keep.map(|keep| prune(&store, keep)).transpose();
    let (pruned, failed) = match pruned {
        Ok(pruned) => (pruned, None),
        Err(failure) => (None, Some(failure)),
    };
    let taken = FinishedBackup {
        image,
        stored,
        pruned,
        held,
        took: begin.elapsed(),
    };
    taken.show(context.format)?;
    noted.map_err(|error| VerbFailure::remote("report the backup to", "the registry", &error))?;
    failed.map_or(Ok(ExitStatus::Fine), Err)
}

/// Returns true if a shard or the coordinator has applied fewer entries than in an earlier image.
/// The registry does not count, because it may be founded anew alone.
fn went_back(before: &[GroupImage], now: &[GroupImage]) -> bool {
    let pairs = before.iter().zip(now);
    let mut pairs = pairs.filter(|(old, _)| old.group != GroupId::REGISTRY.0);
    pairs.any(|(old, new)| new.index < old.index)
}

/// Returns false until a backup or a restore has ended. The timer may fire while an empty cluster
/// waits for its restore. Its image would be the newest, which a restore takes by default.
async fn has_backup(client: &Client) -> Result<bool, VerbFailure> {
    Ok(fetch_settings(client).await?.last_backup.is_some())
}

async fn fetch_settings(client: &Client) -> Result<ClusterSettings, VerbFailure> {
    let settings = client.registry(GetSettings);
    let failed = |error| VerbFailure::remote("read", "the settings", &error);
    settings.await.map_err(failed)
}

/// Disks that are not active.
fn disks(client: &Client) -> Vec<DiskImage> {
    let map = client.map();
    let unusual = map
        .services
        .iter()
        .filter(|info| info.state != ServiceState::Active);
    let disk = |info: &eggs_proto::BlockServiceInfo| DiskImage {
        disk: info.service.to_string(),
        state: show_state(info.state).to_owned(),
    };
    unusual.map(disk).collect()
}

async fn copy_all(
    client: &Client,
    store: &BackupStore,
    cut: &ConsistentCut,
    before: Option<&BackupImage>,
) -> Result<(Vec<GroupImage>, StoredAmount), VerbFailure> {
    let progress = count_bar("groups copied", cut.groups.len() as u64);
    let groups: Vec<_> = cut.groups.values().copied().collect();
    let copies = stream::iter(groups).map(|(node, pinned)| {
        let known = before.and_then(|before| before.group(pinned.group));
        copy(client, store, (cut.pin, node, pinned), known)
    });
    let mut copies = std::pin::pin!(copies.buffered(GROUPS_AT_ONCE));
    let (mut images, mut stored) = (Vec::new(), StoredAmount::default());
    while let Some((image, more)) = copies.try_next().await? {
        images.push(image);
        stored.pieces += more.pieces;
        stored.bytes += more.bytes;
        progress.inc(1);
    }
    Ok((images, stored))
}

/// Copies one group.
async fn copy(
    client: &Client,
    store: &BackupStore,
    (pin, node, pinned): (u64, NodeId, PinnedGroup),
    before: Option<&GroupImage>,
) -> Result<(GroupImage, StoredAmount), VerbFailure> {
    let group = pinned.group;
    // Pieces of the earlier image by their first row.
    let mut begins: BTreeMap<Option<(u8, String)>, PieceId> = BTreeMap::new();
    let mut at = None;
    for piece in before.iter().flat_map(|before| &before.pieces) {
        if let Ok(id) = piece.name() {
            begins.insert(at, id);
        }
        at = piece.until.clone();
    }
    let had: BTreeSet<PieceId> = begins.values().copied().collect();
    let (mut pieces, mut digester, mut stored) =
        (Vec::new(), Digester::default(), StoredAmount::default());
    let mut after = None;
    loop {
        let known = begins.get(&after.as_ref().map(show_key)).copied();
        // A damaged piece is stored again.
        let kept = known.and_then(|id| store.read(id).ok().map(|bytes| (id, bytes)));
        let sent = cut::piece(
            client,
            (pin, node, group),
            after,
            kept.as_ref().map(|(id, _)| *id),
        );
        let sent = sent.await?;
        let bytes = match (sent.bytes, kept) {
            (Some(bytes), _) if PieceId::of(&bytes) == sent.id => {
                // The last piece of a group is empty and not stored.
                let is_new = !had.contains(&sent.id) || store.read(sent.id).is_err();
                if is_new && !bytes.is_empty() {
                    store.write(sent.id, &bytes)?;
                    stored.pieces += 1;
                    stored.bytes += bytes.len() as u64;
                }
                bytes.to_vec()
            }
            (None, Some((id, bytes))) if id == sent.id => bytes,
            (Some(_) | None, _) => return Err(super::nonsense(node)),
        };
        add(&mut digester, &bytes, group)?;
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
    let tables = digester.finish().iter().map(TableImage::of).collect();
    let image = GroupImage {
        group: group.0,
        term: pinned.term,
        index: pinned.index,
        tables,
        pieces,
    };
    Ok((image, stored))
}

/// Adds the rows of a piece.
pub(super) fn add(
    digester: &mut Digester,
    bytes: &[u8],
    group: GroupId,
) -> Result<(), VerbFailure> {
    if for_each_row(bytes, |table, key, value| digester.add(table, key, value)) {
        Ok(())
    } else {
        let sentence = format!("a piece of {group} is not a sequence of rows");
        Err(VerbFailure::new(ExitStatus::Failed, sentence))
    }
}
