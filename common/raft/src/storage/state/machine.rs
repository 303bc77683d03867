//! One group's state machine: openraft's interface to the state store.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::storage::blocking::spawn_blocking;
use crate::storage::kv::{Bug, WriteBatch, planted};
use eggs_machine::{AppliedEntry, Changes, Entry, Fault, StateMachine, apply_entry};
use eggs_proto::GroupId;
use futures::{Stream, StreamExt};
use openraft::OptionalSend;
use openraft::entry::EntryPayload;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};

use super::apply_view::ApplyView;
use super::db::AppliedState;
use super::group_cache::GroupSlot;
use super::restore::{RestoreRecord, read_record};
use super::{Checkpoint, GroupView, StateDb};
use crate::fatal::{FatalFault, FaultReporter};
use crate::group::members::may_follow;
use crate::node::backup::DigestStore;
use crate::storage::state::ReclaimState;
use crate::storage::system_entry::SystemEntry;
use crate::types::{
    LogEntry, LogId, Membership, Replies, SnapshotMeta, StoredMembership, TypeConfig,
};

/// One replica of a group, as openraft runs it.
pub(crate) type Raft = openraft::Raft<TypeConfig, GroupMachine>;
pub(crate) type Snapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, Checkpoint>;

/// Consecutive memberships must share a set of voters. openraft's own storage tests do not respect
/// that.
const CHAINED: bool = cfg!(not(test));

/// Applies one group's entries to the state store.
pub(crate) struct GroupMachine {
    pub(super) group: GroupId,
    pub(super) state: Arc<StateDb>,
    pub(super) machine: Arc<dyn StateMachine>,
    applied: AppliedState,
    slot: Arc<GroupSlot>,
    context: ReplicaContext,
}

/// What a replica needs besides its state machine.
#[derive(Clone)]
pub(crate) struct ReplicaContext {
    pub(crate) fatal: FaultReporter,
    pub(crate) digests: Arc<DigestStore>,
    /// Tells if the group is being restored from a backup.
    pub(crate) restoring: Arc<RestoreStatus>,
    pub(crate) reclaimed: ReclaimState,
}

/// Tells if a group is being restored from a backup, and counts the restores.
#[derive(Debug, Default)]
pub(crate) struct RestoreStatus {
    under_way: AtomicBool,
    begun: AtomicU64,
}

impl RestoreStatus {
    pub(crate) fn is_under_way(&self) -> bool {
        self.under_way.load(Ordering::SeqCst)
    }

    /// Number of restores since the process started.
    pub(crate) fn begun_count(&self) -> u64 {
        self.begun.load(Ordering::SeqCst)
    }

    fn set_under_way(&self, under_way: bool) {
        if !self.under_way.swap(under_way, Ordering::SeqCst) && under_way {
            self.begun.fetch_add(1, Ordering::SeqCst);
        }
    }
}

impl GroupMachine {
    pub(crate) fn open(
        group: GroupId,
        state: Arc<StateDb>,
        machine: Arc<dyn StateMachine>,
        context: ReplicaContext,
    ) -> Result<Self, Fault> {
        let applied = state.applied_state(group)?;
        let opened = Self {
            group,
            slot: state.slot(group),
            state,
            machine,
            applied,
            context,
        };
        opened.context.reclaimed.set(opened.applied.reclaimed);
        opened.note_restoring()?;
        Ok(opened)
    }

    /// Reads from the state if the group is being restored.
    fn note_restoring(&self) -> Result<(), Fault> {
        let view = GroupView::newest(&self.state, self.group);
        let under_way = read_record(&view)?.is_some_and(RestoreRecord::is_under_way);
        self.context.restoring.set_under_way(under_way);
        Ok(())
    }

    /// True if no entry was ever applied.
    pub(crate) fn is_pristine(&self) -> bool {
        self.applied.last.is_none()
    }

    /// Index of the last applied entry.
    pub(crate) fn applied_index(&self) -> Option<u64> {
        self.applied.last.map(|id| id.index())
    }

