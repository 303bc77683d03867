//! Restores a backup into an empty cluster.
//!
//! 1. Read and verify all pieces.
//! 2. Check that all groups are empty, and that all processes have enough space. Then pause
//!    collection, and stop serving all groups.
//! 3. Write the rows to the logs of shards and coordinator.
//! 4. Finish the shards, then the coordinator. Set retention locks and the states of disks.
//! 5. [Find the content](super::relink) that has moved since the backup.
//!
//! The registry's knowledge of processes and disks is not restored, because they report to it
//! themselves.
//!
//! After an interruption, run it again. It fills incomplete groups, and keeps complete ones.

use std::fmt::{self, Display};
use std::path::Path;
use std::time::{Duration, Instant};

use eggs_client::{Client, ClientError};
use eggs_proto::authority::CertificateChange;
use eggs_proto::last_use::TrackedTree;
use eggs_proto::meta::{MetaReply, MetaRequest, RestoreState, RestoreStep};
use eggs_proto::registry::{SetQuota, SetUsePolicy};
use eggs_proto::settings::SettingChange;
use eggs_proto::{DiskState, GroupId, Refusal};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::Serialize;

use super::cut::{GROUPS_AT_ONCE, RETRY_PAUSE};
use super::image::{BackupImage, GroupImage, cluster_name};
use super::relink::{RelinkReport, relink_while_paused, suspend_collection};
use super::space::check_free_space;
use super::store::BackupStore;
use super::verify::find_damage;
use crate::disks::set_disk_state;
use crate::error::{AdminError, AdminResult, ErrorContext as _, reject};
use crate::format::disk::parse_disk;
use crate::format::time::elapsed_ms;
use crate::outcome::ReportVerdict;
use crate::requests::{ask_server, find_leader};
use crate::session::{AdminSession, StepProgress};

/// Longest step of a group.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);

/// Selects an image, and overrides safety checks.
#[derive(Clone, Copy, Debug, Default)]
pub struct RestoreOptions {
    /// The number of the image; `None` selects the newest.
    pub image: Option<u64>,
    /// Accept a backup of a cluster with another secret.
    pub allow_other_cluster: bool,
    /// Start even if the metadata servers seem to have too little space.
    pub skip_space_check: bool,
}

#[derive(Debug, Serialize)]
pub struct RestoreReport {
    image: u64,
    rows: u64,
    /// `None` for the backup of another cluster, whose blocks are not searched.
    content: Option<RelinkReport>,
    disks_not_restored: Vec<String>,
    /// The reason for each of these disks.
    disk_errors: Vec<String>,
    ms: f64,
}

/// Restores an image from the backup in `dir`, and finds the blocks of its files.
///
/// # Errors
/// `Rejected`, without any change, if the backup is damaged, the cluster is not empty, or a check
/// in [`RestoreOptions`] fails. After other errors, a retry with the same image continues.
pub async fn restore_backup(
    session: &AdminSession,
    dir: &Path,
    options: RestoreOptions,
) -> AdminResult<RestoreReport> {
    let (client, begin) = (&session.client, Instant::now());
    let store = BackupStore::open(dir)?;
    let image = store.read_image(options.image)?;
    let (cluster, level) = (cluster_name(client), client.map().level);
    if cluster != image.cluster && !options.allow_other_cluster {
        reject!(
            "the backup is of cluster {}, but this is cluster {cluster}; add --other-cluster to \
             restore it anyway. Files are readable only if their disks are in this cluster",
            image.cluster
        );
    }
    if image.level > level {
        reject!(
            "the backup has feature level {}, but this cluster has {level}; install the version \
             that made the backup, and run `eggscli meta upgrade finish`",
            image.level
        );
    }
    let (rows, problems) = find_damage(session, &store, &image);
    let problems = problems.join("; ");
    if !problems.is_empty() {
        reject!("the backup is damaged, nothing was restored: {problems}");
    }
    let writer = GroupWriter {
        client,
        store: &store,
        restore: restore_id(&image),
    };
    let groups = writer.find_unrestored(&image).await?;
    if !options.skip_space_check {
        check_free_space(client, &groups).await?;
    }
    suspend_collection(client).await?;
    writer.restore_groups(session, groups).await?;
    restore_settings(client, &image).await?;
    let (disks_not_restored, disk_errors) = restore_disk_states(client, &image).await;
    let content = if cluster == image.cluster {
        Some(relink_while_paused(session).await?)
    } else {
        None
    };
    Ok(RestoreReport {
        image: image.number,
        rows,
        content,
        disks_not_restored,
        disk_errors,
        ms: elapsed_ms(begin),
    })
}

