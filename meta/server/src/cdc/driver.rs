//! Drives transactions while this server leads: executes what [`TransactionDriver`] decides.
//!
//! **Invariant:** the driver reads pending transactions from the state. A lost wake-up delays a
//! transaction by at most one [`SEARCH_INTERVAL`].

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_cdc::{
    CdcCommand, DRIVEN_MAX, DrivenTransactions, DriverAction, DriverClocks, DriverEnd, DriverEvent,
    SEARCH_INTERVAL, TransactionDriver, TransactionOutcome,
};
use eggs_machine::{Command, CommandHeader, Fault};
use eggs_proto::TransactionId;
use eggs_raft::{Group, ProposeError};
use eggs_trace::TraceContext;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::{Id, JoinSet};
use tokio_util::sync::CancellationToken;

use super::steps::{ShardCaller, StepWait};
use super::waiters::OutcomeWaiters;
use crate::fault::FaultBox;
use crate::metrics::CdcMetrics;

/// The timeout of a proposal. The driver then repeats it.
const PROPOSE: Duration = Duration::from_secs(5);
/// The pause between attempts to confirm a new leadership.
const PAUSE: Duration = Duration::from_millis(20);

/// Drives transactions while this server leads.
pub(super) struct TransactionService {
    pub caller: ShardCaller,
    pub waiters: OutcomeWaiters,
    pub metrics: CdcMetrics,
    pub fault: FaultBox,
    pub wake: NewTransactions,
}

/// Transactions that have just started, with the requests that began them.
type BegunTransactions = BTreeMap<TransactionId, TraceContext>;

/// Transactions that have just started.
#[derive(Default)]
pub(super) struct NewTransactions {
    begun: Mutex<BegunTransactions>,
    notify: Notify,
}

impl NewTransactions {
    /// Wakes the driver for a new transaction of the current request. Only the leader calls this.
    pub fn wake_driver(&self, transaction: TransactionId) {
        let mut begun = self.begun.lock();
        // The next search of the state finds the others.
        if begun.len() < DRIVEN_MAX {
            begun.insert(transaction, TraceContext::current());
        }
        drop(begun);
        self.notify.notify_one();
    }

    fn take_begun(&self) -> BegunTransactions {
        std::mem::take(&mut *self.begun.lock())
    }
}

/// The tasks of one term of leadership.
#[derive(Default)]
struct DriverTasks {
    set: JoinSet<()>,
    transactions: HashMap<Id, TransactionId>,
    driven: DrivenTransactions,
}

