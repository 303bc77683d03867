//! Downloads one file.

use std::fs::{File, Metadata};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use eggs_proto::Attributes;

use super::copier::FileCopier;
use super::partial_file::PartialFile;
use crate::tree::error::{PathContext as _, PathResult};

/// Bytes per read from the cluster.
const READ_BYTES: usize = 4 << 20;

impl FileCopier<'_> {
    /// Downloads the file `source`, whose path is `path`, and returns its size. If `local` is a
    /// symlink, its target is replaced. A device or a pipe is written to.
    ///
    /// # Errors
    /// An error of reading the file, or of writing the copy. A retry resumes a large download.
    pub async fn download_file(
        &self,
        source: Attributes,
        path: &Path,
        local: &Path,
    ) -> PathResult<u64> {
        self.download_with(source, path, local, LocalCopy::open_following)
            .await
    }

    pub(super) async fn download_with(
        &self,
        mut source: Attributes,
        path: &Path,
        local: &Path,
        open: fn(&Path, &Attributes) -> io::Result<LocalCopy>,
    ) -> PathResult<u64> {
        let reader = self.client.open(source.inode).await;
        let reader = reader.with_path("read", path)?;
        // The file may have changed since its attributes were read.
        (source.version, source.size) = (reader.content().version, reader.size());
        let mut copy = open(local, &source).with_path("write", local)?;
        let mut at = match &copy {
            LocalCopy::InPlace(_) => 0,
            LocalCopy::Hidden(file, _) => file.written(),
        };
        (self.on_progress)(at);
        while at < reader.size() {
            let bytes = reader.read_at(at, READ_BYTES).await;
            let bytes = bytes.with_path("read", path)?;
            copy.write(&bytes).with_path("write", local)?;
            at += bytes.len() as u64;
            (self.on_progress)(bytes.len() as u64);
        }
        copy.finish().with_path("write", local)?;
        Ok(at)
    }
}

/// A local file that is being written.
pub(super) enum LocalCopy {
    /// A device or a pipe.
    InPlace(File),
    /// A hidden file, and the path to which it is renamed at the end.
    Hidden(PartialFile, PathBuf),
}

impl LocalCopy {
    /// Writes to a device, to a pipe, or to the target of a symlink. Another file is replaced.
    fn open_following(target: &Path, source: &Attributes) -> io::Result<Self> {
        if is_written_in_place(target) {
            // A regular file in `/dev/fd` is one that a shell writes to, perhaps with content.
            return File::options().append(true).open(target).map(Self::InPlace);
        }
        Self::open_replacing(target.canonicalize().as_deref().unwrap_or(target), source)
    }

    /// Replaces the entry with this name once the copy is complete. A symlink is not followed.
    pub(super) fn open_replacing(target: &Path, source: &Attributes) -> io::Result<Self> {
        PartialFile::open(target, source).map(|file| Self::Hidden(file, target.to_owned()))
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::InPlace(file) => file.write_all(bytes),
            Self::Hidden(file, _) => file.append(bytes),
        }
    }

    fn finish(self) -> io::Result<()> {
        match self {
            Self::InPlace(_) => Ok(()),
            Self::Hidden(file, target) => file.finish(&target),
        }
    }
}

/// Returns true for what a rename would destroy: devices, pipes, and names of open files.
fn is_written_in_place(target: &Path) -> bool {
    let is_special = |found: Metadata| !found.is_file() && !found.is_dir();
    let is_special = target.metadata().is_ok_and(is_special);
    let open = ["/dev/fd", "/dev/stdout", "/dev/stderr", "/proc"];
    is_special || open.iter().any(|name| target.starts_with(name))
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::os::fd::AsRawFd as _;

    use rustix::fs::{CWD, FileType, Mode, mknodat};

    use super::*;
    use crate::tree::copy::partial_file::tests::SOURCE;

    fn copy(target: &Path) {
        let mut copy = LocalCopy::open_following(target, &SOURCE).unwrap();
        copy.write(b"new").unwrap();
        copy.finish().unwrap();
    }

    #[test]
    fn files_are_replaced_and_pipes_are_written_to() {
        let dir = tempfile::tempdir().unwrap();
        let [file, link, pipe] = ["file", "link", "pipe"].map(|name| dir.path().join(name));
        std::fs::write(&file, "old").unwrap();
        let mut before = File::open(&file).unwrap();
        std::os::unix::fs::symlink("file", &link).unwrap();
        copy(&link);
        let mut old = String::new();
        before.read_to_string(&mut old).unwrap();
        assert_eq!(
            (&*old, std::fs::read(&file).unwrap()),
            ("old", b"new".into())
        );
        assert!(link.is_symlink());

        let mode = Mode::from_raw_mode(0o600);
        mknodat(CWD, &pipe, FileType::Fifo, mode, 0).unwrap();
        let reading = std::thread::spawn({
            let pipe = pipe.clone();
            move || std::fs::read(pipe).unwrap()
        });
        copy(&pipe);
        assert_eq!(reading.join().unwrap(), b"new");
        assert!(!is_written_in_place(Path::new("/dev/shm/new")));
        let appended = File::options().append(true).open(&file).unwrap();
        copy(Path::new(&format!("/dev/fd/{}", appended.as_raw_fd())));
        assert_eq!(std::fs::read(&file).unwrap(), b"newnew");

        let mut exact = LocalCopy::open_replacing(&link, &SOURCE).unwrap();
        exact.write(b"exact").unwrap();
        exact.finish().unwrap();
        assert!(!link.is_symlink());

        let begun = LocalCopy::open_replacing(&file, &SOURCE).unwrap();
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 4);
        drop(begun);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 3);
    }
}
