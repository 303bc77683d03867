//! Group commit of one group's commands. Commands that arrive while an entry is in flight form the
//! next entry. With many active clients, [`linger`] delays the next entry a little.
//!
//! **Invariant:** a command is in at most one entry at a time. It is proposed again only if Raft
//! reports that its entry was not appended.

mod linger;
mod queue;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eggs_machine::{Command, Entry};
use eggs_proto::NodeId;
use eggs_trace::OpenStep;
use openraft::errors::{ClientWriteError, ForwardReason, ForwardToLeader, RaftError};
use tokio::sync::oneshot;
use tokio::time::Instant;

use self::linger::LingerPolicy;
use self::queue::{CommandQueue, ProposeResult, QueuedCommand};
use crate::ProposeError;
use crate::counters::EntryCause;
use crate::storage::state::Raft;
use crate::types::{Proposal, TypeConfig};

/// Delay before a leader without a lease proposes again.
const RETRY_DELAY: Duration = Duration::from_millis(5);

/// Proposes the commands of one group.
pub(crate) struct Proposer {
    raft: Raft,
    queue: CommandQueue,
}

impl Proposer {
    pub(crate) fn new(raft: Raft, waiting_max: usize) -> Arc<Self> {
        Arc::new(Self {
            raft,
            queue: CommandQueue::new(waiting_max),
        })
    }

    /// Queues a command and waits for its reply.
    pub(crate) async fn propose(
        self: &Arc<Self>,
        command: Command,
        deferral: Duration,
        deadline: Instant,
    ) -> ProposeResult {
        let step = OpenStep::begin(|| "commit to the Raft log".to_owned());
        let wait = || OpenStep::begin(|| "wait for earlier entries".to_owned());
        let (reply, mut replied) = oneshot::channel();
        self.queue.push(QueuedCommand {
            command,
            deadline,
            waiting: Some(step.span().in_scope(wait)),
            reply,
        })?;
        let replied = async {
            if deferral.is_zero() {
                self.demand_entry(EntryCause::Request);
            } else {
                match tokio::time::timeout(deferral, &mut replied).await {
                    Ok(answer) => return answer,
                    Err(_) => self.demand_entry(EntryCause::Timer),
                }
            }
            replied.await
        };
        let answer = match tokio::time::timeout_at(deadline, replied).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Err(ProposeError::Stopped),
            Err(_) => Err(ProposeError::Deadline),
        };
        step.end_with(&answer);
        answer
    }

    pub(crate) fn demand_entry(self: &Arc<Self>, cause: EntryCause) {
        if self.queue.demand_entry(cause) {
            tokio::spawn(Arc::clone(self).run_batches());
        }
    }

    /// Proposes batches until no command is due.
    async fn run_batches(self: Arc<Self>) {
        let mut linger = LingerPolicy::default();
        while let Some(batch) = self.queue.next_batch() {
            let (commands, began) = (batch.len(), Instant::now());
            self.write_batch(batch).await;
            let waiting = self.queue.waiting_count();
            if let Some(wanted) = linger.batch_to_wait_for(commands, waiting, began.elapsed()) {
                linger.record_outcome(self.queue.wait_for(wanted, linger::LINGER_MAX).await);
            }
        }
    }

    async fn write_batch(&self, mut batch: Vec<QueuedCommand>) {
        loop {
            let commands = batch.iter().map(|w| w.command.clone()).collect();
            let entry = postcard::to_vec(&Entry { commands }).expect("entries always encode");
            let payload = Proposal(Bytes::from(entry));
            let error = match self.raft.client_write(payload).await {
                Ok(response) => return answer_all(batch, response.data.0),
                Err(RaftError::APIError(error)) => error,
                Err(RaftError::Fatal(_)) => return fail_all(batch, &ProposeError::Stopped),
            };
            match error {
                // The entry was not appended, and this replica still leads. It may renew its lease.
                ClientWriteError::ForwardToLeader(forward)
                    if forward.reason == ForwardReason::LeaseExpired =>
                {
                    // An error means that the group has stopped. The next attempt reports it.
                    let _ = self.raft.trigger().heartbeat().await;
                    tokio::time::sleep(RETRY_DELAY).await;
                    batch = drop_expired(batch);
                    if batch.is_empty() {
                        return;
                    }
                }
                ClientWriteError::ForwardToLeader(forward)
                | ClientWriteError::LogEntryDiscarded(forward) => {
                    return fail_all(batch, &not_leader(&forward));
                }
                ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_) => {
                    return fail_all(batch, &ProposeError::NotLeader { leader: None });
                }
            }
        }
    }
}

fn not_leader(forward: &ForwardToLeader<TypeConfig>) -> ProposeError {
    ProposeError::NotLeader {
        leader: forward.leader_id.and_then(NodeId::from_u64),
    }
}

fn answer_all(batch: Vec<QueuedCommand>, replies: Vec<Vec<u8>>) {
    for (waiting, reply) in batch.into_iter().zip(replies) {
        waiting.send_reply(Ok(reply));
    }
}

fn fail_all(batch: Vec<QueuedCommand>, error: &ProposeError) {
    for waiting in batch {
        waiting.send_reply(Err(error.clone()));
    }
}

fn drop_expired(batch: Vec<QueuedCommand>) -> Vec<QueuedCommand> {
    let now = Instant::now();
    let (alive, late): (Vec<_>, Vec<_>) = batch.into_iter().partition(|w| w.deadline > now);
    fail_all(late, &ProposeError::Deadline);
    alive
}
