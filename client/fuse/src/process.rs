//! Finds out from `/proc` how a closing process ends, and which processes hold a file open for
//! writing. The closing process waits in FLUSH meanwhile, so its own state does not change.
//!
//! The closing process may be inside `execve`, which closes descriptors under a lock that
//! `/proc/PID/stat` and the links in `/proc/PID/fd` also take. Reading those would deadlock. So
//! this module never reads the links, and it reads `stat` only of a process without memory, which
//! is past any `execve`.
//!
//! `fdinfo` shows the inode number of a descriptor and the mount that it was opened through. An
//! empty file that is being filled has the same number on all mounts of the cluster, so `mountinfo`
//! has to tell whether it is this one.
//!
//! **Invariant:** the cost of one search is bounded. It reads the lowest [`DESCRIPTORS_MAX`]
//! descriptors of at most [`PROCESSES_MAX`] processes. A holder that the search misses makes the
//! mount publish early, and once more when that holder has written and closed.

use std::fs;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use fuser::INodeNo;
use rustix::fs::{CWD, Mode, OFlags, RawDir, openat};
use rustix::io::read;

use crate::publication::CloseFinding;

mod mappings;

pub use mappings::maps;

/// Most processes that one search looks at.
const PROCESSES_MAX: usize = 64;
/// Most descriptors of one process that a search looks at. Shells and programs keep duplicates
/// among the lowest.
const DESCRIPTORS_MAX: usize = 64;
/// Most threads of one process whose children a search looks at.
const THREADS_MAX: usize = 8;
/// Most parents above the closing process that a search looks at.
const ANCESTORS_MAX: usize = 8;
/// Bytes of a buffer for directory entries; about 60 entries of `/proc/PID/fd`.
const ENTRIES_BYTES: usize = 2048;
/// Bytes that are read of `fdinfo`. Position, flags, mount and inode come first and have less than
/// 100.
const DESCRIPTOR_BYTES: usize = 256;
/// Standard output and error. `touch` makes its file the standard input.
const STANDARD: [u32; 2] = [1, 2];
/// SIGKILL in a mask of signals, where signal 1 is the lowest bit.
const SIGKILL_BIT: u64 = 1 << (libc::SIGKILL - 1);
/// `PF_EXITING` of the kernel's `task_struct.flags`.
const PF_EXITING: u64 = 0x4;

/// Whose descriptors tell whether a close was the last one. All numbers are those of threads.
#[derive(Clone, Debug, Default)]
pub struct FileParticipants {
    /// The closing thread; 0 if it is outside of the mount's process namespace.
    pub closer: u32,
    /// The thread that opened the file.
    pub opener: u32,
    /// Threads that wrote, or opened the file for writing.
    pub writers: Vec<u32>,
}

/// The file whose descriptors are searched for.
#[derive(Clone, Debug)]
pub struct SearchedFile {
    /// The kernel shows the inode number that it was told last.
    numbers: Vec<String>,
    device: Option<Arc<str>>,
}

impl SearchedFile {
    /// `device` is that of the mount in `mountinfo`; without it the inode numbers alone decide.
    pub fn new(numbers: &[INodeNo], device: Option<Arc<str>>) -> Self {
        Self {
            numbers: numbers.iter().map(|number| number.0.to_string()).collect(),
            device,
        }
    }
}

/// What a search found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessSearch {
    /// What it means for the file.
    pub finding: CloseFinding,
    /// Whether the file is the standard output or error of a process.
    pub redirected: bool,
}

/// Searches the processes that may hold a file open for writing.
pub fn search(participants: &FileParticipants, file: &SearchedFile) -> ProcessSearch {
    ProcessTable::default().search(participants, file)
}

/// The same for the most common case, within some ten microseconds: a process without children
/// closes what no other process opened. `None` if it takes more.
pub fn search_closer(
    participants: &FileParticipants,
    file: &SearchedFile,
) -> Option<ProcessSearch> {
    ProcessTable::default().search_closer(participants, file)
}

