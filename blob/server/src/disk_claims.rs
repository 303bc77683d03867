//! Claims the disks at the registry, and watches that each stays in its place.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use eggs_block_store::Disk;
use eggs_cluster::{ClaimedDisks, location_of};
use eggs_proto::DiskId;
use eggs_proto::activity::DiskDevice;
use eggs_proto::location::{DiskClaim, LocationId, LocationVerdict};
use eggs_proto::registry::DiskRegistration;
use parking_lot::Mutex;

use crate::ServedDisks;

/// Shortest time between two marks of a disk. Each costs an fsync and a command of the registry.
/// Inspections come once a second, so a busy disk draws a mark at every fourth.
const MARK_PAUSE: Duration = Duration::from_millis(3500);

/// Whether this process may serve a disk.
pub(crate) struct DiskStanding {
    location: LocationId,
    is_missing: AtomicBool,
    /// The registry has refused the disk as a copy. That lasts until the process ends, so a reboot
    /// of the original's host does not hand the name to the copy.
    is_copy: AtomicBool,
    marked_at: Mutex<Option<Instant>>,
}

impl DiskStanding {
    pub(crate) fn new(disk: &Disk) -> anyhow::Result<Self> {
        let location = location_of(disk.path());
        Ok(Self {
            location: location.with_context(|| format!("stat {}", disk.path().display()))?,
            is_missing: AtomicBool::new(false),
            is_copy: AtomicBool::new(false),
            marked_at: Mutex::new(None),
        })
    }

    pub(crate) fn is_copy(&self) -> bool {
        self.is_copy.load(Ordering::Relaxed)
    }

    /// Returns true if the disk is in its place, and then renews its mark if that is due. Blocks.
    pub(crate) fn inspect_disk(&self, disk: &Disk) -> bool {
        let (disk_id, path) = (disk.id(), disk.path().display());
        let is_missing = !disk.inspect_presence();
        match (
            self.is_missing.swap(is_missing, Ordering::Relaxed),
            is_missing,
        ) {
            (false, true) => {
                tracing::error!(%disk_id, %path, "a disk is missing: it was unmounted, renamed, \
                emptied or replaced. Mount it there again, then restart eggsblocks")
            }
            (true, false) => tracing::info!(%disk_id, %path, "a disk is back in its place"),
            (true, true) | (false, false) => {}
        }
        let mut marked_at = self.marked_at.lock();
        if !is_missing && marked_at.is_none_or(|at| at.elapsed() >= MARK_PAUSE) {
            let advanced = disk.advance_mark().unwrap_or_else(|error| {
                tracing::warn!(%disk_id, %path, %error, "cannot write the file `mark` of a disk");
                true
            });
            *marked_at = advanced.then(Instant::now);
        }
        !is_missing
    }
}

impl ClaimedDisks for ServedDisks {
    fn claims(&self) -> Vec<DiskClaim> {
        let present = self.all().filter(|served| served.usage().is_some());
        present
            .map(|served| DiskClaim {
                disk_id: served.disk.id(),
                key: served.disk.label().key.clone(),
                location: served.standing.location,
                mark: served.disk.mark(),
                was_refused: served.standing.is_copy(),
            })
            .collect()
    }

    fn describe_disks(&self) -> (Vec<DiskRegistration>, Vec<(DiskId, DiskDevice)>) {
        (self.registrations(), self.devices())
    }

    fn note_verdict(&self, claim: &DiskClaim, verdict: &LocationVerdict) {
        let Some(served) = self.get(claim.disk_id) else {
            return;
        };
        match verdict {
            LocationVerdict::Granted => served.disk.confirm_mark(claim.mark),
            LocationVerdict::Waits => {}
            LocationVerdict::Copy(holder) => {
                served.standing.is_copy.store(true, Ordering::Relaxed);
                tracing::error!(disk_id = %claim.disk_id, path = %served.disk.path().display(),
                    original = %holder.node, address = holder.address,
                    "a disk is a copy of one that another process serves, and is left out: take it out of \
                    the options of eggsblocks, or empty it and remove its note in known-disks");
            }
        }
    }
}

impl fmt::Debug for ServedDisks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let disks = self.all().map(|served| served.disk.id());
        f.debug_list().entries(disks).finish()
    }
}
