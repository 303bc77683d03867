//! RocksDB options of the log store and the state store.
#![cfg_attr(feature = "sim", allow(dead_code, unused_imports))] // opened, they are in memory there

use std::fs::{File, TryLockError};
use std::ops::{Deref, Range};
use std::path::Path;

use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, ColumnFamilyDescriptor, DB, DBCompactionStyle,
    DBCompressionType, DBRecoveryMode, IteratorMode, LogLevel, Options, WriteBufferManager,
};

use eggs_machine::{REPLIES, REPLY_TABLES};
use rustix::process::{Resource, getrlimit};

use crate::storage::state::FILES_WHEN_BUSY;
use crate::{Limits, StartError};

/// Block cache, shared by both stores of a node.
pub(crate) struct SharedMemory {
    cache: Cache,
}

impl SharedMemory {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self {
            // This cache has no shards, so large blocks fit, and readers take no locks.
            cache: Cache::new_hyper_clock_cache(limits.block_cache_bytes, 0),
        }
    }
}

/// The two stores of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StoreKind {
    /// With a synced write-ahead log, which holds all acknowledged entries.
    Log,
    /// Without a write-ahead log: after a crash, the Raft log is applied again. A flush is atomic
    /// over all column families, so a crash leaves a consistent older state.
    State,
}

impl StoreKind {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::State => "state",
        }
    }
}

/// An open store. No other open touches its directory until the store has closed.
pub(crate) struct LockedStore {
    pub(super) db: crate::storage::kv::DB,
    /// Dropped after `db`. A simulated store has no directory.
    pub(super) _lock: Option<File>,
}

impl Deref for LockedStore {
    type Target = crate::storage::kv::DB;

    fn deref(&self) -> &Self::Target {
        &self.db
    }
}

/// Creates and locks the directory of a store. RocksDB's own lock comes too late: by then it has
/// rotated its text log, and [`open`] may have changed `CURRENT`.
fn lock_directory(path: &Path) -> Result<File, StartError> {
    let failed = |source| StartError::Io {
        action: format!("lock {}", path.display()),
        source,
    };
    std::fs::create_dir_all(path).map_err(failed)?;
    let dir = File::open(path).map_err(failed)?;
    match dir.try_lock() {
        Ok(()) => Ok(dir),
        Err(TryLockError::WouldBlock) => Err(StartError::InUse(path.to_owned())),
        Err(TryLockError::Error(source)) => Err(failed(source)),
    }
}

/// Opens a store with its column families.
#[cfg(feature = "sim")]
pub(crate) fn open(
    kind: StoreKind,
    path: &Path,
    families: &[&str],
    _limits: &Limits,
    _memory: &SharedMemory,
) -> Result<LockedStore, StartError> {
    let db = crate::storage::kv::DB::open(kind, path, families);
    Ok(LockedStore { db, _lock: None })
}

/// Opens a store with its column families.
///
/// A newer program may have added tables. While the cluster has not finished its upgrade, they are
/// empty and do no harm. Otherwise, this program cannot read the store.
#[cfg(not(feature = "sim"))]
pub(crate) fn open(
    kind: StoreKind,
    path: &Path,
    families: &[&str],
    limits: &Limits,
    memory: &SharedMemory,
) -> Result<LockedStore, StartError> {
    let lock = Some(lock_directory(path)?);
    super::manifest::undo_torn_switch(path).map_err(|source| StartError::Io {
        action: format!("check the manifest in {}", path.display()),
        source,
    })?;
    let failed = |cause| StartError::from_store(kind.name(), cause);
    let options = database_options(kind, limits).map_err(failed)?;
    // A new store has no list yet. If a list cannot be read, the next step fails, too.
    let mut unknown = DB::list_cf(&options, path).unwrap_or_default();
    unknown.retain(|name| !families.contains(&name.as_str()));
    let names = families.iter().copied();
    let descriptors = names
        .chain(unknown.iter().map(String::as_str))
        .map(|name| ColumnFamilyDescriptor::new(name, family_options(kind, name, limits, memory)));
    let db = DB::open_cf_descriptors(&options, path, descriptors).map_err(failed)?;
    for name in unknown {
        let family = db.cf_handle(&name);
        let mut rows = family.map(|family| db.iterator_cf(family, IteratorMode::Start));
        if let Some(row) = rows.as_mut().and_then(Iterator::next) {
            row.map_err(failed)?;
            let what = format!("the table {name} of this process");
            return Err(StartError::Newer { what });
        }
    }
    Ok(LockedStore { db, _lock: lock })
}

/// Maximum number of open files per store. Opening a file for one key costs several times the
/// lookup. RocksDB hashes open files into 64 caches, and some of them fill up early. A store with
/// 10,000,000 files on three replicas has 45 files, so this limit matters to larger stores only.
fn open_files_max() -> i32 {
    const STAY_OPEN: Range<u64> = 256..4096;
    let may = getrlimit(Resource::Nofile).current.unwrap_or(STAY_OPEN.end);
    // Both stores and the connections share the limit.
    (may / 4).clamp(STAY_OPEN.start, STAY_OPEN.end) as i32
}

