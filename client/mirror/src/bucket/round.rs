//! One run of a mirror against a bucket: it checks the bucket, receives snapshots, and repairs.
//!
//! **Invariant:** it replaces no object, and needs no right to delete one.
//!
//! **Invariant:** a new snapshot uses no blob whose pack is gone, or that is known to be damaged.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use eggs_proto::Time;
use eggs_proto::snapshot::SnapshotIdentity;
use eggs_sync::{FormerContent, NodeRef};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::RECORDS_IN_FLIGHT;
use super::format::{ObjectId, PendingChunk, RECORDS, SnapshotRecord, StoredNode, new_object_id};
use super::packs::{PackWriter, pending_folder};
use super::send::{KnownContent, TreeSender};
use super::survey::{BucketSurvey, TreeDamage};
use super::view::{BucketView, FoundRecord, sum_packs};
use crate::error::{MirrorError, MirrorResult};
use crate::mirror::NewCopy;
use crate::plan::SideSnapshots;
use crate::{
    KeepPolicy, MirrorEvent, MissingEntries, SnapshotCondition, SnapshotSummary, TransferState,
};

/// The search for unused packs reads all manifests, so a mirror does it at most this often.
const COLLECT_MS: u64 = 24 * 3_600_000;

/// A bucket during one run.
pub(crate) struct BucketRound<'a> {
    view: BucketView<'a>,
    transfer: &'a TransferState,
    known: KnownContent,
    /// The snapshots that have lost anything.
    damage: BTreeMap<SnapshotIdentity, TreeDamage>,
}

impl<'a> BucketView<'a> {
    pub(crate) async fn open_round(
        self,
        transfer: &'a TransferState,
    ) -> MirrorResult<BucketRound<'a>> {
        let mut round = BucketRound {
            view: self,
            transfer,
            known: KnownContent::default(),
            damage: BTreeMap::new(),
        };
        if !round.view.has_all_packs() {
            round.find_damage().await?;
        }
        Ok(round)
    }
}

