//! The two directions of a connection, in the clear or encrypted.

use std::io::{self, IoSlice};
use std::os::fd::AsFd as _;

use bytes::{BufMut as _, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, Interest, ReadHalf, WriteHalf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::task::coop::consume_budget;

use crate::low_water::{self, LOW_WATER_MAX};
use crate::tls::EncryptedStream;
use crate::{PayloadSource, scatter};

/// Size of the pieces in which an encrypted connection sends payloads that are not in memory, in
/// bytes.
const COPY_BYTES: usize = 128 << 10;

/// The receiving side of a connection.
pub(crate) enum ReadSide {
    Plain {
        socket: OwnedReadHalf,
        /// Current `SO_RCVLOWAT` of the socket, in bytes.
        low_water: usize,
    },
    Encrypted(ReadHalf<EncryptedStream>),
}

/// The sending side of a connection.
pub(crate) enum WriteSide {
    Plain(OwnedWriteHalf),
    Encrypted {
        stream: WriteHalf<EncryptedStream>,
        /// Used again for each payload that is not in memory.
        copied: Vec<u8>,
    },
}

pub(crate) fn split_plain(stream: TcpStream) -> (ReadSide, WriteSide) {
    let (socket, writer) = stream.into_split();
    let reader = ReadSide::Plain {
        socket,
        low_water: 1,
    };
    (reader, WriteSide::Plain(writer))
}

pub(crate) fn split_encrypted(stream: EncryptedStream) -> (ReadSide, WriteSide) {
    let (reader, writer) = tokio::io::split(stream);
    let writer = WriteSide::Encrypted {
        stream: writer,
        copied: Vec::new(),
    };
    (ReadSide::Encrypted(reader), writer)
}

impl ReadSide {
    /// Reads once. Returns 0 if the peer disconnected.
    pub(crate) async fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain { socket, low_water } => {
                set_low_water(socket, low_water, 1);
                socket.read(into).await
            }
            Self::Encrypted(stream) => stream.read(into).await,
        }
    }

    /// Appends up to `missing` bytes to the parts, which must have room for them. Returns 0 if the
    /// peer disconnected.
    pub(crate) async fn read_parts(
        &mut self,
        parts: &mut [BytesMut],
        missing: usize,
    ) -> io::Result<usize> {
        let (socket, low_water) = match self {
            Self::Plain { socket, low_water } => (socket, low_water),
            Self::Encrypted(stream) => return read_encrypted(stream, parts, missing).await,
        };
        loop {
            consume_budget().await;
            match scatter::receive_parts((*socket).as_ref(), parts, missing.min(LOW_WATER_MAX)) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                done => return done,
            }
            set_low_water(socket, low_water, missing.min(LOW_WATER_MAX));
            socket.readable().await?;
        }
    }
}

async fn read_encrypted(
    stream: &mut ReadHalf<EncryptedStream>,
    parts: &mut [BytesMut],
    missing: usize,
) -> io::Result<usize> {
    let free = |part: &BytesMut| part.capacity() - part.len();
    match parts.iter_mut().find(|part| free(part) > 0) {
        Some(part) => {
            let room = free(part).min(missing);
            stream.read_buf(&mut part.limit(room)).await
        }
        None => Err(io::ErrorKind::InvalidInput.into()),
    }
}

fn set_low_water(socket: &OwnedReadHalf, current: &mut usize, bytes: usize) {
    // If this fails, the task wakes more often. The value must not exceed what the peer still
    // sends.
    if bytes != *current && low_water::set(socket.as_ref(), bytes).is_ok() {
        *current = bytes;
    }
}

impl WriteSide {
    /// Sends some of the bytes and returns their number.
    pub(crate) async fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.write_vectored(slices).await,
            Self::Encrypted { stream, .. } => stream.write_vectored(slices).await,
        }
    }

    /// Sends what encryption still holds back.
    pub(crate) async fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Plain(_) => Ok(()),
            Self::Encrypted { stream, .. } => stream.flush().await,
        }
    }

    /// Sends some bytes of a payload that is not in memory. Returns 0 if the peer takes no more.
    pub(crate) async fn send_source(
        &mut self,
        source: &mut dyn PayloadSource,
    ) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => {
                consume_budget().await;
                let socket = (*socket).as_ref();
                let send = || source.send(socket.as_fd());
                socket.async_io(Interest::WRITABLE, send).await
            }
            Self::Encrypted { stream, copied } => {
                copied.resize(COPY_BYTES, 0);
                let read = source.read(copied)?;
                stream.write_all(&copied[..read]).await?;
                Ok(read)
            }
        }
    }

    /// Tells the peer that nothing follows.
    pub(crate) async fn shutdown(&mut self) -> io::Result<()> {
        match self {
            Self::Plain(socket) => socket.shutdown().await,
            Self::Encrypted { stream, .. } => stream.shutdown().await,
        }
    }
}
