//! Finds mounts, and removes those without a daemon.

use std::fs;
use std::path::Path;
use std::process::Command;

use rustix::mount::{UnmountFlags, unmount};

/// Whether the kernel has a mount at `path`.
pub fn is_mounted(path: &Path) -> bool {
    let table = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    table
        .lines()
        .any(|line| line.split(' ').nth(1).map(unescape_octal).as_deref() == path.to_str())
}

/// Decodes the octal escapes of `/proc/self/mounts`.
fn unescape_octal(text: &str) -> String {
    let mut parts = text.split('\\');
    let mut out = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        match part
            .get(..3)
            .and_then(|digits| u8::from_str_radix(digits, 8).ok())
        {
            Some(code) => {
                out.push(code);
                out.extend_from_slice(&part.as_bytes()[3..]);
            }
            None => out.extend_from_slice(part.as_bytes()),
        }
    }
    String::from_utf8_lossy(&out).into_owned()
}

/// Unmounts at once, even with open files or without a daemon.
pub fn detach(path: &Path) {
    if is_mounted(path)
        && let Err(error) = unmount(path, UnmountFlags::DETACH)
        && !detach_as_user(path)
    {
        let path = path.display();
        eprintln!("eggsrun: cannot unmount {path}: {error}: try 'fusermount3 -u -z {path}'");
    }
}

/// A user other than root can unmount only through this program. Returns true if it succeeds.
fn detach_as_user(path: &Path) -> bool {
    let ended = Command::new("fusermount3")
        .args(["-u", "-z"])
        .arg(path)
        .output();
    ended.is_ok_and(|ended| ended.status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn root_is_mounted_and_escaped_blanks_are_decoded() {
        assert!(is_mounted(Path::new("/")));
        assert!(!is_mounted(Path::new("/not a mount")));
        assert_eq!(unescape_octal("/a\\040b\\011c"), "/a b\tc");
    }
}
