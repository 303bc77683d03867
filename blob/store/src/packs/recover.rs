//! Reads the tables of packs, and completes interrupted changes. A disk reads its newest packs when
//! it opens, and those in its [list](super::list) afterwards, or when it needs one of their blocks.
//!
//! **Invariant:** a damaged or unreadable pack costs only its own blocks. A disk that takes no
//! changes still opens.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use eggs_proto::{BlockId, PAGE_BYTES};
use rustix::fs::{Advice, SeekFrom, fadvise, seek};
use rustix::io::Errno;

use super::PackPlace;
use super::change::punch_hole;
use super::table::{TABLE_BYTES, parse_entries};
use crate::disk_errors::is_medium_error;
use crate::paths::{BlockHash, parse_pack};
use crate::{Disk, OpenError, StoreError};

/// The packs of one step. A cold hard disk needs about a second for them.
const STEP_PACKS: usize = 64;

/// The table of a pack. Unreadable pages are zeros.
struct PackTable {
    bytes: Vec<u8>,
    is_whole: bool,
}

impl Disk {
    /// Reads the packs that the list does not cover.
    pub(crate) fn load_packs(&self) -> Result<(), OpenError> {
        let dir = &self.paths.packs;
        let mut packs = pack_numbers(dir).map_err(OpenError::io("list", dir))?;
        let after_last = packs.last().map_or(0, |last| last.saturating_add(1));
        let listed_below = self.load_pack_list(&packs);
        self.packs.files.lock().next = after_last.max(listed_below);
        for pack in packs.split_off(packs.partition_point(|pack| *pack < listed_below)) {
            let path = self.paths.pack_file(pack);
            self.read_pack(pack)
                .map_err(OpenError::io("read the pack", &path))?;
        }
        Ok(())
    }

    /// Reads the packs that may have a block, unless the disk has done so.
    pub(crate) fn read_packs_of(&self, block: BlockId) -> Result<(), StoreError> {
        let packs = self.packs.unread.read().packs_of(block);
        packs
            .into_iter()
            .try_for_each(|pack| self.read_listed(pack))
    }

    /// Reads some of the packs that the disk has not read yet. Returns true if others are left.
    pub(crate) fn read_further_packs(&self) -> bool {
        let packs = self.packs.unread.read().last_packs(STEP_PACKS);
        for pack in &packs {
            let _is_counted_and_repeated = self.read_listed(*pack);
        }
        !self.packs.unread.read().is_empty()
    }

    fn read_listed(&self, pack: u32) -> Result<(), StoreError> {
        let _alone = self.packs.reading.lock();
        let Some(listed) = self.packs.unread.read().count_of(pack) else {
            return Ok(());
        };
        self.refuse_if_missing()?;
        let read = eggs_durable::ignore_missing(self.read_pack(pack));
        self.refuse_if_missing()?;
        // The pack stays unread, so that none of its blocks counts as missing or as erased.
        read.map_err(|error| self.count_error("read a pack", error))?;
        self.counters.remove_packed(listed);
        self.packs.unread.write().remove_pack(pack);
        Ok(())
    }

    fn read_pack(&self, pack: u32) -> io::Result<()> {
        match self.load_pack(pack, &self.paths.pack_file(pack)) {
            Err(error) if is_medium_error(&error) => drop(self.count_error("open a pack", error)),
            loaded => loaded?,
        }
        Ok(())
    }

    fn load_pack(&self, pack: u32, path: &Path) -> io::Result<()> {
        let file = File::open(path)?;
        let length = file.metadata()?.len();
        let table = self.read_table(&file, length)?;
        let mut blocks = Vec::new();
        for entry in parse_entries(pack, &table.bytes) {
            if entry.is_none() {
                let damage = io::Error::other(format!("it is damaged in {}", path.display()));
                drop(self.count_error("read an entry of a pack", damage));
            }
            blocks.extend(entry);
        }
        // The rest of a table may be readable at the next start, so its pack stays as it is.
        let used = blocks.len() as u16 + u16::from(!table.is_whole);
        if used > 0 {
            self.packs.files.lock().used.insert(pack, used);
        }
        let mut unused = find_gaps(&mut Vec::from_iter(blocks.iter().map(|it| it.1)), length);
        unused.retain(|gap| has_data(&file, gap));
        if table.is_whole
            && (used == 0 || !unused.is_empty())
            && let Err(error) = free_unused(path, &table.bytes, used, &unused)
        {
            drop(self.count_failed_change("free unused space of a pack", error));
        }
        // This comes last, because other threads may change the pack from now on.
        let mut places = self.packs.places.write();
        for (block, place) in blocks {
            // A block that was unreadable for a while may have been written again.
            let hash = BlockHash::of_block(block);
            if places.get(&hash).is_none_or(|known| known.pack <= pack) {
                self.counters
                    .add_packed([place.size()].into_iter().collect());
                let earlier = places.insert(hash, place);
                self.counters
                    .remove_packed(earlier.into_iter().map(PackPlace::size).collect());
            }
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
        Err(error) => error != Errno::NXIO,
    }
}
