//! Counts the damaged files of shards, and tells the registry.
//!
//! An old version counts only while repair can help it. So deleting or replacing a lost file ends
//! its alarm, unless a snapshot holds it.
//!
//! **Invariant:** a count stops early only if health has a finding without the rest.

use eggs_proto::ShardId;
use eggs_proto::damage::{DataEvent, DataStatus, DiskFacts, SHARD_EXAMPLES_MAX, ShardDamage};
use eggs_proto::registry::GetDataStatus;
use eggs_proto::shard::FileStage;
use futures::stream::{FuturesUnordered, StreamExt as _};

use super::names::NameKind;
use super::search::DamagedFile;
use crate::error::ClientError;
use crate::maintenance::Maintenance;

/// Shards that are searched at the same time.
const SHARDS_PARALLEL: usize = 8;
/// After so many damaged files, a census looks only at the first files of each further shard.
const FILES_MAX: u64 = 4096;

/// The result of [`Maintenance::report_damage`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DamageCensus {
    /// The shards that answered, in order.
    pub shards: Vec<(ShardId, ShardDamage)>,
    /// The number of files that were examined.
    pub examined: u64,
    /// Why a shard did not answer. The registry keeps its last count.
    pub failure: Option<ClientError>,
}

impl Maintenance<'_> {
    /// The damaged files that the registry knows of, and the time of the last scrub.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn data_status(self) -> Result<DataStatus, ClientError> {
        self.call_registry(GetDataStatus).await
    }

    /// Reports damage or the progress of a scrub to the registry.
    ///
    /// # Errors
    /// `Forbidden` without the cluster secret. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn report_data(self, event: DataEvent) -> Result<(), ClientError> {
        self.call_registry(event).await
    }

    /// Counts the damaged files of these shards for the health report.
    ///
    /// # Errors
    /// `Forbidden` without the cluster secret. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn report_damage(self, shards: &[ShardId]) -> Result<DamageCensus, ClientError> {
        let facts = self.disk_facts().await?;
        let (mut census, mut waiting) = (DamageCensus::default(), shards.iter());
        let mut running = FuturesUnordered::new();
        loop {
            while running.len() < SHARDS_PARALLEL
                && let Some(shard) = waiting.next()
            {
                let limit = FILES_MAX.saturating_sub(census.examined);
                running.push(self.count_damage(*shard, &facts, limit));
            }
            match running.next().await {
                Some(Ok((shard, damage, examined))) => {
                    census.shards.push((shard, damage));
                    census.examined += examined;
                }
                Some(Err(error)) => census.failure = Some(error),
                None => break,
            }
        }
        census.shards.sort_by_key(|(shard, _)| *shard);
        self.report_data(DataEvent::Counted(census.shards.clone()))
            .await?;
        Ok(census)
    }

    /// Also returns the number of files that it has examined.
    async fn count_damage(
        self,
        shard: ShardId,
        facts: &DiskFacts,
        limit: u64,
    ) -> Result<(ShardId, ShardDamage, u64), ClientError> {
        let mut damage = ShardDamage {
            lost_disks: facts.lost_disks(),
            ..ShardDamage::default()
        };
        let mut search = self.damage_search(shard, facts);
        while let Some(found) = search.next_batch().await? {
            self.add_damage(&mut damage, found).await?;
            let is_alarmed = damage.unreadable > 0 || damage.endangered > 0;
            if (is_alarmed || facts.has_moved_disks()) && search.examined() >= limit {
                damage.is_partial |= search.skip_part();
            }
        }
        Ok((shard, damage, search.examined()))
    }

    async fn add_damage(
        self,
        damage: &mut ShardDamage,
        found: Vec<DamagedFile>,
    ) -> Result<(), ClientError> {
        let mut moved = Vec::new();
        for one in &found {
            if one.stage == FileStage::Moved && !one.risk.is_repairable {
                moved.push(one.file);
            }
        }
        let names = self.file_names(&moved).await?;
        for mut one in found {
            let names = names.get(&one.file).map_or(&[][..], Vec::as_slice);
            let mut kinds = names.iter().map(|name| name.kind);
            if !names.is_empty() && kinds.all(|kind| matches!(kind, NameKind::Old(_))) {
                one.stage = FileStage::Removed;
            }
            count_file(damage, &one);
        }
        Ok(())
    }
}

fn count_file(damage: &mut ShardDamage, found: &DamagedFile) {
    let is_unreadable = found.risk.spare.is_none();
    if found.stage == FileStage::Removed && !found.risk.is_repairable {
        damage.old_unreadable = damage.old_unreadable.saturating_add(is_unreadable.into());
        return;
    }
    if is_unreadable {
        if damage.unreadable == 0 {
            damage.examples.clear();
        }
        damage.unreadable += 1;
    } else {
        damage.endangered += 1;
    }
    if (is_unreadable || damage.unreadable == 0) && damage.examples.len() < SHARD_EXAMPLES_MAX {
        damage.examples.push(found.file);
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::damage::ExtentRisk;
    use eggs_proto::{InodeId, InodeKind, Scheme};

    use super::*;

    #[test]
    fn old_versions_count_only_while_repair_can_help_them() {
        let file = |number| InodeId::new(InodeKind::File, ShardId(0), number);
        let mut damage = ShardDamage::default();
        let files = [
            (FileStage::Named, Some(1), false),
            (FileStage::Removed, Some(1), true),
            (FileStage::Removed, Some(1), false),
            (FileStage::Removed, None, false),
            (FileStage::Moved, None, false),
            (FileStage::Named, Some(0), true),
            (FileStage::Held, None, false),
        ];
        for (number, (stage, spare, is_repairable)) in (1..).zip(files) {
            let risk = ExtentRisk {
                spare: spare.map(|domains| eggs_proto::redundancy::Losses { domains, disks: 0 }),
                scheme: Scheme { data: 1, parity: 2 },
                damaged: 1,
                missing: 0,
                silent: 0,
                crowded: 0,
                is_repairable,
                promise: Default::default(),
            };
            let found = DamagedFile {
                file: file(number),
                stage,
                risk,
                offset: 0,
                unreadable_bytes: 0,
            };
            count_file(&mut damage, &found);
        }
        let counts = (damage.unreadable, damage.endangered, damage.old_unreadable);
        assert_eq!(counts, (2, 3, 1));
        assert_eq!(damage.examples, [file(5), file(7)]);
    }
}
