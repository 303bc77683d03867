//! An open file.

use eggs_client::blocking::BlockingReader;
use pyo3::{Bound, PyAny, PyResult, Python, pyclass, pymethods};

use crate::failure::raise;
use crate::memory::Memory;

/// A file open for reading, without a position.
#[pyclass(frozen)]
pub(crate) struct Reader {
    pub(crate) file: BlockingReader,
    /// As the program said it, for errors.
    pub(crate) path: Vec<u8>,
}

#[pymethods]
impl Reader {
    /// Bytes of the file.
    #[getter]
    fn size(&self) -> u64 {
        self.file.size()
    }

    /// The number of the inode.
    #[getter]
    fn inode(&self) -> u64 {
        self.file.inode().into()
    }

    /// The version of the content.
    #[getter]
    fn version(&self) -> u64 {
        self.file.content().version.into()
    }

    /// Fills a buffer with the bytes at an offset and returns how many there were: fewer only at
    /// the end of the file.
    fn read_into(&self, py: Python<'_>, offset: u64, buffer: &Bound<'_, PyAny>) -> PyResult<usize> {
        let mut memory = Memory::of(buffer)?;
        let into = memory.bytes_mut()?;
        let read = py.detach(|| self.file.read_at(offset, into));
        read.map_err(|error| raise(py, &error, &[&self.path]))
    }
}
