//! Sends pages of a block without copying them
//! ([splice(2)](https://man7.org/linux/man-pages/man2/splice.2.html)).
//!
//! The pages wait in pipes, which keep them in memory. So sending them never waits for a disk.

use std::collections::VecDeque;
use std::io;
use std::os::fd::BorrowedFd;

use eggs_proto::block::BlockRefusal;
use eggs_proto::{BlockId, Checksum};
use rustix::io::Errno;
use rustix::pipe::{SpliceFlags, splice};

use crate::access::BlockFile;
use crate::pipes::{PIPE_BYTES, Pipe, PipePool};
use crate::read::{PageRange, parse_checksums};
use crate::{Disk, StoreError};

/// Pages of a block in pipes, in order.
#[derive(Debug)]
pub struct PinnedPages {
    /// Expected checksum of each page.
    pub checksums: Vec<Checksum>,
    pages: PipedPages,
}

/// Pipes with pages. They return to their pool when dropped.
#[derive(Debug)]
struct PipedPages {
    pipes: VecDeque<Pipe>,
    home: PipePool,
}

impl Disk {
    /// Like [`Disk::read`], but without a copy. Returns `None` if there are too few pipes, or if
    /// the file system does not support it.
    pub fn pin_pages(
        &self,
        block: BlockId,
        page: u32,
        pages: u32,
        pipes: &PipePool,
    ) -> Result<Option<PinnedPages>, StoreError> {
        let opened = self.open_block(block)?;
        let page_range = PageRange::within((opened.size, opened.packed), page, pages)?;
        let Some(taken) = pipes.take_pipes(page_range.bytes) else {
            return Ok(None);
        };
        let mut pages = PipedPages {
            pipes: taken.into(),
            home: pipes.clone(),
        };
        if !self.fill_pipes(&mut pages, &opened, &page_range)? {
            return Ok(None);
        }
        let sums = self.read_to_vec(&opened, page_range.sums_offset, page_range.sums_bytes)?;
        Ok(Some(PinnedPages {
            checksums: parse_checksums(&sums),
            pages,
        }))
    }

    /// Moves pages into the pipes. Returns `false` if the file system or the pipes do not allow it.
    fn fill_pipes(
        &self,
        pages: &mut PipedPages,
        file: &BlockFile,
        page_range: &PageRange,
    ) -> Result<bool, StoreError> {
        let mut left = page_range.bytes;
        let mut offset = page_range.offset;
        for pipe in &mut pages.pipes {
            let mut room = left.min(PIPE_BYTES);
            while room > 0 {
                // The call waits for the disk, but never for a pipe that takes less than its size.
                let flags = SpliceFlags::NONBLOCK;
                let moved = splice(
                    &file.file,
                    Some(&mut offset),
                    &pipe.write,
                    None,
                    room,
                    flags,
                );
                match moved {
                    // The file is shorter than its footer says.
                    Ok(0) => return Err(BlockRefusal::Damaged.into()),
                    Ok(moved) => {
                        pipe.held += moved;
                        room -= moved;
                        left -= moved;
                    }
                    Err(Errno::INTR) => {}
                    Err(Errno::INVAL | Errno::AGAIN) => return Ok(false),
                    Err(error) => {
                        return Err(self.count_error("read a block file", io::Error::from(error)));
                    }
                }
            }
        }
        Ok(true)
    }
}

impl PinnedPages {
    /// Bytes that are not sent yet.
    pub fn remaining(&self) -> usize {
        self.pages.pipes.iter().map(|pipe| pipe.held).sum()
    }

    /// Sends some bytes to a non-blocking socket. Returns `WouldBlock` if the socket takes none
    /// now.
    pub fn send_to(&mut self, socket: BorrowedFd<'_>) -> io::Result<usize> {
        let more = self.pages.pipes.len() > 1;
        let Some(pipe) = self.pages.pipes.front_mut() else {
            return Ok(0);
        };
        let flags = if more {
            SpliceFlags::NONBLOCK | SpliceFlags::MORE
        } else {
            SpliceFlags::NONBLOCK
        };
        let sent = splice(&pipe.read, None, socket, None, pipe.held, flags)?;
        self.consume_bytes(sent);
        Ok(sent)
    }

    /// Copies some bytes out of the pipes.
    pub fn read_into(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let Some(pipe) = self.pages.pipes.front() else {
            return Ok(0);
        };
        let len = into.len().min(pipe.held);
        let read = rustix::io::read(&pipe.read, &mut into[..len])?;
        self.consume_bytes(read);
        Ok(read)
    }

    /// Counts bytes that have left the first pipe. An empty pipe returns to its pool.
    fn consume_bytes(&mut self, bytes: usize) {
        if let Some(pipe) = self.pages.pipes.front_mut() {
            pipe.held = pipe.held.saturating_sub(bytes);
            if pipe.held == 0 {
                let empty = self.pages.pipes.pop_front();
                self.pages.home.return_pipes(empty);
            }
        }
    }
}

impl Drop for PipedPages {
    fn drop(&mut self) {
        self.home.return_pipes(self.pipes.drain(..));
    }
}
