//! Regular checks during a run, and final checks after it.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::cdc::EntryName;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    DescribeDirectory, DirectoryCursor, InodePage, ListDirectory, ListVersions, ListXattrs,
    ListingPage, LookupName, ShardQuery, ShardReply, StatInode, TransientPage, VersionPage,
    VisitDirectories, VisitFiles, VisitTransients,
};
use eggs_proto::{GroupId, InodeId, Refusal, ShardId, Time};
use eggs_shard::{QueryContext, invariants};

use crate::world::{Event, World};

/// Time between two checks.
const CHECK_US: u64 = 1_000_000;
/// Number of checks of single shards per check across shards.
const ACROSS_EVERY: u64 = 5;
/// Entries per page of a listing. Small pages make clients use cursors.
const PAGE: u32 = 3;

impl World {
    /// Checks all changed shards, and sometimes the whole cluster.
    pub(crate) fn check(&mut self) {
        self.after(CHECK_US, Event::Check);
        self.oracle.checks += 1;
        self.check_groups();
        if self.oracle.checks.is_multiple_of(ACROSS_EVERY) {
            self.check_blocks();
            self.check_registry();
            let published = self.oracle.published_snapshots();
            let turn = (self.oracle.checks / ACROSS_EVERY) as usize;
            if let Some(index) = turn.checked_rem(published.len()) {
                self.check_snapshot(published[index]);
            }
        }
    }

    /// Reads all published snapshots. Their content must have been repaired like any other.
    pub fn check_snapshots(&mut self) {
        let published = self.oracle.published_snapshots();
        for id in &published {
            self.check_snapshot(*id);
        }
        if !published.is_empty() {
            self.check_repaired();
        }
    }

    fn check_groups(&mut self) {
        let changed = self.groups.values_mut();
        let changed: Vec<GroupId> = changed
            .filter_map(|group| std::mem::take(&mut group.changed).then_some(group.id))
            .collect();
        for id in changed {
            match self.group(id).copies_agree() {
                Ok(true) => {}
                Ok(false) => self.violate(|| format!("{id}: the same log gave two states")),
                Err(fault) => self.violate(|| format!("{id}: replay is a fault: {fault}")),
            }
            if let Some(shard) = id.shard() {
                self.check_shard(shard);
            } else if id == GroupId::CDC {
                self.check_cdc();
            }
        }
    }

    fn check_cdc(&mut self) {
        match eggs_cdc::check_state(&self.group(GroupId::CDC).state) {
            Ok(findings) if findings.is_empty() => {}
            Ok(findings) => self.violate(|| format!("cdc: {findings:?}")),
            Err(fault) => self.violate(|| format!("cdc: {fault}")),
        }
    }

    fn check_shard(&mut self, shard: ShardId) {
        let state = &self.group(GroupId::of_shard(shard)).state;
        match invariants::check(shard, state) {
            Ok(violations) if violations.is_empty() => {}
            Ok(violations) => {
                self.violate(|| format!("shard {shard}: {violations:?}"));
            }
            Err(fault) => self.violate(|| format!("shard {shard}: {fault}")),
        }
        let here = |(dir, known): (&InodeId, &super::names::Directory)| {
            (dir.shard() == shard && !known.removed).then_some(*dir)
        };
        let dirs: Vec<InodeId> = self
            .oracle
            .names
            .directories
            .iter()
            .filter_map(here)
            .collect();
        for dir in dirs {
            self.check_directory(dir);
            let _ = self.look(shard, &ShardQuery::Directory(DescribeDirectory { dir })); // its policies
        }
        let some = self.oracle.xattrs.keys();
        let some: Vec<InodeId> = some
            .filter(|inode| inode.shard() == shard)
            .copied()
            .collect();
        for inode in some {
            let listed = self.look(shard, &ShardQuery::ListXattrs(ListXattrs { inode }));
            let named = self.oracle.names.place(inode).is_some();
            if named && let Err(refusal) = listed {
                self.violate(|| format!("extended attributes of {inode}: {refusal}"));
            }
        }
    }

    /// Reads a shard like a client, and passes the result to the oracle.
    pub(crate) fn look(
        &mut self,
        shard: ShardId,
        query: &ShardQuery,
    ) -> Result<ShardReply, Refusal> {
        let answer = self.peek(shard, query);
        self.watch_read(shard, query, &answer);
        answer
    }

    /// Reads a shard without a check of the result.
    pub(crate) fn peek(
        &mut self,
        shard: ShardId,
        query: &ShardQuery,
    ) -> Result<ShardReply, Refusal> {
        let context = QueryContext {
            keys: &|_| None,
            origin: PeerRole::Server,
            now: Time(0),
        };
        let state = &self.group(GroupId::of_shard(shard)).state;
        match eggs_shard::answer_query(shard, state, &context, query) {
            Ok(answer) => answer,
            Err(fault) => {
                self.violate(|| format!("shard {shard}: {query:?} is a fault: {fault}"));
                Err(Refusal::NotFound)
            }
        }
    }

