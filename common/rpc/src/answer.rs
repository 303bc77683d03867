//! Answers of a server. A payload is in memory, or comes from a source such as a file without a
//! copy.

use std::os::fd::BorrowedFd;
use std::{fmt, io};

use bytes::Bytes;

use crate::{Payload, Reply};

/// A payload that is not in memory.
pub trait PayloadSource: Send + 'static {
    /// Returns the number of bytes left to send. The first result is the length of the payload and
    /// must not change.
    fn remaining(&self) -> usize;

    /// Sends some bytes to a non-blocking socket and returns their number, like `write`.
    ///
    /// Returns `WouldBlock` if the socket is full, and must not block otherwise either. Any other
    /// error closes the connection, because the peer already knows the length.
    fn send(&mut self, socket: BorrowedFd<'_>) -> io::Result<usize>;

    /// Takes some bytes and returns their number, like `read`. An encrypted connection cannot use
    /// [`PayloadSource::send`].
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize>;
}

/// The payload of an answer.
#[derive(derive_more::From)]
pub enum Bulk {
    #[from]
    Memory(Payload),
    Source(Box<dyn PayloadSource>),
}

#[derive(Debug, Default)]
pub struct Answer {
    pub body: Bytes,
    pub payload: Bulk,
}

impl Bulk {
    /// Returns the number of bytes left to send.
    pub fn len(&self) -> usize {
        match self {
            Self::Memory(payload) => payload.len(),
            Self::Source(source) => source.remaining(),
        }
    }

    /// Returns true if no bytes are left to send.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl Default for Bulk {
    fn default() -> Self {
        Self::Memory(Payload::default())
    }
}

impl From<Bytes> for Bulk {
    fn from(bytes: Bytes) -> Self {
        Self::Memory(bytes.into())
    }
}

impl From<Reply> for Answer {
    fn from(reply: Reply) -> Self {
        Self {
            body: reply.body,
            payload: reply.payload.into(),
        }
    }
}

impl fmt::Debug for Bulk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self {
            Self::Memory(_) => "bytes",
            Self::Source(_) => "source",
        };
        write!(f, "{} {kind}", self.len())
    }
}
