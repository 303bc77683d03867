//! Finds out which processes can change a file through a shared memory mapping.
//!
//! `/proc/PID/maps` takes locks that the process may hold while it waits for this mount. So a
//! caller must not wait for the search without a limit, nor in the thread that reads requests.

use std::fs;
use std::io::{BufRead, BufReader};

use super::{FileParticipants, ProcessTable, SearchedFile};

/// Returns true if one of the processes that are expected to write has a writable shared mapping.
pub fn maps(participants: &FileParticipants, file: &SearchedFile) -> bool {
    let table = ProcessTable::default();
    let relatives = table.relatives(participants).into_iter();
    let writers = relatives.filter(|(_, may_write)| *may_write);
    std::iter::once(participants.closer)
        .chain(writers.map(|(pid, _)| pid))
        .any(|pid| table.maps(pid, file))
}

impl ProcessTable {
    fn maps(&self, pid: u32, file: &SearchedFile) -> bool {
        let Ok(maps) = fs::File::open(self.of(pid).join("maps")) else {
            return false;
        };
        // The kernel limits the number of mappings of a process.
        let mut lines = BufReader::new(maps).split(b'\n').map_while(Result::ok);
        lines.any(|line| is_mapping_of(&String::from_utf8_lossy(&line), file))
    }
}

/// See proc_pid_maps(5): `address permissions offset device inode path`.
fn is_mapping_of(line: &str, file: &SearchedFile) -> bool {
    let fields: Vec<&str> = line.split_ascii_whitespace().collect();
    let [_, permissions, _, device, inode, ..] = fields[..] else {
        return false;
    };
    let writes = permissions.as_bytes().get(1) == Some(&b'w') && permissions.ends_with('s');
    let here = file
        .device
        .as_deref()
        .is_none_or(|here| number(here, 10) == number(device, 16));
    writes && file.numbers.iter().any(|number| number == inode) && here
}

/// Reads `major:minor`.
fn number(device: &str, radix: u32) -> Option<(u32, u32)> {
    let (major, minor) = device.split_once(':')?;
    let parse = |text| u32::from_str_radix(text, radix).ok();
    Some((parse(major)?, parse(minor)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_writable_shared_mappings_count() {
        let file = |number: &str| SearchedFile {
            numbers: vec![number.to_owned()],
            device: Some("0:52".into()),
        };
        let is = |line| is_mapping_of(line, &file("4503599627370497"));
        assert!(is(
            "7f1-7f2 rw-s 00000000 00:34 4503599627370497   /mnt/a b"
        ));
        assert!(!is("7f1-7f2 rw-p 00000000 00:34 4503599627370497   /mnt/a"));
        assert!(!is("7f1-7f2 r--s 00000000 00:34 4503599627370497   /mnt/a"));
        assert!(!is("7f1-7f2 rw-s 00000000 00:35 4503599627370497   /mnt/a"));
        assert!(!is("7f1-7f2 rw-s 00000000 00:34 450359962737049    /mnt/a"));
        assert!(!is("7f1-7f2 rw-s 00000000 00:00 0"));
    }
}