impl BucketRound<'_> {
    /// Reads all manifests, and learns all intact content.
    async fn find_damage(&mut self) -> MirrorResult<()> {
        let (view, known) = (&self.view, &self.known);
        let learn = |node: &StoredNode, damage: &TreeDamage| {
            known.learn_blobs(&node.body, |blob| view.find_problem(blob).is_none());
            if damage.is_none() {
                known.learn_node(node);
            }
        };
        let survey = BucketSurvey::new(view, None, &learn);
        for found in view
            .list_snapshots()
            .present
            .iter()
            .filter_map(|it| view.find_record(it.identity()))
        {
            self.damage.insert(
                found.identity(),
                survey.survey_tree(&found.record.root).await?,
            );
        }
        self.damage.retain(|_, damage| !damage.is_none());
        Ok(())
    }

    pub(crate) fn list_snapshots(&self) -> SideSnapshots {
        let mut all = self.view.list_snapshots();
        for snapshot in &mut all.present {
            if self
                .damage
                .get(&snapshot.identity())
                .is_some_and(|it| it.missing.count > 0)
            {
                snapshot.condition = SnapshotCondition::Damaged;
            }
        }
        all
    }

    /// Learns what interrupted attempts have stored. A damaged list only means more to send.
    async fn learn_pending(&self) -> MirrorResult<()> {
        let objects = &self.view.bucket.objects;
        let lists = objects
            .list_folder(&pending_folder(self.view.round()))
            .await?;
        let lists = stream::iter(lists.values())
            .map(|it| objects.read_record::<Vec<PendingChunk>>(&it.location));
        let mut lists = lists.buffer_unordered(RECORDS_IN_FLIGHT);
        while let Some(list) = lists.try_next().await? {
            for chunk in list.unwrap_or_default() {
                if chunk
                    .segments
                    .iter()
                    .all(|it| self.view.find_problem(&it.blob).is_none())
                {
                    self.known.learn_chunk(chunk);
                }
            }
        }
        Ok(())
    }

    /// Stores the content of a tree. `base` is an intact snapshot of the bucket.
    async fn store_tree(
        &mut self,
        root: NodeRef,
        base: Option<NodeRef>,
    ) -> MirrorResult<(Option<StoredNode>, MissingEntries)> {
        let (objects, transfer, round) =
            (&self.view.bucket.objects, self.transfer, self.view.round());
        let sender = TreeSender {
            packs: self
                .known
                .blobs
                .each_ref()
                .map(|known| PackWriter::new(objects, transfer, known, round)),
            known: &self.known,
            former: base
                .clone()
                .map(|base| FormerContent::new(base, root.clone())),
            transfer,
            missing: RefCell::default(),
        };
        let stored = sender.store_tree(root, base).await?;
        for packs in &sender.packs {
            self.view.packs.extend(packs.finish().await?);
        }
        Ok((stored, sender.missing.take()))
    }

    pub(crate) async fn receive_snapshot(
        &mut self,
        snapshot: &SnapshotSummary,
        root: NodeRef,
        missing: &mut MissingEntries,
    ) -> MirrorResult<NewCopy> {
        self.view.bucket.prepare_store(&self.view).await?;
        self.learn_pending().await?;
        let (mut present, identity) = (self.list_snapshots(), snapshot.identity());
        let intact = present
            .present
            .iter()
            .filter(|it| it.digest.is_some() && !self.damage.contains_key(&it.identity()));
        let base = intact.max_by_key(|it| (it.lineage.order <= snapshot.lineage.order, it.rank()));
        let (stored, lost) =
            Box::pin(self.store_tree(root.clone(), base.and_then(|it| self.view.open_root(it).0)))
                .await?;
        let earlier = self.view.find_record(identity).map(|it| &it.record);
        // A damaged copy may have files that the source has lost. The repair joins the two.
        if lost.count > 0 && earlier.is_some_and(|it| it.missing.count == 0) {
            return Ok(None);
        }
        missing.add_below("".as_ref(), &lost);
        let Some(stored) = stored.filter(|stored| earlier.is_none_or(|it| it.root != *stored))
        else {
            return Ok(None);
        };
        if lost.count == 0
            && root
                .digest
                .is_some_and(|it| (it, root.detail) != (stored.body.digest, stored.body.detail))
        {
            missing.add_entry(".".as_ref(), "the source does not match its own digest");
        }
        let condition = if missing.count == 0 {
            SnapshotCondition::Whole
        } else {
            SnapshotCondition::Incomplete
        };
        present.present.retain(|it| it.identity() != identity);
        let (name, digest) = (present.choose_name(snapshot, condition), stored.body.digest);
        self.damage.remove(&identity);
        self.write_record(SnapshotRecord {
            name: name.clone(),
            lineage: snapshot.lineage,
            files: snapshot.files,
            bytes: snapshot.bytes,
            root: stored,
            missing: missing.clone(),
        })
        .await?;
        Ok(Some((name, digest)))
    }

    /// Makes a snapshot visible, and ends the round of its packs.
    async fn write_record(&mut self, record: SnapshotRecord) -> MirrorResult<()> {
        let (bucket, round) = (self.view.bucket, self.view.round());
        // Another process may have deleted a snapshot whose packs this one uses.
        let packs = bucket.list_packs().await?;
        if self
            .view
            .packs
            .iter()
            .any(|(id, size)| packs.get(id) != Some(size))
        {
            return Err(MirrorError::PacksDeleted(bucket.show_address()));
        }
        let id = new_object_id(round);
        for folder in RECORDS {
            bucket
                .objects
                .create_object(folder, id, bucket.objects.seal_record(&record))
                .await?;
        }
        self.view.packs = packs;
        self.view.records.push(FoundRecord {
            id,
            record: Rc::new(record),
            arrived: eggs_rpc::clock::date(),
            has_spare: true,
        });
        self.save_state().await?;
        let lists: Vec<ObjectId> = bucket
            .objects
            .list_folder(&pending_folder(round))
            .await?
            .into_keys()
            .collect();
        let _the_key_may_be_unable = bucket
            .objects
            .delete_objects(&pending_folder(round), lists)
            .await;
        Ok(())
    }

    /// Notes what the bucket has now, unless its state says so.
    async fn save_state(&mut self) -> MirrorResult<()> {
        let (before, round) = (&self.view.state, self.view.round());
        let pack_sum = self
            .damage
            .is_empty()
            .then(|| sum_packs(&self.view.packs, round));
        let expected = Vec::from_iter(
            self.view
                .list_snapshots()
                .present
                .into_iter()
                .map(|it| (it.name, it.lineage, it.arrived)),
        );
        if (before.round, before.pack_sum, before.expected.len())
            == (round, pack_sum, expected.len())
        {
            return Ok(());
        }
        self.view
            .bucket
            .update_state(|state| {
                // Another process may have found damage, or deleted snapshots.
                state.pack_sum = pack_sum
                    .filter(|_| (state.round, &state.damaged) == (before.round, &before.damaged));
                state.round = state.round.max(round);
                state.expected.clone_from(&expected);
                state.expected.retain(|(_, it, _)| {
                    before.deleted.contains(&it.identity) || !state.deleted.contains(&it.identity)
                });
            })
            .await?;
        let state = &mut self.view.state;
        (state.round, state.pack_sum, state.expected) = (round, pack_sum, expected);
        Ok(())
    }

    /// Repairs what it can, and reports the rest. Returns when the bucket was last verified.
    pub(crate) async fn finish_round(
        &mut self,
        on_event: &dyn Fn(MirrorEvent<'_>),
    ) -> MirrorResult<Option<Time>> {
        if !self.damage.is_empty() {
            self.find_damage().await?; // for the directories that have arrived since
        }
        let (snapshots, mut rewritten) = (self.view.list_snapshots().present, Vec::new());
        for snapshot in &snapshots {
            let Some(found) = self.view.find_record(snapshot.identity()).cloned() else {
                on_event(MirrorEvent::Missing(
                    &snapshot.name,
                    &self.view.open_root(snapshot).1,
                ));
                continue;
            };
            let mut root = found.record.root.clone();
            if self.damage.contains_key(&snapshot.identity()) {
                let damaged = self.view.bucket.objects.to_node(root.clone());
                root = Box::pin(self.store_tree(damaged, None))
                    .await?
                    .0
                    .unwrap_or(root);
            }
            if root != found.record.root || !found.has_spare {
                self.write_record(SnapshotRecord {
                    root,
                    ..(*found.record).clone()
                })
                .await?;
                rewritten.push(snapshot.identity());
            }
        }
        if !self.damage.is_empty() && !rewritten.is_empty() {
            self.find_damage().await?;
        }
        for snapshot in &snapshots {
            match self.damage.get(&snapshot.identity()) {
                Some(damage) => on_event(MirrorEvent::Missing(&snapshot.name, &damage.missing)),
                None if rewritten.contains(&snapshot.identity()) => {
                    on_event(MirrorEvent::Repaired(&snapshot.name))
                }
                None => {}
            }
        }
        self.save_state().await?;
        Ok(self.view.state.verified)
    }

    pub(crate) async fn delete_expired(
        &self,
        expired: &[&SnapshotSummary],
        keep: KeepPolicy,
    ) -> MirrorResult<()> {
        let view = &self.view;
        view.delete_records(expired).await?;
        let (gone, staying): (Vec<_>, Vec<_>) = view
            .records
            .iter()
            .partition(|it| expired.iter().any(|old| old.identity() == it.identity()));
        let may_free = gone.iter().any(|old| {
            staying
                .iter()
                .all(|it| it.record.root.body != old.record.root.body)
        });
        let since_ms = view
            .state
            .collected
            .map(|then| eggs_rpc::clock::date().ms_since(then));
        if may_free && since_ms.is_none_or(|ms| ms >= COLLECT_MS.min(keep.min_age_ms)) {
            view.bucket.delete_unused().await?;
        }
        Ok(())
    }
}