    pub(super) fn check_directory(&mut self, dir: InodeId) {
        let mut after = None;
        loop {
            let query = ShardQuery::List(ListDirectory {
                dir,
                after,
                limit: PAGE,
            });
            match self.look(dir.shard(), &query) {
                Ok(ShardReply::Listing(ListingPage { entries, more })) => {
                    after = entries.last().map(|entry| DirectoryCursor {
                        hash: entry.hash,
                        name: Some(entry.name.clone()),
                    });
                    if !more || after.is_none() {
                        return;
                    }
                }
                Ok(_) | Err(_) => break,
            }
        }
        // The listing ended at a locked name, so the remaining ones are looked up.
        let names = self.oracle.names.attached(dir);
        let names: Vec<_> = names
            .map(|directory| directory.entries.keys().map(|(_, name)| name.clone()))
            .into_iter()
            .flatten()
            .collect();
        for name in names {
            let query = ShardQuery::Lookup(LookupName {
                dir,
                name: name.clone(),
            });
            let answer = self.look(dir.shard(), &query);
            let entry = EntryName { dir, name };
            if answer == Err(Refusal::Locked) && !self.oracle.is_busy(&entry) {
                self.violate(|| format!("{entry:?} is locked and no transaction holds it"));
            }
        }
    }

    fn check_registry(&mut self) {
        let state = &self.group(GroupId::REGISTRY).state;
        match eggs_registry_state::map_version(state) {
            Ok((epoch, _)) => {
                let was = std::mem::replace(&mut self.oracle.epoch, epoch.0);
                if epoch.0 < was {
                    self.violate(|| format!("the epoch went from {was} to {}", epoch.0));
                }
            }
            Err(fault) => self.violate(|| format!("the registry: {fault}")),
        }
    }

    /// Checks the state without open transactions: no locks remain, and shards and coordinator
    /// agree.
    pub fn check_at_rest(&mut self) {
        match eggs_cdc::pending_steps(&self.group(GroupId::CDC).state, None, usize::MAX) {
            Ok(steps) if steps.is_empty() => {}
            Ok(steps) => return self.violate(|| format!("transactions never end: {steps:?}")),
            Err(fault) => return self.violate(|| format!("pending transactions: {fault}")),
        }
        self.check_names_at_rest();
        self.check_parents_at_rest();
        self.check_owners_at_rest();
        self.check_blocks();
        self.check_totals();
        if !self.is_all_heard() {
            self.violate(|| "the registry does not know how processes and disks are".into());
        }
    }

    fn check_names_at_rest(&mut self) {
        let live = self.oracle.names.directories.iter();
        let live: Vec<InodeId> = live
            .filter(|(_, known)| !known.removed)
            .map(|(dir, _)| *dir)
            .collect();
        for dir in live {
            self.check_directory(dir);
            for name in crate::plan::NAMES {
                let Ok(name) = eggs_proto::Name::new(name) else {
                    continue;
                };
                let locked = self.look(
                    dir.shard(),
                    &ShardQuery::Lookup(LookupName {
                        dir,
                        name: name.clone(),
                    }),
                );
                if locked == Err(Refusal::Locked) {
                    self.violate(|| format!("{name} in {dir} is locked for ever"));
                }
            }
        }
    }

    fn check_parents_at_rest(&mut self) {
        let parents = match eggs_cdc::list_parents(&self.group(GroupId::CDC).state) {
            Ok(parents) => parents,
            Err(fault) => return self.violate(|| format!("parents: {fault}")),
        };
        let live = self.oracle.names.directories.iter();
        let expected: Vec<(InodeId, InodeId)> = live
            .filter(|(dir, known)| !known.removed && **dir != InodeId::ROOT)
            .map(|(dir, known)| (*dir, known.parent))
            .collect();
        // Only the shard knows the parent of a directory that it has made, until that moves.
        let is_stored =
            |dir: InodeId| !dir.is_subdirectory() || self.oracle.names.moved.contains(&dir);
        if !parents
            .iter()
            .eq(expected.iter().filter(|(dir, _)| is_stored(*dir)))
        {
            self.violate(|| format!("the coordinator knows {parents:?} and not {expected:?}"));
        }
        for (dir, parent) in expected {
            match self.look(
                dir.shard(),
                &ShardQuery::Directory(DescribeDirectory { dir }),
            ) {
                Ok(ShardReply::Directory(info)) if info.parent == parent && !info.removed => {}
                other => self.violate(|| format!("{dir} in {parent} is {other:?}")),
            }
        }
    }

