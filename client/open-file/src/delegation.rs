//! The directories that one shard has delegated to a mount, and the queue of changes in them that
//! the shard does not have yet (ADR 85).
//!
//! The caller passes the time. It must come from one clock that keeps running while the machine is
//! suspended.
//!
//! **Invariant:** batches carry the changes in the order in which programs made them, and only one
//! batch is under way at a time. So the shard always has a prefix of the changes.
//!
//! **Invariant:** the delegation takes new operations only while no other client can change one of
//! its directories.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use eggs_proto::shard::{
    DelegatedAction, DelegatedChange, DelegatedDirectory, DelegationBatch, DelegationStage,
    NewContent,
};
use eggs_proto::{DELEGATION_CHANGES_MAX, DELEGATION_MS, InodeId, Name};

/// How long the mount accepts operations after it has sent a renewal. The rest of [`DELEGATION_MS`]
/// is a margin for clocks that run at different rates, and for the operations under way.
const USABLE: Duration = Duration::from_millis(DELEGATION_MS * 3 / 4);
/// The time between two renewals.
pub const DELEGATION_RENEWAL: Duration = Duration::from_millis(DELEGATION_MS / 4);

/// The holder's side of the delegations of one shard.
#[derive(Debug)]
pub struct ShardDelegation {
    holder: u64,
    phase: DelegationPhase,
    /// The delegated directories, including those that queued changes make or remove.
    directories: BTreeMap<InodeId, DelegatedDirectory>,
    /// The shard has delegated or renewed each directory after this time.
    renewed: Duration,
    queue: VecDeque<(DelegatedChange, ContentState)>,
    applied: u64,
    /// The change that queued the last file, as long as that file has not been renamed. It then
    /// replaces no other file.
    last_published: Option<ChangeNumber>,
    sent: Option<SentBatch>,
}

/// The position of a change among all changes of its delegation, counted from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChangeNumber(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum DelegationPhase {
    Open,
    /// The delegation accepts only the files that were created before the recall.
    Recalled,
    /// The delegation accepts no changes, and ends when the shard has the last queued one.
    Closed,
    Ended,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ContentState {
    Uploading,
    Ready,
    /// The content of a file could not be stored. No later change may be sent.
    Failed,
}

#[derive(Clone, Copy, Debug)]
struct SentBatch {
    /// The value of [`ShardDelegation::renewed`] once the shard has accepted the batch.
    renewed: Duration,
    stage: DelegationStage,
    changes: usize,
}

impl ShardDelegation {
    /// A delegation without directories.
    pub const fn new(holder: u64, now: Duration) -> Self {
        Self {
            holder,
            phase: DelegationPhase::Open,
            directories: BTreeMap::new(),
            renewed: now,
            queue: VecDeque::new(),
            applied: 0,
            last_published: None,
            sent: None,
        }
    }

    /// Adds the directories that the shard has delegated in reply to a request sent at `asked`.
    pub fn on_acquired(&mut self, asked: Duration, acquired: Vec<DelegatedDirectory>) {
        for new in acquired {
            self.directories.entry(new.dir).or_insert(new);
        }
        self.renewed = self.renewed.min(asked);
        if let Some(sent) = &mut self.sent {
            sent.renewed = sent.renewed.min(asked);
        }
    }

    /// What the delegation knows about a directory, if it has it.
    pub fn directory(&self, dir: InodeId) -> Option<DelegatedDirectory> {
        self.directories.get(&dir).copied()
    }

    pub fn directories(&self) -> impl ExactSizeIterator<Item = InodeId> {
        self.directories.keys().copied()
    }

    /// From now on, only the cluster decides whether a directory can be removed.
    pub fn forbid_removal(&mut self, dir: InodeId) {
        self.directories
            .entry(dir)
            .and_modify(|it| it.is_removable = false);
    }

    /// Until when programs may change names in memory; `None` once the delegation is being
    /// returned.
    pub fn usable_until(&self) -> Option<Duration> {
        (self.phase == DelegationPhase::Open).then_some(self.renewed + USABLE)
    }

    /// Returns true if no other client can have changed a directory.
    pub fn is_exclusive(&self, now: Duration) -> bool {
        now < self.renewed + USABLE
    }

    /// The inode that a name has after the queued changes, or `Some(None)` if they remove the name.
    /// `None` if no queued change affects the name, so that the shard has the answer.
    pub fn lookup_name(&self, dir: InodeId, wanted: &Name) -> Option<Option<InodeId>> {
        let changes = self
            .queue
            .iter()
            .rev()
            .filter(|(change, _)| change.dir == dir);
        let mut names = changes.flat_map(|(change, _)| change.names());
        names
            .find(|(name, _)| *name == wanted)
            .map(|(_, inode)| inode)
    }

    /// Returns true if [`ShardDelegation::queue_change`] may be called.
    pub fn takes_changes(&self) -> bool {
        self.phase <= DelegationPhase::Recalled
    }

    /// Queues a change, which must be one that the shard cannot refuse.
    ///
    /// A new file needs a free name, and the caller must call [`ShardDelegation::on_upload`] for it
    /// later. If the very next change renames that file before it is sent, the two changes are
    /// merged, and the shard never sees the first name.
    pub fn queue_change(&mut self, change: DelegatedChange) -> ChangeNumber {
        let is_unsent = self.queue.len() > self.sent.map_or(0, |sent| sent.changes);
        if self.last_published.take() == Some(self.last_change())
            && is_unsent
            && let DelegatedAction::Rename { target, inode, .. } = &change.action
            && let Some((last, _)) = self.queue.back_mut()
            && let DelegatedAction::Publish { name, file } = &mut last.action
            && file.content.file == *inode
        {
            (*name, last.time) = (target.clone(), change.time);
            return self.last_change();
        }
        if let Some(dir) = change.made_directory() {
            let made = DelegatedDirectory {
                dir,
                has_reservations: false,
                is_removable: true,
            };
            self.directories.insert(dir, made);
        }
        let is_file = matches!(change.action, DelegatedAction::Publish { .. });
        let state = if is_file {
            ContentState::Uploading
        } else {
            ContentState::Ready
        };
        self.queue.push_back((change, state));
        self.last_published = is_file.then(|| self.last_change());
        self.last_change()
    }

