//! Keeps written bytes on the local disk if the cluster has not taken them (ADR 122).
//!
//! Each such file gets a folder in `--spool-dir` that only the user of the mount can read. The file
//! `content` has the bytes, and `about.json` says where they belong. The mount never removes them.

use std::fs::{DirBuilder, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use eggs_open_file::OpenFile;
use serde::Serialize;

use super::OpenFiles;
use super::content::{COPY_BYTES, FileContent};
use super::node::FileState;
use super::spool::{SpoolFile, run_blocking};
use crate::bugs::{MountBug, planted};
use crate::kernel::errno::{Errno, FsResult};

/// What `about.json` says.
#[derive(Debug, Serialize)]
struct UnstoredFile {
    /// The path in the cluster.
    path: String,
    reason: String,
    uid: u32,
    gid: u32,
    /// The permission bits, in octal.
    mode: String,
    layout: ContentLayout,
    /// The size that programs have seen, in bytes.
    size: u64,
    /// The ranges of `content` that have written bytes.
    ranges: Vec<Range<u64>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum ContentLayout {
    /// `content` is the whole file.
    Whole,
    /// It belongs at the end of the file.
    Appended,
    /// Its ranges belong at the same offsets of the file, or of its last old version.
    Ranges,
}

impl OpenFiles {
    /// Takes the accepted bytes from a file, and writes them to the local disk in a task.
    pub(super) fn keep_on_host(&self, file: &mut FileState) {
        let has_bytes = file.core.has_accepted_bytes() && !file.content.is_lost();
        if !has_bytes || planted(MountBug::RefusedBytesDropped) {
            return; // the program has got the error from `write`
        }
        let mut about = UnstoredFile {
            path: self.mount.path_of_name(&file.place),
            reason: file.last_failure.unwrap_or(Errno::IO).to_string(),
            uid: file.attributes().uid,
            gid: file.attributes().gid,
            mode: format!("{:o}", file.attributes().mode & 0o777),
            layout: ContentLayout::Ranges,
            size: file.core.size(),
            ranges: Vec::new(),
        };
        let (core, mut content) = (file.core.clone(), file.content.take_written());
        let name = format!("eggsfs-unstored-{}", eggs_trace::new_id());
        let folder = self.mount.settings.spool_dir.join(name);
        self.mount.report_loss();
        self.keepers.spawn(async move {
            let kept = write_folder(&folder, &mut about, &core, &mut content).await;
            let UnstoredFile { path, reason, .. } = about;
            match kept {
                Ok(()) => tracing::warn!(
                    reason,
                    "the cluster has not stored what was written to {path}: the bytes are in {}",
                    folder.display()
                ),
                Err(errno) => tracing::error!(
                    reason,
                    "the cluster has not stored what was written to {path}, and the mount cannot \
                     keep all of it in {}: {errno}",
                    folder.display()
                ),
            }
        });
    }

    /// The mount has given up publishing a draft, which its deadline is going to end.
    pub(super) fn report_left_draft(&self, file: &FileState, reason: Errno) {
        let path = self.mount.path_of_name(&file.place);
        tracing::warn!(
            %reason,
            "the cluster has not published what was written to {path}: within half a minute, it \
             appears or becomes an old version, which `eggscli history {path}` lists"
        );
        if ![Errno::IO.0, libc::ETIMEDOUT].contains(&reason.0) {
            self.mount.report_loss(); // after a mere outage, it appears
        }
    }

    /// Waits until all refused bytes are on the local disk.
    pub(crate) async fn wait_until_kept(&self) {
        self.keepers.wait().await;
    }
}

async fn write_folder(
    folder: &Path,
    about: &mut UnstoredFile,
    core: &OpenFile,
    content: &mut FileContent,
) -> FsResult<()> {
    let (path, bytes) = (folder.to_owned(), core.unpublished().written_bytes());
    let target = SpoolFile(Arc::new(
        run_blocking(move || create_folder(path, bytes)).await?,
    ));
    let copied = copy_content(&target, about, core, content).await;
    let is_whole = about.layout == ContentLayout::Whole;
    let (size, folder) = (is_whole.then_some(about.size), folder.to_owned());
    let text = serde_json::to_vec_pretty(about).map_err(|_| Errno::INVAL)?;
    let finish = move || {
        size.map_or(Ok(()), |size| target.0.set_len(size))?;
        let mut about = File::create_new(folder.join("about.json"))?;
        io::Write::write_all(&mut about, &text)?;
        let parent = File::open(folder.join(".."))?;
        [&*target.0, &about, &File::open(folder)?, &parent]
            .into_iter()
            .try_for_each(File::sync_all)
    };
    copied.and(run_blocking(finish).await)
}

/// Returns the file `content`. Other programs keep at least half of the free space.
fn create_folder(folder: PathBuf, bytes: u64) -> io::Result<File> {
    let disk = rustix::fs::statvfs(folder.parent().unwrap_or(&folder))?;
    if bytes > disk.f_bavail.saturating_mul(disk.f_frsize) / 2 {
        return Err(io::Error::from_raw_os_error(libc::ENOSPC));
    }
    DirBuilder::new().mode(0o700).create(&folder)?;
    File::create_new(folder.join("content"))
}

/// Copies the unsaved bytes, and then those of a draft. These are an old version, too.
async fn copy_content(
    target: &SpoolFile,
    about: &mut UnstoredFile,
    core: &OpenFile,
    content: &mut FileContent,
) -> FsResult<()> {
    let mut start = 0;
    if core.has_unsaved_appends() {
        (about.layout, start) = (ContentLayout::Appended, core.base_size());
    }
    let mut copy = async |piece: Range<u64>| {
        let (kept, bytes) = (
            piece.start - start..piece.end - start,
            content.read(core, piece).await?,
        );
        target.write(kept.start, bytes).await?;
        match about
            .ranges
            .last_mut()
            .filter(|last| last.end == kept.start)
        {
            Some(last) => last.end = kept.end,
            None => about.ranges.push(kept),
        }
        FsResult::Ok(())
    };
    for piece in core.unsaved_pieces(COPY_BYTES) {
        copy(piece).await?;
    }
    for piece in core.saved_pieces(COPY_BYTES) {
        if copy(piece).await.is_err() {
            return Ok(());
        }
    }
    if core.is_written_from_scratch() {
        about.layout = ContentLayout::Whole;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use eggs_client::FileWriter;
    use eggs_open_file::{NewFile, TableOwner, WritePosition};
    use eggs_proto::{ContentStamp, InodeId};

    use super::*;

    /// Writes `abc` at a position, and returns `content` and `about.json`.
    async fn keep(mut core: OpenFile, position: WritePosition) -> (Vec<u8>, serde_json::Value) {
        let (spool, mut content) = (tempfile::tempdir().unwrap(), FileContent::default());
        let (offset, stream) = (core.offset_of(position), None::<fn() -> FileWriter>);
        content
            .write(&core, offset, "abc".into(), stream, spool.path())
            .await
            .unwrap();
        core.on_write(TableOwner(1), position, 3);
        let mut about = UnstoredFile {
            path: "/f".into(),
            reason: String::new(),
            uid: 0,
            gid: 0,
            mode: String::new(),
            layout: ContentLayout::Ranges,
            size: core.size(),
            ranges: Vec::new(),
        };
        let folder = spool.path().join("kept");
        write_folder(&folder, &mut about, &core, &mut content)
            .await
            .unwrap();
        let [content, about] =
            ["content", "about.json"].map(|it| std::fs::read(folder.join(it)).unwrap());
        (content, serde_json::from_slice(&about).unwrap())
    }

    #[tokio::test]
    async fn folder_says_where_its_bytes_belong() {
        let stored = OpenFile::existing(ContentStamp {
            version: InodeId::ROOT,
            size: 5,
        });
        for (core, position, bytes, layout, start) in [
            (
                OpenFile::new(NewFile::Merging),
                WritePosition::At(1),
                &b"\0abc"[..],
                "whole",
                1,
            ),
            (stored.clone(), WritePosition::End, b"abc", "appended", 0),
            (stored, WritePosition::At(1), b"\0abc", "ranges", 1),
        ] {
            let (content, about) = keep(core, position).await;
            assert_eq!(
                (&content[..], about["layout"].as_str()),
                (bytes, Some(layout))
            );
            assert_eq!(
                about["ranges"],
                serde_json::json!([{"start": start, "end": start + 3}])
            );
        }
    }

    #[test]
    fn content_that_would_fill_the_disk_is_refused() {
        let spool = tempfile::tempdir().unwrap();
        assert!(create_folder(spool.path().join("kept"), u64::MAX).is_err());
        assert_eq!(spool.path().read_dir().unwrap().count(), 0);
    }
}
