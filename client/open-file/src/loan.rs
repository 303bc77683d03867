//! The changes that a mount has made in a borrowed directory, and that the shard does not have yet
//! (ADR 85).
//!
//! The caller passes the time, from one clock that also runs while the machine sleeps.
//!
//! **Invariant:** batches have the changes in the order in which programs made them, and one batch
//! is under way at a time. So the shard always has a prefix of them.
//!
//! **Invariant:** the loan takes new operations only while no other client can change the
//! directory.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use eggs_proto::shard::{AppliedBatch, FinishedFile, LentChange, LoanBatch, LoanStage};
use eggs_proto::{InodeId, LOAN_CHANGES_MAX, LOAN_MS, Name};

/// How long a loan takes operations after a batch was sent. The rest of [`LOAN_MS`] is for clocks
/// that run at different rates, and for the operations under way.
const USABLE: Duration = Duration::from_millis(LOAN_MS * 3 / 4);
/// A loan without a batch for this time sends an empty one.
pub const LOAN_RENEWAL: Duration = Duration::from_millis(LOAN_MS / 4);

/// The holder's side of a loan.
#[derive(Clone, Debug)]
pub struct DirectoryLoan {
    dir: InodeId,
    holder: u64,
    phase: LoanPhase,
    /// When the last applied batch was sent.
    renewed: Duration,
    has_reservations: bool,
    queue: VecDeque<QueuedChange>,
    /// The number of changes that the shard has applied.
    applied: u64,
    /// The last file that was queued, as long as it has its first name and so replaces no file.
    last_published: Option<ChangeNumber>,
    /// The batch under way.
    sent: Option<SentBatch>,
}

/// The place of a change among all changes of its loan, from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChangeNumber(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum LoanPhase {
    Asking,
    Open,
    /// It takes only the files that were created before.
    Recalled,
    /// It takes nothing, and ends with its last change.
    Closed,
    Ended,
}

#[derive(Clone, Debug)]
enum QueuedChange {
    Uploading(Name, InodeId),
    Ready(LentChange),
    /// The content of a file could not be stored. No later change may be sent.
    Failed,
}

#[derive(Clone, Copy, Debug)]
struct SentBatch {
    at: Duration,
    stage: LoanStage,
    changes: usize,
}

impl DirectoryLoan {
    /// A loan whose first batch asks for the directory.
    pub const fn new(dir: InodeId, holder: u64) -> Self {
        Self {
            dir,
            holder,
            phase: LoanPhase::Asking,
            renewed: Duration::ZERO,
            has_reservations: true,
            queue: VecDeque::new(),
            applied: 0,
            last_published: None,
            sent: None,
        }
    }

    /// Returns true if a program may create, remove or rename a file in memory now.
    pub fn is_usable(&self, now: Duration) -> bool {
        self.phase == LoanPhase::Open && self.is_exclusive(now)
    }

    /// Returns true if no other client can have changed the directory.
    pub fn is_exclusive(&self, now: Duration) -> bool {
        now < self.renewed + USABLE
    }

    /// Returns true if a name that no lookup finds may still be reserved by an open file.
    pub const fn has_reservations(&self) -> bool {
        self.has_reservations
    }

    /// What a name stands for after the queued changes. `None` if the shard knows that.
    pub fn lookup_name(&self, wanted: &Name) -> Option<Option<InodeId>> {
        self.queue.iter().rev().find_map(|queued| match queued {
            QueuedChange::Uploading(name, inode) => (name == wanted).then_some(Some(*inode)),
            QueuedChange::Ready(change) => {
                let found = change.names().find(|(name, _)| *name == wanted);
                found.map(|(_, inode)| inode)
            }
            QueuedChange::Failed => None,
        })
    }

    /// Queues a closed file under a free name. [`DirectoryLoan::on_upload`] must follow. Returns
    /// `None` if the loan is over.
    pub fn queue_publish(&mut self, name: Name, inode: InodeId) -> Option<ChangeNumber> {
        self.last_published = self.queue_change(QueuedChange::Uploading(name, inode));
        self.last_published
    }

    /// The content of a queued file is stored, or with `None` it cannot be.
    pub fn on_upload(&mut self, number: ChangeNumber, file: Option<FinishedFile>) {
        let index = number.0.checked_sub(self.applied + 1);
        let Some(queued) = index.and_then(|index| self.queue.get_mut(index as usize)) else {
            return;
        };
        *queued = match (std::mem::replace(queued, QueuedChange::Failed), file) {
            (QueuedChange::Uploading(name, _), Some(file)) => {
                QueuedChange::Ready(LentChange::Publish { name, file })
            }
            (_, _) => {
                self.phase = self.phase.max(LoanPhase::Closed);
                QueuedChange::Failed
            }
        };
    }

