//! Computes the digests that a frozen tree lacks, and stores them.
//!
//! **Invariant:** the digest of a directory is stored after those of its entries. So a tree whose
//! top has a digest has all of them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use eggs_proto::shard::{EntryDetails, FrozenEntry, FrozenInode, FrozenSelection, StoreDigests};
use eggs_proto::snapshot::{FROZEN_BATCH_MAX, MerkleDigest};
use eggs_proto::{FileTime, InodeId, InodeKind, Name, ShardId, Xattr};
use futures::TryStreamExt as _;
use futures::stream::FuturesUnordered;

use super::listing::check_complete;
use super::merkle::kind_mode;
use super::pacer::RowPacer;
use super::record::{group_by_shard, run_all};
use super::{
    CHUNK_BYTES, ContentHasher, DigestDetail, FingerprintHasher, HashedEntry, REQUESTS_IN_FLIGHT,
    SnapshotProgress, full_mode, hash_bytes,
};
use crate::SeekTarget;
use crate::client::Client;
use crate::error::ClientError;

/// An interrupted computation loses the digests of at most this time.
const STORE_PERIOD: Duration = Duration::from_secs(5);

/// The prefixes that the caller has given to files, by the inodes of these before they were frozen.
pub type KnownPrefixes = BTreeMap<InodeId, DigestDetail>;

type InodeHashes = (MerkleDigest, DigestDetail);
/// Digests by the round in which they are stored. Within a round, each shard keeps their order.
type DigestRounds = BTreeMap<usize, Vec<(InodeId, MerkleDigest, DigestDetail)>>;

/// An entry of an open directory: its inode, and the position in it.
type EntrySlot = (InodeId, usize);

/// A frozen inode that lacks a digest, and the entry that waits for it.
struct DigestJob {
    inode: FrozenInode,
    slot: Option<EntrySlot>,
}

enum JobResult {
    Hashed(InodeHashes),
    /// The content of the file is lost.
    Unreadable(ClientError),
    Listed(Vec<FrozenEntry>),
}

/// See [`HashedEntry`].
struct OpenEntry {
    name: Name,
    ownership: [u32; 3],
    mtime: FileTime,
    xattrs: Vec<Xattr>,
    link: Option<u64>,
    hashes: Option<InodeHashes>,
}

/// A directory that waits for the digests of some entries.
struct OpenDirectory {
    entries: Vec<OpenEntry>,
    missing: usize,
    /// The first round in which its digest may be stored.
    round: usize,
    slot: Option<EntrySlot>,
}

