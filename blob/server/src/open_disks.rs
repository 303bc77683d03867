//! Opens the disks of the command line side by side, and creates new ones.
//!
//! A disk may hang, or an earlier process that hangs on it may still have its lock. The server then
//! starts without it, and the disk joins when it opens. The server also starts without a disk that
//! fails to open. Only wrong options stop it, because its sound disks would be offline, too.
//!
//! **Invariant:** no new disk takes the place of a known one that fails to open, because that one
//! may be broken or not mounted.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow};
use eggs_block_store::{Disk, DiskOptions, OpenError};
use eggs_proto::FailureDomainId;
use parking_lot::Mutex;

use crate::file_systems::ServerDirectories;
use crate::known_disks::KnownDisks;
use crate::{Args, ServedDisks};

/// How long the start waits for further disks after one has opened.
const STRAGGLER_WAIT: Duration = Duration::from_secs(3);
/// Pause before the next attempt on a known disk that is locked.
const LOCKED_PAUSE: Duration = Duration::from_secs(1);

/// What the first attempt on a disk means for the start.
enum OpenOutcome {
    Opened,
    /// The others are served without it.
    LeftOut,
    Locked(OpenError),
    Fatal(anyhow::Error),
}

struct DiskOpener {
    disks: ServedDisks,
    known: Arc<Mutex<KnownDisks>>,
    directories: Arc<ServerDirectories>,
    path: PathBuf,
    options: DiskOptions,
}

impl ServedDisks {
    /// Returns when all disks have opened or failed, or three seconds after the last that opened.
    pub fn open(args: &Args) -> anyhow::Result<Self> {
        let known = Arc::new(Mutex::new(KnownDisks::read(&args.dir)?));
        let paths = Vec::from_iter(args.disks.iter().map(|arg| args.dir.join(&arg.path)));
        if let Some((_, twice)) =
            (paths.iter().enumerate()).find(|(at, path)| paths[..*at].contains(path))
        {
            return Err(OpenError::InUse(twice.clone()).into());
        }
        let is_new = |path: &&PathBuf| known.lock().note_of(path).is_none();
        let disks = Self::with_room(paths.len(), paths.iter().filter(is_new).cloned().collect());
        let (sender, outcomes) = mpsc::channel();
        let directories = Arc::new(ServerDirectories::new(args));
        for (arg, path) in args.disks.iter().zip(&paths) {
            let opener = DiskOpener {
                disks: disks.clone(),
                known: known.clone(),
                directories: directories.clone(),
                path: path.clone(),
                options: DiskOptions {
                    class: arg.class,
                    domain: FailureDomainId(args.domain),
                    reserve_bytes: args.disk_reserve,
                    capacity_bytes_max: args.disk_capacity,
                    sharing_disks: 1,
                    direct_bytes_min: args.direct_bytes_min,
                    packed_blocks_max: args.packed_blocks_max,
                },
            };
            let (sender, thread) = (sender.clone(), std::thread::Builder::new());
            thread
                .spawn(move || opener.run(&sender))
                .context("start a thread")?;
        }
        let (mut until, mut locked): (Option<Instant>, _) = (None, None);
        for _ in &args.disks {
            let left = until.map_or(Duration::MAX, |it| {
                it.saturating_duration_since(Instant::now())
            });
            match outcomes.recv_timeout(left) {
                Ok(OpenOutcome::Opened) => until = Some(Instant::now() + STRAGGLER_WAIT),
                Ok(OpenOutcome::LeftOut) => {}
                Ok(OpenOutcome::Locked(error)) => locked = Some(error),
                Ok(OpenOutcome::Fatal(error)) => return Err(error),
                Err(_) => break,
            }
        }
        if until.is_none() {
            let none = anyhow!("none of the disks can be opened: the log says why, and what to do");
            return Err(locked.map_or(none, Into::into));
        }
        for path in paths {
            if !disks.is_open(&path) {
                tracing::warn!(disk = %path.display(), "starting without a disk; if it is only slow or locked, it joins later");
            }
        }
        Ok(disks)
    }
}

impl DiskOpener {
    fn run(mut self, first: &mpsc::Sender<OpenOutcome>) {
        let is_known = self.known.lock().note_of(&self.path).is_some();
        let outcome = match self.directories.check_disk(&self.path) {
            Err(error) if !is_known => OpenOutcome::Fatal(error),
            // A known disk without its label is not mounted, and opening it says so.
            checked => {
                self.options.sharing_disks = checked.unwrap_or(1);
                self.try_open()
            }
        };
        let is_locked = matches!(outcome, OpenOutcome::Locked(_));
        let mut late = first.send(outcome).err().map(|unsent| unsent.0);
        while is_locked && matches!(late, None | Some(OpenOutcome::Locked(_))) {
            std::thread::sleep(LOCKED_PAUSE);
            late = Some(self.try_open());
        }
        if let Some(OpenOutcome::Fatal(error)) = late {
            tracing::error!(error = format!("{error:#}"), "a disk is left out");
        }
    }

    fn try_open(&self) -> OpenOutcome {
        let note = self.known.lock().note_of(&self.path).map(PathBuf::from);
        let opened = match note {
            Some(_) => Disk::open(&self.path, &self.options),
            None => Disk::open_or_create(&self.path, &self.options),
        };
        match (opened, note) {
            (Ok(disk), _) => {
                self.known.lock().record_disk(&self.path, disk.id());
                let added = self.disks.add_disk(disk);
                added.map_or_else(OpenOutcome::Fatal, |()| OpenOutcome::Opened)
            }
            (Err(error @ OpenError::InUse(_)), Some(_)) => OpenOutcome::Locked(error),
            (Err(error), Some(note)) if error.is_disk_fault() => {
                tracing::error!(%error, note = %note.display(), "a disk is left out: mount or fix it \
                    and start eggsblocks again, or delete the file in `note` to initialize an empty disk there");
                OpenOutcome::LeftOut
            }
            (Err(error), None) if error.is_disk_fault() => {
                tracing::error!(%error, "a new disk is left out: fix it and start eggsblocks again");
                OpenOutcome::LeftOut
            }
            (Err(error), Some(_) | None) => OpenOutcome::Fatal(error.into()),
        }
    }
}
