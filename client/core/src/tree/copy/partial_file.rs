//! A download under a hidden name. A later download resumes it after an interruption.
//!
//! **Invariant:** only its owner can read it, and only one process writes it.
//!
//! **Invariant:** its checkpoint, an extended attribute, names the source and a number of bytes
//! that are durable. A download continues only from there.

use std::fs::{self, File, FileTimes, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use eggs_proto::{Attributes, Checksum};
use rustix::fs::{
    FlockOperation, Mode, OFlags, XattrFlags, fgetxattr, flock, fremovexattr, fsetxattr,
};

const PREFIX: &str = ".eggscli-";
const CHECKPOINT: &str = "user.eggsfs.checkpoint";
/// Bytes between two checkpoints.
const CHECKPOINT_BYTES: u64 = if cfg!(test) { 4 } else { 256 << 20 };

/// The file. Dropping it removes it, unless it has a checkpoint.
pub(super) struct PartialFile {
    file: File,
    path: PathBuf,
    source: Attributes,
    written: u64,
    /// False if a later run would not find the file.
    can_continue: bool,
    is_kept: bool,
}

/// The hidden name for a target. It is a hash, because the target's may have the maximum length.
pub(super) fn partial_name(name: &[u8]) -> String {
    format!("{PREFIX}{:016x}", Checksum::of_block(name).0)
}

/// Returns true for what [`partial_name`] returns.
pub(super) fn is_partial_name(name: &[u8]) -> bool {
    name.strip_prefix(PREFIX.as_bytes())
        .is_some_and(|hash| hash.len() == 16)
}

/// Refuses a target that would take the place of another download.
fn check_target(target: &Path) -> io::Result<()> {
    if target
        .file_name()
        .is_some_and(|name| is_partial_name(name.as_bytes()))
    {
        return Err(io::Error::other(
            "this name is reserved for unfinished downloads; remove or rename the source",
        ));
    }
    Ok(())
}

impl PartialFile {
    /// Continues the download of this source beside `target`, or begins it.
    pub(super) fn open(target: &Path, source: &Attributes) -> io::Result<Self> {
        check_target(target)?;
        let mut path = target.with_file_name(partial_name(
            target.file_name().unwrap_or_default().as_bytes(),
        ));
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
            path,
            source: *source,
            written: 0,
            can_continue,
            is_kept: false,
        };
        let found = new.file.metadata()?.len();
        new.written = new
            .read_checkpoint()
            .filter(|bytes| *bytes <= found.min(source.size))
            .unwrap_or(0);
        new.is_kept = new.written > 0;
        if !new.is_kept && fremovexattr(&new.file, CHECKPOINT).is_ok() {
            new.file.sync_all()?; // the old checkpoint must not describe the new content
        }
        new.file.set_len(new.written)?;
        Ok(new)
    }

    /// The bytes that it has.
    pub(super) const fn written(&self) -> u64 {
        self.written
    }

    /// A version only grows, so its size does not matter. The time tells clusters apart.
    fn source_id(&self) -> String {
        format!("{} {} ", self.source.version, self.source.created.0)
    }

    fn read_checkpoint(&self) -> Option<u64> {
        let mut text = [0; 128];
        let len = fgetxattr(&self.file, CHECKPOINT, &mut text).ok()?;
        std::str::from_utf8(&text[..len])
            .ok()?
            .strip_prefix(&self.source_id())?
            .parse()
            .ok()
    }

    pub(super) fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        // A full disk needs the space more than the next run needs the bytes.
        let was_kept = std::mem::take(&mut self.is_kept);
        self.file.write_all_at(bytes, self.written)?;
        self.is_kept = was_kept;
        let checkpoints = self.written / CHECKPOINT_BYTES;
        self.written += bytes.len() as u64;
        if self.can_continue && self.written / CHECKPOINT_BYTES > checkpoints {
            self.file.sync_data()?;
            let text = format!("{}{}", self.source_id(), self.written);
            // Some file systems have no extended attributes.
            self.is_kept =
                fsetxattr(&self.file, CHECKPOINT, text.as_bytes(), XattrFlags::empty()).is_ok();
        }
        Ok(())
    }

    /// Gives it the mode and time of the source, and its final name.
    pub(super) fn finish(mut self, target: &Path) -> io::Result<()> {
        let nanos = self.source.mtime.0;
        let span = Duration::from_nanos(nanos.unsigned_abs());
        let modified = if nanos < 0 {
            SystemTime::UNIX_EPOCH - span
        } else {
            SystemTime::UNIX_EPOCH + span
        };
        self.is_kept = false;
        let _perhaps_none = fremovexattr(&self.file, CHECKPOINT);
        self.file
            .set_times(FileTimes::new().set_modified(modified))?;
        self.file.sync_all()?;
        // Last, because a later run takes over only a private file.
        self.file
            .set_permissions(Permissions::from_mode(self.source.mode & 0o1777))?;
        if !has_name(&self.file, &self.path) {
            self.is_kept = true;
            return Err(io::Error::other(
                "another program removed or replaced the temporary file of the download",
            ));
        }
        fs::rename(&self.path, target)?;
        self.is_kept = true; // the hidden name may belong to another process by now
        Ok(())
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
pub(super) mod tests {
    use eggs_proto::{FileTime, InodeId, InodeKind, ShardId};

    use super::*;

    pub(crate) const SOURCE: Attributes = Attributes {
        inode: InodeId::ROOT,
        size: 7,
        physical_bytes: 0,
        links: 1,
        mode: 0o640,
        uid: 0,
        gid: 0,
        mtime: FileTime(-5_000_000_000),
        ctime: FileTime(0),
        atime: FileTime(0),
        created: FileTime(0),
        version: InodeId::ROOT,
        generation: 0,
    };

    #[test]
    fn only_the_same_source_continues_and_only_from_the_checkpoint() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("file");
        let other = Attributes {
            created: FileTime(1),
            ..SOURCE
        };
        let grown = Attributes { size: 9, ..SOURCE };
        let replaced = Attributes {
            version: InodeId::new(InodeKind::File, ShardId(0), 9),
            ..SOURCE
        };
        let cases = [
            (SOURCE, "abcde!"),
            (grown, "abcde!"),
            (other, "!"),
            (replaced, "!"),
        ];
        for (source, expected) in cases {
            let mut first = PartialFile::open(&target, &SOURCE).unwrap();
            first.append(b"abcde").unwrap();
            first.append(b"fg").unwrap();
            assert_eq!(first.file.metadata().unwrap().mode() & 0o777, 0o600);
            assert_ne!(
                PartialFile::open(&target, &SOURCE).unwrap().path,
                first.path
            );
            drop(first);
            let mut second = PartialFile::open(&target, &source).unwrap();
            second.append(b"!").unwrap();
            second.finish(&target).unwrap();
            assert_eq!(fs::read_to_string(&target).unwrap(), expected);
            assert_eq!(target.metadata().unwrap().mtime(), -5);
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
            assert!(PartialFile::open(&hidden, &SOURCE).is_err());
            link(victim.clone(), hidden).unwrap();
            let mut copy = PartialFile::open(&target, &SOURCE).unwrap();
            copy.append(b"new").unwrap();
            copy.finish(&target).unwrap();
            assert_eq!(
                [victim, target].map(|path| fs::read(path).unwrap().len()),
                [0, 3]
            );
        }
    }
}
