//! Copies between two local directories, which need no cluster.

#![allow(clippy::unwrap_used)] // a test fails on any error

mod patterns;
mod rights;

use std::path::Path;

use eggs_sync::{SyncCounts, SyncTarget, Synchronizer, TreeNode};
use rand::RngExt as _;
use rand::rngs::StdRng;

fn pick<T: Copy>(random: &mut StdRng, all: &[T]) -> T {
    all[random.random_range(0..all.len())]
}

async fn copy_tree(options: Synchronizer<'_>, source: &Path, target: &Path) -> SyncCounts {
    let top = TreeNode::open_local(source).unwrap();
    let copy = options.sync_tree(
        top,
        SyncTarget::open_local(target).unwrap(),
        [Path::new(""); 2],
    );
    copy.await.unwrap()
}
