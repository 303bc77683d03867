//! What a bucket has, from its listings, its records and its state.

use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

use eggs_proto::snapshot::SnapshotIdentity;
use eggs_proto::{InodeKind, Time};
use eggs_sync::NodeRef;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::{ObjectMeta, PutMode};

use super::format::{
    BlobAddress, BucketState, ObjectId, PACKS, RECORDS, STATES, SnapshotRecord, round_of,
};
use super::objects::object_path;
use super::{MirrorBucket, RECORDS_IN_FLIGHT};
use crate::error::{MirrorError, MirrorResult};
use crate::plan::SideSnapshots;
use crate::{MissingEntries, SnapshotCondition, SnapshotSummary};

/// How often a writer of the state yields to others.
const STATE_ATTEMPTS_MAX: usize = 8;
const LOST_RECORD: &str = "both records of the snapshot are lost or damaged";

pub(super) type PackSizes = BTreeMap<ObjectId, u64>;

/// A bucket at one moment.
pub(crate) struct BucketView<'a> {
    pub(super) bucket: &'a MirrorBucket,
    pub(super) state: BucketState,
    /// False if the state is missing or damaged.
    pub(super) has_state: bool,
    /// The intact records, the oldest one first.
    pub(super) records: Vec<FoundRecord>,

    pub(super) packs: PackSizes,
}

#[derive(Clone)]
pub(super) struct FoundRecord {
    pub(super) id: ObjectId,
    pub(super) record: Rc<SnapshotRecord>,
    /// The store sets this date, so no writer can forge it.
    pub(super) arrived: Time,
    /// Whether both of its objects are there, and none is known to be damaged.
    pub(super) has_spare: bool,
}

impl FoundRecord {
    pub(super) fn identity(&self) -> SnapshotIdentity {
        self.record.lineage.identity
    }
}

/// Hashes the packs of the rounds before this one.
pub(super) fn sum_packs(packs: &PackSizes, round: u32) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    for (id, size) in packs.iter().filter(|(id, _)| round_of(id) < round) {
        hasher.update(id).update(&size.to_be_bytes());
    }
    hasher.finalize().into()
}

impl MirrorBucket {
    pub(super) async fn list_packs(&self) -> MirrorResult<PackSizes> {
        Ok(self
            .objects
            .list_folder(PACKS)
            .await?
            .into_iter()
            .map(|(id, it)| (id, it.size))
            .collect())
    }

    /// Returns the name of the newest state, and that state if it is intact.
    async fn read_state(&self) -> MirrorResult<(Option<ObjectId>, Option<BucketState>)> {
        let mut tried = None;
        // Another process may replace it between the listing and the read.
        while let Some((id, object)) = self.objects.list_folder(STATES).await?.pop_last()
            && tried.replace(id) != Some(id)
        {
            if let Some(state) = self.objects.read_record(&object.location).await? {
                return Ok((tried, Some(state)));
            }
        }
        Ok((tried, None))
    }

    /// Writes the next state. It replaces no object, so concurrent changes come one after the
    /// other.
    pub(super) async fn update_state(&self, change: impl Fn(&mut BucketState)) -> MirrorResult<()> {
        for _ in 0..STATE_ATTEMPTS_MAX {
            let (last, state) = self.read_state().await?;
            let mut state = state.unwrap_or_default();
            change(&mut state);
            let next = last.map_or(0, u128::from_be_bytes).saturating_add(1);
            if self
                .objects
                .write_object(
                    &object_path(STATES, next.to_be_bytes()),
                    self.objects.seal_record(&state),
                    PutMode::Create,
                )
                .await?
            {
                let _the_key_may_be_unable = self.objects.delete_objects(STATES, last).await;
                return Ok(());
            }
        }
        Err(MirrorError::StateContended(self.show_address()))
    }

    pub(super) async fn read_snapshot(
        &self,
        object: &object_store::path::Path,
    ) -> MirrorResult<Option<Rc<SnapshotRecord>>> {
        let record = self.objects.read_record::<SnapshotRecord>(object).await?;
        Ok(record
            .filter(|it| it.root.facts.kind() == InodeKind::Directory && it.root.is_valid())
            .map(Rc::new))
    }

