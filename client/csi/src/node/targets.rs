//! Publishes staged volumes at the paths of pods. The table of mounts is the only state.

use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::time::Duration;

use rustix::fs::{StatVfs, statvfs};
use rustix::mount::{UnmountFlags, unmount};
use tonic::Status;

use super::bind_mount::bind_volume;
use crate::calls::{CallClaim, CallResult, ClaimKind, PendingCalls, quote_input, require_field};
use crate::capability::require_capability;
use crate::cluster::StatusContext as _;
use crate::host::{
    HostDirectory, MountRow, MountTable, StageKey, StagedVolume, check_mount_point, read_mounts,
};
use crate::spec::volume_usage::Unit;
use crate::spec::{
    NodeGetVolumeStatsRequest, NodeGetVolumeStatsResponse, NodePublishVolumeRequest,
    NodeUnpublishVolumeRequest, VolumeCondition, VolumeUsage,
};

/// A volume that takes longer for `statfs` is reported as abnormal.
const STATFS_WAIT_MAX: Duration = Duration::from_secs(10);

pub(super) struct PodTargets {
    pub(super) host: HostDirectory,
    pub(super) pending: PendingCalls,
}

impl PodTargets {
    pub(super) fn publish_volume(&self, request: &NodePublishVolumeRequest) -> CallResult<()> {
        let id = require_field("volume_id", &request.volume_id)?;
        let mut flags = require_capability(request.volume_capability.as_ref())?;
        flags.is_read_only |= request.readonly;
        let (target, _claim) = self.claim_target(&request.target_path)?;
        let unstaged = || {
            let id = quote_input(id);
            Status::failed_precondition(format!("volume {id} is not mounted at its staging path"))
        };
        if request.staging_target_path.is_empty() {
            return Err(unstaged());
        }
        let mounts = read_mounts()?;
        let staging = &request.staging_target_path;
        let staging = self
            .host
            .check_path("staging_target_path", staging, &mounts)?;
        let volume = self.read_volume(&StageKey::for_path(&staging))?;
        let volume = volume.filter(|volume| volume.volume_id == id);
        let (volume, staged) = volume
            .zip(mounts.find_volume(&staging))
            .ok_or_else(unstaged)?;
        if volume.is_read_only && !flags.is_read_only {
            let text = format!("volume {} is staged read-only", quote_input(id));
            return Err(Status::failed_precondition(text));
        }
        // The mount of a snapshot is read-only in any case.
        flags.is_read_only |= staged.flags.is_read_only;
        if let Some(bound) = mounts.find_volume(&target) {
            if (bound.device, bound.flags) == (staged.device, flags) {
                return Ok(());
            }
            if self.find_owner(bound, &mounts)?.is_some() {
                let text = format!("{} has another volume, or other options", target.display());
                return Err(Status::already_exists(text));
            }
            // The volume has died, and was mounted afresh.
            detach_target(&target)?;
        }
        match DirBuilder::new().mode(0o750).create(&target) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            made => made.or_status(format_args!("create {}", target.display()))?,
        }
        check_mount_point(&target, &read_mounts()?)?;
        let bound = bind_volume(staged, &target, flags);
        bound.or_status(format_args!("bind the volume to {}", target.display()))
    }

    pub(super) fn unpublish_volume(&self, request: &NodeUnpublishVolumeRequest) -> CallResult<()> {
        let id = require_field("volume_id", &request.volume_id)?;
        let (target, _claim) = self.claim_target(&request.target_path)?;
        let mounts = read_mounts()?;
        if let Some(bound) = mounts.find_top(&target) {
            let owner = self.find_owner(bound, &mounts)?;
            if !bound.is_volume || owner.is_some_and(|owner| owner.volume_id != id) {
                let text = format!("another file system is mounted at {}", target.display());
                return Err(Status::failed_precondition(text));
            }
            detach_target(&target)?;
        }
        match fs::remove_dir(&target) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.or_status(format_args!("remove {}", target.display())),
        }
    }

    /// Returns what `df` shows, or why it fails.
    pub(super) async fn measure_volume(
        &self,
        request: &NodeGetVolumeStatsRequest,
    ) -> CallResult<NodeGetVolumeStatsResponse> {
        let (id, path) = (
            require_field("volume_id", &request.volume_id)?,
            &request.volume_path,
        );
        if path.is_empty() {
            return Err(Status::invalid_argument("volume_path is missing"));
        }
        let missing = || {
            let (id, path) = (quote_input(id), quote_input(path));
            Status::not_found(format!("volume {id} is not mounted at {path}"))
        };
        let mounts = read_mounts()?;
        let point = self.host.check_path("volume_path", path, &mounts);
        let point = point.map_err(|_| missing())?;
        let bound = mounts.find_volume(&point).ok_or_else(missing)?;
        if (self.find_owner(bound, &mounts)?).is_some_and(|owner| owner.volume_id != id) {
            return Err(missing());
        }
        // The claim stays with a thread that hangs, so each path costs one thread at most.
        let subject = format!("the statistics of {}", point.display());
        let claim = self.pending.claim_subject(subject, ClaimKind::Exclusive)?;
        let asking = tokio::task::spawn_blocking(move || (statvfs(&point), drop(claim)).0);
        let (usage, problem) = match tokio::time::timeout(STATFS_WAIT_MAX, asking).await {
            Ok(Ok(Ok(space))) => (describe_usage(&space), None),
            Ok(Ok(Err(error))) => (Vec::new(), Some(format!("the volume fails: {error}"))),
            Ok(Err(_)) | Err(_) => (Vec::new(), Some("the volume does not answer".to_owned())),
        };
        let volume_condition = Some(VolumeCondition {
            abnormal: problem.is_some(),
            message: problem.unwrap_or_else(|| "the volume answers".to_owned()),
        });
        Ok(NodeGetVolumeStatsResponse {
            usage,
            volume_condition,
        })
    }

    fn claim_target(&self, text: &str) -> CallResult<(std::path::PathBuf, CallClaim)> {
        let target = self.host.check_path("target_path", text, &read_mounts()?)?;
        if self.read_volume(&StageKey::for_path(&target))?.is_some() {
            return Err(Status::invalid_argument("target_path is a staging path"));
        }
        let subject = target.display().to_string();
        Ok((
            target,
            self.pending.claim_subject(subject, ClaimKind::Exclusive)?,
        ))
    }

    fn read_volume(&self, key: &StageKey) -> CallResult<Option<StagedVolume>> {
        let volume = self.host.read_staged(key);
        volume.or_status("read the record of a staged volume")
    }

    /// Returns the staged volume of which this is a mount; `None` for a dead one.
    fn find_owner(&self, of: &MountRow, mounts: &MountTable) -> CallResult<Option<StagedVolume>> {
        let same = mounts.0.iter().filter(|row| row.device == of.device);
        let mut owners = same.map(|row| self.read_volume(&StageKey::for_path(&row.point)));
        owners.find_map(Result::transpose).transpose()
    }
}

/// `MNT_FORCE` would end the volume for all its pods.
fn detach_target(target: &Path) -> CallResult<()> {
    let detached = unmount(target, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW);
    let detached = detached.map_err(std::io::Error::from);
    detached.or_status(format_args!("unmount {}", target.display()))
}

fn describe_usage(space: &StatVfs) -> Vec<VolumeUsage> {
    let describe = |unit: Unit, [total, free]: [u64; 2], factor: u64| {
        let scale = |count: u64| i64::try_from(count.saturating_mul(factor)).unwrap_or(i64::MAX);
        VolumeUsage {
            available: scale(free),
            total: scale(total),
            used: scale(total.saturating_sub(free)),
            unit: unit.into(),
        }
    };
    vec![
        describe(
            Unit::Bytes,
            [space.f_blocks, space.f_bavail],
            space.f_frsize,
        ),
        describe(Unit::Inodes, [space.f_files, space.f_ffree], 1),
    ]
}