/// The state of the walk. It goes depth first, so that few directories are open.
#[derive(Default)]
struct DigestWalk {
    jobs: Vec<DigestJob>,
    open: BTreeMap<InodeId, OpenDirectory>,
    unstored: DigestRounds,
    top: Option<MerkleDigest>,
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
        let mut walk = DigestWalk::default();
        walk.jobs.push(DigestJob { inode, slot: None });
        let walked = self.run_jobs(&mut walk, prefixes, progress).await;
        let stored = self.store_digests(walk.unstored).await;
        walked.and(stored)?;
        walk.top.ok_or(ClientError::SnapshotDamaged { dir: root })
    }

    async fn run_jobs(
        &self,
        walk: &mut DigestWalk,
        prefixes: &KnownPrefixes,
        progress: &SnapshotProgress,
    ) -> Result<(), ClientError> {
        let mut outcome = Ok(());
        let (mut running, mut stored) = (FuturesUnordered::new(), Instant::now());
        loop {
            while running.len() < REQUESTS_IN_FLIGHT
                && let Some(mut job) = walk.jobs.pop()
            {
                if let Some(known) = prefixes.get(&job.inode.source) {
                    job.inode.detail = *known;
                }
                running.push(self.run_job(job, progress));
            }
            match running.try_next().await? {
                Some((job, JobResult::Listed(entries))) => walk.open_directory(&job, entries)?,
                Some((job, JobResult::Hashed(digest))) => {
                    walk.finish_inode(job.inode.attributes.inode, digest, job.slot);
                }
                Some((_, JobResult::Unreadable(error))) => outcome = Err(error),
                None => return outcome,
            }
            if stored.elapsed() >= STORE_PERIOD {
                let digests = std::mem::take(&mut walk.unstored);
                self.store_digests(digests).await?;
                stored = Instant::now();
            }
        }
    }

    async fn run_job(
        &self,
        job: DigestJob,
        progress: &SnapshotProgress,
    ) -> Result<(DigestJob, JobResult), ClientError> {
        let attributes = job.inode.attributes;
        let digest = match attributes.inode.kind() {
            InodeKind::Directory => {
                let listed = self.list_selection(attributes.inode, FrozenSelection::Digests);
                let entries = check_complete(&attributes, listed.await?)?;
                return Ok((job, JobResult::Listed(entries)));
            }
            InodeKind::File => match Box::pin(self.hash_content(&job.inode, progress)).await {
                Err(error) if error.is_unreadable() => {
                    return Ok((job, JobResult::Unreadable(error)));
                }
                hashed => hashed?,
            },
            InodeKind::Symlink => (
                hash_bytes(&self.read_target(&attributes).await?),
                DigestDetail::None,
            ),
        };
        progress.hashed_files.fetch_add(1, Relaxed);
        Ok((job, JobResult::Hashed(digest)))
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

impl DigestWalk {
    fn open_directory(
        &mut self,
        job: &DigestJob,
        listed: Vec<FrozenEntry>,
    ) -> Result<(), ClientError> {
        let dir = job.inode.attributes.inode;
        let Entry::Vacant(place) = self.open.entry(dir) else {
            return Err(ClientError::SnapshotDamaged { dir }); // it contains itself
        };
        let open = place.insert(OpenDirectory {
            entries: Vec::with_capacity(listed.len()),
            missing: 0,
            round: 0,
            slot: job.slot,
        });
        for (at, entry) in listed.into_iter().enumerate() {
            let inode = match entry.details {
                EntryDetails::Whole(inode) => *inode,
                EntryDetails::Hashed {
                    uid,
                    gid,
                    mtime,
                    mode,
                    digest,
                } => {
                    open.entries.push(OpenEntry {
                        name: entry.name,
                        ownership: [kind_mode(entry.inode.kind(), mode), uid, gid],
                        mtime,
                        xattrs: Vec::new(),
                        link: None,
                        hashes: Some((digest, DigestDetail::None)),
                    });
                    continue;
                }
                EntryDetails::Elsewhere => return Err(ClientError::SnapshotDamaged { dir }),
            };

            let is_file = !inode.attributes.inode.is_directory();
            let digest = inode.digest;
            let own = inode.attributes;
            open.entries.push(OpenEntry {
                name: entry.name,
                ownership: [full_mode(&own), own.uid, own.gid],
                mtime: own.mtime,
                xattrs: inode.xattrs.clone(),
                link: (is_file && own.links > 1).then(|| inode.source.get()),
                hashes: digest.map(|digest| (digest, inode.detail)),
            });
            if digest.is_none() {
                open.missing += 1;
                let slot = Some((dir, at));
                self.jobs.push(DigestJob { inode, slot });
            }
        }
        if let Some((digest, slot, _)) = self.close_if_complete(dir) {
            self.finish_inode(dir, digest, slot);
        }
        Ok(())
    }

    /// Notes a digest, and those of the directories above that only waited for it.
    fn finish_inode(
        &mut self,
        mut inode: InodeId,
        mut digest: InodeHashes,
        mut slot: Option<EntrySlot>,
    ) {
        let mut round = 0;
        loop {
            self.unstored
                .entry(round)
                .or_default()
                .push((inode, digest.0, digest.1));
            let Some((dir, at)) = slot else { break };
            if let Some(open) = self.open.get_mut(&dir) {
                open.entries[at].hashes = Some(digest);
                open.missing -= 1;
                open.round = open
                    .round
                    .max(round + usize::from(inode.shard() != dir.shard()));
            }
            let Some(closed) = self.close_if_complete(dir) else {
                return;
            };
            (inode, (digest, slot, round)) = (dir, closed);
        }
        self.top = Some(digest.0);
    }

    /// Returns the digest of a complete directory, the entry that waits for it, and its round.
    fn close_if_complete(
        &mut self,
        dir: InodeId,
    ) -> Option<(InodeHashes, Option<EntrySlot>, usize)> {
        self.open.get(&dir).filter(|open| open.missing == 0)?;
        let (closed, mut hasher) = (self.open.remove(&dir)?, FingerprintHasher::default());
        for entry in closed.entries {
            let (digest, detail) = entry.hashes?;
            hasher.add_entry(HashedEntry {
                name: entry.name.as_bytes(),
                ownership: entry.ownership,
                mtime: entry.mtime,
                xattrs: &entry.xattrs,
                link: entry.link,
                digest,
                detail,
            });
        }
        Some((hasher.finish(), closed.slot, closed.round))
    }
}
