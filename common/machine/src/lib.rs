//! Replicated state machines and the stores of their state.
//!
//! The same state machine runs over [`MemoryStore`] in tests and over RocksDB in production. Both
//! implement [`StoreRead`]. [`apply_entry`] drives the machine and adds what every group needs:
//!
//! - clocks for dates, deadlines and order,
//! - the original reply for a retry,
//! - the guarantee that a refused command has no side effects.
//!
//! **Invariant:** the next state depends only on the last state and the log entry.
//!
//! Read `traits.rs` first.

mod changes;
mod entry;
mod key_range;
mod log_clock;
mod memory;
mod overlay;
mod replies;
mod row;
mod skipped_id;
mod store;
mod stored;
mod traits;

pub mod bugs;
pub mod conformance;
pub mod golden;

pub use changes::Changes;
pub use entry::{AppliedEntry, Command, CommandHeader, Entry, apply_entry};
pub use log_clock::{ClockReading, LogClock, SteadyClock};
pub use memory::MemoryStore;
pub use overlay::{Over, Overlay};
pub use replies::{REPLIES, REPLY_TABLES};
pub use row::Row;
pub use skipped_id::{IdSpace, dated_id, skipped_id};
pub use store::{Scan, ScanDirection, Store, StoreRead, Table, TableSpec, Visit};
pub use stored::{Stored, StoredCursor, StoredNumber, decode_command, from_bytes, to_bytes};
pub use traits::{ApplyContext, Fault, Outcome, PutRow, RestoredRow, StateMachine};
