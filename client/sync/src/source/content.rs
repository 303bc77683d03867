//! Reads the content of a file without its holes, in the chunks of its digest.

use std::fs::{File, Metadata};
use std::io::ErrorKind;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use eggs_client::snapshot::{CHUNK_BYTES, find_local_data};
use eggs_client::{FileReader, SeekTarget};
use eggs_proto::{ExtentBody, InodeKind};
use futures::future::try_join_all;
use futures::stream::{self, LocalBoxStream};
use futures::{StreamExt as _, TryStreamExt as _};

use super::{descriptor_path, run_blocking};
use crate::error::{EntryResult, of_source};
use crate::{NodePlace, StoredContent, SyncCause, TreeNode};

/// An open regular file.
pub struct ContentReader {
    pub(crate) size: u64,
    /// Differs whenever the bytes do. An interrupted copy resumes only with the same one.
    pub(crate) version: String,
    body: ReaderBody,
}

enum ReaderBody {
    Local(Arc<File>),
    Cluster(Arc<FileReader>),
    Stored(Rc<dyn StoredContent>),
}

/// A range of a file that crosses no multiple of [`CHUNK_BYTES`].
pub struct ContentChunk {
    pub range: Range<u64>,
    /// Its runs of data, each after its offset in the file. Holes lie between them.
    pub runs: Vec<(u64, Bytes)>,
}

impl ContentChunk {
    /// All its bytes, with zeros for the holes.
    pub fn to_bytes(&self) -> Bytes {
        let length = (self.range.end - self.range.start) as usize;
        if let [(_, whole)] = &self.runs[..]
            && whole.len() == length
        {
            return whole.clone();
        }
        let mut all = vec![0; length];
        for (offset, bytes) in &self.runs {
            all[(offset - self.range.start) as usize..][..bytes.len()].copy_from_slice(bytes);
        }
        all.into()
    }
}

fn local_version(of: &Metadata) -> String {
    let times = [of.ctime(), of.ctime_nsec(), of.mtime(), of.mtime_nsec()];
    format!("{} {} {} {times:?}", of.dev(), of.ino(), of.len())
}

impl ContentReader {
    pub async fn open(node: &TreeNode) -> Result<Self, SyncCause> {
        let mut size = node.facts.size;
        let (version, body) = match &node.place {
            NodePlace::Local(place) => {
                let file = File::open(descriptor_path(&place.pin_inode()?))?;
                (
                    local_version(&place.metadata),
                    ReaderBody::Local(file.into()),
                )
            }
            NodePlace::Cluster(place) => {
                let (client, known) = (place.client(), place.attributes);
                // A live file may have changed since its listing. The reader stays with one
                // version.
                let reader = match known.inode.is_frozen() {
                    true => client.reader_for(known.inode, None, known.content()),
                    false => Box::pin(client.open(known.inode)).await?,
                };
                size = reader.size();
                // A version only grows, so its size does not matter. The time tells clusters apart.
                (
                    format!("{} {}", reader.content().version, known.created.0),
                    ReaderBody::Cluster(reader),
                )
            }
            NodePlace::Stored(content) => (
                format!("{:?}", node.digest),
                ReaderBody::Stored(content.clone()),
            ),
            NodePlace::Unreadable(cause) => return Err(cause.clone()),
        };
        let reader = Self {
            size,
            version,
            body,
        };
        reader.check_unchanged().map(|()| reader)
    }

    /// Fails if a local file has changed since its listing.
    pub(crate) fn check_unchanged(&self) -> Result<(), SyncCause> {
        if let ReaderBody::Local(file) = &self.body
            && local_version(&file.metadata()?) != self.version
        {
            return Err(SyncCause::Changed);
        }
        Ok(())
    }

    pub(crate) fn in_cluster(&self) -> Option<&FileReader> {
        match &self.body {
            ReaderBody::Cluster(reader) => Some(reader),
            ReaderBody::Local(_) | ReaderBody::Stored(_) => None,
        }
    }

    /// The first position in a range that is in no hole.
    async fn find_data(&self, range: Range<u64>) -> Result<Option<u64>, SyncCause> {
        let found = match &self.body {
            _any if range.is_empty() => None,
            ReaderBody::Local(file) => find_local_data(file, range.clone()),
            ReaderBody::Cluster(reader) => {
                Box::pin(reader.seek(range.start, SeekTarget::Data)).await?
            }
            ReaderBody::Stored(content) => content
                .find_run(range.start)
                .map(|run| run.start.max(range.start)),
        };
        Ok(found.filter(|at| *at < range.end))
    }

    async fn find_run_end(&self, Range { start, end }: Range<u64>) -> Result<u64, SyncCause> {
        let found = match &self.body {
            // The search for a hole would pass all extents of a dense file, for each chunk.
            ReaderBody::Local(file) if file.metadata()?.blocks() >= self.size.div_ceil(512) => end,
            ReaderBody::Local(file) => {
                rustix::fs::seek(file, rustix::fs::SeekFrom::Hole(start)).unwrap_or(end)
            }
            ReaderBody::Stored(content) => content.find_run(start).map_or(end, |run| run.end),
            ReaderBody::Cluster(reader) => {
                let mut at = start;
                while at < end {
                    let extent = Box::pin(reader.extent_at(at)).await?;
                    if matches!(extent.body, ExtentBody::Hole) {
                        break;
                    }
                    at = extent.end();
                }
                at
            }
        };
        Ok(found.clamp(start + 1, end))
    }