/// Returns true if both threads belong to one process.
pub fn is_same(thread: u32, other: u32) -> bool {
    thread == other || Path::new(&format!("/proc/{thread}/task/{other}")).exists()
}

/// Returns true if a signal ends the process of a thread. The kernel then marks SIGKILL as pending
/// for each of its threads.
pub fn is_being_killed(thread: u32) -> bool {
    ProcessTable::default()
        .status(thread)
        .is_some_and(|status| status.kill_pending)
}

struct ProcessTable {
    root: PathBuf,
}

impl Default for ProcessTable {
    fn default() -> Self {
        Self {
            root: PathBuf::from("/proc"),
        }
    }
}

/// See proc_pid_stat(5).
#[derive(Debug, PartialEq, Eq)]
struct ProcessStat {
    flags: u64,
    exit_code: u64,
}

impl ProcessStat {
    /// The command in parentheses may hold any byte, so fields count from its end.
    fn parse(text: &str) -> Option<Self> {
        let (_, rest) = text.rsplit_once(')')?;
        let fields: Vec<&str> = rest.split_ascii_whitespace().collect();
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        Some(Self {
            flags: field(9)?,
            exit_code: field(52)?,
        })
    }

    fn killed_by_signal(&self) -> bool {
        self.flags & PF_EXITING != 0 && self.exit_code & 0x7f != 0
    }
}

/// See proc_pid_status(5).
#[derive(Debug, PartialEq, Eq)]
struct ProcessStatus {
    parent: u32,
    /// A process that exits gives up its memory before its descriptors.
    has_memory: bool,
    /// Whether SIGKILL waits for the thread.
    kill_pending: bool,
}

impl ProcessStatus {
    fn parse(text: &str) -> Option<Self> {
        let value = |key: &str| text.lines().find_map(|line| line.strip_prefix(key));
        Some(Self {
            parent: value("PPid:")?.trim().parse().ok()?,
            has_memory: value("VmSize:").is_some(),
            kill_pending: value("SigPnd:")
                .and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
                .is_some_and(|mask| mask & SIGKILL_BIT != 0),
        })
    }
}

/// How a process holds the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HeldAs {
    /// As standard output or error.
    Standard,
    /// By another descriptor.
    Otherwise,
}

/// The descriptors of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DescriptorScan {
    /// None at all: the process exits, or cannot be seen.
    Gone,
    /// Some, but none of the file.
    Others,
    /// One of the file.
    OfFile(HeldAs),
}

impl ProcessTable {
    fn search_closer(&self, who: &FileParticipants, file: &SearchedFile) -> Option<ProcessSearch> {
        let threads = who.writers.iter().chain([&who.opener]);
        let is_alone = threads.copied().all(|thread| thread == who.closer);
        if !is_alone {
            return None;
        }
        let left = match self.descriptors(who.closer, file) {
            DescriptorScan::OfFile(held) => ProcessSearch {
                finding: CloseFinding::DuplicateLeft,
                redirected: held == HeldAs::Standard,
            },
            DescriptorScan::Others if self.children(who.closer).is_empty() => ProcessSearch {
                finding: CloseFinding::NoneLeft,
                redirected: false,
            },
            DescriptorScan::Others | DescriptorScan::Gone => return None,
        };
        Some(left)
    }

