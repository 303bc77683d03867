//! Distinguishes errors of the disk from errors of the process.

use std::io;

use rustix::io::Errno;

/// Returns true if the disk failed, or if the file system found its own data damaged. Other errors
/// are limits of the process.
pub(crate) fn is_medium_error(error: &io::Error) -> bool {
    let medium = [
        Errno::IO,
        Errno::NODATA,
        Errno::BADMSG,
        Errno::UCLEAN,
        Errno::ILSEQ,
        Errno::NODEV,
        Errno::NXIO,
    ];
    Errno::from_io_error(error).is_some_and(|code| medium.contains(&code))
}

/// Returns true if further changes will fail until an operator repairs the disk. This includes file
/// systems that became read-only.
pub(crate) fn prevents_changes(error: &io::Error) -> bool {
    is_medium_error(error) || Errno::from_io_error(error) == Some(Errno::ROFS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn medium_errors_are_distinguished_from_process_errors() {
        let is = |code| is_medium_error(&io::Error::from_raw_os_error(code));
        assert!(is(5) && is(61) && is(74) && is(117));
        assert!(!is(24) && !is(12) && !is(13) && !is(2) && !is(30));
        let no_changes = |code| prevents_changes(&io::Error::from_raw_os_error(code));
        assert!(no_changes(5) && no_changes(30));
        assert!(!no_changes(28) && !no_changes(122) && !no_changes(24) && !no_changes(2));
    }
}
