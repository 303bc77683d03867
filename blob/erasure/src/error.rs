//! Errors of encoding and rebuilding.

use eggs_proto::Scheme;

/// The input is invalid. The cause is never the content of the cells.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodingError {
    #[error("{0} is not an erasure scheme")]
    Scheme(Scheme),
    /// The number of buffers does not match the number of cells.
    #[error("{given} buffers instead of {expected}")]
    Count { given: usize, expected: usize },
    #[error("buffers of {one} and of {other} bytes in one stripe")]
    Length { one: usize, other: usize },
    #[error("there is no cell {0}")]
    Cell(usize),
    #[error("cell {0} was given twice")]
    Twice(usize),
    /// Fewer than `D` cells were given.
    #[error("{given} cells are too few to rebuild from: {needed} are needed")]
    TooFew {
        /// How many there were.
        given: usize,
        /// `D`.
        needed: usize,
    },
}