    async fn read_run(&self, run: Range<u64>) -> Result<(u64, Bytes), SyncCause> {
        let (offset, length) = (run.start, (run.end - run.start) as usize);
        let bytes = match &self.body {
            ReaderBody::Cluster(reader) => Box::pin(reader.read_at(offset, length)).await?,
            ReaderBody::Stored(content) => content.read_run(run).await?,
            ReaderBody::Local(file) => {
                let (file, mut bytes) = (file.clone(), vec![0; length]);
                let read = move || match file.read_exact_at(&mut bytes, offset) {
                    Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                        Err(SyncCause::Changed)
                    }
                    read => Ok(read.map(|()| bytes)?),
                };
                run_blocking(read).await?.into()
            }
        };
        Ok((offset, bytes))
    }

    /// The first chunk of a range that has data.
    pub async fn find_chunk(&self, range: Range<u64>) -> Result<Option<Range<u64>>, SyncCause> {
        let start = self
            .find_data(range.clone())
            .await?
            .map(|at| at - at % CHUNK_BYTES);
        Ok(start.map(|start| range.start.max(start)..range.end.min(start + CHUNK_BYTES)))
    }

    /// Reads a result of [`ContentReader::find_chunk`].
    pub async fn read_chunk(&self, range: Range<u64>) -> Result<ContentChunk, SyncCause> {
        let (mut at, mut reads) = (range.start, Vec::new());
        while let Some(start) = self.find_data(at..range.end).await? {
            at = self.find_run_end(start..range.end).await?;
            reads.push(self.read_run(start..at));
        }
        Ok(ContentChunk {
            range,
            runs: try_join_all(reads).await?,
        })
    }

    /// The chunks of a range that have data, in order.
    pub fn stream_chunks(
        &self,
        range: Range<u64>,
    ) -> LocalBoxStream<'_, Result<ContentChunk, SyncCause>> {
        let in_flight = match self.body {
            ReaderBody::Cluster(_) => 1, // it reads ahead by itself
            ReaderBody::Local(_) => 2,
            ReaderBody::Stored(_) => 4,
        };
        let ranges = stream::try_unfold(range, move |rest| async move {
            Ok(self
                .find_chunk(rest.clone())
                .await?
                .map(|found| (found.clone(), found.end..rest.end)))
        });
        ranges
            .map_ok(|range| self.read_chunk(range))
            .try_buffered(in_flight)
            .boxed_local()
    }
}

/// Compares two files, symlinks or special files. It reads neither what their digests decide, nor
/// the extents that they share.
pub async fn has_same_content(one: &TreeNode, other: &TreeNode) -> Result<bool, SyncCause> {
    compare_content(one, other).await.map_err(|fault| fault.1)
}

pub(crate) async fn compare_content(source: &TreeNode, target: &TreeNode) -> EntryResult<bool> {
    let shape = |of: &TreeNode| (of.facts.file_type(), of.facts.size);
    if shape(source) != shape(target) {
        return Ok(false);
    }
    if let Some((one, other)) = source.digest.zip(target.digest) {
        return Ok(one == other);
    }
    let places = source.in_cluster().zip(target.in_cluster());
    let places = places.filter(|(one, other)| one.client().is_clone_of(other.client()));
    if places.is_some_and(|(frozen, live)| {
        let (then, now) = (frozen.attributes, live.attributes);
        frozen.original == Some(now.inode) && now.version == now.inode && now.ctime == then.ctime
    }) {
        return Ok(true);
    }
    if source.facts.kind() != InodeKind::File {
        return Ok(source.read_target().await.map_err(of_source)? == target.read_target().await?);
    }
    let (one, other) = (
        ContentReader::open(source).await.map_err(of_source)?,
        ContentReader::open(target).await?,
    );
    let (mut at, size) = (0, one.size);
    while at < size && size == other.size {
        if let Some((one, other)) = places.and(one.in_cluster().zip(other.in_cluster())) {
            let first = Box::pin(one.extent_at(at)).await.map_err(of_source)?;
            let second = Box::pin(other.extent_at(at)).await?;
            if (first.offset, &first.body) == (second.offset, &second.body) {
                at = first.end().min(second.end());
                continue;
            }
        }
        let next = [
            one.find_chunk(at..size).await.map_err(of_source)?,
            other.find_chunk(at..size).await?,
        ];
        let Some(range) = next.into_iter().flatten().min_by_key(|it| it.start) else {
            break;
        };
        at = range.end;
        let (first, second) =
            futures::join!(one.read_chunk(range.clone()), other.read_chunk(range));
        if first.map_err(of_source)?.to_bytes() != second?.to_bytes() {
            return Ok(false);
        }
    }
    Ok(size == other.size)
}
