//! Finds what the snapshots of a bucket need, and what they have lost. It looks at a file or
//! directory once, even if many snapshots share it.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use eggs_client::fold_tree;
use eggs_client::snapshot::{ContentHasher, DigestDetail, hash_bytes};
use eggs_proto::{DEPTH_MAX, InodeKind};
use eggs_sync::{ContentReader, SyncCause, SyncSide, join_name};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::format::{BlobAddress, ObjectId, StoredNode, encode_value};
use super::view::BucketView;
use crate::error::MirrorResult;
use crate::{MissingEntries, TransferState};

const FILES_IN_FLIGHT: usize = 64;

/// What a node and all below it have lost. Paths are relative to the node.
#[derive(Debug, Default)]
pub(super) struct TreeDamage {
    pub(super) missing: MissingEntries,
    /// Whether a manifest has lost one of its two copies.
    pub(super) is_degraded: bool,
    /// Whether one has lost both.
    pub(super) hides_entries: bool,
}

impl TreeDamage {
    pub(super) const fn is_none(&self) -> bool {
        self.missing.count == 0 && !self.is_degraded
    }

    fn add_below(&mut self, name: &Path, other: &Self) {
        self.missing.add_below(name, &other.missing);
        self.is_degraded |= other.is_degraded;
        self.hides_entries |= other.hides_entries;
    }

    /// Notes damage, and passes other failures on.
    fn tolerate<T>(&mut self, result: Result<T, SyncCause>) -> Result<Option<T>, SyncCause> {
        match result {
            Err(cause) if !cause.is_outage() => {
                self.missing.add_entry("".as_ref(), cause);
                Ok(None)
            }
            result => result.map(Some),
        }
    }
}

/// One look at any number of snapshots.
pub(super) struct BucketSurvey<'a> {
    view: &'a BucketView<'a>,
    /// With this, the survey reads all content. Otherwise it trusts the listing and the state.
    reading: Option<&'a TransferState>,
    on_node: &'a dyn Fn(&StoredNode, &TreeDamage),
    seen: RefCell<HashMap<blake3::Hash, Rc<TreeDamage>>>,
    /// The blobs that it could not read, although their packs are there.
    pub(super) bad_blobs: RefCell<BTreeSet<(ObjectId, u32)>>,
}

fn identify_node(node: &StoredNode) -> blake3::Hash {
    blake3::hash(&encode_value(&(
        node.facts.kind() as u8,
        node.facts.size,
        &node.body,
    )))
}

impl<'a> BucketSurvey<'a> {
    pub(super) fn new(
        view: &'a BucketView<'a>,
        reading: Option<&'a TransferState>,
        on_node: &'a dyn Fn(&StoredNode, &TreeDamage),
    ) -> Self {
        Self {
            view,
            reading,
            on_node,
            seen: RefCell::default(),
            bad_blobs: RefCell::default(),
        }
    }

    fn recall_node(&self, node: &StoredNode) -> Option<Rc<TreeDamage>> {
        self.seen.borrow().get(&identify_node(node)).cloned()
    }

    fn finish_node(&self, node: &StoredNode, damage: TreeDamage) -> Rc<TreeDamage> {
        (self.on_node)(node, &damage);
        let damage = Rc::new(damage);
        if self.reading.is_some() || node.facts.kind() == InodeKind::Directory {
            self.seen
                .borrow_mut()
                .insert(identify_node(node), damage.clone());
        }
        damage
    }

