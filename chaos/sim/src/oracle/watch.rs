//! Commands as they are committed.

use eggs_cdc::{CdcCommand, NextStep, next_step};
use eggs_proto::shard::{
    CollectVersion, ListVersions, LockDentry, OldVersion, ReleaseDentry, SettleDirectory,
    ShardChange, ShardQuery, ShardReply, VersionPage,
};
use eggs_proto::{GroupId, RequestId, Time};
use eggs_shard::QueryContext;

use crate::coverage::{DIED, label};
use crate::group::{Known, Proposal};
use crate::world::World;

/// What is noted before a command is applied.
pub(crate) struct Before {
    pub log_time: Time,
    /// The step of the transaction that the command is about.
    pub step: Option<NextStep>,
    /// The old version that the command is about.
    pub version: Option<OldVersion>,
}

impl World {
    /// Called before a command is applied.
    pub(crate) fn watch_before(&mut self, id: GroupId, proposal: &Proposal) -> Before {
        let group = self.group(id);
        let mut before = Before {
            log_time: group.clock().log_time,
            step: None,
            version: None,
        };
        match &proposal.known {
            Known::Cdc(CdcCommand::StepDone {
                transaction,
                serial,
                ..
            }) => {
                let reported = eggs_cdc::step_at(&group.state, *transaction, *serial)
                    .ok()
                    .flatten();
                before.step = reported.or_else(|| next_step(&group.state, *transaction).ok()?);
            }
            Known::Shard { change, .. } => {
                before.version = version_of(id, &group.state, change);
            }
            Known::Cdc(
                CdcCommand::Begin { .. } | CdcCommand::FixParent { .. } | CdcCommand::Refuse { .. },
            )
            | Known::Registry(_) => {}
        }
        before
    }

    /// Called after a command was applied.
    pub(crate) fn watch_after(
        &mut self,
        id: GroupId,
        proposal: &Proposal,
        before: &Before,
        reply: &[u8],
    ) {
        let clock = self.group(id).clock();
        let now = clock.log_time;
        self.check_clocks(id);
        if let Some(request) = proposal.command.header.request
            && !self.is_first(id, request, reply)
        {
            self.coverage.hit("a change came again");
            if now != before.log_time {
                self.violate(|| format!("{id}: a repeated change moved time to {now}"));
            }
            return;
        }
        if now <= before.log_time {
            let was = before.log_time;
            self.violate(|| format!("{id}: time went from {was} to {now}"));
        }
        match (&proposal.known, id.shard()) {
            (Known::Shard { change, .. }, Some(shard)) => {
                self.watch_shard(shard, change, before, clock, reply);
            }
            (Known::Cdc(command), _) => self.watch_transaction(command, before, reply),
            (Known::Registry(command), _) => self.watch_registry(command, reply),
            (Known::Shard { .. }, None) => {
                self.violate(|| format!("{id} was asked to change a shard"));
            }
        }
    }

    /// Whether a change is answered for the first time. A repeat must get the same answer.
    fn is_first(&mut self, id: GroupId, request: RequestId, reply: &[u8]) -> bool {
        let known = self.oracle.answers.entry((id, request));
        match known {
            std::collections::btree_map::Entry::Vacant(free) => {
                free.insert(reply.to_vec());
                true
            }
            std::collections::btree_map::Entry::Occupied(known) => {
                if known.get() != reply {
                    self.violate(|| format!("{id}: {request:?} was answered in two ways"));
                }
                false
            }
        }
    }

    /// Notes on which steps a dying coordinator was.
    pub(crate) fn note_interrupted_steps(&mut self, node: eggs_proto::NodeId) {
        let leads = self.processes.get(&node);
        if !leads.is_some_and(|p| p.up && p.leads(GroupId::CDC, self.now_us)) {
            return;
        }
        let state = &self.group(GroupId::CDC).state;
        let mut steps = eggs_cdc::pending_steps(state, None, usize::MAX).unwrap_or_default();
        // The driver may be one step ahead of the log.
        let ahead = |step: &NextStep| eggs_cdc::step_at(state, step.transaction, step.serial + 1);
        let ahead: Vec<_> = steps.iter().filter_map(|step| ahead(step).ok()?).collect();
        steps.extend(ahead);
        for step in steps {
            let what = self
                .oracle
                .transactions
                .get(&step.transaction)
                .map_or_else(String::new, |known| label(&known.operation));
            let step = step_label(&step.change);
            self.coverage.hit(format!("{DIED}{what} at {step}"));
        }
    }
}

pub(crate) fn step_label(change: &ShardChange) -> String {
    match change {
        ShardChange::LockDentry(LockDentry { purpose, .. }) => format!("Lock{}", label(purpose)),
        ShardChange::ReleaseDentry(ReleaseDentry { action, .. }) => {
            format!("Release{}", label(action))
        }
        ShardChange::SettleDirectory(SettleDirectory { outcome, .. }) => {
            format!("Settle{}", label(outcome))
        }
        other => label(other),
    }
}

/// The old version that a change is going to collect.
fn version_of(
    id: GroupId,
    state: &eggs_machine::MemoryStore,
    change: &ShardChange,
) -> Option<OldVersion> {
    let ShardChange::CollectVersion(CollectVersion { dir, key, .. }) = change else {
        return None;
    };
    let context = QueryContext {
        keys: &|_| None,
        origin: eggs_proto::hello::PeerRole::Server,
        now: Time(0),
    };
    let query = ShardQuery::Versions(ListVersions {
        dir: *dir,
        after: None,
        limit: eggs_proto::LIST_ENTRIES_MAX,
    });
    match eggs_shard::answer_query(id.shard()?, state, &context, &query) {
        Ok(Ok(ShardReply::Versions(VersionPage { versions, .. }))) => {
            versions.into_iter().find(|version| version.key == *key)
        }
        Ok(_) | Err(_) => None,
    }
}
