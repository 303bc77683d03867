//! Changes of a shard. The leader prepares each change, proposes it to Raft, and signs the
//! capabilities in the reply.

use std::time::Duration;

use eggs_authorize::{QuotaDemand, QuotaVerdict, check_recording};
use eggs_cluster::Deadline;
use eggs_host::propose_error;
use eggs_machine::{Command, StoreRead};
use eggs_proto::damage::DataEvent;
use eggs_proto::hello::PeerRole;
use eggs_proto::retention::RetentionDemand;
use eggs_proto::shard::{
    ChangeRequest, DescribeDirectory, ReportTrees, ShardChange, ShardQuery, ShardReply, Touched,
    Urgency,
};
use eggs_proto::{
    CallError, CallResult, InodeId, PolicyKind, Refusal, RequestId, Time, decode, encode,
};
use eggs_rpc::clock;
use eggs_shard::leader::{Admission, admit_change};
use eggs_shard::trees::{GATHER, GATHER_QUOTA};
use eggs_shard::{PrepareContext, ShardCommand, deleted_snapshot, lock_demand, quota_charges};

use super::context::RequestContext;
use super::data_events::WatchedChange;
use super::schemes::{of_root, sets_root_policy, stored_by};
use super::service::ShardService;

/// The timeout for fetching the cluster map.
const MAP_TIMEOUT: Duration = Duration::from_secs(5);

impl ShardService {
    pub(super) async fn handle_change(
        &self,
        call: &RequestContext<'_>,
        client: u64,
        id: RequestId,
        change: ShardChange,
        cut_epoch: u64,
        urgency: Urgency,
    ) -> CallResult<ShardReply> {
        let (group, shard) = (&call.group, call.shard);
        clock::wait_for_date().await;
        let mut deleted = None;
        if let ShardChange::UpdateSnapshot(_) = change {
            call.ready_to_read().await?; // a new leader may not have applied the publication yet
            let found = call.read_state(|store| deleted_snapshot(shard, store, &change))?;
            deleted = found.map(|info| (info.id.tree, info.name));
        }
        let retention = self.check_retention(call, &change).await?;
        let recording = check_recording(
            &self.cluster,
            call.origin,
            &change,
            Deadline::at(call.deadline),
        );
        let removal = self.check_removal(call, &change).await?;
        let refusal = retention.or(removal).or(recording.await?);
        let now = clock::date();
        let (used, sets_root_policy) = (stored_by(&change), sets_root_policy(&change));
        let watched = WatchedChange::from_change(&change);
        let (quota, charged) = self.quota_verdict(call, &change).await?;
        let gather = self.gather_time(&change, charged);
        let quota = (quota == QuotaVerdict::Exceeds).then_some(Refusal::QuotaExceeded);
        let growth = eggs_shard::growth(&change);
        let command = match admit_change(growth, call.origin, group.space(), refusal.or(quota)) {
            Admission::RefuseInLog(refusal) => ShardCommand::refused(refusal),
            Admission::RefuseAtOnce(refusal) => return Err(refusal.into()),
            Admission::Propose => self.build_command(call, now, cut_epoch, change).await?,
        };
        let command = call.read_state(|store| command.on_behalf_of(client, shard, store))?;
        let view = self.cluster.known_cluster();
        let keys = |service| view.keys.get(&service).cloned();
        let body = encode(&command);
        let header = group.command_header(Some(id));
        let deferral = match urgency {
            Urgency::Immediate => Duration::ZERO,
            Urgency::Deferred => Duration::from_millis(eggs_proto::DEFERRAL_MS),
        };
        let reply = group
            .propose_within(Command { header, body }, deferral, call.deadline)
            .await
            .map_err(propose_error)?;
        let reply: Result<ShardReply, Refusal> = decode(&reply).map_err(|_| {
            // This is the server's own reply. It may come from an older version, remembered for the
            // same request id.
            CallError::Unavailable("cannot decode the stored reply to this request".into())
        })?;
        // Schemes without enough disks are noted, too. They matter most.
        if let (Some(used), Ok(_) | Err(Refusal::NoSpace { .. })) = (used, &reply) {
            self.schemes.record_scheme(used);
        }
        if let Some(event) = watched.and_then(|it| it.to_event(reply.as_ref().err(), &view.map)) {
            self.events.queue_event(event);
        }
        let mut reply = reply?;
        if let ShardReply::Delegated(all) = &mut reply {
            // The holder must not accept an `rmdir` that the shard is going to refuse.
            for delegated in all {
                delegated.is_removable &= !self.retention.has_lock(delegated.dir);
            }
        }
        if let Some((tree, name)) = deleted {
            let by = call.origin;
            self.events
                .queue_event(DataEvent::SnapshotDeleted { tree, name, by });
        }
        self.changed.record_change(shard, gather);
        eggs_shard::sign_reply(&mut reply, &keys);
        if sets_root_policy {
            self.note_root_policy(call);
        }
        Ok(reply)
    }

    /// Returns the refusal of a change that would end old versions early (ADR 82).
    async fn check_retention(
        &self,
        call: &RequestContext<'_>,
        change: &ShardChange,
    ) -> CallResult<Option<Refusal>> {
        let mut demand = match call.origin {
            PeerRole::Client => RetentionDemand::of_policy(change),
            PeerRole::Server => None,
        };
        if let Some(operation) = change.to_transaction() {
            demand = RetentionDemand::of_transaction(&operation);
        }
        if demand.is_none() && self.retention.may_have_locks() {
            let steady = call.group.clock().steady;
            demand = call.read_state(|store| lock_demand(call.shard, store, change, steady))?;
        }
        let Some(demand) = demand else {
            return Ok(None);
        };
        // In a box, because other changes must not pay for its size.
        Box::pin(
            self.retention
                .check_demand(&demand, Deadline::at(call.deadline)),
        )
        .await
    }

