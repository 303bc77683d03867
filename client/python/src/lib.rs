//! `eggsfs._native`: files of a cluster for Python. A thin skin over [`eggs_client::blocking`];
//! paths are bytes, and what a Python programmer expects of a file or a directory is made of it in
//! `python/eggsfs/`.
//!
//! No call holds the interpreter lock while it waits or copies.
//!
//! **Invariant:** a call that waits for the cluster releases the lock of the interpreter.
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
