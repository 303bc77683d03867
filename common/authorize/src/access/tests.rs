//! "Below a root" while directories move, compared with a tree of truth.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_proto::shard::{
    ChangeRequest, DescribeDirectory, DirectoryInfo, ShardChange, ShardQuery, ShardReply,
};
use eggs_proto::{Attributes, FileTime, InodeId, InodeKind, ShardId};
use proptest::prelude::*;

use super::check::is_below;
use crate::parents::ParentView;

const DIRS: u64 = 8;
const STALE: Duration = Duration::from_secs(5);

fn dir(number: u64) -> InodeId {
    match number {
        0 => InodeId::ROOT,
        _ => InodeId::new(InodeKind::Directory, ShardId(number as u8), number),
    }
}

/// The parents of all directories but the root.
type TrueTree = BTreeMap<InodeId, InodeId>;

fn truly_below(tree: &TrueTree, mut at: InodeId, root: InodeId) -> bool {
    loop {
        if at == root {
            return true;
        }
        match tree.get(&at) {
            Some(parent) => at = *parent,
            None => return false,
        }
    }
}

fn answer(tree: &TrueTree, inode: InodeId) -> ShardReply {
    let time = FileTime::default();
    ShardReply::Directory(DirectoryInfo {
        attributes: Attributes {
            inode,
            size: 0,
            physical_bytes: 0,
            links: 1,
            mode: 0,
            uid: 0,
            gid: 0,
            mtime: time,
            ctime: time,
            atime: time,
            created: time,
            version: inode,
            generation: 0,
        },
        parent: tree.get(&inode).copied().unwrap_or(inode),
        policies: Vec::new(),
        removed: false,
        versions: 0,
        has_retention_lock: false,
        acl: Default::default(),
    })
}

/// Asks as a server does.
fn verdict(
    view: &mut ParentView,
    tree: &TrueTree,
    at: InodeId,
    root: InodeId,
    now: Duration,
) -> bool {
    loop {
        match is_below(view, at, now.saturating_sub(STALE), |at| at == root) {
            Ok(verdict) => return verdict,
            Err(query) => {
                let ShardQuery::Directory(DescribeDirectory { dir }) = &query else {
                    panic!("{query:?}");
                };
                let reply = answer(tree, *dir);
                view.record_answer(&query, &Ok(reply), now);
            }
        }
    }
}

#[derive(Clone, Debug)]
enum Step {
    Move { dir: u64, to: u64 },
    Ask { dir: u64, root: u64 },
    Wait { ms: u64 },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        (1..DIRS, 0..DIRS).prop_map(|(dir, to)| Step::Move { dir, to }),
        (0..DIRS, 0..DIRS).prop_map(|(dir, root)| Step::Ask { dir, root }),
        (0..4000u64).prop_map(|ms| Step::Wait { ms }),
    ]
}

proptest! {
    /// If the tree was quiet for the cache time, the verdict is the truth.
    #[test]
    fn a_moved_directory_leaves_its_root_within_the_cache_time(
        steps in proptest::collection::vec(step(), 1..80),
    ) {
        let mut tree: TrueTree = (1..DIRS).map(|number| (dir(number), InodeId::ROOT)).collect();
        let mut view = ParentView::default();
        let (mut now, mut changed) = (STALE * 2, Duration::ZERO);
        for step in steps {
            match step {
                Step::Move { dir: moved, to } => {
                    if !truly_below(&tree, dir(to), dir(moved)) {
                        tree.insert(dir(moved), dir(to));
                        changed = now;
                    }
                }
                Step::Wait { ms } => now += Duration::from_millis(ms),
                Step::Ask { dir: at, root } => {
                                        let told = verdict(&mut view, &tree, dir(at), dir(root), now);
                    if now > changed + STALE {
                        prop_assert_eq!(told, truly_below(&tree, dir(at), dir(root)));
                    }
                }
            }
        }
    }
}

/// Otherwise a shard would refuse an identity after the file has moved to another shard.
#[test]
fn clients_send_the_place_of_each_file_whose_rights_are_checked() {
    let mut checked = 0;
    for line in include_str!("../../../../golden/messages/ShardChange.txt").lines() {
        let (kind, hex) = line.split_once(' ').unwrap();
        let change: ShardChange =
            eggs_proto::decode(&hex_simd::decode_to_vec(hex).unwrap()).unwrap();
        for need in super::needs::of_change(&change) {
            if let super::needs::AccessNeed::Inode(file, ..) = need
                && !file.is_directory()
            {
                assert_eq!(change.footprint().subject, Some(file), "{kind}");
                checked += 1;
            }
        }
    }
    assert!(checked > 0);
}
