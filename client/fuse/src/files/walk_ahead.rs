//! Readahead across files, for programs that read a directory in the order of its listing, as
//! `grep -r` and `tar c` do.
//!
//! Only reads count, not opens. So files that the kernel still has in its cache start no request.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use eggs_client::{FileReader, InodeId, ListEntry};
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;

use crate::context::MountContext;
use crate::kernel::attr::to_node;

/// The number of files that the mount prefetches for a walk.
const AHEAD: usize = 4;
/// Larger files are not fetched ahead, in bytes.
const FILE_BYTES_MAX: u64 = 512 << 10;
/// The files that the mount expects or holds, for all walks together.
const FILES_MAX: usize = 32;
/// A walk has read so many files in order. A data loader often reads two by chance.
const RUN_MIN: u8 = 3;
/// The runs that have not become walks yet. With more, random reads would continue one too often.
const GUESSES_MAX: usize = 4;

/// The subdirectories of one directory that the mount lists ahead, and the listings it remembers.
const DIRECTORIES_MAX: usize = eggs_proto::LEASES_MAX;

type FetchedBytes = Shared<BoxFuture<'static, Option<Bytes>>>;

/// The walks of all programs on a mount.
pub(crate) struct WalkAhead {
    mount: Arc<MountContext>,
    files: Mutex<VecDeque<ExpectedFile>>,
    /// The directories with subdirectories that were listed last.
    listed: Mutex<VecDeque<InodeId>>,
}

/// A file that follows one that a program has read.
struct ExpectedFile {
    reader: Arc<FileReader>,
    /// The number of files that were read in order before it, up to [`RUN_MIN`].
    run: u8,
    /// Set for a small file of a walk.
    bytes: Option<FetchedBytes>,
}

impl WalkAhead {
    pub(crate) fn new(mount: Arc<MountContext>) -> Self {
        let (files, listed) = Default::default();
        Self {
            mount,
            files,
            listed,
        }
    }

    /// Lists the subdirectories of a directory together, if a program has come from a listing of
    /// its parent, as `find` does. The kernel then gets their attributes with their names.
    pub(crate) async fn lease_subdirectories(&self, dir: InodeId, entries: &[ListEntry]) {
        // Another shard may be down, and must not delay this listing.
        let below = entries.iter().map(|it| it.dentry.inode);
        let below = below.filter(|it| it.is_directory() && it.shard() == dir.shard());
        let below = Vec::from_iter(below.take(DIRECTORIES_MAX));
        let parent = self.mount.last_dir(to_node(dir));
        let is_walking = !below.is_empty() && {
            let mut listed = self.listed.lock();
            listed.truncate(DIRECTORIES_MAX);
            listed.push_front(dir);
            parent.is_some_and(|parent| listed.contains(&parent))
        };
        if is_walking {
            self.mount.client.lease_ahead(&below).await;
        }
    }

    /// Notes a read. Returns its bytes if they were fetched ahead.
    pub(crate) async fn read_prefetched(
        &self,
        reader: &FileReader,
        range: Range<u64>,
    ) -> Option<Bytes> {
        let whole = self.record_read(reader, range.start)?.await?;
        let within = |offset: u64| offset.min(whole.len() as u64) as usize;
        Some(whole.slice(within(range.start)..within(range.end)))
    }

    fn record_read(&self, reader: &FileReader, offset: u64) -> Option<FetchedBytes> {
        let mut expected = self.files.lock();
        let own = expected.iter().find(|it| it.is_same_content(reader));
        let run = RUN_MIN.min(own.map_or(0, |it| it.run) + 1);
        let (is_in_order, bytes) = (run == RUN_MIN, own.and_then(|it| it.bytes.clone()));
        if offset > 0 {
            return bytes;
        }
        let count = if is_in_order { AHEAD } else { 1 };
        for next in self.mount.client.following_files(reader.inode(), count) {
            let known = expected.iter().position(|it| it.is_same_content(&next));
            let known = known.and_then(|at| expected.remove(at));
            let (run, mut bytes) = known.map_or((run, None), |it| (run.max(it.run), it.bytes));
            if bytes.is_none() && is_in_order && next.size() <= FILE_BYTES_MAX {
                bytes = Some(prefetch_file(next.fork()));
            }
            expected.truncate(FILES_MAX - 1);
            expected.push_front(ExpectedFile {
                reader: next,
                run,
                bytes,
            });
        }
        let mut guesses = 0;
        expected.retain(|it| {
            guesses += usize::from(it.run < RUN_MIN);
            it.run == RUN_MIN || guesses <= GUESSES_MAX
        });
        bytes
    }
}

impl ExpectedFile {
    fn is_same_content(&self, reader: &FileReader) -> bool {
        (self.reader.inode(), self.reader.content()) == (reader.inode(), reader.content())
    }
}

/// After a failure, the program's own read tries again and gets the error.
fn prefetch_file(reader: Arc<FileReader>) -> FetchedBytes {
    let read = async move { reader.read_at(0, FILE_BYTES_MAX as usize).await.ok() };
    let task = AbortOnDropHandle::new(tokio::spawn(eggs_trace::inherit(read)));
    task.map(|joined| joined.ok().flatten()).boxed().shared()
}
