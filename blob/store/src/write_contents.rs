//! Writes the contents of a new block file.
//!
//! Large blocks bypass the page cache
//! ([`O_DIRECT`](https://man7.org/linux/man-pages/man2/open.2.html)). A new block is rarely read
//! soon, so caching it would evict useful pages. The copy into fresh memory would also cost several
//! times the CPU time of the disk write.

use std::fs::File;
use std::io::{self, IoSlice, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;

use eggs_proto::PAGE_BYTES;
use rustix::fs::{FallocateFlags, OFlags, fallocate, fcntl_getfl, fcntl_setfl};
use rustix::io::Errno;

/// How data reaches the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteMode {
    Cached,
    /// Directly from the caller's buffer, where the file system supports it.
    Direct,
}

impl WriteMode {
    /// Chooses direct writes for buffers of at least `direct_bytes_min`. Disks accept only whole,
    /// aligned pages.
    pub fn for_buffer(data: &[u8], direct_bytes_min: u64) -> Self {
        let aligned = (data.as_ptr() as usize | data.len()).is_multiple_of(PAGE_BYTES);
        if aligned && data.len() as u64 >= direct_bytes_min {
            Self::Direct
        } else {
            Self::Cached
        }
    }
}

/// Writes a whole file without syncing it. Allocates the space first, so a full disk fails here and
/// not at the fsync.
pub(crate) fn write_contents(
    mut file: &File,
    data: &[u8],
    trailer: &[u8],
    mode: WriteMode,
) -> io::Result<()> {
    let length = (data.len() + trailer.len()) as u64;
    match fallocate(file, FallocateFlags::empty(), 0, length) {
        Ok(()) | Err(Errno::OPNOTSUPP | Errno::NOSYS) => {}
        Err(error) => return Err(error.into()),
    }
    let done = match mode {
        WriteMode::Cached => 0,
        WriteMode::Direct => write_direct(file, data)?,
    };
    // Usually one call writes everything that is left.
    file.seek(SeekFrom::Start(done as u64))?;
    let parts = [IoSlice::new(&data[done..]), IoSlice::new(trailer)];
    let done = done + file.write_vectored(&parts)?;
    let (data_left, in_trailer) = (data.get(done..), done.saturating_sub(data.len()));
    file.write_all(data_left.unwrap_or_default())?;
    file.write_all(trailer.get(in_trailer..).unwrap_or_default())
}

/// Writes directly as much as possible, and returns that number of bytes.
fn write_direct(file: &File, data: &[u8]) -> io::Result<usize> {
    let flags = fcntl_getfl(file)?;
    match fcntl_setfl(file, flags | OFlags::DIRECT) {
        Ok(()) => {}
        Err(Errno::INVAL) => return Ok(0), // for example tmpfs
        Err(error) => return Err(error.into()),
    }
    let mut done = 0;
    while done < data.len() {
        match file.write_at(&data[done..], done as u64) {
            // The cached write that follows reports the error.
            Ok(0) => break,
            Ok(count) => done += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            // The disk needs another alignment, or a partial write ended inside of a page.
            Err(error) if error.raw_os_error() == Some(Errno::INVAL.raw_os_error()) => break,
            Err(error) => return Err(error),
        }
    }
    fcntl_setfl(file, flags)?;
    Ok(done)
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    /// Whole pages at an address that is a multiple of their size, after so many bytes that are
    /// not.
    fn pages(count: usize, shift: usize) -> (Vec<u8>, usize) {
        let mut memory = vec![0; (count + 2) * PAGE_BYTES];
        let from = memory.as_ptr().align_offset(PAGE_BYTES) + shift;
        for (at, byte) in memory.iter_mut().enumerate() {
            *byte = (at / 5) as u8;
        }
        (memory, from)
    }

    #[test]
    fn direct_and_buffered_writes_produce_the_same_file() {
        let dir = tempfile::tempdir().unwrap();
        for (count, shift) in [(1, 0), (64, 0), (64, 512), (64, 1), (300, 0)] {
            let (memory, from) = pages(count, shift);
            let data = &memory[from..from + count * PAGE_BYTES];
            for mode in [WriteMode::Cached, WriteMode::Direct] {
                let path = dir.path().join(format!("{count}-{shift}-{mode:?}"));
                let file = File::create_new(&path).unwrap();
                write_contents(&file, data, b"the trailer", mode).unwrap();
                assert!(!fcntl_getfl(&file).unwrap().contains(OFlags::DIRECT));
                let mut read = Vec::new();
                File::open(&path).unwrap().read_to_end(&mut read).unwrap();
                assert!(
                    read == [data, b"the trailer"].concat(),
                    "{count} {shift} {mode:?}"
                );
            }
        }
    }

    #[test]
    fn only_large_whole_pages_use_direct_io() {
        let (memory, from) = pages(8, 0);
        let mode = |from: usize, len: usize| {
            WriteMode::for_buffer(&memory[from..from + len], 4 * PAGE_BYTES as u64)
        };
        assert_eq!(mode(from, 4 * PAGE_BYTES), WriteMode::Direct);
        assert_eq!(mode(from, 3 * PAGE_BYTES), WriteMode::Cached);
        assert_eq!(mode(from + 512, 4 * PAGE_BYTES), WriteMode::Cached);
        assert_eq!(mode(from, 4 * PAGE_BYTES + 512), WriteMode::Cached);
    }
}
