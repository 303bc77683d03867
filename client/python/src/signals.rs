//! Ctrl-C while a call waits.
//!
//! Python runs signal handlers only on its main thread, and only when that thread asks. So each
//! call asks while it waits, and keeps what the handler raised for the moment when the call has
//! ended.

use std::cell::Cell;

use pyo3::{PyErr, Python};

thread_local! {
    static RAISED: Cell<Option<PyErr>> = const { Cell::new(None) };
}

/// Runs the handlers of signals that have arrived. Returns true if one of them raised an exception.
pub(crate) fn has_raised() -> bool {
    let raised = Python::try_attach(|py| match py.check_signals() {
        Ok(()) => false,
        Err(error) => {
            RAISED.set(Some(error));
            true
        }
    });
    // While the interpreter exits, finalizers still publish the files that the program left open.
    raised.unwrap_or(false)
}

/// What the handler raised on this thread.
pub(crate) fn take() -> Option<PyErr> {
    RAISED.take()
}
