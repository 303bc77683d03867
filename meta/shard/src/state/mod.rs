//! Typed access to the state of one shard. Each write also updates the counters and indexes, from
//! the difference between the old and the new record. So no operation can forget them.

mod acls;
mod blocks;
mod cached;
mod content;
mod content_time;
mod delegations;
mod directory;
mod draft_index;
mod drafts;
mod edits;
mod extents;
mod fix;
mod flash_queues;
mod forwards;
mod inodes;
mod journal;
mod links;
mod locks;
mod name_index;
mod name_time;
#[cfg(feature = "next-level")]
pub(crate) mod next_level;
mod parents;
mod privileges;
mod recount;
mod reserved;
mod scan;
mod shared_space;
mod sharers;
mod snapshots;
mod transient;
mod trees;
mod uses;
mod version_list;
mod version_queues;
mod versions;
mod xattrs;

use eggs_machine::bugs::{Bug, impurity, planted};
use eggs_machine::{
    ApplyContext, Fault, IdSpace, Store, StoreRead, Stored, StoredNumber, dated_id, from_bytes,
    to_bytes,
};
use eggs_proto::hello::PeerRole;
use eggs_proto::{BlockId, FeatureLevel, InodeId, InodeKind, Name, ShardId, Time};

use crate::keys;
use crate::records::ShardCounters;

pub(crate) use blocks::block_facts;
pub(crate) use cached::FormerCacheOwner;
pub(crate) use content::ArrivingContent;
pub(crate) use content_time::check_settable;
pub(crate) use delegations::DelegationRecord;
pub(crate) use directory::{NameOccupant, OpenDirectory, VersionOwnership};
pub(crate) use draft_index::{DraftList, draft_listings};
pub(crate) use drafts::check_place;
pub(crate) use extents::{FileOffset, disks};
#[cfg(test)]
pub(crate) use flash_queues::flash_rows;
pub(crate) use forwards::ForwardRecord;
pub(crate) use inodes::count_inode;
#[cfg(doc)]
pub(crate) use journal::JournalHead;
pub(crate) use links::References;
pub(crate) use name_index::{dentry_rows, version_row};
pub(crate) use parents::has_reports;
pub(crate) use recount::RunningRecount;
#[cfg(test)]
pub(crate) use recount::{RecountPosition, ShardRecount};
pub(crate) use scan::{KeyRange, visit_range};
pub(crate) use snapshots::{
    ALL_NAMES, DIRTY_ROWS_MAX, FoundEntry, FrozenDirectory, entry_keys, held_sums, part_ranges,
};
pub(crate) use transient::{OpenTransient, shorten_note};
pub(crate) use trees::{
    NameCounts, TreeChild, TreeDirty, TreeRecord, ValueChange, bytes_of, unit_sums,
};
pub(crate) use version_list::{DiscardPlan, DiscardTarget};
pub(crate) use version_queues::{QueueState, queue_row_of};
pub(crate) use versions::{OldContent, Replacement};

/// Read access to the state.
#[derive(Clone, Copy)]
pub(crate) struct StateReader<'a> {
    pub(crate) shard: ShardId,
    pub(crate) store: &'a dyn StoreRead,
}

impl<'a> StateReader<'a> {
    /// Gives read access to the state of a shard.
    pub(crate) fn new(shard: ShardId, store: &'a dyn StoreRead) -> Self {
        Self { shard, store }
    }

    /// Reads a value of a table. Operations use the typed accessors instead.
    pub(crate) fn get<T: Stored>(
        self,
        table: eggs_machine::Table,
        key: &[u8],
    ) -> Result<Option<T>, Fault> {
        match self.store.get(table, key)? {
            Some(bytes) => from_bytes(&bytes).map(Some),
            None => Ok(None),
        }
    }

    /// The counters. They include the root directory even before its first write.
    pub(crate) fn counters(self) -> Result<ShardCounters, Fault> {
        let fresh = ShardCounters {
            next_inode: 1,
            next_block: 1,
            directories: u64::from(self.shard == InodeId::ROOT.shard()),
            ..ShardCounters::default()
        };
        Ok(self.get(keys::COUNTERS, keys::USAGE)?.unwrap_or(fresh))
    }
}

