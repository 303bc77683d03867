//! A disk: one directory with blocks.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use eggs_durable::{make_directory, sync_directory};
use eggs_proto::{BlockId, DiskId, FailureDomainId, StorageClass, Time};
use parking_lot::Mutex;
use rustix::fs::{FlockOperation, flock};

use crate::counting::DirectoryCount;
use crate::disk_errors::prevents_changes;
use crate::forwards::OpenForwards;
use crate::label::DiskLabel;
use crate::open_blocks::OpenBlocks;
use crate::packs::PackIndex;
use crate::paths::{DiskPaths, SLOTS, slot_of};
use crate::presence::DiskPresence;
use crate::shared_sync::SharedSync;
use crate::tombstones::TombstoneSet;
use crate::usage::DiskCounters;
use crate::{DiskOptions, OpenError, StoreError};

/// An open and locked disk. All operations are thread-safe.
#[derive(Debug)]
pub struct Disk {
    pub(crate) paths: DiskPaths,
    pub(crate) options: DiskOptions,
    pub(crate) label: DiskLabel,
    pub(crate) presence: DiskPresence,
    pub(crate) counters: DiskCounters,
    pub(crate) tombstones: TombstoneSet,
    pub(crate) tombstone_sync: SharedSync,
    pub(crate) open: OpenBlocks,
    pub(crate) packs: PackIndex,
    pub(crate) forwards: Mutex<Option<OpenForwards>>,
    /// Whether new blocks go into packs, once that is allowed.
    pub(crate) packing: OnceLock<bool>,
    pub(crate) slots: Vec<BlockDirectory>,
    /// The preallocated blocks that are being written.
    pub(crate) claimed: Mutex<BTreeSet<BlockId>>,
    /// Number of the next temporary file.
    pub(crate) temporary: AtomicU64,
    fenced: AtomicBool,
    /// Holds the lock while the disk is open.
    lock: File,
}

#[derive(Debug, Default)]
pub(crate) struct BlockDirectory {
    /// Held while a name appears or disappears, so that writes, erasures and counters agree.
    pub names: Mutex<DirectoryCount>,
    pub sync: SharedSync,
}

