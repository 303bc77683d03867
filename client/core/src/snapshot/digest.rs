//! Computes the digests that a frozen tree lacks, and stores them.
//!
//! **Invariant:** the digest of the top directory is stored after all others. So a tree whose top
//! has a digest has all of them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use eggs_proto::shard::{EntryDetails, FrozenEntry, FrozenInode, FrozenSelection, StoreDigests};
use eggs_proto::snapshot::{FROZEN_BATCH_MAX, MerkleDigest};
use eggs_proto::{InodeId, InodeKind, Name, ShardId, SpecialKind};
use futures::TryStreamExt as _;
use futures::stream::FuturesUnordered;
use tokio_util::task::AbortOnDropHandle;

use super::listing::check_complete;
use super::merkle::kind_mode;
use super::pacer::RowPacer;
use super::record::{group_by_shard, run_all};
use super::{DirectoryHasher, REQUESTS_IN_FLIGHT, SnapshotProgress, full_mode, hash_bytes};
use crate::client::Client;
use crate::error::ClientError;

/// The bytes of a file that are read at once.
const CHUNK_BYTES: usize = 2 << 20;
/// An interrupted computation loses the digests of at most this time.
const STORE_PERIOD: Duration = Duration::from_secs(5);

/// An entry of an open directory: its inode, and the position in it.
type EntrySlot = (InodeId, usize);

/// A frozen inode that lacks a digest, and the entry that waits for it.
struct DigestJob {
    inode: FrozenInode,
    slot: Option<EntrySlot>,
}

enum JobResult {
    Hashed(MerkleDigest),
    Listed(Vec<FrozenEntry>),
}

/// A directory that waits for the digests of some entries.
struct OpenDirectory {
    /// The name, the mode and the digest of each entry.
    entries: Vec<(Name, u32, Option<MerkleDigest>)>,
    missing: usize,
    slot: Option<EntrySlot>,
}

/// The state of the walk. It goes depth first, so that few directories are open.
#[derive(Default)]
struct DigestWalk {
    jobs: Vec<DigestJob>,
    open: BTreeMap<InodeId, OpenDirectory>,
    unstored: Vec<(InodeId, MerkleDigest)>,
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
    /// retry goes on with the files that are left.
    pub async fn digest_snapshot(
        &self,
        root: InodeId,
        progress: &SnapshotProgress,
    ) -> Result<MerkleDigest, ClientError> {
        let inode = self.describe_one(root).await?;
        if let Some(known) = inode.digest {
            return Ok(known);
        }
        let mut walk = DigestWalk::default();
        walk.jobs.push(DigestJob { inode, slot: None });
        let walked = self.run_jobs(&mut walk, progress).await;
        let stored = self.store_digests(walk.unstored).await;
        walked.and(stored)?;
        let digest = walk.top.ok_or(ClientError::SnapshotDamaged { dir: root })?;
        self.store_digests(vec![(root, digest)]).await?;
        Ok(digest)
    }

    async fn run_jobs(
        &self,
        walk: &mut DigestWalk,
        progress: &SnapshotProgress,
    ) -> Result<(), ClientError> {
        let (mut running, mut stored) = (FuturesUnordered::new(), Instant::now());
        loop {
            while running.len() < REQUESTS_IN_FLIGHT
                && let Some(job) = walk.jobs.pop()
            {
                running.push(self.run_job(job, progress));
            }
            match running.try_next().await? {
                Some((job, JobResult::Listed(entries))) => walk.open_directory(&job, entries)?,
                Some((job, JobResult::Hashed(digest))) => {
                    walk.finish_inode(job.inode.attributes.inode, digest, job.slot);
                }
                None => return Ok(()),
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
                let entries = check_complete(&job.inode, listed.await?)?;
                return Ok((job, JobResult::Listed(entries)));
            }
            InodeKind::File => Box::pin(self.hash_content(&job.inode, progress)).await?,
            InodeKind::Symlink if SpecialKind::of_mode(attributes.mode).is_some() => {
                hash_bytes(attributes.size.to_string().as_bytes()) // the number of the device
            }
            InodeKind::Symlink => hash_bytes(&self.read_link(attributes.inode).await?),
        };
        progress.hashed_files.fetch_add(1, Relaxed);
        Ok((job, JobResult::Hashed(digest)))
    }

