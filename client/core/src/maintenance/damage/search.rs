//! Finds the files of a shard that have less redundancy than their schemes promise.
//!
//! The search reads the shard's lists of files for missing blocks, silent disks and moved disks. So
//! its cost follows the damage, not the size of the shard.
//!
//! It has two parts. The first reads only the list for missing and damaged blocks. So the millions
//! of files of a lost disk cannot hide these from a count that stops early.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use eggs_proto::damage::{DiskFacts, ExtentRisk};
use eggs_proto::location::DiskReview;
use eggs_proto::registry::ListReviews;
use eggs_proto::shard::{FileOwners, FileStage, FilesOnDisk, GetOwners, InodePage};
use eggs_proto::{DiskId, InodeId, LIST_ENTRIES_MAX, ShardId};
use futures::future::try_join_all;

use crate::client::Client;
use crate::error::ClientError;
use crate::maintenance::Maintenance;

/// Requests to one shard at the same time.
const PARALLEL: usize = 16;
/// Files in memory, unless there are more than a thousand lists.
const CANDIDATES_MAX: usize = 1 << 16;
/// The shortest page of a list.
const PAGE_MIN: usize = 64;

/// A file with extents at risk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamagedFile {
    /// The file.
    pub file: InodeId,
    /// Whether it has a current name. An old version that a snapshot holds counts as `Held`.
    pub stage: FileStage,
    /// Its worst extent.
    pub risk: ExtentRisk,
    /// First byte of that extent.
    pub offset: u64,
    /// Bytes in extents that have lost too many blocks.
    pub unreadable_bytes: u64,
}

/// A search in one shard.
pub struct DamageSearch<'a> {
    client: &'a Client,
    facts: &'a DiskFacts,
    shard: ShardId,
    /// Whether the search has left its first part.
    reads_all_lists: bool,
    /// The first part has examined its files up to this one.
    first_part_end: Option<InodeId>,
    /// Where the lists go on; `None` after their end.
    next: Option<Option<InodeId>>,
    /// Files to examine. Those in the most lists come last.
    candidates: Vec<InodeId>,
    examined: u64,
}

impl<'a> Maintenance<'a> {
    /// Fetches what decides whether blocks are safe.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn disk_facts(self) -> Result<DiskFacts, ClientError> {
        let reviews: Vec<DiskReview> = self.call_registry(ListReviews).await?;
        let mut facts = DiskFacts::from_map(self.refresh_silences().await?);
        for review in reviews.iter().filter(|review| review.is_moved) {
            facts.add_moved_disk(review.disk_id);
        }
        Ok(facts)
    }

    /// Starts a search. It sends no request before the first [`DamageSearch::next_batch`].
    pub fn damage_search(self, shard: ShardId, facts: &'a DiskFacts) -> DamageSearch<'a> {
        DamageSearch {
            client: self.0,
            facts,
            shard,
            reads_all_lists: false,
            first_part_end: None,
            next: Some(None),
            candidates: Vec::new(),
            examined: 0,
        }
    }

    /// Judges a file by its metadata. Returns `None` if it is safe, gone, or still being written.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn examine_file(
        self,
        file: InodeId,
        facts: &DiskFacts,
    ) -> Result<Option<DamagedFile>, ClientError> {
        let (mut worst, mut unreadable_bytes) = (None::<(ExtentRisk, u64)>, 0u64);
        let extents = match self.extents(file).await {
            Err(error) if is_gone(&error) => return Ok(None),
            extents => extents?,
        };
        for extent in extents {
            let Some(risk) = facts.assess_risk(&extent) else {
                continue;
            };
            if risk.spare.is_none() {
                unreadable_bytes = unreadable_bytes.saturating_add(extent.size);
            }
            if worst.is_none_or(|(known, _)| risk.spare < known.spare) {
                worst = Some((risk, extent.offset));
            }
        }
        let Some((risk, offset)) = worst else {
            return Ok(None);
        };
        Ok(self.fetch_owners(file).await?.map(|owners| DamagedFile {
            file,
            stage: match owners.stage {
                FileStage::Removed if !owners.trees.is_empty() => FileStage::Held,
                stage => stage,
            },
            risk,
            offset,
            unreadable_bytes,
        }))
    }

    /// Returns the inodes that have the blocks of a file, which differ from it in a snapshot.
    /// Repair needs these inodes. The list is empty if the snapshot is gone.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn content_inodes(self, file: InodeId) -> Result<Vec<InodeId>, ClientError> {
        if !file.is_frozen() {
            return Ok(vec![file]);
        }
        let parts = self.fetch_owners(file).await?.map(|owners| owners.content);
        Ok(parts.iter().flatten().map(|part| part.inode).collect())
    }

    /// Returns `None` if the file is gone, or still being written.
    pub(crate) async fn fetch_owners(
        self,
        file: InodeId,
    ) -> Result<Option<FileOwners>, ClientError> {
        let query = GetOwners { file };
        match self.shard_query(file.shard(), query).await {
            Err(error) if error.is_not_found() => Ok(None),
            owners => owners.map(Some),
        }
    }

    /// Lists files of a shard that have blocks on a disk. Also returns where the list goes on.
    async fn files_on_disk(
        self,
        shard: ShardId,
        disk_id: DiskId,
        after: Option<InodeId>,
        limit: u32,
    ) -> Result<(Vec<InodeId>, Option<InodeId>), ClientError> {
        let query = FilesOnDisk {
            disk_id,
            after,
            limit,
        };
        let InodePage { inodes, more } = self.shard_query(shard, query).await?;
        let next = inodes.last().copied().filter(|_| more);
        Ok((inodes, next))
    }
}