/// Read and write access for one change.
pub(crate) struct ShardState<'a> {
    pub(crate) shard: ShardId,
    /// Who has asked for the change.
    pub(crate) caller: PeerRole,
    /// The feature level that the leader has written into the command.
    pub(crate) level: FeatureLevel,
    /// The clocks, as in [`ApplyContext`].
    pub(crate) now: Time,
    pub(crate) date: Time,
    pub(crate) steady: Time,
    pub(crate) log_time: Time,
    /// When this change creates and removes names. See `name_time.rs`.
    pub(crate) name_time: Time,
    /// The names whose earlier times `name_time` follows already.
    followed_names: Vec<(InodeId, Name)>,
    store: &'a mut dyn Store,
    counters: ShardCounters,
    recount: Option<RunningRecount>,
    recount_before: Option<RunningRecount>,
}

impl<'a> ShardState<'a> {
    pub(crate) fn new(
        shard: ShardId,
        clocks: ApplyContext,
        store: &'a mut dyn Store,
    ) -> Result<Self, Fault> {
        let read = StateReader::new(shard, &*store);
        let counters = read.counters()?;
        let recount = read.get(keys::COUNTERS, keys::RECOUNT)?;
        Ok(Self {
            shard,
            now: clocks.now,
            date: clocks.date,
            steady: clocks.steady,
            log_time: clocks.log_time,
            name_time: clocks.now,
            followed_names: Vec::new(),
            caller: PeerRole::Client,
            level: FeatureLevel::FIRST,
            store,
            counters,
            recount_before: recount.clone(),
            recount,
        })
    }

    /// Ends an accepted change and writes the counters.
    pub(crate) fn finish(mut self) {
        self.counters.now = self.log_time;
        self.inject_divergence();
        let bytes = to_bytes(&self.counters);
        self.store.put(keys::COUNTERS, keys::USAGE, &bytes);
        if self.recount == self.recount_before {
            return;
        }
        match self.recount.as_ref().map(to_bytes) {
            Some(bytes) => self.store.put(keys::COUNTERS, keys::RECOUNT, &bytes),
            None => self.store.delete(keys::COUNTERS, keys::RECOUNT),
        }
    }

    /// Makes the state depend on the clock or on chance, if a test has planted such a bug.
    fn inject_divergence(&mut self) {
        for bug in [Bug::HiddenCounter, Bug::ClockRead, Bug::HashOrder] {
            if planted(bug) {
                self.counters.next_inode = self.counters.next_inode.wrapping_add(impurity());
            }
        }
    }

    /// Gives read access, including the writes of this change.
    pub(crate) fn read(&self) -> StateReader<'_> {
        StateReader::new(self.shard, &*self.store)
    }

    fn put<T: Stored>(&mut self, table: eggs_machine::Table, key: &[u8], value: &T) {
        self.store.put(table, key, &to_bytes(value));
    }

    /// Returns a new inode number. No other inode of the shard has had it.
    pub(crate) fn fresh_inode(&mut self, kind: InodeKind) -> InodeId {
        let counter = self.counters.next_inode;
        self.counters.next_inode = counter.wrapping_add(1);
        InodeId::new(kind, self.shard, counter)
    }

    /// Returns a new block number. No other block has had it.
    ///
    /// The first number grows with the date. An empty shard may wait for its restore, and must not
    /// reuse the numbers of the lost state: it would erase those blocks, or pass for them.
    pub(crate) fn fresh_block(&mut self) -> BlockId {
        if self.counters.next_block == 1
            && let Some(first) = dated_id(1, IdSpace::Wide, self.date)
        {
            self.counters.next_block = first;
            self.put(keys::COUNTERS, keys::FIRST_BLOCK, &StoredNumber(first));
        }
        let counter = self.counters.next_block;
        self.counters.next_block = counter.wrapping_add(1);
        BlockId::new(self.shard, counter)
    }
}