impl TransactionService {
    /// Drives transactions whenever this server leads, until `stop` or the end of the group.
    pub async fn run(self: Arc<Self>, group: Group, stop: CancellationToken) {
        let mut leadership = group.watch_leader();
        loop {
            if group.is_leader() {
                let term = leadership.current();
                tokio::select! {
                    biased;
                    () = stop.cancelled() => return,
                    changed = leadership.changed() => if changed.is_none() { return },
                    () = self.clone().drive_as_leader(&group) => {}
                }
                tracing::info!(?term, "no longer driving transactions");
                self.waiters.dismiss_all();
                self.metrics.running.set(0);
                continue;
            }
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                changed = leadership.changed() => if changed.is_none() { return },
            }
        }
    }

    /// Drives transactions. Returns once this server finds that it does not lead. Its tasks end
    /// with it.
    async fn drive_as_leader(self: Arc<Self>, group: &Group) {
        while let Err(error) = group.wait_readable(Instant::now() + PROPOSE).await {
            tracing::debug!(%error, "leadership is not confirmed yet");
            tokio::time::sleep(PAUSE).await;
            if !group.is_leader() {
                return;
            }
        }
        tracing::info!("driving transactions");
        let mut tasks = DriverTasks::default();
        let mut tick = tokio::time::interval(SEARCH_INTERVAL);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let mut begun = BegunTransactions::new();
            let found = tokio::select! {
                _ = tick.tick() => group.read_local(|store| tasks.driven.find_undriven(store)),
                () = self.wake.notify.notified() => {
                    begun = self.wake.take_begun();
                    let begun = begun.keys().copied();
                    Ok(begun.filter_map(|begun| tasks.driven.begin_driving(begun)).collect())
                }
                Some(ended) = tasks.set.join_next_with_id() => {
                    let id = match ended {
                        Ok((id, ())) => id,
                        Err(error) => error.id(), // the task panicked; the state still has the transaction
                    };
                    match tasks.transactions.remove(&id) {
                        Some(ended) => group.read_local(|store| tasks.driven.end_driving(ended, store)),
                        None => Ok(Vec::new()),
                    }
                }
            };
            self.drive_all(group, &mut tasks, found, begun);
            let running = i64::try_from(tasks.driven.count()).unwrap_or(i64::MAX);
            self.metrics.running.set(running);
        }
    }

    /// Starts a task for each of these transactions.
    fn drive_all(
        self: &Arc<Self>,
        group: &Group,
        tasks: &mut DriverTasks,
        found: Result<Vec<TransactionId>, Fault>,
        mut begun: BegunTransactions,
    ) {
        let found = match found {
            Ok(found) => found,
            Err(fault) => return drop(self.fault.report_fault(&fault)),
        };
        for transaction in found {
            let (service, group) = (self.clone(), group.clone());
            let task = async move { service.drive_transaction(&group, transaction).await };
            let request = begun.remove(&transaction).unwrap_or_default();
            let id = tasks.set.spawn(request.scope(task)).id();
            tasks.transactions.insert(id, transaction);
        }
    }

    /// Drives one transaction until it ends, or until this server no longer leads.
    async fn drive_transaction(&self, group: &Group, transaction: TransactionId) {
        let began = Instant::now();
        let mut driver = TransactionDriver::new(transaction);
        let mut event = DriverEvent::Resumed;
        let mut wait = StepWait::default();
        loop {
            let clocks = DriverClocks {
                group: group.clock(),
                monotonic: began.elapsed(),
            };
            let action = match group.read_local(|store| driver.next_action(event, clocks, store)) {
                Ok(action) => action,
                Err(fault) => return drop(self.fault.report_fault(&fault)),
            };
            event = match action {
                DriverAction::Ask(call) => self.caller.call_shard(&call, &mut wait).await,
                DriverAction::Pause(pause) => {
                    tokio::time::sleep(pause).await;
                    DriverEvent::Resumed
                }
                DriverAction::Propose(header, command) => {
                    match propose_command(group, header, &command).await {
                        Some(event) => event,
                        None => return,
                    }
                }
                DriverAction::Tell(request, outcome) => {
                    self.waiters.send_outcome(request, &outcome);
                    DriverEvent::Resumed
                }
                DriverAction::End(end) => return self.handle_end(transaction, end),
            };
        }
    }

    fn handle_end(&self, transaction: TransactionId, end: DriverEnd) {
        match end {
            DriverEnd::Finished { request, outcome } => {
                if outcome == TransactionOutcome::Stuck {
                    tracing::error!(%transaction, "a shard refused a step of a committed transaction");
                }
                self.waiters.send_outcome(request, &outcome);
            }
            DriverEnd::Unknown => {}
            DriverEnd::UnexpectedReply => {
                tracing::error!(%transaction, "the state machine sent an unexpected reply");
            }
        }
    }
}

/// Proposes a command. Returns `None` if this server no longer leads.
async fn propose_command(
    group: &Group,
    header: CommandHeader,
    command: &CdcCommand,
) -> Option<DriverEvent> {
    let body = command.encode();
    let command = Command { header, body };
    match group.propose(command, Instant::now() + PROPOSE).await {
        Ok(reply) => Some(DriverEvent::Applied(reply)),
        Err(ProposeError::Overloaded | ProposeError::Deadline | ProposeError::Restoring) => {
            Some(DriverEvent::NotApplied)
        }
        Err(ProposeError::NotLeader { .. } | ProposeError::Stopped | ProposeError::TooLarge) => {
            None
        }
    }
}