    fn search(&self, who: &FileParticipants, file: &SearchedFile) -> ProcessSearch {
        let found = |finding| ProcessSearch {
            finding,
            redirected: false,
        };
        match self.descriptors(who.closer, file) {
            DescriptorScan::OfFile(held) => {
                return ProcessSearch {
                    finding: CloseFinding::DuplicateLeft,
                    redirected: held == HeldAs::Standard,
                };
            }
            DescriptorScan::Others => {}
            DescriptorScan::Gone => match self.status(who.closer) {
                None => return found(CloseFinding::Unknown),
                Some(status) if !status.has_memory && self.is_killed(who.closer) => {
                    return found(CloseFinding::Killed);
                }
                Some(_) => {}
            },
        }
        let mut bystander = false;
        for (pid, may_write) in self.relatives(who) {
            match self.descriptors(pid, file) {
                DescriptorScan::Gone | DescriptorScan::Others => {}
                DescriptorScan::OfFile(HeldAs::Standard) => {
                    return ProcessSearch {
                        finding: CloseFinding::WriterLeft,
                        redirected: true,
                    };
                }
                DescriptorScan::OfFile(HeldAs::Otherwise) if may_write => {
                    return found(CloseFinding::WriterLeft);
                }
                DescriptorScan::OfFile(HeldAs::Otherwise) => bystander = true,
            }
        }
        found(if bystander {
            CloseFinding::BystanderLeft
        } else {
            CloseFinding::NoneLeft
        })
    }

    /// Processes that may hold the file, each once, and whether they are expected to write: the
    /// opener and the writers.
    fn relatives(&self, who: &FileParticipants) -> Vec<(u32, bool)> {
        let mut found: Vec<(u32, bool)> = Vec::new();
        let mut add = |pid: u32, may_write: bool| {
            let known = found.iter().any(|(other, _)| *other == pid);
            if pid > 1 && pid != who.closer && !known && found.len() < PROCESSES_MAX {
                found.push((pid, may_write));
            }
        };
        let same_process = |thread: u32| {
            let path = self.of(who.closer).join("task").join(thread.to_string());
            thread == who.closer || path.exists()
        };
        for &writer in &who.writers {
            if !same_process(writer) {
                add(writer, true);
            }
        }
        if !same_process(who.opener) {
            add(who.opener, true);
            // The closing process inherited the descriptor, perhaps through others.
            let mut ancestor = who.closer;
            for _ in 0..ANCESTORS_MAX {
                match self.status(ancestor) {
                    Some(status) if status.parent > 1 => ancestor = status.parent,
                    Some(_) | None => break,
                }
                if ancestor == who.opener {
                    break;
                }
                add(ancestor, false);
            }
            for child in self.children(who.opener) {
                add(child, false);
            }
        }
        let mut below = self.children(who.closer);
        let mut visited = 0;
        while let Some(pid) = below.pop() {
            visited += 1;
            if visited > PROCESSES_MAX {
                break;
            }
            add(pid, false);
            below.extend(self.children(pid));
        }
        found
    }

    fn of(&self, pid: u32) -> PathBuf {
        self.root.join(pid.to_string())
    }

    fn status(&self, pid: u32) -> Option<ProcessStatus> {
        // It holds the name of the process, which may not be UTF-8.
        let text = fs::read(self.of(pid).join("status")).ok()?;
        ProcessStatus::parse(&String::from_utf8_lossy(&text))
    }

    fn is_killed(&self, pid: u32) -> bool {
        let text = fs::read(self.of(pid).join("stat")).unwrap_or_default();
        ProcessStat::parse(&String::from_utf8_lossy(&text))
            .is_some_and(|stat| stat.killed_by_signal())
    }

    fn children(&self, pid: u32) -> Vec<u32> {
        let tasks = self.of(pid).join("task");
        let of_thread = |thread: u32| {
            let path = tasks.join(thread.to_string()).join("children");
            fs::read_to_string(path).unwrap_or_default()
        };
        let threads = open_directory(&tasks).map(|tasks| numbers_in(&tasks, THREADS_MAX));
        let lists = threads.into_iter().flatten().map(of_thread);
        lists
            .flat_map(|list| {
                let pids = list.split_ascii_whitespace();
                pids.filter_map(|pid| pid.parse().ok())
                    .collect::<Vec<u32>>()
            })
            .collect()
    }