/// A number that is equal for all attempts with the same image. So a later attempt recognizes
/// finished groups.
fn restore_id(image: &BackupImage) -> u64 {
    let id = eggs_proto::image::PieceId::of_bytes(image.encode().as_bytes());
    id.0.iter()
        .take(8)
        .fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}

/// Writes the rows of an image to the Raft logs.
struct GroupWriter<'a> {
    client: &'a Client,
    store: &'a BackupStore,
    restore: u64,
}

impl GroupWriter<'_> {
    /// Returns the groups that need their rows. Fails if any group has other data.
    async fn find_unrestored<'i>(
        &self,
        image: &'i BackupImage,
    ) -> AdminResult<Vec<&'i GroupImage>> {
        let needs_rows = |image: &&GroupImage| image.group != GroupId::REGISTRY.0;
        let mut states = stream::iter(image.groups.iter().filter(needs_rows))
            .map(|image| async move { (image, self.send_step(image, RestoreStep::Look).await) })
            .buffered(GROUPS_AT_ONCE);
        let mut unrestored = Vec::new();
        while let Some((image, state)) = states.next().await {
            match state? {
                RestoreState::Empty | RestoreState::Under { .. } => unrestored.push(image),
                // An earlier attempt already finished this group.
                RestoreState::Done { restore } if restore == self.restore => {}
                RestoreState::InUse | RestoreState::Done { .. } | RestoreState::Unreadable => {
                    reject!(
                        "{} is not empty: a restore needs an empty cluster; nothing was changed",
                        GroupId(image.group)
                    );
                }
            }
        }
        Ok(unrestored)
    }

    async fn restore_groups(
        &self,
        session: &AdminSession,
        groups: Vec<&GroupImage>,
    ) -> AdminResult<()> {
        let restore = self.restore;
        let begun = RestoreState::Under { restore, next: 0 };
        let begin = |image| self.run_step(image, RestoreStep::Begin, begun);
        run_concurrently(groups.iter().copied().map(begin)).await?;

        let pieces = groups.iter().map(|image| image.pieces.len()).sum();
        let progress = session.count_items("pieces restored", pieces);
        let fill = |image| self.send_pieces(image, &*progress);
        run_concurrently(groups.iter().copied().map(fill)).await?;

        // The coordinator is last, because it makes directories on the shards.
        let is_cdc = |image: &&GroupImage| image.group == GroupId::CDC.0;
        let (cdc, shards): (Vec<_>, Vec<_>) = groups.iter().copied().partition(is_cdc);
        let end = async |image: &GroupImage| {
            let parts = image.pieces.len() as u32;
            let done = RestoreState::Done { restore };
            self.run_step(image, RestoreStep::End { parts }, done).await
        };
        run_concurrently(shards.into_iter().map(end)).await?;
        run_concurrently(cdc.into_iter().map(end)).await
    }

    async fn send_pieces(
        &self,
        image: &GroupImage,
        progress: &dyn StepProgress,
    ) -> AdminResult<()> {
        for (sequence, piece) in (0..).zip(&image.pieces) {
            let bytes = piece.piece_id().and_then(|id| self.store.read_piece(id));
            let chunk = bytes.map_err(AdminError::Rejected)?.into();
            let step = RestoreStep::Part { sequence, chunk };
            let accepted = RestoreState::Under {
                restore: self.restore,
                next: sequence + 1,
            };
            self.run_step(image, step, accepted).await?;
            progress.advance(1);
        }
        Ok(())
    }

    /// Sends a step, and fails unless it leaves the group in the expected state.
    async fn run_step(
        &self,
        image: &GroupImage,
        step: RestoreStep,
        expected: RestoreState,
    ) -> AdminResult<()> {
        let cause = match self.send_step(image, step).await? {
            state if state == expected => return Ok(()),
            RestoreState::Unreadable => {
                "its servers cannot read the backup; install the version that made it, or newer"
            }
            RestoreState::InUse => "it is not empty",
            RestoreState::Empty | RestoreState::Under { .. } | RestoreState::Done { .. } => {
                "another restore is running; repeat the command when it has ended"
            }
        };
        reject!("cannot restore {}: {cause}", GroupId(image.group))
    }

    /// Sends a step to the current leader until one answers.
    async fn send_step(&self, image: &GroupImage, step: RestoreStep) -> AdminResult<RestoreState> {
        let (group, begin) = (GroupId(image.group), Instant::now());
        let request = MetaRequest::Restore {
            group,
            restore: self.restore,
            step,
        };
        let mut cause = String::from("it has no leader");
        while begin.elapsed() < STEP_TIMEOUT {
            if let Some((leader, _)) = find_leader(self.client, group).await? {
                match ask_server(self.client, leader, &request).await? {
                    Ok(MetaReply::Restoring(state)) => return Ok(state),
                    Ok(_) => reject!("{leader} sent an unexpected reply"),
                    Err(reason) => cause = reason,
                }
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        reject!("cannot restore {group}: {cause}; repeat the command to start again")
    }
}

async fn run_concurrently(
    steps: impl Iterator<Item: Future<Output = AdminResult<()>>>,
) -> AdminResult<()> {
    let steps = stream::iter(steps).buffer_unordered(GROUPS_AT_ONCE);
    steps.try_collect().await
}

/// Restores retention locks without their notices, identities, quotas and policies on use. The
/// registry keeps a longer lock, a quota or a policy that it already has.
async fn restore_settings(client: &Client, image: &BackupImage) -> AdminResult<()> {
    for &(dir, keep_ms) in &image.retention_locks {
        let lock = SettingChange::LockRetention { dir, keep_ms };
        match client.change_setting(lock).await {
            Err(ClientError::Refused(Refusal::RetentionLocked)) => {}
            result => result.context(format!("restore the retention lock of {dir}"))?,
        }
    }
    for issued in &image.identities {
        let restored = client.call_registry(CertificateChange::RestoreIdentity(issued.clone()));
        restored.await.context("restore the identities")?;
    }
    let map = client.map();
    for quota in &image.quotas {
        let (dir, limits) = (quota.dir, Some(quota.limits));
        if map.quotas.iter().all(|existing| existing.dir != dir) {
            let set = client.call_registry(SetQuota { dir, limits });
            set.await.context(format!("restore the quota of {dir}"))?;
        }
    }
    let known = client
        .tracked_trees()
        .await
        .context("list the policies on use")?;
    for &TrackedTree { dir, policy, .. } in &image.tracked_trees {
        if known.iter().all(|existing| existing.dir != dir) {
            let set = client.call_registry(SetUsePolicy {
                dir,
                policy: Some(policy),
            });
            set.await
                .context(format!("restore the policy on use of {dir}"))?;
        }
    }
    client.announce_change().await;
    // The image is a backup of the present state. Further images may follow it from now on.
    let noted = client.change_setting(SettingChange::NoteBackup).await;
    noted.context("record the restore")
}

/// Returns the disks whose state could not be set, and the reasons.
async fn restore_disk_states(client: &Client, image: &BackupImage) -> (Vec<String>, Vec<String>) {
    let mut failures = Vec::new();
    for disk in &image.disks {
        let result = match parse_disk(&disk.disk) {
            // The registry detects silent disks by itself.
            _ if disk.state == DiskState::Stale => continue,
            Ok(disk_id) => set_disk_state(client, disk_id, disk.state).await,
            Err(cause) => Err(AdminError::Rejected(cause)),
        };
        failures.extend(result.err().map(|why| (disk.disk.clone(), why.to_string())));
    }
    failures.into_iter().unzip()
}

impl RestoreReport {
    /// Returns `Partial` if files lack content, or the state of a disk was not restored.
    pub fn verdict(&self) -> ReportVerdict {
        let disks = ReportVerdict::Partial.when(!self.disks_not_restored.is_empty());
        let content = self.content.as_ref();
        content.map_or(disks, |content| content.verdict().max(disks))
    }
}

impl Display for RestoreReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (disk, why) in self.disks_not_restored.iter().zip(&self.disk_errors) {
            writeln!(f, "the state of disk {disk} is not restored: {why}")?;
        }
        write!(f, "image {} is restored: {} rows; ", self.image, self.rows)?;
        writeln!(f, "check it with `eggscli fsck`")?;
        match &self.content {
            Some(content) => content.fmt(f),
            None => writeln!(
                f,
                "collection is paused; if the disks are here, type `eggscli meta relink`"
            ),
        }
    }
}