    /// Queues the removal of a name that stands for a file. Returns `None` if the loan is over.
    pub fn queue_unlink(&mut self, name: Name) -> Option<ChangeNumber> {
        self.queue_change(QueuedChange::Ready(LentChange::Unlink { name }))
    }

    /// Queues a rename between two names that stand for different files, or to a free name. A file
    /// that was just closed under a temporary name never gets that name. Returns `None` if the loan
    /// is over.
    pub fn queue_rename(
        &mut self,
        source: Name,
        target: Name,
        inode: InodeId,
    ) -> Option<ChangeNumber> {
        let is_unsent = self.queue.len() > self.sent.map_or(0, |sent| sent.changes);
        let is_first_name = self.last_published == Some(self.last_change());
        if let Some(
            QueuedChange::Uploading(name, _)
            | QueuedChange::Ready(LentChange::Publish { name, .. }),
        ) = self.queue.back_mut()
            && *name == source
            && is_unsent
            && is_first_name
        {
            *name = target;
            return self.last_published.take();
        }
        self.queue_change(QueuedChange::Ready(LentChange::Rename {
            source,
            target,
            inode,
        }))
    }

    /// The number of the last change.
    pub fn last_change(&self) -> ChangeNumber {
        ChangeNumber(self.applied + self.queue.len() as u64)
    }

    /// The number of the last change that the shard has.
    pub const fn applied(&self) -> ChangeNumber {
        ChangeNumber(self.applied)
    }

    /// The number of changes that the shard does not have.
    pub fn backlog(&self) -> usize {
        self.queue.len()
    }

    /// The mount begins to return the directory. It has to store the new files that are still open,
    /// and then call [`DirectoryLoan::close`].
    pub fn on_recall(&mut self) {
        self.phase = self.phase.max(LoanPhase::Recalled);
    }

    /// No further change follows.
    pub fn close(&mut self) {
        self.phase = self.phase.max(LoanPhase::Closed);
    }

    /// Returns true once the last batch is answered. The changes that remain are lost.
    pub fn has_ended(&self) -> bool {
        self.phase == LoanPhase::Ended
    }

    /// The batch to send now, if any. [`DirectoryLoan::on_reply`] must follow.
    pub fn next_batch(&mut self, now: Duration) -> Option<LoanBatch> {
        if self.sent.is_some() || self.has_ended() {
            return None;
        }
        let mut names = BTreeSet::new();
        let ready = self.queue.iter().map_while(|queued| match queued {
            QueuedChange::Ready(change) => Some(change),
            QueuedChange::Uploading(..) | QueuedChange::Failed => None,
        });
        let ready = ready.take_while(|change| change.names().all(|(name, _)| names.insert(name)));
        let changes: Vec<_> = ready.take(LOAN_CHANGES_MAX).cloned().collect();
        let is_last = matches!(
            self.queue.get(changes.len()),
            None | Some(QueuedChange::Failed)
        );
        // A recalled loan without changes may expire: the mount may be waiting for it by itself.
        let is_needed = self.phase == LoanPhase::Open || !self.queue.is_empty();
        let is_due = is_needed && now >= self.renewed + LOAN_RENEWAL;
        let stage = match self.phase {
            LoanPhase::Asking => LoanStage::Begin,
            LoanPhase::Closed if is_last => LoanStage::End,
            _ if is_due || !changes.is_empty() => LoanStage::Continue,
            LoanPhase::Open | LoanPhase::Recalled | LoanPhase::Closed | LoanPhase::Ended => {
                return None;
            }
        };
        self.sent = Some(SentBatch {
            at: now,
            stage,
            changes: changes.len(),
        });
        Some(LoanBatch {
            dir: self.dir,
            holder: self.holder,
            stage,
            changes,
        })
    }

    /// Takes the reply to the last batch; `None` if the shard has refused it or has not answered.
    pub fn on_reply(&mut self, reply: Option<&AppliedBatch>) {
        let (Some(sent), Some(reply)) = (self.sent.take(), reply) else {
            self.phase = LoanPhase::Ended;
            return;
        };
        self.queue.drain(..sent.changes);
        self.applied += sent.changes as u64;
        (self.renewed, self.has_reservations) = (sent.at, reply.reserved > 0);
        self.phase = self.phase.max(match sent.stage {
            LoanStage::Begin | LoanStage::Continue => LoanPhase::Open,
            LoanStage::End => LoanPhase::Ended,
        });
    }

    /// Forgets the changes that were lost with the end of the loan.
    pub fn drop_backlog(&mut self) {
        self.queue.clear();
    }

    fn queue_change(&mut self, change: QueuedChange) -> Option<ChangeNumber> {
        matches!(self.phase, LoanPhase::Open | LoanPhase::Recalled).then(|| {
            self.queue.push_back(change);
            self.last_change()
        })
    }
}