    /// Whether a mount that a process uses is the one of the file. One that is not in the table was
    /// unmounted lazily: it may be.
    fn is_mount_of(&self, pid: u32, mount: &str, file: &SearchedFile) -> bool {
        let Some(device) = &file.device else {
            return true;
        };
        let table = fs::read(self.of(pid).join("mountinfo")).unwrap_or_default();
        let table = String::from_utf8_lossy(&table);
        let of_mount = |line: &str| {
            let mut fields = line.split(' ');
            (fields.next() == Some(mount)).then(|| fields.nth(1).map(str::to_owned))?
        };
        let found = table.lines().find_map(of_mount);
        found.is_none_or(|found| found == **device)
    }

    fn descriptors(&self, pid: u32, file: &SearchedFile) -> DescriptorScan {
        let Some(directory) = open_directory(&self.of(pid).join("fdinfo")) else {
            return DescriptorScan::Gone;
        };
        let descriptors = numbers_in(&directory, DESCRIPTORS_MAX);
        if descriptors.is_empty() {
            return DescriptorScan::Gone;
        }
        let mut text = [0; DESCRIPTOR_BYTES];
        for descriptor in descriptors {
            if let Some(info) = beginning_of(&directory, descriptor, &mut text)
                && let Some(mount) = mount_if_writable(info, &file.numbers)
                && self.is_mount_of(pid, mount, file)
            {
                return DescriptorScan::OfFile(if STANDARD.contains(&descriptor) {
                    HeldAs::Standard
                } else {
                    HeldAs::Otherwise
                });
            }
        }
        DescriptorScan::Others
    }
}

fn open_directory(path: &Path) -> Option<OwnedFd> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    openat(CWD, path, flags, Mode::empty()).ok()
}

/// What a file of `/proc` that has a number for a name begins with. One call reads as much as there
/// is and fits.
fn beginning_of<'a>(directory: &OwnedFd, number: u32, buffer: &'a mut [u8]) -> Option<&'a str> {
    let flags = OFlags::RDONLY | OFlags::CLOEXEC;
    let file = openat(directory, number.to_string(), flags, Mode::empty()).ok()?;
    let len = read(&file, &mut *buffer).ok()?;
    let text = buffer.get(..len)?.utf8_chunks().next()?;
    Some(text.valid())
}

/// The lowest numbers among the names of a directory of `/proc`, which come in order. Reads no more
/// than it needs: the kernel makes an inode for each entry that it lists.
fn numbers_in(directory: &OwnedFd, count_max: usize) -> Vec<u32> {
    let mut buffer = Vec::with_capacity(ENTRIES_BYTES);
    let mut entries = RawDir::new(directory, buffer.spare_capacity_mut());
    let mut numbers = Vec::new();
    while numbers.len() < count_max {
        match entries.next() {
            Some(Ok(entry)) => {
                let name = entry.file_name().to_str().ok();
                numbers.extend(name.and_then(|name| name.parse::<u32>().ok()));
            }
            Some(Err(_)) | None => break,
        }
    }
    numbers
}

/// The mount through which a descriptor was opened, if it can write to the inode.
fn mount_if_writable<'a>(info: &'a str, numbers: &[String]) -> Option<&'a str> {
    let value = |key: &str| {
        let mut lines = info.lines();
        lines.find_map(|line| Some(line.strip_prefix(key)?.strip_prefix(':')?.trim()))
    };
    let flags = value("flags").and_then(|octal| i32::from_str_radix(octal, 8).ok());
    let writes = flags.is_some_and(|flags| flags & libc::O_ACCMODE != libc::O_RDONLY);
    let number = value("ino")?;
    value("mnt_id").filter(|_| writes && numbers.iter().any(|known| known == number))
}

#[cfg(test)]
mod tests {
    use eggs_proto::InodeId;

    use super::*;