    fn checkpoint_meta(&self) -> SnapshotMeta {
        SnapshotMeta {
            last_log_id: self.applied.last,
            last_membership: self.applied.members.clone(),
        }
    }

    fn apply_entry(&mut self, entry: &LogEntry) -> Result<Replies, Fault> {
        if self.applied.reclaimed && !planted(Bug::ReclaimedTakesEntries) {
            let what = "an entry for a deleted state";
            return Err(Fault::Entry(what.into()));
        }
        let mut replies = Replies::default();
        match &entry.payload {
            EntryPayload::Blank => self.store_changes(Changes::default(), entry.log_id)?,
            EntryPayload::Normal(proposal) => {
                // The log has checksums, so the entry is as its leader wrote it.
                let newer = || Fault::Newer("an entry of the log".into());
                replies.0 = match SystemEntry::decode(proposal) {
                    Some(system) => {
                        vec![self.apply_system_entry(entry.log_id, &system.map_err(|_| newer())?)?]
                    }
                    None => {
                        let commands = postcard::from_bytes(&proposal.0).map_err(|_| newer())?;
                        let applied = self.apply_commands(&commands)?;
                        self.store_changes(applied.changes, entry.log_id)?;
                        applied.replies
                    }
                };
            }
            EntryPayload::Membership(members) => self.set_members(entry.log_id, members)?,
        }
        self.applied.last = Some(entry.log_id);
        Ok(replies)
    }

    /// Stores the changes of an entry's commands.
    fn store_changes(&self, changes: Changes, applied: LogId) -> Result<(), Fault> {
        self.state.append_changes(self.group, changes, applied)
    }

    fn set_members(&mut self, applied: LogId, members: &Membership) -> Result<(), Fault> {
        let known = self.applied.members.membership().get_joint_config();
        if CHAINED && !may_follow(known, members.get_joint_config()) {
            let what = "a membership that shares no set of voters with the last one";
            return Err(Fault::Entry(what.into()));
        }
        let members = StoredMembership::new(Some(applied), members.clone());
        let mut batch = WriteBatch::default();
        self.state.put_members(&mut batch, self.group, &members)?;
        self.state
            .write_raft_data(self.group, self.finish_batch(batch, applied)?)?;
        self.applied.members = members;
        Ok(())
    }

    /// Prepares the write of changes that do not come from commands.
    fn finish_batch(&self, mut batch: WriteBatch, applied: LogId) -> Result<WriteBatch, Fault> {
        self.state.write_pending(self.group)?;
        self.state.put_applied(&mut batch, self.group, &applied)?;
        Ok(batch)
    }

    fn apply_commands(&self, commands: &Entry) -> Result<AppliedEntry, Fault> {
        if self.context.restoring.is_under_way() {
            // These commands were proposed before the restore began. All replicas ignore them.
            return Ok(AppliedEntry {
                changes: Changes::default(),
                replies: vec![Vec::new(); commands.commands.len()],
            });
        }
        let view = GroupView::newest(&self.state, self.group);
        apply_entry(
            self.machine.as_ref(),
            &ApplyView::new(&view, &self.slot),
            commands,
        )
    }

    /// Executes a system entry and returns its reply.
    fn apply_system_entry(&self, applied: LogId, system: &SystemEntry) -> Result<Vec<u8>, Fault> {
        let mut batch = WriteBatch::default();
        let reply = match system {
            SystemEntry::SkipIds { now } => {
                let view = GroupView::newest(&self.state, self.group);
                let mut changed = eggs_machine::Overlay::new(&view);
                self.machine.skip_ids(&mut changed, *now)?;
                let changes = changed.into_changes();
                self.state.put_changes(&mut batch, self.group, &changes)?;
                Vec::new()
            }
            SystemEntry::Digest { id, range } => {
                let digests = &self.context.digests;
                digests.begin_digest(&self.state, self.group, applied, *id, range.clone());
                self.state
                    .write_raft_data(self.group, self.finish_batch(batch, applied)?)?;
                return Ok(Vec::new());
            }
            SystemEntry::RestoreBegin { .. }
            | SystemEntry::RestorePart { .. }
            | SystemEntry::RestoreEnd { .. } => {
                let state = self.apply_restore(&mut batch, system)?;
                postcard::to_vec(&state).expect("states always encode")
            }
        };
        self.state
            .write_around(self.group, self.finish_batch(batch, applied)?)?;
        self.note_restoring()?;
        Ok(reply)
    }

