//! Finds, deletes and schedules the snapshots of a directory, and counts the space that they hold.

use std::collections::BTreeMap;

use eggs_proto::shard::{
    DescribeDirectory, GetCatalog, GetSchedule, HeldSpacePage, ScheduleSnapshots, ScheduleThinned,
    SnapshotUpdate, SumHeldSpace, UpdateSnapshot,
};
use eggs_proto::snapshot::{
    KeptPeriods, SnapshotCatalog, SnapshotId, SnapshotInfo, ThinnedSchedule,
};
use eggs_proto::tree::TreeSums;
use eggs_proto::{InodeId, Name, Refusal, ShardId};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use crate::client::Client;
use crate::error::ClientError;
use crate::shards::REQUESTS_IN_FLIGHT;

impl Client {
    /// Returns the snapshots and the schedule of a directory.
    ///
    /// # Errors
    /// `NotFound`, `NotDirectory`, and `ReadOnly` for a directory in a snapshot. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn snapshot_catalog(&self, tree: InodeId) -> Result<SnapshotCatalog, ClientError> {
        let query = GetCatalog { tree };
        self.shard_query(tree.shard(), query).await
    }

    /// Finds a complete snapshot of a directory by its name, or by its digest in hexadecimal.
    ///
    /// # Errors
    /// `NoSnapshot`, and those of [`Client::snapshot_catalog`]. A retry is safe.
    pub async fn find_snapshot(
        &self,
        tree: InodeId,
        name: &Name,
    ) -> Result<SnapshotInfo, ClientError> {
        let catalog = self.snapshot_catalog(tree).await?;
        Ok(catalog.find(name).ok_or(Refusal::NoSnapshot)?.clone())
    }

    /// Deletes a snapshot. That cannot be undone. The collector then frees what only it holds, and
    /// its open files become unreadable.
    ///
    /// # Errors
    /// `NoSnapshot`, `SnapshotBusy` while a mirror holds it, `RetentionLocked`, `Forbidden` if only
    /// an operator may delete it, and `Denied` for a restricted identity. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn delete_snapshot(&self, id: SnapshotId) -> Result<(), ClientError> {
        self.update_snapshot(id, SnapshotUpdate::Delete).await
    }

    /// Changes a snapshot in its catalog, for example to hold it.
    ///
    /// # Errors
    /// As [`Client::delete_snapshot`]. A retry is safe.
    pub async fn update_snapshot(
        &self,
        snapshot: SnapshotId,
        update: SnapshotUpdate,
    ) -> Result<(), ClientError> {
        let change = UpdateSnapshot { snapshot, update };
        self.shard_change(snapshot.tree.shard(), change).await
    }

    /// Sets or clears the schedule by which the collector takes snapshots of a directory.
    ///
    /// # Errors
    /// `Invalid` if the schedule is outside of its limits, `Denied` for a restricted identity,
    /// `Unsupported` for periods before the upgrade to 0.4.0 is finished, and those of
    /// [`Client::snapshot_catalog`]. A retry is safe.
    pub async fn schedule_snapshots(
        &self,
        tree: InodeId,
        schedule: Option<ThinnedSchedule>,
    ) -> Result<(), ClientError> {
        let shard = tree.shard();
        match schedule.filter(|it| it.periods != KeptPeriods::default()) {
            Some(schedule) => {
                self.shard_change(shard, ScheduleThinned { tree, schedule })
                    .await
            }
            None => {
                let schedule = schedule.map(|it| it.schedule);
                self.shard_change(shard, ScheduleSnapshots { tree, schedule })
                    .await
            }
        }
    }

    /// Returns the schedule of a directory, with the periods for which it keeps snapshots.
    ///
    /// # Errors
    /// As [`Client::snapshot_catalog`]. A retry is safe.
    pub async fn snapshot_schedule(
        &self,
        tree: InodeId,
    ) -> Result<Option<ThinnedSchedule>, ClientError> {
        match self.shard_query(tree.shard(), GetSchedule { tree }).await {
            // A server of 0.3.0 knows neither the query nor periods.
            Err(ClientError::Refused(Refusal::Unsupported)) => {
                Ok(self.snapshot_catalog(tree).await?.schedule.map(Into::into))
            }
            answer => answer,
        }
    }

    /// Adds up the files that only snapshots of a directory, or of directories below it, still
    /// hold. It asks all shards, and each of them reads one row for each such file.
    ///
    /// # Errors
    /// `Denied` for a restricted identity. Also the [common errors](crate#errors). A retry is safe.
    pub async fn held_space(&self, dir: InodeId) -> Result<TreeSums, ClientError> {
        let shards = stream::iter(ShardId::all()).map(|shard| self.held_on_shard(shard));
        let mut shards = shards.buffer_unordered(REQUESTS_IN_FLIGHT);
        let mut trees: BTreeMap<InodeId, TreeSums> = BTreeMap::new();
        while let Some(found) = shards.try_next().await? {
            for (tree, sums) in found {
                let total = trees.entry(tree).or_default();
                *total = total.plus(sums);
            }
        }
        let mut total = TreeSums::default();
        for (tree, sums) in trees {
            if self.is_within(tree, dir).await? {
                total = total.plus(sums);
            }
        }
        Ok(total)
    }

    async fn held_on_shard(&self, shard: ShardId) -> Result<Vec<(InodeId, TreeSums)>, ClientError> {
        let (mut trees, mut after) = (Vec::new(), None);
        loop {
            let query = SumHeldSpace { after };
            let page: HeldSpacePage = self.shard_query(shard, query).await?;
            trees.extend(page.trees);
            after = page.next;
            if after.is_none() {
                return Ok(trees);
            }
        }
    }

    /// Returns true if a directory is `top` or below it. One that is gone is only below the root.
    async fn is_within(&self, mut dir: InodeId, top: InodeId) -> Result<bool, ClientError> {
        for _ in 0..eggs_proto::DEPTH_MAX {
            if dir == top || top == InodeId::ROOT || dir == InodeId::ROOT {
                break;
            }
            let query = DescribeDirectory { dir };
            match self.shard_query(dir.shard(), query).await {
                Ok(info) => dir = info.parent,
                Err(error) if error.is_not_found() => break,
                Err(error) => return Err(error),
            }
        }
        Ok(dir == top || top == InodeId::ROOT)
    }
}