    fn stat_line(command: &str, flags: u64, exit_code: u64) -> String {
        let middle = ["0"; 42].join(" ");
        format!("17 ({command}) S 16 17 17 0 -1 {flags} {middle} {exit_code}")
    }

    #[test]
    fn the_command_may_hold_any_text() {
        let stat = ProcessStat::parse(&stat_line("a) R 1 (b", 0x40_0004, 9)).unwrap();
        let expected = ProcessStat {
            flags: 0x40_0004,
            exit_code: 9,
        };
        assert_eq!(stat, expected);
        assert!(stat.killed_by_signal());
    }

    #[test]
    fn only_an_exiting_process_is_killed_and_only_by_a_signal() {
        let killed = |flags, code| {
            ProcessStat::parse(&stat_line("x", flags, code))
                .unwrap()
                .killed_by_signal()
        };
        assert!(killed(4, 15));
        assert!(killed(4, 0x80 | 11)); // with a core dump
        assert!(!killed(4, 3 << 8)); // exit(3)
        assert!(!killed(0, 15));
    }

    #[test]
    fn our_own_process_is_alive() {
        let table = ProcessTable::default();
        let expected = ProcessStatus {
            parent: std::os::unix::process::parent_id(),
            has_memory: true,
            kill_pending: false,
        };
        assert_eq!(table.status(std::process::id()), Some(expected));
        let inode = InodeId::new(eggs_proto::InodeKind::File, eggs_proto::ShardId(0), 1);
        let file = SearchedFile::new(&[crate::attr::node(inode)], None);
        let descriptors = table.descriptors(std::process::id(), &file);
        assert_eq!(descriptors, DescriptorScan::Others);
        assert_eq!(table.descriptors(0, &file), DescriptorScan::Gone);
    }

    #[test]
    fn a_process_out_of_sight_tells_nothing() {
        let inode = InodeId::new(eggs_proto::InodeKind::File, eggs_proto::ShardId(0), 1);
        let found = search(
            &FileParticipants::default(),
            &SearchedFile::new(&[crate::attr::node(inode)], None),
        );
        assert_eq!(found.finding, CloseFinding::Unknown);
    }

    #[test]
    fn a_descriptor_counts_when_it_is_of_the_inode_and_writable() {
        let info = |flags: &str| format!("pos:\t0\nflags:\t{flags}\nmnt_id:\t29\nino:\t4711\n");
        let mount = |flags: &str, number: &str| {
            let text = info(flags);
            mount_if_writable(&text, &[number.to_owned()]).map(str::to_owned)
        };
        assert_eq!(mount("0100001", "4711").as_deref(), Some("29"));
        assert_eq!(mount("0100002", "4711").as_deref(), Some("29"));
        assert_eq!(mount("0100000", "4711"), None);
        assert_eq!(mount("0100001", "47"), None);
    }

    #[test]
    fn a_descriptor_of_another_mount_does_not_count() {
        let table = ProcessTable::default();
        let info = fs::read_to_string("/proc/self/mountinfo").unwrap();
        let fields: Vec<&str> = info.lines().next().unwrap().split(' ').collect();
        let at = |device: &str| {
            let inode = InodeId::new(eggs_proto::InodeKind::File, eggs_proto::ShardId(0), 1);
            table.is_mount_of(
                std::process::id(),
                fields[0],
                &SearchedFile::new(&[crate::attr::node(inode)], Some(device.into())),
            )
        };
        assert!(at(fields[2]));
        assert!(!at("9999:1"));
    }

    #[test]
    fn a_search_lists_no_more_descriptors_than_it_may() {
        let _files: Vec<fs::File> = (0..200)
            .map(|_| fs::File::open("/dev/null").unwrap())
            .collect();
        let directory = open_directory(Path::new("/proc/self/fdinfo")).unwrap();
        let listed = numbers_in(&directory, DESCRIPTORS_MAX);
        assert_eq!(listed.len(), DESCRIPTORS_MAX);
        assert!(listed.is_sorted());
    }
}
