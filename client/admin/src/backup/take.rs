//! Takes a backup.

use std::fmt::{self, Display};
use std::num::NonZeroU64;
use std::path::Path;
use std::time::{Duration, Instant};

use eggs_client::{Client, ConsistentCut};
use eggs_proto::settings::SettingChange;
use eggs_proto::{DiskState, GroupId, TRACKED_CHANGES};
use serde::Serialize;

use super::copy::BackupCopy;
use super::cut::read_cut;
use super::image::{BackupImage, DiskImage, FORMAT, FORMAT_WITH_DIGESTS, GroupImage, cluster_name};
use super::prune::{PrunedFiles, prune_images};
use super::store::BackupStore;
use super::verify::digest_tables;
use crate::access::authority::fetch_identities;
use crate::error::{AdminError, AdminResult, ErrorContext as _, reject};
use crate::format::size::show_size;
use crate::format::time::{elapsed_ms, show_span};
use crate::requests::fetch_settings;
use crate::session::{AdminSession, ProgressStep};

/// A backup that has begun gives up after this time without a further piece.
const STALL_MAX: Duration = Duration::from_secs(600);
/// The pause before a further cut.
const CUT_PAUSE: Duration = Duration::from_secs(1);

/// A backup whose image is complete and durable.
#[derive(Debug, Serialize)]
pub struct BackupReport {
    image: u64,
    cluster: String,
    groups: usize,
    bytes: u64,
    /// The pieces that the servers had to read. The others were known to be unchanged.
    read_pieces: usize,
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
/// Earlier images stay intact after any error. A retry is safe, and keeps what was copied.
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
    let number = before.as_ref().map_or(1, |before| before.number + 1);
    let copy = BackupCopy::new(client, &store, number);
    let (mut image, cut_ms) = copy_until_done(session, &copy, number).await?;
    // The backup timer may fire while an empty cluster waits for its restore. Its image would be
    // the newest, which a restore takes by default.
    if let Some(before) = &before
        && has_regressed(&before.groups, &image.groups)
        && fetch_settings(client).await?.last_backup.is_none()
    {
        reject!(
            "this cluster was newly created and lacks the files of image {}, so no image was \
             added; run `eggscli meta restore {shown}`, or choose another directory",
            before.number
        );
    }
    if !image.level.permits(&TRACKED_CHANGES) {
        add_digests(session, &store, &mut image)?;
    }
    copy.save_known()?;
    store.publish_image(&image)?;
    let noted = client.change_setting(SettingChange::NoteBackup).await;
    // The new image is complete even if removing older ones fails.
    let pruned = keep.map(|keep| prune_images(&store, keep)).transpose();
    Ok(BackupReport {
        image: image.number,
        groups: image.groups.len(),
        bytes: image.bytes(),
        cluster: image.cluster,
        read_pieces: copy.fetched_pieces.get(),
        stored_pieces: copy.stored_pieces.get(),
        stored_bytes: copy.stored_bytes.get(),
        cut_ms,
        ms: elapsed_ms(begin),
        removed: *pruned.as_ref().unwrap_or(&None),
        failure: noted.context("record the backup").and(pruned).err(),
    })
}

/// Takes further cuts after a server has lost its pin, for as long as pieces keep arriving.
async fn copy_until_done(
    session: &AdminSession,
    copy: &BackupCopy<'_>,
    number: u64,
) -> AdminResult<(BackupImage, f64)> {
    loop {
        let error = match copy_cut(session, copy, number).await {
            Ok(done) => return Ok(done),
            Err(error) => error,
        };
        let Some(advanced) = copy.advanced.get() else {
            return Err(error);
        };
        let is_passing =
            matches!(&error, AdminError::Cluster { source, .. } if source.is_retryable());
        if !is_passing || advanced.elapsed() > STALL_MAX {
            let _the_next_run_reads_more = copy.save_known();
            return Err(error);
        }
        let waiting = (session.begin_step)(ProgressStep::Wait);
        waiting.report_delay(format!("{error}; the backup continues from a new cut"));
        tokio::time::sleep(CUT_PAUSE).await;
    }
}

/// Returns the image, and the milliseconds that its cut has taken.
async fn copy_cut(
    session: &AdminSession,
    copy: &BackupCopy<'_>,
    number: u64,
) -> AdminResult<(BackupImage, f64)> {
    let client = &session.client;
    // Before the cut, so that the image has each locked directory.
    let locks = fetch_settings(client).await?.retention_locks.0;
    let quotas = client.map().quotas.clone();
    let tracked_trees = client
        .tracked_trees()
        .await
        .context("list the policies on use")?;
    let identities = fetch_identities(client).await?;
    copy.set_marks().await;
    let (time, begin, mut cut_ms) = (eggs_rpc::clock::wall(), Instant::now(), 0.0);
    let copy_groups = async |cut: &ConsistentCut| {
        cut_ms = elapsed_ms(begin);
        copy.copy_groups(session, cut).await
    };
    let image = BackupImage {
        format: FORMAT,
        number,
        cluster: cluster_name(client),
        time_ms: time.0,
        groups: read_cut(client, copy_groups).await?,
        disks: list_inactive_disks(client),
        quotas,
        tracked_trees,
        identities,
        retention_locks: locks
            .iter()
            .map(|(dir, lock)| (*dir, lock.keep_ms))
            .collect(),
        level: client.map().level,
    };
    Ok((image, cut_ms))
}

/// Gives an image the format of 0.3.0, to which the cluster may still go back.
fn add_digests(
    session: &AdminSession,
    store: &BackupStore,
    image: &mut BackupImage,
) -> AdminResult<()> {
    let progress = session.count_items("pieces verified", image.piece_count());
    image.format = FORMAT_WITH_DIGESTS;
    for group in &mut image.groups {
        group.tables = digest_tables(store, group, &*progress).map_err(|problems| {
            let problems = problems.join("; ");
            AdminError::Rejected(format!("{problems}; remove these files, and try again"))
        })?;
    }
    Ok(())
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
