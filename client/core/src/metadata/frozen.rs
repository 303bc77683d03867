//! Cache of the replies about the inodes of snapshots (ADR 93).
//!
//! A frozen inode never changes, so its entries need no lease and never expire. They remain after
//! the snapshot is deleted, but no path leads to them: `.snapshots` needs a lease.
//!
//! A directory that the client uses often gets a lease all the same, because a lease tells many
//! names and their extents at once.
//!
//! Repair and conversion do change where content is. So only an open uses a cached layout, and
//! each layout that a reader fetches replaces it.
//!
//! An identity may be revoked, or may expire. So it uses the cache only for [`ADMISSION_TRUSTED`]
//! after a shard has answered it.

use std::time::Duration;

use crate::shards::shard_reply;
use eggs_cluster::Deadline;
use eggs_proto::shard::{
    Dentry, GetXattr, Lease, LeasedNames, ListDirectory, ListExtents, ListXattrs, ListingPage,
    LookupName, QueryRequest, ReadLink, ShardQuery as Q, ShardReply, StatInode, WalkPath,
    WalkedPath,
};
use eggs_proto::{InodeId, Name, Refusal, decode, encode};
use parking_lot::Mutex;
use quick_cache::unsync::Cache;
use quick_cache::{UnitWeighter, Weighter};

use super::MetadataCache;
use crate::error::ClientError;
use crate::leases::boot_time;
use crate::memory_cache::bounded_cache;

/// The memory of the cache, in bytes.
const BYTES_MAX: usize = if cfg!(test) { 4 << 10 } else { 128 << 20 };
/// Approximate memory of an entry besides its key and value.
const ENTRY_BYTES: usize = 96;
/// Most frozen files whose sources are remembered. Each takes about 50 bytes.
const SOURCES_MAX: usize = 1 << 20;

/// After this time, the next query of an identity goes to its shard.
const ADMISSION_TRUSTED: Duration = Duration::from_secs(2);

type ShardAnswer = Result<ShardReply, Refusal>;

#[derive(Debug)]
pub(crate) struct FrozenCache {
    /// Encoded answers by their encoded queries.
    answers: Mutex<Cache<EncodedMessage, EncodedMessage, AnswerWeighter>>,
    /// The files of which frozen ones are copies. Only a client with a disk cache needs them.
    sources: Mutex<Cache<InodeId, InodeId>>,
    /// The time since the boot at which the last answered query about a snapshot was sent.
    admitted: Mutex<Duration>,
}

type EncodedMessage = Box<[u8]>;

struct AnswerWeighter;

impl Weighter<EncodedMessage, EncodedMessage> for AnswerWeighter {
    fn weight(&self, query: &EncodedMessage, answer: &EncodedMessage) -> u64 {
        (ENTRY_BYTES + query.len() + answer.len()) as u64
    }
}

impl Default for FrozenCache {
    fn default() -> Self {
        Self {
            answers: bounded_cache(BYTES_MAX / ENTRY_BYTES / 4, BYTES_MAX, AnswerWeighter).into(),
            sources: bounded_cache(SOURCES_MAX, SOURCES_MAX, UnitWeighter).into(),
            admitted: Mutex::default(),
        }
    }
}

impl FrozenCache {
    fn get(&self, query: &Q) -> Option<ShardAnswer> {
        decode(self.answers.lock().get(encode(query).as_slice())?).ok()
    }

    fn put(&self, query: &Q, answer: Result<&ShardReply, &Refusal>) {
        let (key, value) = (encode(query), encode(&answer));
        self.answers.lock().insert(key.into(), value.into());
    }

    fn remove(&self, query: &Q) {
        self.answers.lock().remove(encode(query).as_slice());
    }

    /// Returns the cached answer to a query. A walk may end early, as it does on a shard.
    fn find_answer(&self, query: &Q) -> Option<ShardAnswer> {
        frozen_subject(query)?;
        let Q::Walk(WalkPath { dir, names }) = query else {
            return self.get(query);
        };
        let (dir, name) = (*dir, names.first()?.clone());
        Some(match self.get(&Q::Lookup(LookupName { dir, name }))? {
            Ok(reply) => Ok(ShardReply::Walked(WalkedPath {
                dentries: vec![reply.try_into().ok()?],
                refusal: None,
            })),
            Err(refusal) => Err(refusal),
        })
    }

