//! The bytes of an open file: a stored base, and what programs have written on top of it.
//!
//! [`OpenFile`] knows which ranges were written. This module knows where their bytes are. A few
//! stay in memory. A file that is written front to back streams into a transient file. All others
//! go to a local file, and are uploaded when the file is stored.
//!
//! **Invariant:** after an error that has lost bytes, the content cannot be read or stored until it
//! is truncated to nothing.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use eggs_client::{
    ChangedRanges, Client, ClientError, CommitTarget, FileEditor, FileReader, FileWriter,
    SeekTarget,
};
use eggs_open_file::{ByteSource, ChangedBytes, OpenFile};
use eggs_proto::Refusal;

use crate::files::spool::SpoolFile;
use crate::kernel::errno::{Errno, FsResult};

/// Most written bytes that stay in memory.
const MEMORY_BYTES_MAX: u64 = 1 << 20;
/// Shortest run of written zeros, aligned to its length, that becomes a hole, in bytes.
const HOLE_BYTES: u64 = 256 << 10;
/// Unit of copying, in bytes.
pub(crate) const COPY_BYTES: u64 = 4 * HOLE_BYTES;

/// The bytes of one open file.
#[derive(Default)]
pub(crate) struct FileContent {
    /// The stored content below the changes.
    pub(crate) base: Option<Arc<FileReader>>,
    /// The transient file that a new file is going to be, unless `written` streams into it.
    pub(crate) inode: Option<FileWriter>,
    written: WrittenBytes,
}

enum WrittenBytes {
    /// From offset `start` on. `sequential` as long as each write began at or after their end.
    Memory {
        start: u64,
        bytes: Vec<u8>,
        sequential: bool,
    },
    Spool(SpoolFile),
    Stream(Box<ContentStream>),
    /// At the same offsets of another file.
    Copied(Arc<FileReader>),
    Lost(Errno),
}

/// How an upload stores the bytes that no program has changed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum KeptBytes {
    Shared,
    Copied,
}

/// The written bytes in a transient file, with holes between them.
struct ContentStream {
    writer: FileWriter,
    /// Whether the transient file is the one that a new file is going to be.
    is_inode: bool,
    /// Whether its last bytes are uploaded, so that no more can follow.
    is_sealed: bool,
}

impl Default for WrittenBytes {
    fn default() -> Self {
        Self::Memory {
            start: 0,
            bytes: Vec::new(),
            sequential: true,
        }
    }
}

impl WrittenBytes {
    async fn read(&mut self, range: Range<u64>) -> FsResult<Bytes> {
        let len = (range.end - range.start) as usize;
        match self {
            Self::Memory { start, bytes, .. } => {
                let from = (range.start - *start) as usize;
                let part = bytes.get(from..from + len).ok_or(Errno::IO)?;
                Ok(Bytes::copy_from_slice(part))
            }
            Self::Spool(spool) => spool.read(range.start, len).await,
            Self::Stream(stream) => Ok(stream.writer.read_at(range.start, len).await?),
            Self::Copied(source) => Ok(source.read_at(range.start, len).await?),
            Self::Lost(errno) => Err(*errno),
        }
    }
}

impl FileContent {
    /// Keeps written bytes. `stream` starts a transient file, if the content may go into one.
    pub(crate) async fn write(
        &mut self,
        file: &OpenFile,
        offset: u64,
        data: Bytes,
        stream: Option<impl FnOnce() -> FileWriter>,
        spool: &Path,
    ) -> FsResult<()> {
        let end = offset + data.len() as u64;
        let kept = kept_bytes(file);
        match &mut self.written {
            WrittenBytes::Memory {
                start,
                bytes,
                sequential,
            } => {
                if bytes.is_empty() && kept > 0 && offset >= kept {
                    *start = offset;
                }
                *sequential &= offset >= *start + bytes.len() as u64;
                if offset >= *start && end - *start <= MEMORY_BYTES_MAX {
                    let (from, to) = ((offset - *start) as usize, (end - *start) as usize);
                    bytes.resize(bytes.len().max(to), 0);
                    bytes[from..to].copy_from_slice(&data);
                    return Ok(());
                }
                match stream.filter(|_| *sequential && *start == 0) {
                    Some(stream) if has_blank_base(file, self.base.as_deref()).await => {
                        self.begin_stream(stream).await?;
                    }
                    Some(_) | None => self.spill_to_disk(file, spool).await?,
                }
            }
            WrittenBytes::Stream(open) if !open.is_sealed && offset >= open.writer.len() => {}
            WrittenBytes::Stream(_) | WrittenBytes::Copied(_) => {
                self.spill_to_disk(file, spool).await?
            }
            WrittenBytes::Spool(_) | WrittenBytes::Lost(_) => {}
        }
        match &self.written {
            WrittenBytes::Spool(spool) => spool.write(offset, data).await,
            WrittenBytes::Lost(errno) => Err(*errno),
            WrittenBytes::Memory { .. } | WrittenBytes::Stream(_) | WrittenBytes::Copied(_) => {
                self.continue_stream(offset, &data).await
            }
        }
    }

