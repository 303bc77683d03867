//! Access of restricted clients (ADR 57).
//!
//! Each request of a restricted client needs rights ([`needs`]). A server asks for the parents of a
//! directory until it meets a root of the identity that gives the right ([`AccessCheck`]).
//! [`AccessWatch`] sends these queries.
//!
//! **Invariant:** a server that cannot find out refuses.

mod check;
pub mod needs;
mod permissions;
#[cfg(test)]
mod tests;
mod watch;

pub use check::{AccessCheck, AccessStop, AccessView};
pub use needs::{AccessNeed, InodeUse};
pub use watch::AccessWatch;
