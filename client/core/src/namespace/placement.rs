//! Chooses the shard of a new directory (ADR 105).
//!
//! A *piece* is a part of a tree that one client has made on one shard. Separate jobs begin
//! separate pieces, and a large tree has many.
//!
//! A program that copies a tree fills each directory soon. A launcher makes many empty ones, which
//! its workers fill later from other hosts. So a piece also ends after many directories in a
//! row without a file. But a program may also fill a few dozen empty directories itself, and its
//! files share commits only within a shard. So further siblings leave in groups, each half as large
//! as the one before.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use eggs_proto::{InodeId, ShardId};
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
pub(crate) struct DirectoryPlacement(Mutex<MadeDirectories>);

#[derive(Default)]
struct MadeDirectories {
    all: HashMap<InodeId, MadeDirectory>,
    /// The group of the last directory, if that was an empty one too many for its parent's piece.
    group: Option<SiblingGroup>,
}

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

/// Empty directories that have left the shard of their parent together.
#[derive(Clone, Copy)]
struct SiblingGroup {
    parent: InodeId,
    shard: ShardId,
    members: u32,
    members_max: u32,
}

impl MadeDirectory {
    fn has_too_many_empty(&self) -> bool {
        self.piece.empty_directories.load(Ordering::Relaxed) >= EMPTY_DIRECTORIES_MAX
    }
}

impl SiblingGroup {
    /// The group of a directory that has left `parent`, after one that belonged to `last`.
    fn following(last: Option<Self>, parent: InodeId, shard: ShardId) -> Self {
        let (members, members_max) = match last.filter(|it| it.parent == parent) {
            Some(last) if last.members < last.members_max => (last.members + 1, last.members_max),
            Some(last) => (1, last.members_max / 2),
            None => (1, EMPTY_DIRECTORIES_MAX.div_ceil(2)),
        };
        Self {
            parent,
            shard,
            members,
            members_max,
        }
    }
}

impl DirectoryPlacement {
    /// Returns the shard for the next subdirectory. With `None`, the coordinator chooses one.
    pub(crate) fn choose_shard(&self, parent: InodeId) -> Option<ShardId> {
        let state = self.0.lock();
        let made = state.all.get(&parent).filter(|made| {
            made.at.elapsed() < YOUNG
                && made.subdirectories < SUBDIRECTORIES_MAX
                && made.piece.inodes.load(Ordering::Relaxed) < PIECE_INODES_MAX
        })?;
        if !made.has_too_many_empty() {
            return Some(parent.shard());
        }
        let group = state.group.filter(|it| it.parent == parent)?;
        (group.members < group.members_max).then_some(group.shard)
    }

    /// Counts a new directory. One that the coordinator has made begins a piece.
    pub(crate) fn note_directory(&self, parent: InodeId, dir: InodeId) {
        let MadeDirectories { all, group } = &mut *self.0.lock();
        let (last, mut piece) = (group.take(), Arc::<PieceCounts>::default());
        match all.get_mut(&parent) {
            Some(made) if dir.is_subdirectory() => {
                made.subdirectories += 1;
                piece = made.piece.clone();
                piece.inodes.fetch_add(1, Ordering::Relaxed);
                piece.empty_directories.fetch_add(1, Ordering::Relaxed);
            }
            Some(made) if made.has_too_many_empty() => {
                *group = Some(SiblingGroup::following(last, parent, dir.shard()));
            }
            Some(_) | None => {}
        }
        if all.len() >= REMEMBERED_MAX {
            all.clear();
        }
        let made = MadeDirectory {
            at: Instant::now(),
            subdirectories: 0,
            piece,
        };
        all.insert(dir, made);
    }

    pub(crate) fn count_inode(&self, dir: InodeId) {
        if let Some(made) = self.0.lock().all.get(&dir) {
            made.piece.inodes.fetch_add(1, Ordering::Relaxed);
            made.piece.empty_directories.store(0, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::InodeKind;

    use super::*;

    /// Makes a tree with so many files in each directory, and adds its directories to `made`. The
    /// coordinator takes the shards in turn.
    fn make_tree(
        placement: &DirectoryPlacement,
        parent: InodeId,
        (widths, files): (&[u64], u32),
        made: &mut Vec<InodeId>,
    ) {
        let counter = made.len() as u64 + 1;
        let on = |shard| InodeId::new(InodeKind::Directory, shard, counter);
        let dir = match placement.choose_shard(parent) {
            Some(shard) if shard == parent.shard() => on(shard).to_subdirectory(),
            chosen => on(chosen.unwrap_or(ShardId(counter as u8))),
        };
        placement.note_directory(parent, dir);
        made.push(dir);
        (0..files).for_each(|_| placement.count_inode(dir));
        let (width, deeper) = widths.split_first().unwrap_or((&0, &[]));
        (0..*width).for_each(|_| make_tree(placement, dir, (deeper, files), made));
    }

    fn directories(widths: &[u64], files: u32) -> Vec<InodeId> {
        let (placement, mut made) = (DirectoryPlacement::default(), Vec::new());
        make_tree(&placement, InodeId::ROOT, (widths, files), &mut made);
        made
    }

    #[test]
    fn small_trees_stay_together_and_large_ones_spread() {
        let pieces = |widths, files| {
            let all = directories(widths, files).into_iter();
            all.filter(|it| !it.is_subdirectory()).count()
        };
        assert_eq!(pieces(&[10, 4, 4], 1), 1);
        assert_eq!(pieces(&[100], 10), 1 + 68);
        assert!(
            pieces(&[10; 5], 10) >= 256,
            "a million files reach all shards"
        );
    }

    #[test]
    fn the_more_empty_directories_the_fewer_share_a_shard() {
        let groups = |widths| {
            let all = directories(widths, 0);
            let groups = all[1..].chunk_by(|a, b| a.shard() == b.shard());
            Vec::from_iter(groups.map(<[_]>::len))
        };
        assert_eq!(groups(&[20]), [15, 5]);
        assert_eq!(groups(&[32]), [15, 8, 4, 2, 1, 1, 1]);
        assert!(groups(&[16, 16]).iter().all(|members| *members <= 16));
    }
}