    /// Deletes the rows of a reclaimed replica if `last` is still its last applied entry. Otherwise
    /// it is no longer reclaimed. Returns true if the rows are deleted.
    pub(crate) fn delete_state(&mut self, last: LogId) -> bool {
        if self.applied.last != Some(last) {
            self.context.reclaimed.set(false);
            return false;
        }
        self.applied.reclaimed = true;
        let done = self.state.delete_group(self.group, &last);
        done.map_err(|fault| self.report_fault(&fault)).is_ok()
    }

    /// Ends the process, because a replica that cannot apply entries is useless.
    fn report_fault(&self, fault: &Fault) -> io::Error {
        self.context
            .fatal
            .report_fault(FatalFault::of_store(self.group, fault));
        io::Error::other(fault.to_string())
    }
}

impl RaftStateMachine<TypeConfig> for GroupMachine {
    type SnapshotData = Checkpoint;
    type SnapshotBuilder = CheckpointBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.applied.last, self.applied.members.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            let replies = self
                .apply_entry(&entry)
                .map_err(|fault| self.report_fault(&fault))?;
            if let Some(responder) = responder {
                responder.send(replies);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        CheckpointBuilder {
            state: Arc::clone(&self.state),
            meta: self.checkpoint_meta(),
            fatal: self.context.fatal.clone(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Checkpoint,
    ) -> Result<(), io::Error> {
        let applied = AppliedState {
            last: meta.last_log_id,
            members: meta.last_membership.clone(),
            reclaimed: false,
        };
        let (state, group, new) = (Arc::clone(&self.state), self.group, applied.clone());
        let installed = spawn_blocking(move || match snapshot {
            Checkpoint::Staged(staged) => state.install_checkpoint(group, &staged, &new),
            Checkpoint::Live(source) if Arc::ptr_eq(&source, &state) => Ok(()), // this state
            Checkpoint::Live(source) => {
                let staged =
                    source.stage_checkpoint(group, state.staging.join(group.0.to_string()))?;
                state.install_checkpoint(group, &staged, &new)
            }
        })
        .await;
        match installed {
            Ok(Ok(())) => {
                self.applied = applied;
                self.context.reclaimed.set(false);
                self.note_restoring()
                    .map_err(|fault| self.report_fault(&fault))
            }
            Ok(Err(fault)) => Err(self.report_fault(&fault)),
            Err(cause) => Err(self.report_fault(&Fault::Store(cause.to_string()))),
        }
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        Ok(self.applied.last.is_some().then(|| Snapshot {
            meta: self.checkpoint_meta(),
            snapshot: Checkpoint::Live(Arc::clone(&self.state)),
        }))
    }
}

/// Flushes the applied state, so that openraft may purge the log up to it.
pub(crate) struct CheckpointBuilder {
    state: Arc<StateDb>,
    meta: SnapshotMeta,
    fatal: FaultReporter,
}

impl RaftSnapshotBuilder<TypeConfig> for CheckpointBuilder {
    type SnapshotData = Checkpoint;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        if let Err(fault) = self.state.flush().await {
            self.fatal
                .report_fault(FatalFault::of_store("flush of the state", &fault));
            return Err(io::Error::other(fault.to_string()));
        }
        Ok(Snapshot {
            meta: self.meta.clone(),
            snapshot: Checkpoint::Live(Arc::clone(&self.state)),
        })
    }
}
