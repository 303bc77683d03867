//! The cross-directory coordinator (CDC) as a pure state machine. It runs mkdir, rmdir, and renames
//! that involve several shards.
//!
//! Each running *transaction* is a record in the state, with its next *step*. The leader reads the
//! step, sends it to its shard, and puts the reply into the log ([`CdcCommand::StepDone`]). That
//! entry moves the transaction on. [`TransactionDriver`] decides this order, and
//! [`DrivenTransactions`] which transactions need a driver.
//!
//! If the next step depends only on the success of the current one, the leader saves a log entry:
//! it sends the next step at once, and logs only the reply to that second step. If the leader
//! changes in between, the new one repeats both steps and gets the same replies.
//!
//! The state holds everything about a transaction. So a new leader continues where the old one
//! stopped.
//!
//! The protocol is [two-phase locking](https://en.wikipedia.org/wiki/Two-phase_locking) on names,
//! in one global order. A log entry of the coordinator is the *commit point*, which decides the
//! outcome. Before it, a refusal rolls the transaction back. After it, the transaction only goes
//! forward.
//!
//! A transaction that makes a hard link does not lock the old name if that name is on the shard of
//! the file. If another transaction has locked it, the wait is outside the global order and could
//! deadlock, so it has a short time limit.
//!
//! Creating a directory needs no lock, because a single shard decides when it attaches the
//! directory.
//!
//! **Invariant:** no transaction waits for a name while it holds a lock on a later name in the
//! global order. So transactions cannot deadlock.
//!
//! **Invariant:** the table `parents` holds each directory that has a name. A directory moves only
//! if it is not an ancestor of its new parent. One log entry both checks this and records the move.
//!
//! **Invariant:** the leader repeats a step with the same request id until it gets a definite
//! reply. `Locked` counts as a definite reply, so the next attempt gets a new request id. Each
//! leader derives the same id, from the log and from the earlier replies, which the shards
//! remember.
//!
//! So when a transaction ends, the shards have answered each of its requests and remember the
//! replies. A duplicate of a request that arrives late has no effect.
//!
//! **Invariant:** the state keeps only the outcome of a finished transaction, and only for
//! [`eggs_proto::REPLY_MS`].
//!
//! Read `machine.rs` first.

mod ancestry;
mod begin;
mod command;
mod detach;
mod driven;
mod driver;
mod exchange;
mod fix_parent;
mod invariants;
mod keys;
mod link;
mod machine;
mod make_directory;
mod next;
mod outcomes;
mod remove_directory;
mod rename;
mod restore;
mod rollback;
mod set_aside;
mod state;
mod transaction;
mod undelete_directory;
mod views;

pub use command::{CdcAnswer, CdcCommand, StepOutcome, TransactionOutcome};
pub use driven::{DRIVEN_MAX, DrivenTransactions, SEARCH_INTERVAL};
pub use driver::{DriverAction, DriverClocks, DriverEnd, DriverEvent, TransactionDriver};
pub use invariants::{check_page, check_state};
pub use keys::CDC_TABLES;
pub use machine::CdcMachine;
pub use next::{NextStep, next_step, pending_steps, step_at};
pub use views::{
    StuckTransaction, list_parents, parent_of, recorded_answer, status, stuck_transactions,
};

/// How long a transaction waits for a locked name, in milliseconds of steady time.
pub const LOCK_WAIT_MS: u64 = 10_000;
/// How long a transaction waits for a directory with a locked name in it, in milliseconds of log
/// time since its start. The wait is short, because the holder of that lock may wait for a name
/// that this transaction has locked.
pub const DETACH_WAIT_MS: u64 = 2_000;
/// The largest number of running transactions.
pub const RUNNING_MAX: u64 = 65_536;
