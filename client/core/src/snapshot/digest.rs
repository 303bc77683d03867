//! Computes the digests that a frozen tree lacks, and stores them.
//!
//! **Invariant:** the digest of a directory is stored after those of its entries. So a tree whose
//! top has a digest has all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use eggs_proto::shard::{EntryDetails, FrozenEntry, FrozenInode, FrozenSelection, StoreDigests};
use eggs_proto::snapshot::{FROZEN_BATCH_MAX, MerkleDigest};
use eggs_proto::{InodeId, InodeKind, ShardId};
use parking_lot::Mutex;

use super::listing::check_complete;
use super::merkle::kind_mode;
use super::pacer::RowPacer;
use super::{
    CHUNK_BYTES, ContentHasher, DigestDetail, FingerprintHasher, HashedEntry, SnapshotProgress,
    full_mode, hash_bytes,
};
use crate::SeekTarget;
use crate::client::Client;
use crate::error::ClientError;
use crate::shards::{group_by_shard, run_all};
use crate::tree::fold_in_batches;

/// An interrupted computation loses the digests of at most this time.
const STORE_PERIOD: Duration = Duration::from_secs(5);
/// A directory is listed and hashed in batches of about this many entries, or 7 MB of memory.
const BATCH_ENTRIES: usize = 8192;

/// The prefixes that the caller has given to files, by the inodes of these before they were frozen.
pub type KnownPrefixes = BTreeMap<InodeId, DigestDetail>;

type InodeHashes = (MerkleDigest, DigestDetail);
/// Digests by the round in which they are stored. Within a round, each shard keeps their order.
type DigestRounds = BTreeMap<usize, Vec<(InodeId, MerkleDigest, DigestDetail)>>;

/// The hashes of an inode and their round, or why a file at or below it cannot be read.
type HashResult = Result<(InodeHashes, usize), ClientError>;

/// An inode whose digest is being computed. Only a directory has batches.
type OpenInode = (FrozenInode, Option<Box<DirectoryBatches>>);

/// The part of a directory that is listed so far.
struct DirectoryBatches {
    hasher: FingerprintHasher,
    /// The round of the directory's digest, or why it gets none.
    round: Result<usize, ClientError>,
    listed: usize,
    /// The entries that the hasher lacks.
    batch: Vec<FrozenEntry>,
    /// Where the next batch begins.
    next: Option<Vec<u8>>,
}

impl Client {
    /// Returns the digest of a frozen directory, such as the root of a snapshot.
    ///
    /// The first call lists the tree and reads each file whose content no earlier snapshot has
    /// hashed. It stores all digests in the cluster, so later calls return at once.
    ///
    /// # Errors
    /// Those of [`Client::list_frozen`] and [`FileReader::read_at`](crate::FileReader::read_at). A
    /// retry goes on with the files that are left. If a file is lost, only it and the directories
    /// above it get no digest.
    pub async fn digest_snapshot(
        &self,
        root: InodeId,
        progress: &SnapshotProgress,
    ) -> Result<MerkleDigest, ClientError> {
        self.resume_digest(root, &KnownPrefixes::new(), progress)
            .await
    }

    /// Like [`Client::digest_snapshot`], but does not read the prefixes that the caller knows.
    ///
    /// # Errors
    /// As [`Client::digest_snapshot`]. A retry is safe.
    pub async fn resume_digest(
        &self,
        root: InodeId,
        prefixes: &KnownPrefixes,
        progress: &SnapshotProgress,
    ) -> Result<MerkleDigest, ClientError> {
        let inode = self.describe_one(root).await?;
        if let Some(known) = inode.digest {
            return Ok(known);
        }
        let unstored = &Mutex::new(DigestRounds::new());
        let open = &Mutex::new(BTreeSet::new());
        let enter = |inode: FrozenInode| async move {
            let dir = inode.attributes.inode;
            if !dir.is_directory() {
                return Ok(((inode, None), Vec::new()));
            }
            if !open.lock().insert(dir) {
                return Err(ClientError::SnapshotDamaged { dir }); // it contains itself
            }
            let mut batches = Box::new(DirectoryBatches {
                hasher: FingerprintHasher::default(),
                round: Ok(0),
                listed: 0,
                batch: Vec::new(),
                next: None,
            });
            let below = self.list_batch(&inode, Vec::new(), &mut batches).await?;
            Ok(((inode, Some(batches)), below))
        };
        let leave = |(mut inode, batches): OpenInode, below| async move {
            let id = inode.attributes.inode;
            inode.detail = *prefixes.get(&inode.source).unwrap_or(&inode.detail);
            let result = match batches {
                None => self.hash_leaf(&inode, progress).await?,
                Some(mut batches) => {
                    batches.hash_batch(id, below);
                    if let Some(from) = batches.next.take() {
                        let below = self.list_batch(&inode, from, &mut batches).await?;
                        return Ok(ControlFlow::Continue(((inode, Some(batches)), below)));
                    }
                    let DirectoryBatches { hasher, round, .. } = *batches;
                    round.map(|round| (hasher.finish(), round))
                }
            };
            open.lock().remove(&id);
            if let Ok(((digest, detail), round)) = result {
                let mut rounds = unstored.lock();
                rounds.entry(round).or_default().push((id, digest, detail));
            }
            Ok(ControlFlow::Break(result))
        };
        let mut walk = Box::pin(fold_in_batches(inode, enter, leave));
        loop {
            let ended = tokio::time::timeout(STORE_PERIOD, &mut walk).await;
            let digests = std::mem::take(&mut *unstored.lock());
            self.store_digests(digests).await?;
            if let Ok(result) = ended {
                return result?.map(|((digest, _), _)| digest);
            }
        }
    }