    /// Returns the damage of a snapshot, with paths that begin with `.`.
    pub(super) async fn survey_tree(&self, root: &StoredNode) -> MirrorResult<TreeDamage> {
        let enter = async |(name, dir, depth): (PathBuf, StoredNode, usize)| {
            let (mut damage, mut below) = (TreeDamage::default(), Vec::new());
            if let Some(known) = self.recall_node(&dir) {
                damage.add_below("".as_ref(), &known);
                return Ok(((name, dir, damage), below));
            }
            for blob in dir.body.blobs() {
                damage.is_degraded |= TreeDamage::default()
                    .tolerate(self.check_blob(blob).await)?
                    .is_none();
            }
            let manifest = if depth > DEPTH_MAX {
                Err(SyncCause::TooDeep)
            } else {
                self.view.bucket.objects.read_manifest(&dir.body).await
            };
            let (manifest, mut files) = (damage.tolerate(manifest)?, Vec::new());
            damage.hides_entries = manifest.is_none();
            for (name, node) in manifest.unwrap_or_default() {
                let name = join_name("".as_ref(), &name);
                if node.facts.kind() == InodeKind::Directory {
                    below.push((name, node, depth + 1));
                } else {
                    files.push((name, node));
                }
            }
            let checks = stream::iter(files)
                .map(async |(name, file)| self.check_file(&file).await.map(|found| (name, found)));
            let mut checks = checks.buffer_unordered(FILES_IN_FLIGHT);
            while let Some((name, found)) = checks.try_next().await? {
                damage.add_below(&name, &found);
            }
            Ok::<_, SyncCause>(((name, dir, damage), below))
        };
        let leave = async |(name, dir, mut damage): (PathBuf, StoredNode, TreeDamage),
                           below: Vec<(PathBuf, Rc<TreeDamage>)>| {
            below
                .iter()
                .for_each(|(name, found)| damage.add_below(name, found));
            Ok((name, self.finish_node(&dir, damage)))
        };
        let (top, mut damage) = (Path::new("."), TreeDamage::default());
        let walked = Box::pin(fold_tree((top.into(), root.clone(), 0), enter, leave)).await;
        damage.add_below(top, &walked.map_err(SyncSide::Source.failed_at(top))?.1);
        Ok(damage)
    }

    async fn check_blob(&self, blob: &BlobAddress) -> Result<(), SyncCause> {
        let objects = &self.view.bucket.objects;
        if let Some(problem) = self.view.find_problem(blob) {
            return Err(objects.damaged_pack(blob.pack, problem));
        }
        if self.reading.is_some() {
            objects
                .read_blob(*blob)
                .await
                .inspect_err(|_| self.note_bad(blob))?;
        }
        Ok(())
    }

    fn note_bad(&self, blob: &BlobAddress) {
        self.bad_blobs.borrow_mut().insert((blob.pack, blob.start));
    }

    async fn check_file(&self, file: &StoredNode) -> Result<Rc<TreeDamage>, SyncCause> {
        let mut damage = TreeDamage::default();
        if let Some(transfer) = self.reading {
            if let Some(known) = self.recall_node(file) {
                return Ok(known);
            }
            let _permit = transfer.admit_file(file.facts.size).await;
            if damage
                .tolerate(Box::pin(self.read_file(file, transfer)).await)?
                .is_some()
            {
                return Ok(self.finish_node(file, damage));
            }
        }
        // The next run of the mirror sends exactly the blobs that fail here.
        let mut of_blobs = TreeDamage::default();
        for blob in file.body.blobs() {
            of_blobs.tolerate(self.check_blob(blob).await)?;
        }
        match (of_blobs.missing.listed.first(), damage.is_none()) {
            (Some((_, reason)), true) => damage.missing.add_entry("".as_ref(), reason),
            (None, false) => file.body.blobs().for_each(|blob| self.note_bad(blob)),
            (Some(_), false) | (None, true) => {}
        }
        Ok(self.finish_node(file, damage))
    }

    /// Reads a file as a restore would, and compares it with its digest.
    async fn read_file(
        &self,
        file: &StoredNode,
        transfer: &TransferState,
    ) -> Result<(), SyncCause> {
        let (node, size) = (
            self.view.bucket.objects.to_node(file.clone()),
            file.facts.size,
        );
        let digest = if file.facts.kind() == InodeKind::File {
            let (reader, mut hasher) = (
                ContentReader::open(&node).await?,
                ContentHasher::new(size, DigestDetail::None),
            );
            let mut chunks = reader.stream_chunks(0..size);
            while let Some(chunk) = chunks.try_next().await? {
                transfer
                    .pace_bytes(chunk.runs.iter().map(|it| it.1.len()).sum())
                    .await;
                hasher.add_chunk(
                    chunk.range.start,
                    ContentHasher::hash_chunk(&chunk.to_bytes()),
                );
            }
            hasher.finish().0
        } else {
            hash_bytes(&node.read_target().await?)
        };
        transfer.count_file();
        if digest != file.body.digest {
            return Err(SyncCause::Damaged("it does not match its digest".into()));
        }
        Ok(())
    }
}
