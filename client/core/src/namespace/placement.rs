//! Decides whether a new directory stays on the shard of its parent (ADR 105).
//!
//! A *piece* is a part of a tree that one client has made on one shard. Separate jobs begin
//! separate pieces, and a large tree has many.
//!
//! A program that copies a tree fills each directory soon. A launcher makes many empty ones, which
//! its workers fill later from other hosts. So a piece also ends after many directories in a
//! row without a file.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use eggs_proto::InodeId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// For this time, a new directory keeps its subdirectories on its shard.
const YOUNG: Duration = Duration::from_secs(60);
/// Most subdirectories that one directory keeps on its shard.
const SUBDIRECTORIES_MAX: u32 = 32;
/// A piece with so many inodes gets no further directory.
const PIECE_INODES_MAX: u32 = 4096;
/// A piece gets so many directories in a row, and further ones only after its next file.
const EMPTY_DIRECTORIES_MAX: u32 = 15;
/// Most remembered directories. Beyond that, all pieces end.
const REMEMBERED_MAX: usize = 16_384;

#[derive(Default)]
pub(crate) struct DirectoryPlacement(Mutex<HashMap<InodeId, MadeDirectory>>);

struct MadeDirectory {
    at: Instant,
    subdirectories: u32,
    piece: Arc<PieceCounts>,
}

#[derive(Default)]
struct PieceCounts {
    inodes: AtomicU32,
    /// The directories since its last file.
    empty_directories: AtomicU32,
}

impl DirectoryPlacement {
    /// Returns true if the next subdirectory stays on the shard of this directory.
    pub(crate) fn has_room(&self, parent: InodeId) -> bool {
        self.0.lock().get(&parent).is_some_and(|made| {
            made.at.elapsed() < YOUNG
                && made.subdirectories < SUBDIRECTORIES_MAX
                && made.piece.inodes.load(Ordering::Relaxed) < PIECE_INODES_MAX
                && made.piece.empty_directories.load(Ordering::Relaxed) < EMPTY_DIRECTORIES_MAX
        })
    }

    /// Counts a new directory. One that the coordinator has placed begins a piece.
    pub(crate) fn note_directory(&self, parent: InodeId, dir: InodeId) {
        let mut all = self.0.lock();
        let piece = all
            .get_mut(&parent)
            .filter(|_| dir.is_subdirectory())
            .map(|parent| {
                parent.subdirectories += 1;
                parent.piece.inodes.fetch_add(1, Ordering::Relaxed);
                parent
                    .piece
                    .empty_directories
                    .fetch_add(1, Ordering::Relaxed);
                parent.piece.clone()
            });
        if all.len() >= REMEMBERED_MAX {
            all.clear();
        }
        let made = MadeDirectory {
            at: Instant::now(),
            subdirectories: 0,
            piece: piece.unwrap_or_default(),
        };
        all.insert(dir, made);
    }

    pub(crate) fn count_inode(&self, dir: InodeId) {
        if let Some(made) = self.0.lock().get(&dir) {
            made.piece.inodes.fetch_add(1, Ordering::Relaxed);
            made.piece.empty_directories.store(0, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, ShardId};

    use super::*;

    /// Makes a tree with so many files in each directory. Returns the number of its pieces.
    fn make_tree(
        placement: &DirectoryPlacement,
        parent: InodeId,
        (widths, files): (&[u64], u32),
        counter: &mut u64,
    ) -> u32 {
        *counter += 1;
        let (stays, number) = (
            placement.has_room(parent),
            InodeId::new(InodeKind::Directory, ShardId(0), *counter),
        );
        let dir = if stays {
            number.to_subdirectory()
        } else {
            number
        };
        placement.note_directory(parent, dir);
        (0..files).for_each(|_| placement.count_inode(dir));
        let (width, deeper) = widths.split_first().unwrap_or((&0, &[]));
        u32::from(!stays)
            + (0..*width)
                .map(|_| make_tree(placement, dir, (deeper, files), counter))
                .sum::<u32>()
    }

    #[test]
    fn small_trees_stay_together_and_large_ones_spread() {
        let pieces = |widths, files| {
            make_tree(
                &DirectoryPlacement::default(),
                InodeId::ROOT,
                (widths, files),
                &mut 0,
            )
        };
        assert_eq!(pieces(&[10, 4, 4], 1), 1);
        assert_eq!(pieces(&[100], 10), 1 + 68);
        assert_eq!(pieces(&[32], 0), 1 + 17, "workers fill these later");
        assert!(
            pieces(&[10; 5], 10) >= 256,
            "a million files reach all shards"
        );
    }
}
