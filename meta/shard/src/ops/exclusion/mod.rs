//! Keeping other clients away for a limited time: advisory locks, loans and long leases.
//!
//! Their deadlines are in the replicated state, so a new leader honours them.

mod allow_long_leases;
mod borrow_directories;
mod loan_batch;
mod set_locks;
