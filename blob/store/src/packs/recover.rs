//! Reads the tables of all packs when a disk opens, and completes interrupted changes.
//!
//! **Invariant:** a damaged or unreadable pack costs only its own blocks. A disk that takes no
//! changes still opens.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use eggs_proto::PAGE_BYTES;
use rustix::fs::{Advice, SeekFrom, fadvise, seek};

use super::PackPlace;
use super::change::punch_hole;
use super::table::{TABLE_BYTES, parse_entries};
use crate::disk_errors::is_medium_error;
use crate::paths::parse_pack;
use crate::{Disk, OpenError};

/// The table of a pack. Unreadable pages are zeros.
struct PackTable {
    bytes: Vec<u8>,
    is_whole: bool,
}

impl Disk {
    /// Fills the index of packs, and counts their blocks.
    pub(crate) fn load_packs(&mut self) -> Result<(), OpenError> {
        let dir = &self.paths.packs;
        for pack in pack_numbers(dir).map_err(OpenError::io("list", dir))? {
            self.packs.files.get_mut().next = pack.saturating_add(1);
            let path = self.paths.pack_file(pack);
            match self.load_pack(pack, &path) {
                Ok(()) => {}
                Err(error) if is_medium_error(&error) => {
                    drop(self.count_error("open a pack", error))
                }
                Err(error) => return Err(OpenError::io("read the pack", &path)(error)),
            }
        }
        Ok(())
    }

    fn load_pack(&mut self, pack: u32, path: &Path) -> io::Result<()> {
        let file = File::open(path)?;
        let length = file.metadata()?.len();
        let table = self.read_table(&file, length)?;
        let mut places = Vec::new();
        for entry in parse_entries(pack, &table.bytes) {
            let Some((block, place)) = entry else {
                let damage = io::Error::other(format!("it is damaged in {}", path.display()));
                drop(self.count_error("read an entry of a pack", damage));
                continue;
            };
            places.push(place);
            self.counters.add_block(place.size());
            // A block that was unreadable for a while may have been written again.
            if let Some(earlier) = self.packs.places.get_mut().insert(block, place) {
                self.counters.remove_block(earlier.size());
            }
        }
        // The rest of a table may be readable at the next start, so its pack stays as it is.
        let used = places.len() as u16 + u16::from(!table.is_whole);
        if used > 0 {
            self.packs.files.get_mut().used.insert(pack, used);
        }
        let mut unused = find_gaps(&mut places, length);
        unused.retain(|gap| has_data(&file, gap));
        if table.is_whole
            && (used == 0 || !unused.is_empty())
            && let Err(error) = free_unused(path, &table.bytes, used, &unused)
        {
            drop(self.count_failed_change("free unused space of a pack", error));
        }
        Ok(())
    }

    fn read_table(&self, file: &File, length: u64) -> io::Result<PackTable> {
        let _ = fadvise(file, 0, None, Advice::Random); // the data is not needed
        let mut bytes = vec![0; length.min(TABLE_BYTES as u64) as usize];
        let mut is_whole = true;
        if file.read_exact_at(&mut bytes, 0).is_err() {
            for (number, page) in bytes.chunks_mut(PAGE_BYTES).enumerate() {
                match file.read_exact_at(page, (number * PAGE_BYTES) as u64) {
                    Ok(()) => {}
                    Err(error) if is_medium_error(&error) => {
                        drop(self.count_error("read the table of a pack", error));
                        page.fill(0);
                        is_whole = false;
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(PackTable { bytes, is_whole })
    }
}

/// Frees data without an entry, or a pack of which no entry is `used`.
fn free_unused(path: &Path, table: &[u8], used: u16, unused: &[Range<u64>]) -> io::Result<()> {
    let file = OpenOptions::new().write(true).open(path)?;
    // The last process may have cleared an entry only in the page cache. After a failed fsync, that
    // page is not even dirty.
    file.write_all_at(table, 0)?;
    file.sync_data()?;
    if used == 0 {
        return fs::remove_file(path);
    }
    let mut unused = unused.iter();
    Ok(unused.try_for_each(|gap| punch_hole(&file, gap.start, gap.end - gap.start))?)
}

/// The numbers of all packs, in the order of their creation.
fn pack_numbers(dir: &Path) -> io::Result<Vec<u32>> {
    let mut numbers = Vec::new();
    match fs::read_dir(dir) {
        Ok(names) => {
            for name in names {
                numbers.extend(name?.file_name().to_str().and_then(parse_pack));
            }
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    numbers.sort_unstable();
    Ok(numbers)
}

/// The ranges of a pack of `length` bytes that belong neither to the table nor to a block.
fn find_gaps(places: &mut [PackPlace], length: u64) -> Vec<Range<u64>> {
    places.sort_unstable_by_key(|place| place.page);
    let (mut gaps, mut from) = (Vec::new(), TABLE_BYTES as u64);
    for place in places {
        gaps.push(from..place.data_offset());
        from = from.max(place.data_offset() + place.size());
    }
    gaps.push(from..length);
    gaps.retain(|gap| !gap.is_empty());
    gaps
}

/// Returns true unless the range is a hole.
fn has_data(file: &File, range: &Range<u64>) -> bool {
    match seek(file, SeekFrom::Data(range.start)) {
        Ok(data) => data < range.end,
        Err(error) => error != rustix::io::Errno::NXIO,
    }
}
