//! An open file for programs without an async runtime.

use std::io::{self, Read, Seek, SeekFrom};
use std::sync::Arc;

use eggs_proto::{ContentStamp, InodeId};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use super::client::BlockingClient;
use super::error::BlockingError;
use super::process_bound::PerProcess;
use super::ranges::RangeRead;
use crate::client::Client;
use crate::error::ClientError;
use crate::path::FollowLast;
use crate::read::FileReader;

/// Files opened at the same time.
const OPENS_IN_FLIGHT: usize = 64;

/// An open file with a position. It keeps the content that the file had when it was opened.
///
/// Sequential reads are read ahead. A [`std::io::BufReader`] around it saves calls, not requests.
pub struct BlockingReader {
    /// Must be dropped before the client, because it uses the client's runtime.
    reader: PerProcess<FileReader>,
    client: BlockingClient,
    inode: InodeId,
    content: ContentStamp,
    position: u64,
}

impl BlockingClient {
    /// Opens a file for reading.
    ///
    /// # Errors
    /// `IsDirectory`. Also the [common errors](crate::blocking#errors). A retry is safe.
    pub fn open(&self, path: impl AsRef<[u8]>) -> Result<BlockingReader, BlockingError> {
        let reader = self.wait(async |client| open_path(client, path.as_ref()).await)?;
        Ok(BlockingReader::new(self, reader))
    }

    /// Opens the content that another reader has, also after a rename or a replacement. Sends no
    /// request. Reads fail once the collector has erased that version.
    ///
    /// # Errors
    /// As [`BlockingClient::connect`], only in a forked process. A retry is safe.
    pub fn reopen(
        &self,
        file: InodeId,
        content: ContentStamp,
    ) -> Result<BlockingReader, BlockingError> {
        let reader = self.connection()?.client.reader_for(file, None, content);
        Ok(BlockingReader::new(self, reader))
    }

    /// Opens many files, 64 at a time. Stops at the first error, and returns the index of its file.
    ///
    /// # Errors
    /// As [`BlockingClient::open`]. A retry is safe.
    pub fn open_many<P: AsRef<[u8]>>(
        &self,
        paths: &[P],
    ) -> Result<Vec<BlockingReader>, (usize, BlockingError)> {
        let mut readers = Vec::with_capacity(paths.len());
        let opened = self.wait(async |client| {
            let opens = paths.iter().map(|path| open_path(client, path.as_ref()));
            let mut opens = stream::iter(opens).buffered(OPENS_IN_FLIGHT);
            while let Some(reader) = opens.try_next().await? {
                readers.push(BlockingReader::new(self, reader));
            }
            Ok(())
        });
        opened.map_err(|error| (readers.len(), error))?;
        Ok(readers)
    }
}

async fn open_path(client: &Client, path: &[u8]) -> Result<Arc<FileReader>, ClientError> {
    let found = client.resolve(path, FollowLast::Yes).await?;
    client.open(found.inode).await
}

impl BlockingReader {
    fn new(client: &BlockingClient, reader: Arc<FileReader>) -> Self {
        Self {
            client: client.clone(),
            inode: reader.inode(),
            content: reader.content(),
            position: 0,
            reader: PerProcess::new(reader),
        }
    }

    /// Bytes of the file.
    pub const fn size(&self) -> u64 {
        self.content.size
    }

    /// The file.
    pub const fn inode(&self) -> InodeId {
        self.inode
    }

    /// Identifies the bytes that this reader returns, for [`BlockingClient::reopen`].
    pub const fn content(&self) -> ContentStamp {
        self.content
    }

    /// Reads at an offset. Returns the number of bytes, which is less than requested only at the
    /// end of the file. Does not move the position.
    ///
    /// # Errors
    /// As [`FileReader::read_at`]. A retry is safe.
    pub fn read_at(&self, offset: u64, into: &mut [u8]) -> Result<usize, BlockingError> {
        let range = RangeRead {
            file: self,
            offset,
            into,
        };
        let lens = self.client.read_many(vec![range])?;
        Ok(lens.first().copied().unwrap_or(0))
    }

    pub(super) fn current_reader(&self) -> Result<Arc<FileReader>, BlockingError> {
        let open = || {
            self.client
                .wait(async |client| Ok(client.reader_for(self.inode, None, self.content)))
        };
        self.reader.get(open)
    }
}

impl Read for BlockingReader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let len = self.read_at(self.position, into)?;
        self.position += len as u64;
        Ok(len)
    }
}

impl Seek for BlockingReader {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::Current(by) => self.position.checked_add_signed(by),
            SeekFrom::End(by) => self.content.size.checked_add_signed(by),
        };
        let outside = || io::Error::new(io::ErrorKind::InvalidInput, "seek to a negative offset");
        self.position = position.ok_or_else(outside)?;
        Ok(self.position)
    }
}