    /// Caches what an answer says about frozen inodes.
    fn learn_answer(&self, query: &Q, answer: Result<&ShardReply, &Refusal>) {
        match (query, answer) {
            (Q::Lookup(LookupName { dir, name }), Ok(ShardReply::Dentry(dentry))) => {
                self.learn_dentry(*dir, name, dentry);
            }
            (
                Q::Walk(WalkPath { dir, names }),
                Ok(ShardReply::Walked(WalkedPath { dentries, .. })),
            ) => {
                let mut at = *dir;
                for (name, dentry) in names.iter().zip(dentries) {
                    self.learn_dentry(at, name, dentry);
                    at = dentry.inode;
                }
            }
            _ if frozen_subject(query).is_none() => {}
            (
                Q::List(ListDirectory { dir, .. }),
                Ok(ShardReply::Listing(ListingPage { entries, .. })),
            ) => {
                for entry in entries {
                    self.learn_dentry(*dir, &entry.name, &entry.dentry);
                }
                self.put(query, answer);
            }
            // A reader fetches a later extent again because its blocks have moved.
            (Q::Extents(ListExtents { offset: 1.., .. }), _) => {
                let mut first = query.clone();
                if let Q::Extents(ListExtents { offset, .. }) = &mut first {
                    *offset = 0;
                }
                self.remove(&first);
            }
            (_, Ok(_))
            | (Q::Lookup(_), Err(Refusal::NotFound))
            | (Q::GetXattr(_), Err(Refusal::NoAttribute)) => self.put(query, answer),
            (_, Err(_)) => self.remove(query),
        }
    }

    /// Takes the attributes of subdirectories out of a lease, whose cache keeps only files.
    pub(crate) fn take_directories(&self, lease: &mut Lease) {
        let (LeasedNames::All(names) | LeasedNames::Range(_, names)) = &mut lease.names else {
            return;
        };
        let directories = names.iter_mut().filter(|it| it.inode.is_directory());
        for told in directories.filter_map(|it| it.file.take()) {
            let inode = told.attributes.inode;
            let reply = ShardReply::Attributes(told.attributes);
            self.put(&Q::Stat(StatInode { inode }), Ok(&reply));
        }
    }

    fn learn_dentry(&self, dir: InodeId, name: &Name, dentry: &Dentry) {
        if dir.is_frozen() {
            let name = name.clone();
            self.put(
                &Q::Lookup(LookupName { dir, name }),
                Ok(&ShardReply::Dentry(*dentry)),
            );
        }
        let inode = dentry.inode;
        if let Some(attributes) = dentry.attributes.filter(|_| inode.is_frozen()) {
            self.put(
                &Q::Stat(StatInode { inode }),
                Ok(&ShardReply::Attributes(attributes)),
            );
        }
    }
}

/// Returns the frozen inode that a query is about, if the cache keeps such answers.
fn frozen_subject(query: &Q) -> Option<InodeId> {
    let inode = match query {
        Q::Lookup(LookupName { dir, .. })
        | Q::Walk(WalkPath { dir, .. })
        | Q::List(ListDirectory { dir, .. }) => dir,
        Q::ListSorted(listing) => &listing.dir,
        Q::Stat(StatInode { inode }) | Q::ReadLink(ReadLink { inode }) => inode,
        Q::GetXattr(GetXattr { inode, .. }) | Q::ListXattrs(ListXattrs { inode }) => inode,
        Q::Extents(ListExtents { file, .. }) => file,
        _other => return None,
    };
    inode.is_frozen().then_some(*inode)
}

impl MetadataCache {
    /// Returns the file that a frozen one is a copy of, if its shard tells that. Any other file is
    /// its own source.
    pub(crate) async fn source_of(&self, file: InodeId) -> InodeId {
        if !file.is_frozen() {
            return file;
        }
        let known = || self.frozen.sources.lock().get(&file).copied();
        if known().is_none() {
            Box::pin(self.fetch_sources(vec![file])).await;
        }
        known().unwrap_or(file)
    }

    /// Learns the sources of frozen files with one query, unless the cluster fails.
    pub(crate) async fn fetch_sources(&self, mut files: Vec<InodeId>) {
        files.retain(|file| !self.frozen.sources.lock().contains_key(file));
        let sources = match self.shards.describe_frozen(&files, self.timeout).await {
            Ok(found) => found.into_iter().map(|it| it.source).collect(),
            // An identity with users may not ask. Its snapshots have keys of their own.
            Err(ClientError::Refused(_)) => files.clone(),
            Err(_) => Vec::new(),
        };
        let mut known = self.frozen.sources.lock();
        (files.into_iter().zip(sources)).for_each(|(file, source)| known.insert(file, source));
    }

