//! Checks the removal of a directory of this shard against its settings (ADR 123).

use eggs_authorize::{all_settings, find_ancestors, judge_removal};
use eggs_cluster::Deadline;
use eggs_proto::shard::{RemoveDirectory, ShardChange};
use eggs_proto::{CallResult, DirectorySettings, InodeId, Refusal};

use super::context::RequestContext;
use super::service::ShardService;

impl ShardService {
    /// Returns the refusal of a change that would end a setting, which belongs into the log.
    pub(super) async fn check_removal(
        &self,
        call: &RequestContext<'_>,
        change: &ShardChange,
    ) -> CallResult<Option<Refusal>> {
        let judge = |dir, condition| {
            let settings = self.read_settings(call, dir)?;
            CallResult::Ok(judge_removal(&settings, call.origin, condition))
        };
        match change {
            ShardChange::RemoveSubdirectory(remove) => judge(remove.dir, remove.condition.as_ref()),
            ShardChange::Delegation(batch) => {
                let removed = batch.changes.iter().filter_map(|it| it.removed_directory());
                let mut refusals = removed.filter_map(|dir| judge(dir, None).transpose());
                refusals.next().transpose()
            }
            ShardChange::RemoveDirectory(RemoveDirectory { dir }) => {
                Box::pin(self.keep_for_snapshots(call, *dir))
                    .await
                    .map(|()| None)
            }
            _removes_no_directory => Ok(None),
        }
    }

    /// A snapshot records no settings. So a removed directory that has some stays as long as a
    /// snapshot has it, and a restore undeletes it. The collector asks again in each pass, so this
    /// refusal does not go through the log.
    async fn keep_for_snapshots(&self, call: &RequestContext<'_>, dir: InodeId) -> CallResult<()> {
        if self.read_settings(call, dir)?.is_empty() {
            return Ok(());
        }
        let trees = find_ancestors(&self.cluster, dir, Deadline::at(call.deadline)).await?;
        match call.read_state(|store| eggs_shard::is_in_snapshot(call.shard, store, &trees, dir))? {
            true => Err(Refusal::NotEmpty.into()),
            false => Ok(()),
        }
    }

    fn read_settings(
        &self,
        call: &RequestContext<'_>,
        dir: InodeId,
    ) -> CallResult<DirectorySettings> {
        let stored =
            call.read_state(|store| eggs_shard::stored_settings(call.shard, store, dir))?;
        all_settings(&self.cluster, dir, stored)
    }
}