const fn buffer_bytes(kind: StoreKind, limits: &Limits) -> usize {
    match kind {
        StoreKind::Log => limits.log_buffer_bytes,
        StoreKind::State => limits.state_buffer_bytes,
    }
}

/// Partition size of the state's filters and indexes, in bytes. An unpartitioned index grows with
/// its file. If it falls out of the cache, each lookup reads and verifies all of it. Smaller
/// partitions make the search for the right one longer.
const PIECE_BYTES: usize = 16 << 10;

/// A file of the state is compacted at once if nearly all of so many rows in a row are deleted.
/// Otherwise the first scan after a mass deletion would step over millions of them.
const DELETIONS_MAX: usize = 1 << 16;

/// The log store, and the reply table, compact this many level 0 files at once.
const FILES_OF_LOGS: i32 = 16;

/// Number of level 0 files that triggers a compaction. Most log entries and replies are deleted
/// soon, so frequent compaction wastes work. It used to be half of all compaction (ADR 39).
const fn compaction_trigger(kind: StoreKind, is_replies: bool) -> i32 {
    match kind {
        StoreKind::State if !is_replies => FILES_WHEN_BUSY as i32,
        StoreKind::State | StoreKind::Log => FILES_OF_LOGS,
    }
}

/// Size of level 1 in flushes. RocksDB also compacts level 0 if it becomes larger than this. Most
/// log data is in one table, so the log store needs a large value to reach its file count first.
/// The state is spread over many tables, and each compaction rewrites level 1, so it has a small
/// one.
const fn level1_flushes(kind: StoreKind) -> u64 {
    match kind {
        StoreKind::State => 4,
        StoreKind::Log => FILES_OF_LOGS as u64,
    }
}

fn database_options(kind: StoreKind, limits: &Limits) -> Result<Options, rocksdb::Error> {
    // RocksDB would preallocate 16 MiB and more for a file. If less is free, that attempt takes all
    // of it, and other writes fail before the node has released its reserve (ADR 15).
    let mut options = Options::default().get_options_from_string("allow_fallocate=false")?;
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_max_background_jobs(2);
    options.set_max_open_files(open_files_max());
    options.set_keep_log_file_num(2);
    options.set_max_log_file_size(1 << 20);
    options.set_log_level(LogLevel::Warn);
    options.set_stats_dump_period_sec(0);
    options.set_stats_persist_period_sec(0);
    options.set_skip_stats_update_on_db_open(true);
    // Write back in small steps, so that a flush or compaction does not delay the next sync of the
    // log.
    options.set_bytes_per_sync(1 << 20);
    // Limit for the memtables of all column families together. Above it, RocksDB flushes the
    // largest.
    let buffer = buffer_bytes(kind, limits);
    options.set_write_buffer_manager(&WriteBufferManager::new_write_buffer_manager(buffer, false));
    match kind {
        StoreKind::Log => {
            // RocksDB truncates the log at a damaged record. The durable mark detects whether
            // synced data was lost.
            options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
            // Overwriting a recycled file spares the fsync a change of the file size.
            options.set_recycle_log_file_num(4);
            options.set_max_total_wal_size(4 * buffer as u64);
        }
        StoreKind::State => options.set_atomic_flush(true),
    }
    Ok(options)
}

fn family_options(kind: StoreKind, name: &str, limits: &Limits, memory: &SharedMemory) -> Options {
    let is_replies = REPLY_TABLES
        .iter()
        .any(|spec| spec.table == REPLIES && spec.name == name);
    let mut blocks = BlockBasedOptions::default();
    blocks.set_block_cache(&memory.cache);
    if kind == StoreKind::State {
        blocks.set_bloom_filter(10.0, false);
    }
    // Each request is looked up in all files of the reply table, and rarely found. Replies expire
    // after at most twenty minutes, which limits the size of their filters. So these stay in memory
    // outside the cache.
    if !is_replies {
        blocks.set_cache_index_and_filter_blocks(true);
        blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);
    }
    if kind == StoreKind::State && !is_replies {
        blocks.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        blocks.set_partition_filters(true);
        blocks.set_metadata_block_size(PIECE_BYTES);
    }
    let mut options = Options::default();
    if kind == StoreKind::State {
        // Half of the keys that a change reads do not exist. A bloom filter saves their search in
        // the memtable. Each column family allocates this fraction of the common buffer at once.
        options.set_memtable_prefix_bloom_ratio(0.0025);
        options.set_memtable_whole_key_filtering(true);
    }
    options.set_block_based_table_factory(&blocks);
    let buffer = buffer_bytes(kind, limits);
    options.set_write_buffer_size(buffer);
    options.set_max_write_buffer_number(4);
    // Each memtable allocates one arena block at once. There are many, and most stay small.
    options.set_arena_block_size(64 << 10);
    options.set_target_file_size_base(32 << 20);
    options.set_max_bytes_for_level_base(level1_flushes(kind) * buffer as u64);
    options.set_level_zero_file_num_compaction_trigger(compaction_trigger(kind, is_replies));
    // Do not throttle writes when compaction falls behind. The writing thread also answers clients.
    // Until compaction catches up, reads cost a little more.
    options.set_level_zero_slowdown_writes_trigger(60);
    options.set_level_zero_stop_writes_trigger(120);
    // Level 0 files are compacted soon, so they are not compressed.
    options.set_compression_per_level(&[
        DBCompressionType::None,
        DBCompressionType::Lz4,
        DBCompressionType::Lz4,
    ]);
    options.set_level_compaction_dynamic_level_bytes(true);
    if is_replies {
        // Replies are dropped after some minutes, so levelled compaction would waste work.
        options.set_compaction_style(DBCompactionStyle::Universal);
    } else if kind == StoreKind::State {
        options.add_compact_on_deletion_collector_factory(
            DELETIONS_MAX,
            DELETIONS_MAX * 7 / 8,
            0.0,
        );
    }
    options
}