    /// Answers a query about an inode from the cache, or else asks its shard.
    pub(crate) async fn query_cached<R: QueryRequest>(
        &self,
        inode: InodeId,
        query: R,
        deadline: Deadline,
    ) -> Result<R::Reply, ClientError> {
        let query: Q = query.into();
        let is_admitted = |_: &ShardAnswer| {
            self.shards.places.is_none()
                || boot_time() < *self.frozen.admitted.lock() + ADMISSION_TRUSTED
        };
        let Some(answer) = self.frozen.find_answer(&query).filter(is_admitted) else {
            let reply = self.query_and_cache(inode, query, deadline).await?;
            return shard_reply(inode.shard(), reply);
        };
        let reply = answer?;
        if let Some(places) = &self.shards.places {
            places.learn_reply(Some(&query), &reply);
        }
        shard_reply(inode.shard(), reply)
    }

    /// Asks the shard of an inode, and caches what it answers about frozen inodes.
    pub(crate) async fn query_and_cache<R: QueryRequest>(
        &self,
        inode: InodeId,
        query: R,
        deadline: Deadline,
    ) -> Result<R::Reply, ClientError> {
        let query: Q = query.into();
        let copy = inode.is_read_only().then(|| query.clone());
        let asked = copy.as_ref().map(|_| boot_time()).unwrap_or_default();
        let answer = self.shards.query(inode.shard(), query, deadline).await;
        match (&copy, &answer) {
            (Some(query), Ok(reply)) => {
                *self.frozen.admitted.lock() = asked;
                self.frozen.learn_answer(query, Ok(reply));
            }
            (Some(query), Err(ClientError::Refused(refusal))) => {
                self.frozen.learn_answer(query, Err(refusal));
            }
            (None, _) | (Some(_), Err(_)) => {}
        }
        shard_reply(inode.shard(), answer?)
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, ShardId, Time};

    use super::*;

    fn frozen(kind: InodeKind, counter: u64) -> InodeId {
        InodeId::new(kind, ShardId(1), counter).to_frozen()
    }

    fn lookup(dir: InodeId, name: impl ToString) -> Q {
        let name = Name::new(name.to_string()).unwrap();
        Q::Lookup(LookupName { dir, name })
    }

    fn found(inode: InodeId) -> ShardReply {
        ShardReply::Dentry(Dentry {
            inode,
            created: Time(1),
            attributes: None,
        })
    }

    #[test]
    fn only_names_in_frozen_directories_are_cached() {
        let (cache, root) = (FrozenCache::default(), frozen(InodeKind::Directory, 1));
        for dir in [InodeId::ROOT, InodeId::ROOT.to_catalog(), root] {
            let (taken, free) = (lookup(dir, "a"), lookup(dir, "b"));
            cache.learn_answer(&taken, Ok(&found(root)));
            cache.learn_answer(&free, Err(&Refusal::NotFound));
            let expected = [Ok(found(root)), Err(Refusal::NotFound)];
            let expected = expected.map(|answer| (dir == root).then_some(answer));
            assert_eq!([taken, free].map(|it| cache.find_answer(&it)), expected);
        }
    }

    #[test]
    fn full_cache_drops_the_names_that_are_not_used() {
        let (cache, dir) = (FrozenCache::default(), frozen(InodeKind::Directory, 1));
        let reply = found(frozen(InodeKind::File, 2));
        for number in 0..1000 {
            cache.learn_answer(&lookup(dir, number), Ok(&reply));
            assert!(cache.find_answer(&lookup(dir, 0)).is_some());
        }
        assert_eq!(cache.find_answer(&lookup(dir, 500)), None);
        assert!(cache.answers.lock().len() * ENTRY_BYTES <= BYTES_MAX);
    }

    #[test]
    fn fetching_a_layout_again_ends_the_cached_one() {
        let cache = FrozenCache::default();
        let extents = |offset| {
            Q::Extents(ListExtents {
                file: frozen(InodeKind::File, 2),
                offset,
                limit: 1,
                cookie: None,
                version: None,
            })
        };
        let reply = ShardReply::Done;
        for (offset, answer) in [(4096, Ok(&reply)), (0, Err(&Refusal::NotFound))] {
            cache.learn_answer(&extents(0), Ok(&reply));
            assert!(cache.find_answer(&extents(0)).is_some());
            cache.learn_answer(&extents(offset), answer);
            assert_eq!(cache.find_answer(&extents(0)), None);
        }
    }
}