    /// Takes the next bytes of another file over without reading them. Returns false unless the
    /// content so far is the start of that file.
    pub(crate) fn copy_from(&mut self, file: &OpenFile, source: &Arc<FileReader>) -> bool {
        let continues = match &self.written {
            WrittenBytes::Memory { .. } => file.size() == 0,
            WrittenBytes::Copied(known) => Arc::ptr_eq(known, source),
            WrittenBytes::Spool(_) | WrittenBytes::Stream(_) | WrittenBytes::Lost(_) => false,
        };
        if continues {
            self.written = WrittenBytes::Copied(source.clone());
        }
        continues
    }

    /// The file is about to be cut to this size.
    pub(crate) async fn truncate(
        &mut self,
        file: &OpenFile,
        size: u64,
        spool: &Path,
    ) -> FsResult<()> {
        match &mut self.written {
            _ if size == 0 => self.replace_written(WrittenBytes::default()),
            WrittenBytes::Stream(open) if size < open.writer.len() => {
                self.spill_to_disk(file, spool).await?
            }
            WrittenBytes::Memory { start, bytes, .. } => {
                bytes.truncate(size.saturating_sub(*start) as usize);
            }
            WrittenBytes::Spool(_)
            | WrittenBytes::Stream(_)
            | WrittenBytes::Copied(_)
            | WrittenBytes::Lost(_) => {}
        }
        Ok(())
    }

    /// Forgets the written bytes, because they are stored or dropped.
    pub(crate) fn clear(&mut self) {
        self.written = WrittenBytes::default();
    }

    /// Returns true after an error of a `write` that has also lost earlier bytes.
    pub(crate) const fn is_lost(&self) -> bool {
        matches!(self.written, WrittenBytes::Lost(_))
    }

    /// Moves the written bytes into content of their own, with the same base.
    pub(crate) fn take_written(&mut self) -> Self {
        Self {
            base: self.base.clone(),
            inode: None,
            written: std::mem::take(&mut self.written),
        }
    }

    /// Reads a range that lies within the file.
    pub(crate) async fn read(&mut self, file: &OpenFile, range: Range<u64>) -> FsResult<Bytes> {
        let (mut rest, mut all) = (range.clone(), Vec::new());
        while !rest.is_empty() {
            let (piece, source) = first_piece(file, &rest);
            let len = (piece.end - piece.start) as usize;
            let bytes = match (source, &self.base) {
                (ByteSource::Written, _) => self.written.read(piece.clone()).await?,
                (ByteSource::Base, Some(base)) => base.read_at(piece.start, len).await?,
                (ByteSource::Base | ByteSource::Hole, _) => vec![0; len].into(),
            };
            if bytes.len() != len {
                return Err(Errno::IO);
            }
            if piece == range {
                return Ok(bytes);
            }
            all.extend_from_slice(&bytes);
            rest.start = piece.end;
        }
        Ok(all.into())
    }

    /// Finds data or a hole at or after `offset`. The end of the file counts as a hole.
    pub(crate) async fn seek(
        &self,
        file: &OpenFile,
        offset: u64,
        sought: SeekTarget,
    ) -> FsResult<Option<u64>> {
        let mut rest = offset..file.size();
        while !rest.is_empty() {
            let (piece, source) = first_piece(file, &rest);
            let found = match (source, &self.base, sought) {
                (ByteSource::Base, Some(base), _) => base.seek(piece.start, sought).await?,
                (ByteSource::Written, _, SeekTarget::Data)
                | (ByteSource::Hole, _, SeekTarget::Hole) => Some(piece.start),
                (_, _, _) => None,
            };
            if let Some(found) = found.filter(|found| *found < piece.end) {
                return Ok(Some(found));
            }
            rest.start = piece.end;
        }
        Ok((sought == SeekTarget::Hole && offset < rest.end).then_some(rest.end))
    }

