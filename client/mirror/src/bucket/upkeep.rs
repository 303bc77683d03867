//! Lists, verifies and deletes the snapshots of a bucket. None of it needs a cluster.

use std::cell::RefCell;

use eggs_proto::Name;

use super::MirrorBucket;
use super::format::{PACKS, PENDING, RECORDS, STATES, StoredNode, round_of};
use super::objects::object_path;
use super::packs::pending_folder;
use super::survey::{BucketSurvey, TreeDamage};
use super::view::{BucketView, sum_packs};
use crate::error::{MirrorError, MirrorResult};
use crate::{KeepPolicy, MirrorStage, MissingEntries, SnapshotSummary, TransferState};

/// Most deleted snapshots, and most damaged blobs, that the state names.
const DELETED_MAX: usize = 4096;
const DAMAGED_MAX: usize = 4 << 20;

/// The result of reading one snapshot.
#[derive(Debug)]
pub struct BucketCheck {
    pub name: Name,
    /// What a restore would lack.
    pub missing: MissingEntries,
    /// Whether the bucket has lost something that the next run of the mirror can rebuild by itself.
    pub is_degraded: bool,
}

impl BucketCheck {
    /// Returns true if nothing is wrong.
    pub const fn is_intact(&self) -> bool {
        self.missing.count == 0 && !self.is_degraded
    }
}

impl MirrorBucket {
    /// The snapshots, the oldest one first. It reads manifests only if packs may be damaged.
    pub async fn list_snapshots(&self) -> Result<Vec<SnapshotSummary>, MirrorError> {
        let view = self.read_mirror().await?;
        let mut all = view
            .open_round(&TransferState::new(None))
            .await?
            .list_snapshots()
            .present;
        all.sort_by_key(SnapshotSummary::rank);
        Ok(all)
    }

    /// Reads all snapshots as a restore would, and compares each file with its digest. Then notes
    /// the damage in the bucket, for the next run of the mirror. Also returns why that has failed.
    pub async fn verify_snapshots(
        &self,
        transfer: &TransferState,
    ) -> Result<(Vec<BucketCheck>, Option<MirrorError>), MirrorError> {
        let (mut view, began) = (self.read_mirror().await?, eggs_rpc::clock::date());
        view.state.damaged.clear();
        let (survey, mut checks) = (
            BucketSurvey::new(&view, Some(transfer), &|_, _| {}),
            Vec::new(),
        );
        for snapshot in view.list_snapshots().present {
            transfer.begin_stage(MirrorStage::Verifying, &snapshot.name);
            let (mut missing, mut is_degraded) = (view.open_root(&snapshot).1, !view.has_state);
            if let Some(found) = view.find_record(snapshot.identity()) {
                let damage = survey.survey_tree(&found.record.root).await?;
                missing.add_below("".as_ref(), &damage.missing);
                is_degraded |= damage.is_degraded;
                for folder in RECORDS {
                    if self
                        .read_snapshot(&object_path(folder, found.id))
                        .await?
                        .is_none()
                    {
                        survey.bad_blobs.borrow_mut().insert((found.id, 0));
                        is_degraded = true;
                    }
                }
            }
            checks.push((
                snapshot.identity(),
                BucketCheck {
                    name: snapshot.name,
                    missing,
                    is_degraded,
                },
            ));
        }
        // A mirror may have deleted old snapshots meanwhile.
        let deleted = self.read_view().await?.state.deleted;
        checks.retain(|(it, _)| !deleted.contains(it) || view.state.deleted.contains(it));
        let checks = Vec::from_iter(checks.into_iter().map(|(_, check)| check));
        if checks.is_empty() {
            return Err(MirrorError::NoMirror(self.show_address()));
        }
        let noted = self
            .update_state(|state| {
                state.damaged = survey
                    .bad_blobs
                    .borrow()
                    .iter()
                    .copied()
                    .take(DAMAGED_MAX)
                    .collect();
                if checks.iter().all(BucketCheck::is_intact) {
                    state.verified = Some(began);
                } else {
                    state.pack_sum = None;
                }
            })
            .await;
        Ok((checks, noted.err()))
    }

