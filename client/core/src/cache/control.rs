//! Fills, pins and inspects a cache on request. `eggscli cache` sends these to a mount.

use std::fs::File;
use std::io;

use bytes::Bytes;
use eggs_proto::Time;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};

use super::ledger::{PIN_BIT, UsedSpace};
use super::piece::{PieceRange, if_present};
use super::read_cache::CacheState;
use super::store::{PRIVATE, StoreReason};
use super::{ContentKey, ReadCache};
use crate::FileReader;

/// A request ends with the extent in which it has reached so many pieces or extents.
const STEPS_MAX: usize = 32;
const PIECES_IN_FLIGHT: usize = 4;

/// What to do with the content of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CacheAction {
    /// Change nothing.
    Inspect,
    /// Fetch it, in place of content that has not been used since this time.
    Warm(Time),
    /// Fetch it in place of any unpinned content, and never evict it.
    Pin,
    /// Let it be evicted again. Without a file, that applies to all content.
    Unpin,
}

/// One step through a file. Without a file, it is about the whole cache.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct CacheRequest {
    /// What to do.
    pub action: CacheAction,
    /// Zero, or the `next` of the last reply.
    pub offset: u64,
}

impl CacheRequest {
    /// The size of the argument of [`Self::IOCTL`]: a request, and then its reply, in postcard.
    pub const ARGUMENT_BYTES: usize = 512;
    /// The ioctl(2) of an open file or directory on a mount.
    pub const IOCTL: u32 = rustix::ioctl::opcode::read_write::<[u8; Self::ARGUMENT_BYTES]>(0xe6, 1);
}

/// How much of some content a cache has, in bytes. Holes and inline content do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CacheCoverage {
    /// All of the content. For the whole cache, its capacity.
    pub bytes: u64,
    /// What the cache has.
    pub cached_bytes: u64,
    /// What it has pinned.
    pub pinned_bytes: u64,
    /// The space that pinning the rest would take. For the whole cache, what is left for that.
    pub unpinned_space_bytes: u64,
}

impl std::ops::AddAssign for CacheCoverage {
    fn add_assign(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.cached_bytes += other.cached_bytes;
        self.pinned_bytes += other.pinned_bytes;
        self.unpinned_space_bytes += other.unpinned_space_bytes;
    }
}

/// The result of a [`CacheRequest`].
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct CacheReply {
    /// The state of this step's content afterwards.
    pub coverage: CacheCoverage,
    /// Where the next step begins, if there is one.
    pub next: Option<u64>,
}

impl ReadCache {
    /// Carries out one step. It stores as much as there is room for.
    ///
    /// # Errors
    /// Those of the local disk, and those of [`FileReader::read_at`] as `Other`. A retry is safe.
    pub async fn serve_request(
        &self,
        file: Option<&FileReader>,
        CacheRequest { action, mut offset }: CacheRequest,
    ) -> io::Result<CacheReply> {
        let Some(file) = file else {
            let state = self.shared.clone();
            let coverage = tokio::task::spawn_blocking(move || state.serve_whole(action)).await??;
            return Ok(CacheReply {
                coverage,
                next: None,
            });
        };
        let (mut pieces, mut coverage, mut extents) =
            (Vec::new(), CacheCoverage::default(), 0..STEPS_MAX);
        let source = file.source_inode().await;
        while offset < file.size() && pieces.len() < STEPS_MAX && extents.next().is_some() {
            let extent = file.extent_at(offset).await.map_err(io::Error::other)?;
            if let Some(key) = ContentKey::for_extent(source, &extent) {
                let skipped = extent.skipped_bytes();
                let all = PieceRange::split(key, skipped..skipped.saturating_add(extent.size));
                pieces.extend(all.map(|it| (extent.clone(), it)));
            }
            offset = extent.end();
        }
        let jobs = pieces.into_iter().map(|(extent, piece)| async move {
            let (state, mut bytes) = (self.shared.clone(), Bytes::new());
            if let CacheAction::Warm(_) | CacheAction::Pin = action {
                bytes = Box::pin(file.read_stored(&extent, piece.bytes.clone()))
                    .await
                    .map_err(io::Error::other)?;
            }
            tokio::task::spawn_blocking(move || state.serve_piece(&piece, &bytes, action)).await?
        });
        let mut results = stream::iter(Vec::from_iter(jobs)).buffer_unordered(PIECES_IN_FLIGHT);
        while let Some(found) = results.try_next().await? {
            coverage += found;
        }
        Ok(CacheReply {
            coverage,
            next: (offset < file.size()).then_some(offset),
        })
    }
}

impl CacheState {
    fn serve_whole(&self, action: CacheAction) -> io::Result<CacheCoverage> {
        if action == CacheAction::Unpin {
            (0..=u8::MAX).try_for_each(|bucket| self.change_store(|it| it.unpin_bucket(bucket)))?;
        }
        self.change_store(|store| {
            let UsedSpace { all, pinned } = store.ledger.total();
            let bytes = u64::try_from(store.find_room()? + i128::from(all)).unwrap_or(0);
            Ok(CacheCoverage {
                bytes,
                cached_bytes: all,
                pinned_bytes: pinned,
                unpinned_space_bytes: bytes.saturating_sub(pinned),
            })
        })
    }

    fn serve_piece(
        &self,
        piece: &PieceRange,
        bytes: &[u8],
        action: CacheAction,
    ) -> io::Result<CacheCoverage> {
        let path = piece.path_in(&self.dir);
        match action {
            CacheAction::Inspect => {}
            CacheAction::Unpin => {
                self.change_store(|it| it.set_mode(piece.bucket(), &path, PRIVATE))?
            }
            CacheAction::Warm(_) | CacheAction::Pin => self.change_store(|store| {
                let since = if let CacheAction::Warm(since) = action {
                    since
                } else {
                    Time(u64::MAX)
                };
                if !store.store_pages(piece, bytes, StoreReason::Warmed(since))? {
                    store.search_unused(since)?;
                    store.store_pages(piece, bytes, StoreReason::Warmed(since))?;
                }
                if action == CacheAction::Pin {
                    store.set_mode(piece.bucket(), &path, PRIVATE | PIN_BIT)?;
                }
                Ok(())
            })?,
        }
        let mut found = CacheCoverage {
            bytes: piece.len() as u64,
            unpinned_space_bytes: piece.space_bytes(),
            ..CacheCoverage::default()
        };
        if let Some(file) = if_present(File::open(path))?
            && piece.read_sums(&file)?.is_some()
        {
            found.cached_bytes = found.bytes;
            if UsedSpace::of_piece(&file.metadata()?).pinned > 0 {
                (found.pinned_bytes, found.unpinned_space_bytes) = (found.bytes, 0);
            }
        }
        Ok(found)
    }
}
