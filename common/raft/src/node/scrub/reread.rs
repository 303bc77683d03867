//! Reads all state files back from the disk, past the caches of RocksDB and the kernel.
//!
//! It opens the files a second time, read-only. Meanwhile the main store compacts and deletes
//! files, which looks like damage to a second reader. But a deleted file is missing only once,
//! because the next manifest does not name it. So only the same corruption twice counts as damage.

use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use rocksdb::{BlockBasedOptions, Cache, DB, Error, IteratorMode, Options, ReadOptions};

use super::PAUSE_FACTOR;
use crate::fatal::FatalFault;
use crate::node::NodeInner;
use crate::storage::kv::is_corruption;

/// The reader pauses after this many bytes.
const PIECE_BYTES: usize = 1 << 20;
/// Cache of the second reader, in bytes. It holds the indexes of the files.
const CACHE_BYTES: usize = 4 << 20;
/// Interval at which the thread checks that its node still exists.
const LOOK: Duration = Duration::from_secs(5);

/// Why a read ended early.
enum ReadStop {
    /// The node was dropped.
    Gone,
    Failed(Error),
}

/// Starts a thread that reads all files periodically until the node is dropped.
pub(crate) fn spawn_reader(node: &Arc<NodeInner>) {
    let (weak, dir) = (Arc::downgrade(node), node.dir.join("state"));
    let every = Duration::from_millis(node.limits.check_ms);
    let work = move || while sleep_while_alive(&weak, every) && read_twice(&weak, &dir) {};
    let spawned = std::thread::Builder::new()
        .name("reread".into())
        .spawn(work);
    if let Err(cause) = spawned {
        tracing::warn!(%cause, "cannot start the thread that rereads files");
    }
}

/// Sleeps. Returns false if the node was dropped.
fn sleep_while_alive(node: &Weak<NodeInner>, time: Duration) -> bool {
    let end = Instant::now() + time;
    loop {
        if node.upgrade().is_none_or(|node| node.is_stopping()) {
            return false;
        }
        let left = end.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return true;
        }
        std::thread::sleep(left.min(LOOK));
    }
}

/// True if each group has a majority without this replica.
fn can_be_rebuilt(node: &NodeInner) -> bool {
    let mut members = node.groups.iter().filter(|group| group.is_member());
    members.all(|group| group.members().voters.len() > 2)
}

/// Reads all files, and damaged ones twice. Returns false if the node was dropped.
fn read_twice(node: &Weak<NodeInner>, dir: &Path) -> bool {
    let mut before: Option<Error> = None;
    loop {
        match read_all(node, dir) {
            Ok(()) => return true,
            Err(ReadStop::Gone) => return false,
            Err(ReadStop::Failed(error)) => {
                if !is_corruption(&error) {
                    tracing::debug!(%error, "the state files were not reread");
                    return true;
                }
                if before.as_ref() != Some(&error) {
                    before = Some(error);
                    continue;
                }
                let Some(node) = node.upgrade() else {
                    return false;
                };
                if can_be_rebuilt(&node) {
                    node.fatal.report_fault(FatalFault::Corrupt(format!(
                        "a scrub of the state files failed: {error}"
                    )));
                    return false;
                }
                tracing::error!(
                    %error,
                    "the state is damaged, but too few replicas exist to rebuild it; intact rows are still served"
                );
                return true;
            }
        }
    }
}

fn read_all(node: &Weak<NodeInner>, dir: &Path) -> Result<(), ReadStop> {
    let mut blocks = BlockBasedOptions::default();
    blocks.set_block_cache(&Cache::new_lru_cache(CACHE_BYTES));
    let mut options = Options::default();
    options.set_block_based_table_factory(&blocks);
    options.set_use_direct_reads(true);
    let names = DB::list_cf(&options, dir).map_err(ReadStop::Failed)?;
    for name in names {
        // One table at a time: an open file keeps its space, even if the store has compacted
        // it.
        let open =
            |options: &Options| DB::open_cf_for_read_only(options, dir, ["default", &name], false);
        let db = open(&options).or_else(|_| {
            // Some file systems have no direct I/O.
            let mut options = options.clone();
            options.set_use_direct_reads(false);
            open(&options)
        });
        read_table(node, &db.map_err(ReadStop::Failed)?, &name)?;
    }
    Ok(())
}

fn read_table(node: &Weak<NodeInner>, db: &DB, name: &str) -> Result<(), ReadStop> {
    let Some(table) = db.cf_handle(name) else {
        return Ok(());
    };
    let mut how = ReadOptions::default();
    how.set_verify_checksums(true);
    how.fill_cache(false);
    how.set_total_order_seek(true);
    how.set_readahead_size(PIECE_BYTES);
    let (mut bytes, mut began) = (0, Instant::now());
    for row in db.iterator_cf_opt(table, how, IteratorMode::Start) {
        let (key, value) = row.map_err(ReadStop::Failed)?;
        bytes += key.len() + value.len();
        if bytes >= PIECE_BYTES {
            let pause = began.elapsed() * PAUSE_FACTOR;
            if !sleep_while_alive(node, pause) {
                return Err(ReadStop::Gone);
            }
            (bytes, began) = (0, Instant::now());
        }
    }
    Ok(())
}
