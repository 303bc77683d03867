//! A download under a hidden name. A later download resumes it after an interruption.
//!
//! **Invariant:** only its owner can read it, and only one process writes it.
//!
//! **Invariant:** its checkpoint, an extended attribute, names the source and a number of bytes
//! that are durable. A download continues only from there.

use std::fs::{self, File};
use std::io;

use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use eggs_proto::Name;
use rustix::fs::{
    FlockOperation, Mode, OFlags, XattrFlags, fgetxattr, flock, fremovexattr, fsetxattr,
};

use super::{is_temporary, partial_name, strip_part_number};
use crate::source::descriptor_path;
use crate::{SyncCause, join_name};

const CHECKPOINT: &str = "user.eggsfs.checkpoint";
/// Bytes between two checkpoints.
const CHECKPOINT_BYTES: u64 = if cfg!(test) { 4 } else { 256 << 20 };

/// The file. Dropping it removes it, unless it has a checkpoint.
pub(super) struct PartialFile {
    file: File,
    /// Both paths lead through this descriptor.
    _dir: File,
    path: PathBuf,
    target: PathBuf,
    /// The version of the source, and a space.
    source_id: String,
    written: u64,
    /// False if a later run would not find the file.
    can_continue: bool,
    is_kept: bool,
}

/// Refuses a target that would take the place of another download.
fn check_target(name: &Name) -> io::Result<()> {
    if is_temporary(name) && strip_part_number(name).as_bytes() == name.as_bytes() {
        return Err(io::Error::other(
            "this name is reserved for unfinished downloads; remove or rename the source",
        ));
    }
    Ok(())
}

impl PartialFile {
    /// Continues the download of this version of `size` bytes to a name in `dir`, or begins it.
    pub(super) fn open(dir: File, name: &Name, version: &str, size: u64) -> io::Result<Self> {
        check_target(name)?;
        let target = join_name(&descriptor_path(&dir), name);
        let mut path = target.with_file_name(partial_name(name.as_bytes()));
        let own = match open_private(&path, OFlags::EXCL) {
            // It is ours, even if the file system shows another owner or mode, as NFS and FAT may.
            Ok(new) => Some(new),
            Err(_) => open_private(&path, OFlags::empty()).ok().filter(is_private),
        };
        let lock = FlockOperation::NonBlockingLockExclusive;
        let own = own.filter(|file| flock(file, lock).is_ok() && has_name(file, &path));
        let can_continue = own.is_some();
        let file = match own {
            Some(file) => file,
            None => {
                path.set_extension(rand::random::<u64>().to_string());
                open_private(&path, OFlags::EXCL)?
            }
        };
        let mut new = Self {
            file,
            _dir: dir,
            path,
            target,
            source_id: format!("{version} "),
            written: 0,
            can_continue,
            is_kept: false,
        };
        let found = new.file.metadata()?.len();
        new.written = new
            .read_checkpoint()
            .filter(|bytes| *bytes <= found.min(size))
            .unwrap_or(0);
        new.is_kept = new.written > 0;
        if !new.is_kept && fremovexattr(&new.file, CHECKPOINT).is_ok() {
            new.file.sync_all()?; // the old checkpoint must not describe the new content
        }
        new.file.set_len(new.written)?;
        Ok(new)
    }

    pub(super) const fn written(&self) -> u64 {
        self.written
    }

    fn read_checkpoint(&self) -> Option<u64> {
        let mut text = [0; 128];
        let len = fgetxattr(&self.file, CHECKPOINT, &mut text).ok()?;
        std::str::from_utf8(&text[..len])
            .ok()?
            .strip_prefix(&self.source_id)?
            .parse()
            .ok()
    }

