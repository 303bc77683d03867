//! Tells which files of a shard have blocks on flash, so that ageing need not ask for the extents
//! of each old file that has moved long ago.

use eggs_client::ClientError;
use eggs_proto::{ClusterMap, DiskId, InodeId, ShardId, StorageClass};

use crate::shard_reader::{FilesOnDisks, ShardReader};

/// Most files in memory, for 32 MB. Later ones may be on flash.
const FILES_MAX: usize = 1 << 22;

/// The lists of the flash disks on one shard, as far as they were needed.
pub(crate) struct FlashFiles {
    shard: ShardId,
    lists: FilesOnDisks,
    /// In order.
    listed: Vec<InodeId>,
    /// The lists cost a query for each disk. So many files are asked for their extents before.
    untold: usize,
}

impl FlashFiles {
    pub(crate) fn new(map: &ClusterMap, shard: ShardId) -> Self {
        let flash = map
            .disks
            .iter()
            .filter(|it| it.class == StorageClass::Flash);
        // Repair would put a missing block on flash, until its extent has the class HDD.
        let disks = Vec::from_iter(flash.map(|it| it.disk_id).chain([DiskId::NOWHERE]));
        Self {
            shard,
            lists: FilesOnDisks::new(shard, &disks, None),
            listed: Vec::new(),
            untold: disks.len(),
        }
    }

    /// Returns false only if the file had no block on flash when the lists were read.
    pub(crate) async fn may_contain(
        &mut self,
        shards: &impl ShardReader,
        file: InodeId,
    ) -> Result<bool, ClientError> {
        if file.shard() != self.shard || self.untold > 0 {
            self.untold = self.untold.saturating_sub(1);
            return Ok(true);
        }
        while self.lists.has_more() && self.listed.last() < Some(&file) {
            if self.listed.len() >= FILES_MAX {
                return Ok(true);
            }
            self.listed
                .extend(self.lists.read_next(shards).await?.into_keys());
        }
        Ok(self.listed.binary_search(&file).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;
    use crate::testing::{ROOT, TestCluster};

    #[test]
    fn files_on_hard_disks_cost_no_queries() {
        let cluster = TestCluster::new();
        let files = Vec::from_iter((0..300).map(|it| cluster.write(ROOT, &format!("f{it}"))));
        let mut map = cluster.map_mut().clone();
        for disk in &mut map.disks[1..] {
            disk.class = StorageClass::Hdd;
        }
        let (only, mut flash) = (map.disks[0].disk_id, FlashFiles::new(&map, ROOT.shard()));
        let is_on_flash = |file| cluster.blocks(file).iter().any(|it| it.disk_id == only);
        let mut skipped = 0;
        for (number, file) in files.into_iter().enumerate() {
            let answer = flash.may_contain(&cluster, file).now_or_never().unwrap();
            assert_eq!(answer.unwrap(), number < 2 || is_on_flash(file));
            skipped += usize::from(!is_on_flash(file));
        }
        assert!((100..300).contains(&skipped), "{skipped}");
        assert!(cluster.queries.get() < 30, "{:?}", cluster.queries);
    }
}