    /// The transient file that a new file is going to be.
    pub(crate) fn transient(&mut self) -> Option<&mut FileWriter> {
        if let WrittenBytes::Stream(open) = &mut self.written
            && open.is_inode
        {
            return Some(&mut open.writer);
        }
        self.inode.as_mut()
    }

    /// Completes the stream, if it can be the whole content of a file on the shard of `near`.
    /// Returns it, and beside it [`FileContent::inode`].
    pub(crate) async fn sealed_stream(
        &mut self,
        file: &OpenFile,
        near: eggs_proto::InodeId,
    ) -> FsResult<Option<(&mut FileWriter, Option<&mut FileWriter>)>> {
        let WrittenBytes::Stream(open) = &mut self.written else {
            return Ok(None);
        };
        let missing = file.size() - open.writer.len();
        if open.writer.shard() != near.shard() || (open.is_sealed && missing > 0) {
            return Ok(None);
        }
        if !has_blank_base(file, self.base.as_deref()).await {
            return Ok(None); // the base has followed the writes of another host
        }
        open.is_sealed = true;
        if missing > 0 {
            open.writer.end_with_hole(missing).await?;
        }
        Ok(Some((&mut open.writer, self.inode.as_mut())))
    }

    /// Writes the whole file front to back. With `current`, that content takes the place of all
    /// bytes that this mount has not written.
    pub(crate) async fn upload_all(
        &mut self,
        file: &OpenFile,
        current: Option<Arc<FileReader>>,
        writer: &mut FileWriter,
    ) -> FsResult<()> {
        let (changes, base) = self.changes_over(file, current);
        let all = 0..changes.size(base.as_ref().map_or(0, |base| base.size()));
        let layers = (&changes, base.as_ref());
        let zeros = self.upload_range(file, layers, all, writer, KeptBytes::Shared);
        match zeros.await? {
            0 => Ok(()),
            zeros => Ok(writer.end_with_hole(zeros).await?),
        }
    }

