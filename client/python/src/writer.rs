//! Writes files.

use std::process;
use std::sync::{Mutex, PoisonError};

use eggs_client::blocking::{BlockingError, BlockingWriter};
use eggs_client::{ClientError, ClosedReason};
use pyo3::{Bound, PyAny, PyResult, Python, pyclass, pymethods};

use crate::failure::raise;
use crate::memory::Memory;

/// A file that becomes visible when it is published.
#[pyclass(frozen)]
pub(crate) struct Writer {
    /// `None` after publishing or discarding.
    file: Mutex<Option<BlockingWriter>>,
    /// The path as the program gave it, for error messages.
    path: Vec<u8>,
    /// The process that writes the file. In a forked process, the lock may stay locked for ever.
    process: u32,
}

impl Writer {
    pub(crate) fn new(file: BlockingWriter, path: Vec<u8>) -> Self {
        Self {
            file: Mutex::new(Some(file)),
            path,
            process: process::id(),
        }
    }

    /// Uses the file without the interpreter lock, because another thread may wait for that lock
    /// while it uses the file.
    fn with<T: Send>(
        &self,
        py: Python<'_>,
        work: impl FnOnce(&mut Option<BlockingWriter>) -> Result<T, BlockingError> + Send,
    ) -> PyResult<T> {
        let done = py.detach(|| {
            if self.process != process::id() {
                return Err(BlockingError::Forked);
            }
            work(&mut self.file.lock().unwrap_or_else(PoisonError::into_inner))
        });
        done.map_err(|error| raise(py, &error, &[&self.path]))
    }
}

#[pymethods]
impl Writer {
    /// Appends the bytes of a buffer and returns their number.
    fn append(&self, py: Python<'_>, buffer: &Bound<'_, PyAny>) -> PyResult<usize> {
        let memory = Memory::of(buffer)?;
        let bytes = memory.bytes();
        self.with(py, |file| {
            file.as_mut().ok_or(given_up())?.append(bytes)?;
            Ok(bytes.len())
        })
    }

    /// Returns the bytes of the file so far. When it appends, the old bytes count too.
    fn size(&self, py: Python<'_>) -> PyResult<u64> {
        self.with(py, |file| Ok(file.as_ref().ok_or(given_up())?.len()))
    }

    /// Fills a buffer with appended bytes and returns their number: fewer only at the end.
    fn read_into(&self, py: Python<'_>, offset: u64, buffer: &Bound<'_, PyAny>) -> PyResult<usize> {
        let mut memory = Memory::of(buffer)?;
        let into = memory.bytes_mut()?;
        self.with(py, |file| {
            file.as_mut().ok_or(given_up())?.read_at(offset, into)
        })
    }

    /// Makes the file visible and returns the number of its inode.
    fn publish(&self, py: Python<'_>) -> PyResult<u64> {
        self.with(py, |file| {
            Ok(file.take().ok_or(given_up())?.publish()?.into())
        })
    }

    /// Discards the file.
    fn discard(&self, py: Python<'_>) {
        py.detach(|| {
            if self.process == process::id() {
                drop(
                    self.file
                        .lock()
                        .unwrap_or_else(PoisonError::into_inner)
                        .take(),
                );
            }
        });
    }
}

const fn given_up() -> ClientError {
    ClientError::Closed(ClosedReason::Aborted)
}
