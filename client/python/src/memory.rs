//! The memory of Python objects, read and filled in place.
#![allow(unsafe_code, reason = "Python hands out pointers")]

use pyo3::buffer::PyUntypedBuffer;
use pyo3::exceptions::{PyBufferError, PyValueError};
use pyo3::{Bound, PyAny, PyErr, PyResult};

/// The memory of an object with the buffer protocol: `bytes`, `bytearray`, `memoryview`, an array.
pub(crate) struct Memory(PyUntypedBuffer);

impl Memory {
    pub(crate) fn of(object: &Bound<'_, PyAny>) -> PyResult<Self> {
        let buffer = PyUntypedBuffer::get(object)?;
        if !buffer.is_c_contiguous() {
            return Err(PyBufferError::new_err("the buffer is not contiguous"));
        }
        Ok(Self(buffer))
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        match self.0.len_bytes() {
            0 => &[],
            // SAFETY: Python keeps the memory of a contiguous buffer where it is, this long, until
            // the buffer is released, which `self` does when it is dropped. A program that writes
            // to it meanwhile gets some mixture of bytes, as from write(2).
            len => unsafe { std::slice::from_raw_parts(self.0.buf_ptr().cast(), len) },
        }
    }

    /// Refuses what is read-only.
    pub(crate) fn bytes_mut(&mut self) -> PyResult<&mut [u8]> {
        if self.0.readonly() {
            return Err(PyValueError::new_err("the buffer is read-only"));
        }
        Ok(match self.0.len_bytes() {
            0 => &mut [],
            // SAFETY: as above, and the owner of the object said that it may be written to. No
            // other slice of this call has it: a call that takes several buffers goes through
            // `cut`, which refuses those that overlap.
            len => unsafe { std::slice::from_raw_parts_mut(self.0.buf_ptr().cast(), len) },
        })
    }
}

/// Cuts the memory of several objects into pieces of given lengths, in order. Each piece lies
/// within one object.
pub(crate) fn cut<'a>(
    memories: &'a mut [Memory],
    lens: impl Iterator<Item = usize>,
) -> PyResult<Vec<&'a mut [u8]>> {
    refuse_overlap(memories)?;
    let mut rest: &'a mut [u8] = &mut [];
    let mut memories = memories.iter_mut();
    let mut pieces = Vec::new();
    for len in lens {
        while rest.is_empty() && len > 0 {
            rest = memories.next().ok_or_else(|| too_small(len))?.bytes_mut()?;
        }
        let (piece, left) = rest
            .split_at_mut_checked(len)
            .ok_or_else(|| too_small(len))?;
        pieces.push(piece);
        rest = left;
    }
    Ok(pieces)
}

/// The same array given twice would be two slices of one memory.
fn refuse_overlap(memories: &[Memory]) -> PyResult<()> {
    let full = memories.iter().filter(|memory| memory.0.len_bytes() > 0);
    let mut places: Vec<(usize, usize)> = full
        .map(|memory| (memory.0.buf_ptr() as usize, memory.0.len_bytes()))
        .collect();
    places.sort_unstable();
    let overlap = |pair: &[(usize, usize)]| pair[0].0 + pair[0].1 > pair[1].0;
    if places.windows(2).any(overlap) {
        return Err(PyValueError::new_err("the buffers overlap"));
    }
    Ok(())
}

fn too_small(len: usize) -> PyErr {
    PyValueError::new_err(format!(
        "the buffers have no room for a range of {len} bytes"
    ))
}