    /// The same for only the changed pages. Returns `None` if no edit can store them.
    pub(crate) async fn upload_edit(
        &mut self,
        file: &OpenFile,
        current: Option<Arc<FileReader>>,
        (client, target): (&Client, CommitTarget<'_>),
    ) -> FsResult<Option<FileEditor>> {
        let (changes, base) = self.changes_over(file, current);
        let Some(base) = base.filter(|base| changes.kept_bytes(base.size()) > 0) else {
            return Ok(None);
        };
        let changed = ChangedRanges {
            kept: changes.kept_bytes(base.size()),
            size: changes.size(base.size()),
            written: changes.written().collect(),
        };
        let mut editor = match client.begin_edit(target, &base, &changed).await {
            Err(ClientError::Refused(Refusal::Unsupported)) => return Ok(None),
            editor => editor?,
        };
        while let Some(range) = editor.next_range().await? {
            let (layers, writer) = ((&changes, Some(&base)), &mut editor.writer);
            let mut zeros = self
                .upload_range(file, layers, range, writer, KeptBytes::Copied)
                .await?;
            write_zeros(writer, &mut zeros).await?;
        }
        Ok(Some(editor))
    }

    /// The changes to store, and the content below them.
    fn changes_over(
        &self,
        file: &OpenFile,
        current: Option<Arc<FileReader>>,
    ) -> (ChangedBytes, Option<Arc<FileReader>>) {
        match current {
            Some(current) => (file.unpublished().clone(), Some(current)),
            None => (
                file.unsaved().cloned().unwrap_or_default(),
                self.base.clone(),
            ),
        }
    }

    /// Writes a range of a base with changes. Returns the zeros at its end, which it leaves out.
    async fn upload_range(
        &mut self,
        file: &OpenFile,
        (changes, base): (&ChangedBytes, Option<&Arc<FileReader>>),
        mut rest: Range<u64>,
        writer: &mut FileWriter,
        kept: KeptBytes,
    ) -> FsResult<u64> {
        let (base_size, mut zeros) = (base.map_or(0, |base| base.size()), 0);
        while !rest.is_empty() {
            let (mut piece, source) = changes.first_piece(&rest, base_size);
            match (source, base, &self.written) {
                (ByteSource::Hole, _, _) => zeros += piece.end - piece.start,
                (ByteSource::Base, Some(base), _) if kept == KeptBytes::Shared => {
                    write_zeros(writer, &mut zeros).await?;
                    writer.keep_from(base, piece.clone()).await?;
                }
                (ByteSource::Written, _, WrittenBytes::Copied(other)) => {
                    write_zeros(writer, &mut zeros).await?;
                    writer.append_from(other, piece.clone()).await?;
                }
                (ByteSource::Base | ByteSource::Written, _, _) => {
                    piece.end = piece.end.min((piece.start / COPY_BYTES + 1) * COPY_BYTES);
                    let len = (piece.end - piece.start) as usize;
                    let data = match base.filter(|_| source == ByteSource::Base) {
                        Some(base) => base.read_at(piece.start, len).await?,
                        None => self.read(file, piece.clone()).await?,
                    };
                    write_sparsely(writer, &mut zeros, piece.start, data).await?;
                }
            }
            rest.start = piece.end;
        }
        Ok(zeros)
    }

    async fn begin_stream(&mut self, stream: impl FnOnce() -> FileWriter) -> FsResult<()> {
        let inode = self.inode.take_if(|inode| inode.is_empty());
        let open = ContentStream {
            is_inode: inode.is_some(),
            writer: inode.unwrap_or_else(stream),
            is_sealed: false,
        };
        match std::mem::replace(&mut self.written, WrittenBytes::Stream(Box::new(open))) {
            WrittenBytes::Memory { bytes, .. } => self.continue_stream(0, &bytes).await,
            _other => Ok(()),
        }
    }

    async fn continue_stream(&mut self, offset: u64, data: &[u8]) -> FsResult<()> {
        let WrittenBytes::Stream(open) = &mut self.written else {
            return Err(Errno::IO);
        };
        let mut gap = offset - open.writer.len();
        let written = async {
            write_zeros(&mut open.writer, &mut gap).await?;
            open.writer.write(data).await.map_err(Errno::from)
        };
        let written = written.await;
        if let Err(errno) = written {
            self.written = WrittenBytes::Lost(errno);
        }
        written
    }

    /// Moves the written bytes to a local file.
    async fn spill_to_disk(&mut self, file: &OpenFile, dir: &Path) -> FsResult<()> {
        let spool = SpoolFile::create(dir.into()).await?;
        for piece in file.unsaved_pieces(COPY_BYTES) {
            let offset = piece.start;
            spool.write(offset, self.written.read(piece).await?).await?;
        }
        self.adopt_spool(spool);
        Ok(())
    }

    /// From now on, the written bytes are in this local file.
    pub(crate) fn adopt_spool(&mut self, spool: SpoolFile) {
        self.replace_written(WrittenBytes::Spool(spool));
    }

    /// A new file keeps its inode, although the bytes that have streamed into it are of no use.
    fn replace_written(&mut self, written: WrittenBytes) {
        if let WrittenBytes::Stream(open) = std::mem::replace(&mut self.written, written)
            && open.is_inode
        {
            self.inode = Some(open.writer);
        }
    }
}

fn kept_bytes(file: &OpenFile) -> u64 {
    let base = file.base_size();
    file.unsaved().map_or(base, |new| new.kept_bytes(base))
}

/// Returns true if the base is certain to add no data: it is empty, cut off or only preallocated.
async fn has_blank_base(file: &OpenFile, base: Option<&FileReader>) -> bool {
    match base.filter(|_| kept_bytes(file) > 0) {
        Some(base) => matches!(base.seek(0, SeekTarget::Data).await, Ok(None)),
        None => true,
    }
}

fn first_piece(file: &OpenFile, range: &Range<u64>) -> (Range<u64>, ByteSource) {
    match file.unsaved() {
        Some(changes) => changes.first_piece(range, file.base_size()),
        None => (range.clone(), ByteSource::Base),
    }
}

/// Appends data after `zeros` missing zeros. Long runs of zeros in it are added to those.
async fn write_sparsely(
    writer: &mut FileWriter,
    zeros: &mut u64,
    mut offset: u64,
    mut data: Bytes,
) -> FsResult<()> {
    while !data.is_empty() {
        let border = HOLE_BYTES - offset % HOLE_BYTES;
        let part = data.split_to(data.len().min(border as usize));
        offset += part.len() as u64;
        if part.len() as u64 == HOLE_BYTES && part.iter().all(|byte| *byte == 0) {
            *zeros += HOLE_BYTES;
        } else {
            write_zeros(writer, zeros).await?;
            writer.write(&part).await?;
        }
    }
    Ok(())
}

/// Appends the pending zeros as a hole, and resets their count.
async fn write_zeros(writer: &mut FileWriter, zeros: &mut u64) -> FsResult<()> {
    match std::mem::take(zeros) {
        0 => Ok(()),
        missing => Ok(writer.write_hole(missing).await?),
    }
}