    /// Checks that each file is owned by its names, by exactly one old version, or by snapshots.
    fn check_owners_at_rest(&mut self) {
        let mut owners: BTreeMap<InodeId, u32> = BTreeMap::new();
        for (inode, _) in self.oracle.names.all() {
            owners.insert(inode, 1); // its names together
        }
        let shards: Vec<ShardId> = self.shards().map(|(shard, _)| shard).collect();
        let mut files = Vec::new();
        let mut leaving = BTreeSet::new();
        for shard in shards {
            let (after, limit) = (None, eggs_proto::LIST_ENTRIES_MAX);
            let query = ShardQuery::VisitDirectories(VisitDirectories { after, limit });
            let Ok(ShardReply::Inodes(InodePage { inodes, .. })) = self.look(shard, &query) else {
                continue;
            };
            for dir in inodes {
                for version in self.versions(dir) {
                    if version.collecting {
                        leaving.insert(version.inode);
                    } else if version.owned {
                        *owners.entry(version.inode).or_default() += 1;
                    }
                }
            }
            let query = ShardQuery::VisitFiles(VisitFiles { after: None, limit });
            if let Ok(ShardReply::Inodes(InodePage { inodes, .. })) = self.look(shard, &query) {
                files.extend(inodes);
            }
        }
        for (inode, count) in &owners {
            let stat = self.look(
                inode.shard(),
                &ShardQuery::Stat(StatInode { inode: *inode }),
            );
            let names = self.oracle.names.places(*inode).to_vec();
            let fine = match &stat {
                Ok(ShardReply::Attributes(found)) => {
                    // A shard knows that a file has no name only if it has the old version itself.
                    found.links as usize == names.len() || (found.links, names.len()) == (1, 0)
                }
                // The collector removes an old directory before its old version.
                Err(Refusal::NotFound) => inode.is_directory() && names.is_empty(),
                Ok(_) | Err(_) => false,
            };
            let several = self.oracle.names.is_linked(*inode);
            if (*count != 1 && !several) || !fine {
                self.violate(|| format!("{inode} has {count} owners ({names:?}) and is {stat:?}"));
            }
        }
        let transients = self.transients();
        for file in files {
            let owned = owners.contains_key(&file) || leaving.contains(&file);
            if owned || transients.contains(&file) {
                continue;
            }
            if self.is_held(file) && !self.kept_snapshots().is_empty() {
                self.coverage.hit("only snapshots hold a file");
            } else {
                self.violate(|| format!("{file} is published and nothing owns it"));
            }
        }
    }

    pub(crate) fn versions(&mut self, dir: InodeId) -> Vec<eggs_proto::shard::OldVersion> {
        let query = ShardQuery::Versions(ListVersions {
            dir,
            after: None,
            limit: eggs_proto::LIST_ENTRIES_MAX,
        });
        match self.look(dir.shard(), &query) {
            Ok(ShardReply::Versions(VersionPage { versions, .. })) => versions,
            Ok(_) | Err(_) => Vec::new(),
        }
    }

    fn transients(&mut self) -> BTreeSet<InodeId> {
        let shards: Vec<ShardId> = self.shards().map(|(shard, _)| shard).collect();
        let mut found = BTreeSet::new();
        for shard in shards {
            let query = ShardQuery::VisitTransients(VisitTransients {
                after: None,
                limit: eggs_proto::LIST_ENTRIES_MAX,
            });
            if let Ok(ShardReply::Transients(TransientPage { transients, .. })) =
                self.look(shard, &query)
            {
                found.extend(transients.iter().map(|info| info.file));
            }
        }
        found
    }

    /// Whether no expiring objects remain.
    pub fn is_collected(&mut self) -> bool {
        self.gather_blocks().garbage == 0
            && self.transients().is_empty()
            && self.all_versions().is_empty()
            && self.oracle.snapshots.is_empty()
            && self.kept_snapshots().is_empty()
    }

    fn all_versions(&mut self) -> Vec<(InodeId, eggs_proto::shard::OldVersion)> {
        let shards: Vec<ShardId> = self.shards().map(|(shard, _)| shard).collect();
        let mut found = Vec::new();
        for shard in shards {
            let (after, limit) = (None, eggs_proto::LIST_ENTRIES_MAX);
            let query = ShardQuery::VisitDirectories(VisitDirectories { after, limit });
            if let Ok(ShardReply::Inodes(InodePage { inodes, .. })) = self.look(shard, &query) {
                for dir in inodes {
                    found.extend(self.versions(dir).into_iter().map(|old| (dir, old)));
                }
            }
        }
        found
    }

    /// Checks the state after the collector has removed all expired objects.
    pub fn check_collected(&mut self) {
        self.check_at_rest();
        self.check_repaired();
        let blocks = self.gather_blocks();
        if blocks.garbage > 0 {
            self.violate(|| format!("{} blocks are garbage for ever", blocks.garbage));
        }
        let versions = self.all_versions();
        if !versions.is_empty() {
            self.violate(|| format!("versions for ever: {versions:?}"));
        }
        let mut snapshots = self.kept_snapshots();
        snapshots.extend(self.oracle.snapshots.keys());
        if !snapshots.is_empty() {
            self.violate(|| format!("snapshots for ever: {snapshots:?}"));
        }
        let transients = self.transients();
        if !transients.is_empty() {
            self.violate(|| format!("transient for ever: {transients:?}"));
        }
        let on_disks: usize = self.disks.values().map(|disk| disk.blocks.len()).sum();
        let lost = self.disks.values().flat_map(|disk| &disk.lost);
        let lost = lost
            .filter(|block| blocks.stored.contains_key(block))
            .count();
        let stored = blocks.stored.len() - lost;
        if on_disks != stored {
            self.violate(|| format!("{on_disks} blocks are on disks and {stored} are needed"));
        }
    }
}