#[cfg(test)]
#[cfg(not(feature = "sim"))]
mod tests {
    use std::fs;
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[test]
    fn a_store_takes_no_space_in_advance() {
        let dir = tempfile::tempdir().unwrap();
        let limits = Limits::default();
        let memory = SharedMemory::new(&limits);
        let db = open(StoreKind::Log, dir.path(), &["default"], &limits, &memory).unwrap();
        db.put("key", "value").unwrap();
        for file in fs::read_dir(dir.path()).unwrap().flatten() {
            let bytes = file.metadata().unwrap().blocks() * 512;
            assert!(bytes < 1 << 20, "{file:?} takes {bytes} bytes");
        }
    }

    #[test]
    fn log_compaction_waits_for_the_file_count_at_any_size() {
        let dir = tempfile::tempdir().unwrap();
        let limits = Limits {
            log_buffer_bytes: 1 << 20,
            ..Limits::default()
        };
        let memory = SharedMemory::new(&limits);
        let db = open(StoreKind::Log, dir.path(), &["default"], &limits, &memory).unwrap();
        let count = |what: &str| db.property_int_value(what).unwrap().unwrap();
        for files in 1..FILES_OF_LOGS as u64 {
            for key in 0..8 {
                let key = [files, key].map(u64::to_be_bytes).concat();
                db.put(key, vec![7; limits.log_buffer_bytes / 20]).unwrap();
            }
            db.flush().unwrap();
            let merges = ["compaction-pending", "num-running-compactions"];
            let merges = merges.map(|what| count(&format!("rocksdb.{what}")));
            assert_eq!(merges, [0, 0], "with {files} files");
            assert_eq!(count("rocksdb.num-files-at-level0"), files);
        }
    }

    #[test]
    fn table_corruption_is_recognized() {
        let dir = tempfile::tempdir().unwrap();
        let limits = Limits::default();
        let open = || {
            let memory = SharedMemory::new(&limits);
            open(StoreKind::State, dir.path(), &["default"], &limits, &memory)
        };
        let db = open().unwrap();
        for key in 0..2000u32 {
            db.put(key.to_be_bytes(), [7; 100]).unwrap();
        }
        db.flush().unwrap();
        drop(db);
        let files = fs::read_dir(dir.path()).unwrap().flatten();
        let tables = files.map(|file| file.path());
        let table = tables.filter(|path| path.extension().is_some_and(|e| e == "sst"));
        let table = table.max().unwrap();
        let mut bytes = fs::read(&table).unwrap();
        bytes[1000] ^= 1;
        fs::write(&table, bytes).unwrap();
        // The damage is not in the part that RocksDB reads when it opens the store.
        let db = open().unwrap();
        let error = db.get(0u32.to_be_bytes()).unwrap_err();
        assert!(crate::storage::kv::is_corruption(&error));
        let fault =
            crate::FatalFault::of_store("a read", &crate::storage::state::view::store_fault(error));
        assert!(matches!(fault, crate::FatalFault::Corrupt(_)));
        drop(db);
        // RocksDB reads the manifest when it opens the store.
        let current = fs::read_to_string(dir.path().join("CURRENT")).unwrap();
        let list = dir.path().join(current.trim());
        let mut bytes = fs::read(&list).unwrap();
        bytes[20] ^= 1;
        fs::write(&list, bytes).unwrap();
        assert!(open().err().unwrap().is_lost());
        let full = eggs_machine::Fault::Store("No space left on device".into());
        assert!(matches!(
            crate::FatalFault::of_store("a write", &full),
            crate::FatalFault::Other(_)
        ));
    }
}