    /// The upload of a queued file has ended. `content` is `None` if it has failed.
    pub fn on_upload(&mut self, number: ChangeNumber, content: Option<NewContent>) {
        let index = number.0.checked_sub(self.applied + 1);
        let Some((change, state)) = index.and_then(|it| self.queue.get_mut(it as usize)) else {
            return;
        };
        if let (DelegatedAction::Publish { file, .. }, Some(content)) =
            (&mut change.action, content)
        {
            (file.content, *state) = (content, ContentState::Ready);
        } else {
            (self.phase, *state) = (
                self.phase.max(DelegationPhase::Closed),
                ContentState::Failed,
            );
        }
    }

    pub fn last_change(&self) -> ChangeNumber {
        ChangeNumber(self.applied + self.queue.len() as u64)
    }

    /// The last change that fits into the next batch.
    pub fn end_of_batch(&self) -> ChangeNumber {
        ChangeNumber(self.applied + self.queue.len().min(DELEGATION_CHANGES_MAX) as u64)
    }

    /// The last queued change that `is_meant` selects.
    pub fn find_change(&self, is_meant: impl Fn(&DelegatedChange) -> bool) -> Option<ChangeNumber> {
        let index = self
            .queue
            .iter()
            .rposition(|(change, _)| is_meant(change))?;
        Some(ChangeNumber(self.applied + 1 + index as u64))
    }

    /// Returns true if the file of change `until`, or of an earlier one, is still being uploaded.
    pub fn is_uploading(&self, until: ChangeNumber) -> bool {
        let mut earlier = self
            .queue
            .iter()
            .take(until.0.saturating_sub(self.applied) as usize);
        earlier.any(|(_, state)| *state == ContentState::Uploading)
    }

    /// The number of the last change that the shard has.
    pub const fn applied(&self) -> ChangeNumber {
        ChangeNumber(self.applied)
    }

    /// The number of changes that the shard does not have.
    pub fn backlog(&self) -> usize {
        self.queue.len()
    }

    /// The mount begins to return the directories. It has to store the new files that are still
    /// open, and then call [`ShardDelegation::close`].
    pub fn on_recall(&mut self) {
        self.phase = self.phase.max(DelegationPhase::Recalled);
    }

    /// No further change follows.
    pub fn close(&mut self) {
        self.phase = self.phase.max(DelegationPhase::Closed);
    }

    /// Returns true once the last batch is answered. The changes that remain are lost.
    pub fn has_ended(&self) -> bool {
        self.phase == DelegationPhase::Ended
    }

    /// The batch to send now, if any. [`ShardDelegation::on_reply`] must follow.
    pub fn next_batch(&mut self, now: Duration) -> Option<DelegationBatch> {
        if self.sent.is_some() || self.has_ended() {
            return None;
        }
        let mut names = BTreeSet::new();
        let ready = self.queue.iter().take_while(|(change, state)| {
            *state == ContentState::Ready
                && change
                    .names()
                    .all(|(name, _)| names.insert((change.dir, name)))
        });
        let changes = Vec::from_iter(
            ready
                .take(DELEGATION_CHANGES_MAX)
                .map(|(change, _)| change.clone()),
        );
        let is_last = matches!(
            self.queue.get(changes.len()),
            None | Some((_, ContentState::Failed))
        );
        // A recalled delegation without changes may expire: the mount may be waiting for it by
        // itself.
        let is_needed = self.phase == DelegationPhase::Open || !self.queue.is_empty();
        let is_due = is_needed && now >= self.renewed + DELEGATION_RENEWAL;
        let stage = match self.phase == DelegationPhase::Closed && is_last {
            true => DelegationStage::End,
            false if is_due || !changes.is_empty() => DelegationStage::Continue,
            false => return None,
        };
        self.sent = Some(SentBatch {
            renewed: if is_due { now } else { self.renewed },
            stage,
            changes: changes.len(),
        });
        Some(DelegationBatch {
            holder: self.holder,
            changes,
            directories: self
                .directories()
                .filter(|_| is_due || stage == DelegationStage::End)
                .collect(),
            stage,
        })
    }

    /// Takes the outcome of the last batch. A batch that is refused or not answered ends the
    /// delegation.
    pub fn on_reply<E>(&mut self, reply: &Result<(), E>) {
        let (Some(sent), Ok(())) = (self.sent.take(), reply) else {
            self.phase = DelegationPhase::Ended;
            return;
        };
        for (change, _) in self.queue.drain(..sent.changes) {
            if let Some(dir) = change.removed_directory() {
                self.directories.remove(&dir);
            }
        }
        (self.applied, self.renewed) = (self.applied + sent.changes as u64, sent.renewed);
        if sent.stage == DelegationStage::End {
            self.phase = DelegationPhase::Ended;
        }
    }

    /// Takes the changes that were lost with the end of the delegation.
    pub fn take_backlog(&mut self) -> Vec<DelegatedChange> {
        self.queue.drain(..).map(|(change, _)| change).collect()
    }
}
