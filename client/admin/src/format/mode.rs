//! Prints kind and permissions like `ls -l`.

use eggs_proto::{InodeKind, SpecialKind};

/// Prints `drwxr-xr-x`.
pub fn show_mode(kind: InodeKind, mode: u32) -> String {
    let mut shown = String::with_capacity(10);
    shown.push(match (kind, SpecialKind::of_mode(mode)) {
        (InodeKind::Directory, _) => 'd',
        (InodeKind::File, _) => '-',
        (InodeKind::Symlink, None) => 'l',
        (InodeKind::Symlink, Some(SpecialKind::Fifo)) => 'p',
        (InodeKind::Symlink, Some(SpecialKind::Socket)) => 's',
        (InodeKind::Symlink, Some(SpecialKind::CharacterDevice)) => 'c',
        (InodeKind::Symlink, Some(SpecialKind::BlockDevice)) => 'b',
    });
    for (shift, special, letter) in [(6, 0o4000, 's'), (3, 0o2000, 's'), (0, 0o1000, 't')] {
        let bits = mode >> shift;
        shown.push(if bits & 4 == 0 { '-' } else { 'r' });
        shown.push(if bits & 2 == 0 { '-' } else { 'w' });
        shown.push(match (bits & 1 != 0, mode & special != 0) {
            (true, true) => letter,
            (false, true) => letter.to_ascii_uppercase(),
            (true, false) => 'x',
            (false, false) => '-',
        });
    }
    shown.extend((mode & eggs_proto::ACL_MASK != 0).then_some('+'));
    shown
}

pub const fn show_kind(kind: InodeKind, mode: u32) -> &'static str {
    match (kind, SpecialKind::of_mode(mode)) {
        (InodeKind::Directory, _) => "directory",
        (InodeKind::File, _) => "file",
        (InodeKind::Symlink, None) => "symlink",
        (InodeKind::Symlink, Some(SpecialKind::Fifo)) => "fifo",
        (InodeKind::Symlink, Some(SpecialKind::Socket)) => "socket",
        (InodeKind::Symlink, Some(SpecialKind::CharacterDevice)) => "character device",
        (InodeKind::Symlink, Some(SpecialKind::BlockDevice)) => "block device",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modes_are_formatted() {
        assert_eq!(show_mode(InodeKind::Directory, 0o1755), "drwxr-xr-t");
        assert_eq!(show_mode(InodeKind::File, 0o640), "-rw-r-----");
        assert_eq!(show_mode(InodeKind::Symlink, 0o4666), "lrwSrw-rw-");
        assert_eq!(show_mode(InodeKind::Symlink, 0o010_600), "prw-------");
    }
}