    /// What lies between its end and `offset` becomes a hole.
    pub(super) fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        // A full disk needs the space more than the next run needs the bytes.
        let was_kept = std::mem::take(&mut self.is_kept);
        self.file.write_all_at(bytes, offset)?;
        self.is_kept = was_kept;
        let checkpoints = self.written / CHECKPOINT_BYTES;
        self.written = offset + bytes.len() as u64;
        if self.can_continue && self.written / CHECKPOINT_BYTES > checkpoints {
            self.file.sync_data()?;
            let text = format!("{}{}", self.source_id, self.written);
            // Some file systems have no extended attributes.
            self.is_kept =
                fsetxattr(&self.file, CHECKPOINT, text.as_bytes(), XattrFlags::empty()).is_ok();
        }
        Ok(())
    }

    /// Gives it its size, its attributes and its name. It gets the name even if `set_facts` fails.
    pub(super) fn finish(
        mut self,
        size: u64,
        set_facts: impl FnOnce(&File) -> Result<(), SyncCause>,
    ) -> Result<(), SyncCause> {
        self.is_kept = false;
        let _perhaps_none = fremovexattr(&self.file, CHECKPOINT);
        self.file.set_len(size)?;
        self.file.sync_all()?;
        // Last, because a later run takes over only a private file.
        let kept = set_facts(&self.file);
        if !has_name(&self.file, &self.path) {
            self.is_kept = true;
            return Err(SyncCause::Changed);
        }
        fs::rename(&self.path, &self.target)?;
        self.is_kept = true; // the hidden name may belong to another process by now
        kept
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        if !self.is_kept {
            let _the_first_error_counts = fs::remove_file(&self.path);
        }
    }
}

fn open_private(path: &Path, more: OFlags) -> io::Result<File> {
    let flags =
        OFlags::WRONLY | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags | more, Mode::RUSR | Mode::WUSR)?.into())
}

/// Returns false if another user may have put the file there, or may read it.
fn is_private(file: &File) -> bool {
    let me = rustix::process::geteuid().as_raw();
    file.metadata()
        .is_ok_and(|it| it.is_file() && it.nlink() == 1 && it.uid() == me && it.mode() & 0o077 == 0)
}

/// Returns false if another process has renamed or replaced the file.
fn has_name(file: &File, path: &Path) -> bool {
    match (file.metadata(), path.symlink_metadata()) {
        (Ok(open), Ok(named)) => open.ino() == named.ino(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStrExt as _;

    use super::*;

    fn open(target: &Path, version: &str) -> io::Result<PartialFile> {
        let name = Name::new(target.file_name().unwrap().as_bytes()).unwrap();
        PartialFile::open(File::open(target.parent().unwrap())?, &name, version, 7)
    }

    #[test]
    fn only_the_same_source_continues_and_only_from_the_checkpoint() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("file");
        for (source, expected) in [("one", "abcde!"), ("other", "!")] {
            let mut first = open(&target, "one").unwrap();
            first.write_at(first.written(), b"abcde").unwrap();
            first.write_at(first.written(), b"fg").unwrap();
            assert_eq!(first.file.metadata().unwrap().mode() & 0o777, 0o600);
            assert_ne!(
                open(&target, "one").unwrap().path.file_name(),
                first.path.file_name()
            );
            drop(first);
            let mut second = open(&target, source).unwrap();
            second.write_at(second.written(), b"!").unwrap();
            second.finish(expected.len() as u64, |_| Ok(())).unwrap();
            assert_eq!(fs::read_to_string(&target).unwrap(), expected);

            assert_eq!(dir.path().read_dir().unwrap().count(), 1);
        }
    }

    #[test]
    fn a_link_under_the_hidden_name_is_not_written_through() {
        for link in [
            fs::hard_link::<PathBuf, PathBuf>,
            std::os::unix::fs::symlink,
        ] {
            let dir = tempfile::tempdir().unwrap();
            let [victim, target, hidden] =
                ["victim", "file", &partial_name(b"file")].map(|name| dir.path().join(name));
            open_private(&victim, OFlags::EXCL).unwrap();
            assert!(open(&hidden, "one").is_err());
            link(victim.clone(), hidden).unwrap();
            let mut copy = open(&target, "one").unwrap();
            copy.write_at(copy.written(), b"new").unwrap();
            copy.finish(3, |_| Ok(())).unwrap();
            assert_eq!(
                [victim, target].map(|path| fs::read(path).unwrap().len()),
                [0, 3]
            );
        }
    }
}