    /// Checks a change against the quotas above its directory. Also returns that directory.
    async fn quota_verdict(
        &self,
        call: &RequestContext<'_>,
        change: &ShardChange,
    ) -> CallResult<(QuotaVerdict, Option<InodeId>)> {
        if !self.quotas.has_quotas() {
            return Ok((QuotaVerdict::Fits, None));
        }
        let charges = call.read_state(|store| quota_charges(call.shard, store, change))?;
        let (charged, rule) = (
            charges.keys().next().copied(),
            eggs_shard::quota_rule(change),
        );
        let demands = match change.to_transaction() {
            Some(operation) => Vec::from_iter(QuotaDemand::of_transaction(&operation)),
            None => charges
                .into_iter()
                .map(|(dir, charge)| QuotaDemand::Adds { dir, charge, rule })
                .collect(),
        };
        for demand in demands {
            if self.quotas.check_demand(demand).await == QuotaVerdict::Exceeds {
                return Ok((QuotaVerdict::Exceeds, charged));
            }
        }
        Ok((QuotaVerdict::Fits, charged))
    }

    /// How long the totals may wait for more changes. Below a quota, they are due sooner.
    fn gather_time(&self, change: &ShardChange, charged: Option<InodeId>) -> Duration {
        let is_covered = |dir: InodeId| self.quotas.is_limited(dir);
        let hurries = self.quotas.has_quotas()
            && match (change, change.footprint().touched()) {
                (ShardChange::ReportTrees(ReportTrees { reports }), _) => {
                    reports.iter().any(|report| is_covered(report.parent))
                }
                (ShardChange::SettleTrees(settle), _) => {
                    let mut watched = settle.watched.iter();
                    watched.any(|(_, report)| is_covered(report.parent))
                        || settle.local.iter().copied().any(is_covered)
                }
                // A draft is charged before it counts, so its directory is not known here.
                (ShardChange::EndDraft(_), Touched::None) => true,
                // A look before the directory exists would be remembered as "no quota".
                (ShardChange::CreateDirectory(new), _) => is_covered(new.parent),
                (ShardChange::Delegation(batch), _) => {
                    let made =
                        Vec::from_iter(batch.changes.iter().flat_map(|it| it.made_directory()));
                    batch
                        .changes
                        .iter()
                        .any(|it| !made.contains(&it.dir) && is_covered(it.dir))
                }
                (ShardChange::Delegate(_), _) => false,
                (_, Touched::Many(dirs)) => dirs.into_iter().any(is_covered),
                (_, Touched::One(dir)) => is_covered(dir),
                (_, Touched::None | Touched::Any) => charged.is_some_and(is_covered),
            };
        if hurries { GATHER_QUOTA } else { GATHER }
    }

    /// Notes how files will be stored, so that the registry judges a new cluster by it.
    fn note_root_policy(&self, call: &RequestContext<'_>) {
        let query = ShardQuery::Directory(DescribeDirectory { dir: InodeId::ROOT });
        let read = |store: &dyn StoreRead| self.answer_from(call, store, Time(0), &query);
        if let Ok(ShardReply::Directory(info)) = call.group.read_local(read) {
            let mut placing = info.policies.clone();
            placing.retain(|one| matches!(one.kind(), PolicyKind::Extent | PolicyKind::Class));
            self.events.queue_event(DataEvent::RootPolicies(placing));
            let schemes = of_root(info.policies, &self.cluster.map());
            self.schemes.note_root(schemes);
        }
    }

    /// Prepares the command for a change.
    async fn build_command(
        &self,
        call: &RequestContext<'_>,
        now: Time,
        cut_epoch: u64,
        change: ShardChange,
    ) -> CallResult<ShardCommand> {
        if !change.fits_level(self.cluster.map().level) {
            // The client may have a newer map. A refusal would be final, also for a retry of a
            // change that an earlier leader has accepted.
            let unknown = |error| CallError::Unavailable(format!("fetch the cluster map: {error}"));
            (self.cluster.refresh_map(MAP_TIMEOUT).await).map_err(unknown)?;
        }
        let command = self.prepare_command(call, now, cut_epoch, change)?;
        if command.is_short_of_space() && self.cluster.refresh_map(MAP_TIMEOUT).await.is_ok() {
            // Disks may have joined since the map was fetched. One more fetch costs little on a
            // full cluster.
            return self.prepare_command(call, now, cut_epoch, command.change);
        }
        Ok(command)
    }

    /// Prepares the command with the current cluster map.
    fn prepare_command(
        &self,
        call: &RequestContext<'_>,
        now: Time,
        cut_epoch: u64,
        change: ShardChange,
    ) -> CallResult<ShardCommand> {
        let view = self.cluster.known_cluster();
        let context = PrepareContext {
            map: &view.map,
            keys: &|service| view.keys.get(&service).cloned(),
            topology: view.topology(),
            weights: &self.weights.current(),
            entropy: rand::random(),
            origin: call.origin,
            now,
            cut_epoch,
        };
        call.read_state(|store| eggs_shard::prepare_command(call.shard, store, &context, change))?
            .map_err(CallError::Refused)
    }
}