    pub(crate) async fn read_view(&self) -> MirrorResult<BucketView<'_>> {
        // A writer adds objects in the opposite order, so all that one of them names is listed.
        let (_, state) = self.read_state().await?;
        let mut listed = BTreeMap::<ObjectId, Vec<ObjectMeta>>::new();
        for folder in RECORDS {
            for (id, object) in self.objects.list_folder(folder).await? {
                listed.entry(id).or_default().push(object);
            }
        }
        let mut view = BucketView {
            bucket: self,
            has_state: state.is_some(),
            state: state.unwrap_or_default(),
            records: Vec::new(),
            packs: self.list_packs().await?,
        };
        let (cached, damaged) = (self.records.take(), &view.state.damaged);
        let read = async |(id, copies): (ObjectId, Vec<ObjectMeta>)| {
            let mut has_spare = copies.len() == RECORDS.len() && !damaged.contains(&(id, 0));
            for object in copies {
                let record = match cached
                    .get(&object.location)
                    .filter(|(known, _)| *known == object)
                {
                    Some((_, record)) => Some(record.clone()),
                    None => self.read_snapshot(&object.location).await?,
                };
                if let Some(record) = record {
                    let arrived = Time(
                        object
                            .last_modified
                            .timestamp_millis()
                            .try_into()
                            .unwrap_or(0),
                    );
                    self.records
                        .borrow_mut()
                        .insert(object.location.clone(), (object, record.clone()));
                    return Ok(Some(FoundRecord {
                        id,
                        record,
                        arrived,
                        has_spare,
                    }));
                }
                has_spare = false;
            }
            MirrorResult::Ok(None)
        };
        let found: Vec<_> = stream::iter(listed)
            .map(read)
            .buffered(RECORDS_IN_FLIGHT)
            .try_collect()
            .await?;
        view.records.extend(found.into_iter().flatten());
        Ok(view)
    }

    /// Like [`Self::read_view`], but fails for a bucket that no mirror has written to.
    pub(crate) async fn read_mirror(&self) -> MirrorResult<BucketView<'_>> {
        let view = self.read_view().await?;
        if !view.has_own_objects() && self.read_marker().await?.is_none() {
            return Err(MirrorError::NoMirror(self.show_address()));
        }
        Ok(view)
    }
}

impl BucketView<'_> {
    pub(super) fn has_own_objects(&self) -> bool {
        self.has_state || !self.records.is_empty()
    }

    pub(super) fn round(&self) -> u32 {
        let after_records = self
            .records
            .last()
            .map_or(0, |it| round_of(&it.id).saturating_add(1));
        self.state.round.max(after_records)
    }

    /// Returns true if the bucket has exactly the packs with which all snapshots were whole.
    pub(super) fn has_all_packs(&self) -> bool {
        self.round() == self.state.round
            && self.state.pack_sum == Some(sum_packs(&self.packs, self.state.round))
    }

    /// Says why a blob is known to be unusable.
    pub(super) fn find_problem(&self, blob: &BlobAddress) -> Option<&'static str> {
        match self.packs.get(&blob.pack) {
            None => Some("it is missing"),
            Some(size) if *size < blob.end() => Some("it is too short"),
            Some(_) => self
                .state
                .damaged
                .contains(&(blob.pack, blob.start))
                .then_some("a part of it has the wrong hash"),
        }
    }

    /// The record that counts for a snapshot.
    pub(super) fn find_record(&self, identity: SnapshotIdentity) -> Option<&FoundRecord> {
        self.records.iter().rfind(|it| it.identity() == identity)
    }

    /// Includes the snapshots whose records are lost.
    pub(crate) fn list_snapshots(&self) -> SideSnapshots {
        let lost = |name, lineage, arrived| SnapshotSummary {
            name,
            lineage,
            digest: None,
            files: 0,
            bytes: 0,
            condition: SnapshotCondition::Damaged,
            arrived,
            is_copy: true,
            root: None,
        };
        let mut present = Vec::from_iter(
            self.state
                .expected
                .iter()
                .map(|(name, lineage, arrived)| lost(name.clone(), *lineage, *arrived)),
        );
        let mut places: HashMap<_, _> = present
            .iter()
            .map(SnapshotSummary::identity)
            .zip(0..)
            .collect();
        for FoundRecord {
            record, arrived, ..
        } in &self.records
        {
            let mut found = SnapshotSummary {
                digest: Some(record.root.body.digest),
                files: record.files,
                bytes: record.bytes,
                condition: if record.missing.count == 0 {
                    SnapshotCondition::Whole
                } else {
                    SnapshotCondition::Incomplete
                },
                ..lost(record.name.clone(), record.lineage, *arrived)
            };
            let at = *places.entry(found.identity()).or_insert(present.len());
            match present.get_mut(at) {
                Some(earlier) => {
                    if earlier.digest.is_some() {
                        (found.arrived, found.lineage) = (earlier.arrived, earlier.lineage);
                    }
                    *earlier = found;
                }
                None => present.push(found),
            }
        }
        SideSnapshots {
            present,
            former: self.state.deleted.clone(),
            horizon: None,
        }
    }

    /// Returns the top directory of a snapshot, unless it is lost, and what it is known to lack.
    pub(crate) fn open_root(
        &self,
        snapshot: &SnapshotSummary,
    ) -> (Option<NodeRef>, MissingEntries) {
        let Some(FoundRecord { record, .. }) = self.find_record(snapshot.identity()) else {
            let mut missing = MissingEntries::default();
            missing.add_entry(".".as_ref(), LOST_RECORD);
            return (None, missing);
        };
        (
            Some(self.bucket.objects.to_node(record.root.clone())),
            record.missing.clone(),
        )
    }
}
