//! `get`: copies a file out of the cluster. The local file appears atomically. Devices and pipes
//! are written to.

use std::ffi::OsStr;
use std::fs::{File, Metadata, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use eggs_client::{FileReader, Resolved};
use eggs_proto::{Attributes, ContentStamp};
use serde_json::json;

use super::cat::{self, READ_BYTES};
use crate::context::{VerbContext, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::time::PointInTime;
use crate::output::{OutputFormat, VerbOutput};
use crate::partial_file::PartialFile;
use crate::progress::copy_bar;

pub(crate) async fn run(
    context: &VerbContext,
    path: &OsStr,
    version: Option<PointInTime>,
    local: &Path,
) -> Result<ExitStatus, VerbFailure> {
    let found = cat::find(context, path, version).await?;
    if found.inode.is_directory() {
        let sentence = format!("{} is a directory; `eggscli get -r` copies it", show(path));
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    let opened = context.client.open(found.inode).await;
    let reader = opened.map_err(|error| VerbFailure::remote("read", show(path), &error))?;
    let mut output = VerbOutput::new();
    if local == Path::new("-") {
        cat::copy(&reader, path, &mut output).await?;
        output.finish()?;
        return Ok(ExitStatus::Fine);
    }
    let target = target(local, &found);
    let progress = copy_bar(show(path), Some(reader.size()));
    let add = |bytes| progress.inc(bytes);
    let copy = LocalCopy::to_what_is_there(&target, &as_opened(found.attributes, &reader))?;
    copy_file(&reader, &show(path), copy, add).await?;
    drop(progress);
    if context.format == OutputFormat::Json {
        output.json(&json!({ "local": target.display().to_string(), "size": reader.size() }))?;
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

/// The attributes with the content that the reader has. The file may have changed in between.
pub(crate) fn as_opened(attributes: Attributes, reader: &FileReader) -> Attributes {
    let ContentStamp { version, size } = reader.content();
    Attributes {
        version,
        size,
        ..attributes
    }
}

/// Copies a file to the local disk. Calls `add` with the number of written bytes.
pub(crate) async fn copy_file(
    reader: &FileReader,
    shown: &str,
    mut copy: LocalCopy,
    mut add: impl FnMut(u64),
) -> Result<(), VerbFailure> {
    let mut at = match &copy.file {
        LocalFile::InPlace(_) => 0,
        LocalFile::Hidden(file) => file.written(),
    };
    add(at);
    while at < reader.size() {
        let read = reader.read_at(at, READ_BYTES).await;
        let bytes = read.map_err(|error| VerbFailure::remote("read", shown, &error))?;
        at += bytes.len() as u64;
        copy.write(&bytes)?;
        add(bytes.len() as u64);
    }
    copy.finish()
}

fn target(local: &Path, found: &Resolved) -> PathBuf {
    match &found.name {
        Some(name) if local.is_dir() => local.join(OsStr::from_bytes(name.as_bytes())),
        Some(_) | None => local.to_owned(),
    }
}

/// A local file that is being written.
pub(crate) struct LocalCopy {
    file: LocalFile,
    target: PathBuf,
}

enum LocalFile {
    /// A device or pipe.
    InPlace(File),
    Hidden(PartialFile),
}

impl LocalCopy {
    /// Writes to a device, to a pipe, or to the target of a symlink. Another file is replaced.
    fn to_what_is_there(target: &Path, source: &Attributes) -> Result<Self, VerbFailure> {
        if is_written_in_place(target) {
            // A regular file in `/dev/fd` is one that a shell writes to, perhaps with content.
            let file = OpenOptions::new().append(true).open(target);
            return Self::new(target, file.map(LocalFile::InPlace));
        }
        let followed = target.canonicalize();
        Self::replacing(&followed.unwrap_or_else(|_| target.to_owned()), source)
    }

    /// Replaces what has this name, once the copy is complete. A symlink is not followed.
    pub(crate) fn replacing(target: &Path, source: &Attributes) -> Result<Self, VerbFailure> {
        Self::new(
            target,
            PartialFile::open(target, source).map(LocalFile::Hidden),
        )
    }

    fn new(target: &Path, file: io::Result<LocalFile>) -> Result<Self, VerbFailure> {
        Ok(Self {
            file: writing(target, file)?,
            target: target.to_owned(),
        })
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), VerbFailure> {
        let written = match &mut self.file {
            LocalFile::InPlace(file) => file.write_all(bytes),
            LocalFile::Hidden(file) => file.append(bytes),
        };
        writing(&self.target, written)
    }

    fn finish(self) -> Result<(), VerbFailure> {
        match self.file {
            LocalFile::InPlace(_) => Ok(()),
            LocalFile::Hidden(file) => writing(&self.target, file.finish(&self.target)),
        }
    }
}

fn writing<T>(target: &Path, result: io::Result<T>) -> Result<T, VerbFailure> {
    result.map_err(|error| VerbFailure::local("write", target.display(), &error))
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
    use crate::partial_file::tests::SOURCE;

    fn copy(target: &Path) {
        let mut copy = LocalCopy::to_what_is_there(target, &SOURCE).unwrap();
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

        let mut exact = LocalCopy::replacing(&link, &SOURCE).unwrap();
        exact.write(b"exact").unwrap();
        exact.finish().unwrap();
        assert!(!link.is_symlink());

        let begun = LocalCopy::replacing(&file, &SOURCE).unwrap();
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 4);
        drop(begun);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 3);
    }
}
