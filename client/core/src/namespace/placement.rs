//! Decides whether a new directory stays on the shard of its parent (ADR 105).
//!
//! A *piece* is a part of a tree that one client has made on one shard. Separate jobs begin
//! separate pieces, and a large tree has many.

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
/// Most remembered directories. Beyond that, all pieces end.
const REMEMBERED_MAX: usize = 16_384;

#[derive(Default)]
pub(crate) struct DirectoryPlacement(Mutex<HashMap<InodeId, MadeDirectory>>);

struct MadeDirectory {
    at: Instant,
    subdirectories: u32,
    piece_inodes: Arc<AtomicU32>,
}

impl DirectoryPlacement {
    /// Returns true if the next subdirectory stays on the shard of this directory.
    pub(crate) fn has_room(&self, parent: InodeId) -> bool {
        self.0.lock().get(&parent).is_some_and(|made| {
            made.at.elapsed() < YOUNG
                && made.subdirectories < SUBDIRECTORIES_MAX
                && made.piece_inodes.load(Ordering::Relaxed) < PIECE_INODES_MAX
        })
    }

    /// Counts a new directory. One that the coordinator has placed begins a piece.
    pub(crate) fn note_directory(&self, parent: InodeId, dir: InodeId) {
        self.count_inode(parent);
        let mut all = self.0.lock();
        let piece = all
            .get_mut(&parent)
            .filter(|_| dir.is_subdirectory())
            .map(|parent| {
                parent.subdirectories += 1;
                parent.piece_inodes.clone()
            });
        if all.len() >= REMEMBERED_MAX {
            all.clear();
        }
        let made = MadeDirectory {
            at: Instant::now(),
            subdirectories: 0,
            piece_inodes: piece.unwrap_or_default(),
        };
        all.insert(dir, made);
    }

    pub(crate) fn count_inode(&self, dir: InodeId) {
        if let Some(made) = self.0.lock().get(&dir) {
            made.piece_inodes.fetch_add(1, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, ShardId};

    use super::*;

    /// Makes a tree with ten files in each directory. Returns the number of its pieces.
    fn make_tree(
        placement: &DirectoryPlacement,
        parent: InodeId,
        widths: &[u64],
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
        (0..10).for_each(|_| placement.count_inode(dir));
        let (width, deeper) = widths.split_first().unwrap_or((&0, &[]));
        u32::from(!stays)
            + (0..*width)
                .map(|_| make_tree(placement, dir, deeper, counter))
                .sum::<u32>()
    }

    #[test]
    fn small_trees_stay_together_and_large_ones_spread() {
        let pieces = |widths| {
            make_tree(
                &DirectoryPlacement::default(),
                InodeId::ROOT,
                widths,
                &mut 0,
            )
        };
        assert_eq!(pieces(&[10, 4, 4]), 1);
        assert_eq!(pieces(&[100]), 1 + 68);
        assert!(pieces(&[10; 5]) >= 256, "a million files reach all shards");
    }
}
