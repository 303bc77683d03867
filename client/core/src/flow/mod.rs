//! Flow control: how many bytes of blocks travel at once, and which transfer is late (ADR 125).
//!
//! A client has one [`LinkFlow`] for reads and one for writes, because a link has two directions.
//! [`window`] makes all decisions, and is pure. Requests for metadata never wait here.
//!
//! **Invariant:** a transfer that makes progress does not time out, and neither does one that waits
//! behind such transfers.

mod idle_deadline;
mod link;
#[cfg(test)]
mod simulation;
mod window;

pub(crate) use idle_deadline::IdleDeadline;
pub(crate) use link::{LOOK_PERIOD, LinkFlow, LinkTransfer};
pub(crate) use window::Lateness;
