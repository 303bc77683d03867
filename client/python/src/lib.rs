//! `eggsfs._native`: the native module of the Python package, a thin wrapper around
//! [`eggs_client::blocking`].
//!
//! Paths are bytes here. The Python code in `python/eggsfs/` builds the usual interfaces for files
//! and directories on top of this module.
//!
//! **Invariant:** a call releases the global interpreter lock while it waits for the cluster or
//! copies data.
//!
//! Read `session.rs` first.

mod failure;
mod memory;
mod reader;
mod session;
mod signals;
mod snapshots;
mod status;
mod writer;

use pyo3::pymodule;

/// glibc would keep freed buffers for each thread: decision 120. Python keeps its own allocator.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// What `eggsfs` is made of; not for programs.
#[pymodule]
mod _native {
    #[pymodule_export]
    use crate::reader::Reader;
    #[pymodule_export]
    use crate::session::{Entries, Session};
    #[pymodule_export]
    use crate::writer::Writer;
}