impl Disk {
    /// Creates a disk in an empty directory and opens it. Creates the directory if missing.
    pub fn create(path: &Path, options: &DiskOptions) -> Result<Self, OpenError> {
        make_directory(path).map_err(OpenError::io("create disk directory", path))?;
        let lock = lock_directory(path)?;
        let paths = DiskPaths::new(path);
        // An interrupted creation leaves these directories, but no label.
        let ours = [&paths.tmp, &paths.gone, &paths.blocks];
        let failed = || OpenError::io("read disk directory", path);
        for entry in fs::read_dir(path).map_err(failed())? {
            let found = entry.map_err(failed())?.path();
            if !ours.contains(&&found) && !found.ends_with("lost+found") {
                return Err(OpenError::NotEmpty(path.to_owned()));
            }
        }
        let make = |dir: &Path| match fs::create_dir(dir) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                Err(OpenError::io("create", dir)(error))
            }
            Ok(()) | Err(_) => Ok(()),
        };
        for dir in ours {
            make(dir)?;
        }
        for slot in 0..SLOTS {
            make(&paths.slot_dir(slot))?;
        }
        // The label comes last. It means that everything else is durable.
        for dir in [&paths.blocks, &paths.root] {
            sync_directory(dir).map_err(OpenError::io("sync", dir))?;
        }
        let label = DiskLabel::generate(options.class, options.domain)
            .map_err(OpenError::io("draw random numbers for", &paths.label))?;
        label.write(&paths)?;
        Self::load_contents(paths, *options, label, lock)
    }

    pub fn open(path: &Path, options: &DiskOptions) -> Result<Self, OpenError> {
        let lock = lock_directory(path)?;
        let paths = DiskPaths::new(path);
        let mut label = DiskLabel::read(&paths)?;
        if label.class != options.class {
            return Err(OpenError::Class {
                path: path.to_owned(),
                labelled: label.class,
                given: options.class,
            });
        }
        if label.domain != options.domain {
            tracing::info!(disk = %path.display(), disk_id = %label.disk_id, from = %label.domain,
                to = %options.domain, "disk was moved to another failure domain");
            label.domain = options.domain;
            label.write(&paths)?;
        }
        Self::load_contents(paths, *options, label, lock)
    }

    /// Opens a disk, or creates one if the directory is missing or empty.
    pub fn open_or_create(path: &Path, options: &DiskOptions) -> Result<Self, OpenError> {
        if path.join("label").exists() {
            Self::open(path, options)
        } else {
            Self::create(path, options)
        }
    }

    fn load_contents(
        paths: DiskPaths,
        options: DiskOptions,
        label: DiskLabel,
        lock: File,
    ) -> Result<Self, OpenError> {
        remove_leftovers(&paths)?;
        let slots = (0..SLOTS).map(|_| BlockDirectory::default());
        let disk = Self {
            packs: PackIndex::default(),
            forwards: Mutex::default(),
            packing: OnceLock::new(),
            presence: DiskPresence::open(&paths)?,
            counters: DiskCounters::default(),
            tombstones: TombstoneSet::load(&paths)?,
            tombstone_sync: SharedSync::default(),
            open: OpenBlocks::default(),
            slots: slots.collect(),
            claimed: Mutex::default(),
            temporary: AtomicU64::new(0),
            fenced: AtomicBool::new(false),
            options,
            label,
            paths,
            lock,
        };
        disk.begin_count()?;
        disk.load_packs()?;
        Ok(disk)
    }

    pub const fn label(&self) -> &DiskLabel {
        &self.label
    }

    pub const fn id(&self) -> DiskId {
        self.label.disk_id
    }

    pub const fn class(&self) -> StorageClass {
        self.label.class
    }

    pub const fn domain(&self) -> FailureDomainId {
        self.label.domain
    }

    pub fn path(&self) -> &Path {
        &self.paths.root
    }

    /// Returns true after a failed fsync or change. The disk then acknowledges no further writes.
    pub fn is_fenced(&self) -> bool {
        self.fenced.load(Ordering::Acquire)
    }

    /// Tests the disk with a synced write, and fences it if it takes no changes any more.
    pub fn probe_write(&self, bytes: usize) {
        if self.check_writable().is_ok()
            && let Err(error) = eggs_durable::probe_write(&self.paths.tmp, bytes)
            && prevents_changes(&error)
            && self.refuse_if_missing().is_ok()
        {
            self.fence("write a probe", error);
        }
    }

    /// Lets another process open the disk, although this one has not ended. The caller must have
    /// stopped all work on it.
    pub fn unlock(&self) {
        let _ends_with_the_process = flock(&self.lock, FlockOperation::Unlock);
    }

    /// Merges expired tombstones into watermarks, and returns their number.
    pub fn sweep_tombstones(&self, now: Time) -> usize {
        if self.check_writable().is_err() {
            return 0;
        }
        self.merge_tombstones(now).unwrap_or_else(|error| {
            let disk_id = self.label.disk_id;
            tracing::warn!(%disk_id, %error, "cannot merge expired tombstones, so they stay");
            0
        })
    }

    pub(crate) fn directory_of(&self, block: BlockId) -> &BlockDirectory {
        &self.slots[slot_of(block)]
    }

    /// Fails if the disk is fenced or missing. Each change calls it before and after its work.
    pub(crate) fn check_writable(&self) -> Result<(), StoreError> {
        if self.is_fenced() {
            return Err(StoreError::Fenced);
        }
        self.refuse_if_missing()
    }

    pub(crate) fn count_error(&self, action: &'static str, source: io::Error) -> StoreError {
        self.counters.io_errors.fetch_add(1, Ordering::Relaxed);
        tracing::warn!(disk = %self.paths.root.display(), error = %source, "failed to {action}");
        StoreError::Io { action, source }
    }

    /// Counts a failed change, and fences the disk if further changes would fail, too.
    pub(crate) fn count_failed_change(
        &self,
        action: &'static str,
        source: io::Error,
    ) -> StoreError {
        if prevents_changes(&source) {
            self.fence(action, source)
        } else {
            self.count_error(action, source)
        }
    }

    /// Counts a failed fsync or change, and fences the disk.
    pub(crate) fn fence(&self, action: &'static str, source: io::Error) -> StoreError {
        if !self.fenced.swap(true, Ordering::AcqRel) {
            tracing::error!(disk = %self.paths.root.display(), disk_id = %self.label.disk_id, action,
                error = %source, "a write or fsync failed: the disk takes no writes until you check it and restart eggsblocks");
        }
        self.count_error(action, source)
    }
}

fn lock_directory(path: &Path) -> Result<File, OpenError> {
    let dir = File::open(path).map_err(OpenError::io("open disk directory", path))?;
    match flock(&dir, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(dir),
        Err(rustix::io::Errno::WOULDBLOCK) => Err(OpenError::InUse(path.to_owned())),
        Err(error) => Err(OpenError::io("lock disk directory", path)(error.into())),
    }
}

/// Removes unfinished writes of an earlier process. None of them was acknowledged.
fn remove_leftovers(paths: &DiskPaths) -> Result<(), OpenError> {
    let failed = || OpenError::io("clear", &paths.tmp);
    for entry in fs::read_dir(&paths.tmp).map_err(failed())? {
        fs::remove_file(entry.map_err(failed())?.path()).map_err(failed())?;
    }
    Ok(())
}