/// Returns true if the file or its version has ended since a list named it.
pub(super) const fn is_gone(error: &ClientError) -> bool {
    use eggs_proto::Refusal::{Changed, NoVersion, NotFound};
    matches!(error, ClientError::Refused(NotFound | NoVersion | Changed))
}

impl DamageSearch<'_> {
    /// Examines some more files, and returns the damaged ones. Returns `None` at the end.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). To retry, start a new search: this one would skip
    /// files.
    pub async fn next_batch(&mut self) -> Result<Option<Vec<DamagedFile>>, ClientError> {
        while self.candidates.is_empty() {
            match self.next {
                Some(after) => self.list_candidates(after).await?,
                None if self.reads_all_lists || self.facts.suspects().len() == 1 => {
                    return Ok(None);
                }
                None => (self.reads_all_lists, self.next) = (true, Some(None)),
            }
        }
        let rest = self.candidates.len().saturating_sub(PARALLEL);
        let files = self.candidates.split_off(rest);
        self.examined += files.len() as u64;
        if !self.reads_all_lists {
            self.first_part_end = files.first().copied();
        }
        let (client, facts) = (self.client, self.facts);
        let examined = files.into_iter().rev();
        let found =
            try_join_all(examined.map(|file| client.maintenance().examine_file(file, facts)))
                .await?;
        Ok(Some(found.into_iter().flatten().collect()))
    }

    /// Leaves out the rest of the current part. Returns true if that may have left out files.
    pub(super) fn skip_part(&mut self) -> bool {
        let has_more = self.next.take().is_some() || !self.candidates.is_empty();
        self.candidates.clear();
        has_more
    }

    /// The number of files that the search has examined.
    pub const fn examined(&self) -> u64 {
        self.examined
    }

    async fn list_candidates(&mut self, after: Option<InodeId>) -> Result<(), ClientError> {
        let (client, shard) = (self.client, self.shard);
        let suspects = if self.reads_all_lists {
            self.facts.suspects()
        } else {
            &[DiskId::NOWHERE]
        };
        let limit = CANDIDATES_MAX / suspects.len().max(1);
        let limit = limit.clamp(PAGE_MIN, LIST_ENTRIES_MAX as usize) as u32;
        let mut pages = Vec::new();
        for some in suspects.chunks(PARALLEL) {
            let mut asked = Vec::new();
            for disk_id in some {
                asked.push(
                    client
                        .maintenance()
                        .files_on_disk(shard, *disk_id, after, limit),
                );
            }
            pages.extend(try_join_all(asked).await?);
        }
        let mut known = pages.first().map_or(Vec::new(), |page| page.0.clone());
        known.retain(|file| self.reads_all_lists && Some(*file) <= self.first_part_end);
        let (mut candidates, next) = merge_pages(pages);
        candidates.retain(|file| known.binary_search(file).is_err());
        (self.candidates, self.next) = (candidates, next.map(Some));
        Ok(())
    }
}

/// Returns each file once, as far as all pages reach, and where the lists go on. Files in many
/// lists come last: they are the most likely to be unreadable.
fn merge_pages(pages: Vec<(Vec<InodeId>, Option<InodeId>)>) -> (Vec<InodeId>, Option<InodeId>) {
    let next = pages.iter().filter_map(|(_, next)| *next).min();
    let mut lists: BTreeMap<InodeId, u32> = BTreeMap::new();
    for file in pages.into_iter().flat_map(|(files, _)| files) {
        if next.is_none_or(|last| file <= last) {
            *lists.entry(file).or_default() += 1;
        }
    }
    let mut files: Vec<(InodeId, u32)> = lists.into_iter().collect();
    files.sort_by_key(|(file, lists)| (*lists, Reverse(*file)));
    (files.into_iter().map(|(file, _)| file).collect(), next)
}

#[cfg(test)]
mod tests {
    use eggs_proto::InodeKind;

    use super::*;

    #[test]
    fn pages_merge_up_to_the_end_of_the_shortest_unfinished_one() {
        let file = |number| InodeId::new(InodeKind::File, ShardId(0), number);
        let pages = vec![
            ([1, 2, 4].map(file).to_vec(), Some(file(4))),
            ([2, 3, 9].map(file).to_vec(), Some(file(9))),
            ([5].map(file).to_vec(), None),
        ];
        let expected = [4, 3, 1, 2].map(file).to_vec();
        assert_eq!(merge_pages(pages), (expected, Some(file(4))));
        let last = vec![(vec![file(5)], None), (Vec::new(), None)];
        assert_eq!(merge_pages(last), (vec![file(5)], None));
    }
}