    async fn hash_content(
        &self,
        file: &FrozenInode,
        progress: &SnapshotProgress,
    ) -> Result<MerkleDigest, ClientError> {
        let reader = self.reader_for(file.attributes.inode, None, file.attributes.content());
        let mut hasher = Box::new(blake3::Hasher::new());
        while hasher.count() < reader.size() {
            let bytes = reader.read_at(hasher.count(), CHUNK_BYTES).await?;
            progress.hashed_bytes.fetch_add(bytes.len() as u64, Relaxed);
            if bytes.len() < CHUNK_BYTES {
                hasher.update(&bytes);
                continue;
            }
            // Large files are hashed on all cores.
            let hashing = AbortOnDropHandle::new(tokio::task::spawn_blocking(move || {
                hasher.update(&bytes);
                hasher
            }));
            hasher = hashing.await.map_err(|_| ClientError::shutting_down())?;
        }
        Ok(MerkleDigest(hasher.finalize().into()))
    }

    async fn store_digests(
        &self,
        digests: Vec<(InodeId, MerkleDigest)>,
    ) -> Result<(), ClientError> {
        let groups = group_by_shard(digests, |it| it.0);
        let pacer = &RowPacer::default();
        let stored = run_all(groups, |(shard, list)| {
            self.store_on_shard(pacer, shard, list)
        });
        stored.await.map(drop)
    }

    async fn store_on_shard(
        &self,
        pacer: &RowPacer,
        shard: ShardId,
        digests: Vec<(InodeId, MerkleDigest)>,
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
            slot: job.slot,
        });
        for (at, entry) in listed.into_iter().enumerate() {
            let inode = match entry.details {
                EntryDetails::Whole(inode) => *inode,
                EntryDetails::Hashed { mode, digest } => {
                    let mode = kind_mode(entry.inode.kind(), mode);
                    open.entries.push((entry.name, mode, Some(digest)));
                    continue;
                }
                EntryDetails::Elsewhere => return Err(ClientError::SnapshotDamaged { dir }),
            };
            // An interrupted call may have stored the digest of a directory before those below it.
            let is_file = !inode.attributes.inode.is_directory();
            let digest = inode.digest.filter(|_| is_file);
            (open.entries).push((entry.name, full_mode(&inode.attributes), digest));
            if digest.is_none() {
                open.missing += 1;
                let slot = Some((dir, at));
                self.jobs.push(DigestJob { inode, slot });
            }
        }
        if let Some((digest, slot)) = self.close_if_complete(dir) {
            self.finish_inode(dir, digest, slot);
        }
        Ok(())
    }

    /// Notes a digest, and those of the directories above that only waited for it.
    fn finish_inode(
        &mut self,
        mut inode: InodeId,
        mut digest: MerkleDigest,
        mut slot: Option<EntrySlot>,
    ) {
        while let Some((dir, at)) = slot {
            self.unstored.push((inode, digest));
            if let Some(open) = self.open.get_mut(&dir) {
                open.entries[at].2 = Some(digest);
                open.missing -= 1;
            }
            let Some(closed) = self.close_if_complete(dir) else {
                return;
            };
            (inode, (digest, slot)) = (dir, closed);
        }
        self.top = Some(digest);
    }

    /// Returns the digest of a directory and the entry that waits for it, if it lacks no digest.
    fn close_if_complete(&mut self, dir: InodeId) -> Option<(MerkleDigest, Option<EntrySlot>)> {
        self.open.get(&dir).filter(|open| open.missing == 0)?;
        let (closed, mut hasher) = (self.open.remove(&dir)?, DirectoryHasher::new());
        for (name, mode, digest) in closed.entries {
            hasher.add_entry(name.as_bytes(), mode, digest?);
        }
        Some((hasher.finish(), closed.slot))
    }
}