    /// Lists the next entries of a directory, and returns those without a digest.
    async fn list_batch(
        &self,
        dir: &FrozenInode,
        from: Vec<u8>,
        batches: &mut DirectoryBatches,
    ) -> Result<Vec<FrozenInode>, ClientError> {
        let (id, selection) = (dir.attributes.inode, FrozenSelection::Digests);
        let page = self
            .list_selection(id, selection, from, BATCH_ENTRIES)
            .await?;
        batches.listed += page.entries.len();
        (batches.batch, batches.next) = (page.entries, page.next);
        if batches.next.is_none() {
            check_complete(&dir.attributes, batches.listed)?;
        }
        Ok(batches.batch.iter().filter_map(unhashed_inode).collect())
    }

    async fn hash_leaf(
        &self,
        leaf: &FrozenInode,
        progress: &SnapshotProgress,
    ) -> Result<HashResult, ClientError> {
        let hashes = if leaf.attributes.inode.kind() == InodeKind::Symlink {
            let target = self.read_target(&leaf.attributes).await?;
            (hash_bytes(&target), DigestDetail::None)
        } else {
            match Box::pin(self.hash_content(leaf, progress)).await {
                Err(error) if error.is_unreadable() => return Ok(Err(error)),
                hashed => hashed?,
            }
        };
        progress.hashed_files.fetch_add(1, Relaxed);
        Ok(Ok((hashes, 0)))
    }

    async fn hash_content(
        &self,
        file: &FrozenInode,
        progress: &SnapshotProgress,
    ) -> Result<InodeHashes, ClientError> {
        let reader = self.reader_for(file.attributes.inode, None, file.attributes.content());
        let mut hasher = ContentHasher::new(reader.size(), file.detail);
        let mut at = hasher.start();
        while let Some(data) = reader.seek(at, SeekTarget::Data).await? {
            let offset = data - data % CHUNK_BYTES;
            at = offset + CHUNK_BYTES;
            let bytes = reader.read_at(offset, CHUNK_BYTES as usize).await?;
            progress.hashed_bytes.fetch_add(bytes.len() as u64, Relaxed);
            let hash = move || ContentHasher::hash_chunk(&bytes);
            // Large files are hashed on all cores.
            let hash = match at > reader.size() {
                true => hash(),
                false => tokio::task::spawn_blocking(hash)
                    .await
                    .map_err(|_| ClientError::shutting_down())?,
            };
            hasher.add_chunk(offset, hash);
        }
        Ok(hasher.finish())
    }

    async fn store_digests(&self, rounds: DigestRounds) -> Result<(), ClientError> {
        let pacer = &RowPacer::default();
        for digests in rounds.into_values() {
            let groups = group_by_shard(digests, |it| it.0);
            run_all(groups, |(shard, list)| {
                self.store_on_shard(pacer, shard, list)
            })
            .await?;
        }
        Ok(())
    }

    async fn store_on_shard(
        &self,
        pacer: &RowPacer,
        shard: ShardId,
        digests: Vec<(InodeId, MerkleDigest, DigestDetail)>,
    ) -> Result<(), ClientError> {
        for batch in digests.chunks(FROZEN_BATCH_MAX) {
            let digests = batch.to_vec();
            let change = StoreDigests { digests }.into();
            pacer.send_change(self, shard, change).await?;
        }
        Ok(())
    }
}

fn unhashed_inode(entry: &FrozenEntry) -> Option<FrozenInode> {
    match &entry.details {
        EntryDetails::Whole(inode) => inode.digest.is_none().then(|| (**inode).clone()),
        EntryDetails::Hashed { .. } | EntryDetails::Elsewhere => None,
    }
}

impl DirectoryBatches {
    /// `below` has the results of the entries that lacked a digest.
    fn hash_batch(&mut self, dir: InodeId, below: Vec<HashResult>) {
        let batch = std::mem::take(&mut self.batch);
        if let Ok(round) = self.round {
            let needed = hash_entries(&mut self.hasher, dir, &batch, below);
            self.round = needed.map(|needed| needed.max(round));
        }
    }
}

/// Returns the first round in which the directory's digest may be stored, as far as these entries
/// are concerned.
fn hash_entries(
    hasher: &mut FingerprintHasher,
    dir: InodeId,
    entries: &[FrozenEntry],
    below: Vec<HashResult>,
) -> Result<usize, ClientError> {
    let (mut below, mut round) = (below.into_iter(), 0);
    for entry in entries {
        hasher.add_entry(match entry.details {
            EntryDetails::Hashed {
                uid,
                gid,
                mtime,
                mode,
                digest,
            } => HashedEntry {
                name: entry.name.as_bytes(),
                ownership: [kind_mode(entry.inode.kind(), mode), uid, gid],
                mtime,
                xattrs: &[],
                link: None,
                digest,
                detail: DigestDetail::None,
            },
            EntryDetails::Whole(ref inode) => {
                let own = inode.attributes;
                let (digest, detail) = match inode.digest {
                    Some(digest) => (digest, inode.detail),
                    None => {
                        let (hashes, after) = below.next().expect("each child has a result")?;
                        round = round.max(after + usize::from(own.inode.shard() != dir.shard()));
                        hashes
                    }
                };
                HashedEntry {
                    name: entry.name.as_bytes(),
                    ownership: [full_mode(&own), own.uid, own.gid],
                    mtime: own.mtime,
                    xattrs: &inode.xattrs,
                    link: (!own.inode.is_directory() && own.links > 1).then(|| inode.source.get()),
                    digest,
                    detail,
                }
            }
            EntryDetails::Elsewhere => return Err(ClientError::SnapshotDamaged { dir }),
        });
    }
    Ok(round)
}