    /// The names of the snapshots that no rule keeps.
    pub async fn list_expired(&self, keep: KeepPolicy) -> Result<Vec<Name>, MirrorError> {
        let mut all = self.list_snapshots().await?;
        // Without a record, the date of arrival is only the word of a writer.
        let lost = Vec::from_iter(all.extract_if(.., |it| it.digest.is_none()));
        all.sort_by_key(|it| it.arrived);
        let expired = keep.select_expired(&Vec::from_iter(&all), eggs_rpc::clock::date());
        let older = lost
            .iter()
            .filter(|it| expired.iter().any(|old| it.rank() < old.rank()));
        Ok(older
            .chain(expired.iter().copied())
            .map(|it| it.name.clone())
            .collect())
    }

    /// Deletes snapshots, and the packs that no other snapshot needs. Returns the freed bytes.
    pub async fn delete_snapshots(&self, names: &[Name]) -> Result<u64, MirrorError> {
        let view = self.read_mirror().await?;
        let all = view.list_snapshots().present;
        // Two mirrors at once can give two snapshots one name. The lesser one goes first.
        let find = |name: &Name| {
            all.iter()
                .filter(|it| it.name == *name)
                .min_by_key(|it| (it.digest.is_some(), it.arrived))
                .ok_or_else(|| MirrorError::NoSnapshot {
                    place: self.show_address(),
                    name: name.clone(),
                })
        };
        view.delete_records(&names.iter().map(find).collect::<Result<Vec<_>, _>>()?)
            .await?;
        self.delete_unused().await
    }

    /// Deletes the objects of finished rounds that no record needs. Returns the bytes of the packs.
    pub(super) async fn delete_unused(&self) -> MirrorResult<u64> {
        let view = self.read_view().await?;
        let (round, unused) = (view.round(), RefCell::new(view.packs.clone()));
        let keep = |node: &StoredNode, _: &TreeDamage| {
            for blob in node.body.blobs() {
                unused.borrow_mut().remove(&blob.pack);
            }
        };
        let (survey, mut first_free) = (BucketSurvey::new(&view, None, &keep), 0);
        // Replaced records count, too: a key that cannot delete must not be able to free a pack.
        for found in &view.records {
            let hides_entries = survey.survey_tree(&found.record.root).await?.hides_entries;
            // An operator may yet bring a lost manifest back, and it can name any earlier pack.
            if hides_entries
                && view
                    .find_record(found.identity())
                    .is_some_and(|it| it.id == found.id)
            {
                first_free = round_of(&found.id).saturating_add(1);
            }
        }
        let (mut unused, mut staying) = (unused.take(), view.packs.clone());
        unused.retain(|id, _| (first_free..round).contains(&round_of(id)));
        staying.retain(|id, _| !unused.contains_key(id));
        self.objects
            .delete_objects(PACKS, unused.keys().copied())
            .await?;
        for list in self
            .objects
            .list_folder(PENDING)
            .await?
            .into_keys()
            .filter(|id| round_of(id) < round)
        {
            self.objects
                .delete_objects(&pending_folder(round_of(&list)), [list])
                .await?;
        }
        let states = self.objects.list_folder(STATES).await?;
        self.objects
            .delete_objects(STATES, states.into_keys().rev().skip(1))
            .await?;
        self.update_state(|state| {
            let is_whole = view.has_all_packs()
                && (state.round, state.pack_sum) == (round, view.state.pack_sum);
            state.pack_sum = is_whole.then(|| sum_packs(&staying, round));
            state.collected = Some(eggs_rpc::clock::date());
        })
        .await?;
        Ok(unused
            .values()
            .fold(0, |sum, bytes| bytes.saturating_add(sum)))
    }
}

impl BucketView<'_> {
    /// The state comes first, so that an interruption does not look like a loss.
    pub(super) async fn delete_records(&self, snapshots: &[&SnapshotSummary]) -> MirrorResult<()> {
        let doomed = Vec::from_iter(snapshots.iter().map(|it| it.identity()));
        self.bucket
            .update_state(|state| {
                if state.round < self.round() {
                    (state.round, state.pack_sum) = (self.round(), None);
                }
                state
                    .expected
                    .retain(|(_, it, _)| !doomed.contains(&it.identity));
                while state.deleted.len() + doomed.len() > DELETED_MAX
                    && state.deleted.pop_first().is_some()
                {}
                state.deleted.extend(&doomed);
            })
            .await?;
        for folder in RECORDS {
            let records = self
                .records
                .iter()
                .filter(|it| doomed.contains(&it.identity()));
            self.bucket
                .objects
                .delete_objects(folder, records.map(|it| it.id))
                .await?;
        }
        Ok(())
    }
}
