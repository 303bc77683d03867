//! The two questions that the mount asks `/proc` about a process that closes a hidden file: is it
//! being killed, and is the file its output? What is durable depends on neither. And if another
//! host has taken the name of that file: which groups does the process have? The audit log also
//! needs its user, which the kernel leaves out for the sake of id-mapped mounts.
//!
//! The process may be inside `execve`, which closes descriptors under a lock that `/proc/PID/stat`
//! and the links in `/proc/PID/fd` also take. Reading those would deadlock. So this module never
//! reads the links, and it reads `stat` only of a process without memory, which is past any
//! `execve`. See proc_pid_status(5), proc_pid_stat(5) and proc_pid_fdinfo(5).

use std::cell::RefCell;
use std::io::Read as _;
use std::path::Path;
use std::time::{Duration, Instant};

use eggs_open_file::ProcessFacts;
use eggs_proto::ProgramName;

/// SIGKILL in a mask of signals, where signal 1 is the lowest bit.
const SIGKILL_BIT: u64 = 1 << (libc::SIGKILL - 1);
/// `PF_EXITING` of the kernel's `task_struct.flags`.
const PF_EXITING: u64 = 0x4;

/// Returns true if a signal is about to end the process of a thread. The kernel then marks SIGKILL
/// as pending for each of its threads.
pub(crate) fn is_being_killed(thread: u32) -> bool {
    let status = read_proc_file(thread, "status");
    let pending =
        status_value(&status, "SigPnd:").and_then(|mask| u64::from_str_radix(mask, 16).ok());
    pending.is_some_and(|mask| mask & SIGKILL_BIT != 0)
}

/// Returns true if a thread exits because of a signal. It gives up its memory before its
/// descriptors.
fn dies_by_signal(thread: u32) -> bool {
    status_value(&read_proc_file(thread, "status"), "VmSize:").is_none()
        && ends_by_signal(&read_proc_file(thread, "stat"))
}

/// Describes a thread that closes a file with one of these inode numbers.
pub(crate) fn inspect_closer(thread: u32, creator: u32, numbers: &[u64]) -> ProcessFacts {
    let is_sibling = || Path::new(&format!("/proc/{thread}/task/{creator}")).exists();
    let number_of = |file| {
        status_value(&read_proc_file(thread, file), "ino:")?
            .parse()
            .ok()
    };
    let mut outputs = ["fdinfo/1", "fdinfo/2"].into_iter().filter_map(number_of);
    ProcessFacts {
        is_heir: creator != 0 && creator != thread && !is_sibling(),
        is_killed: dies_by_signal(thread),
        redirects: outputs.any(|number| numbers.contains(&number)),
    }
}

/// The user and the group as which a thread accesses files. `None` if the mount cannot see it.
pub(crate) fn file_system_ids(thread: u32) -> Option<(u32, u32)> {
    crate::kernel::pidfd::file_system_ids(thread).or_else(|| {
        let status = read_proc_file(thread, "status");
        let last = |key| status_numbers(&status, key)?.pop();
        last("Uid:").zip(last("Gid:"))
    })
}

/// The user and the program of a thread, for `eggscli top`. Both may be a moment old.
pub(crate) fn describe_thread(thread: u32) -> Option<(u32, ProgramName)> {
    const KEPT: Duration = Duration::from_millis(100);
    const SLOTS: usize = 256;
    type SeenThread = (u32, Instant, Option<(u32, ProgramName)>);
    thread_local!(static SEEN: RefCell<Vec<Option<SeenThread>>> = vec![None; SLOTS].into());
    let describe = || {
        // Runtimes give their threads names such as "worker".
        let status = read_proc_file(thread, "status");
        let process = status_value(&status, "Tgid:")?;
        let mut program = ProgramName::default();
        let length = std::fs::File::open(format!("/proc/{process}/comm"))
            .ok()?
            .read(&mut program)
            .ok()?;
        program[length.checked_sub(1)?] = 0; // the line break
        Some((status_numbers(&status, "Uid:")?.pop()?, program))
    };
    SEEN.with_borrow_mut(|seen| {
        let slot = &mut seen[thread as usize % SLOTS];
        slot.take_if(|(other, at, _)| *other != thread || at.elapsed() > KEPT);
        slot.get_or_insert_with(|| (thread, Instant::now(), describe()))
            .2
    })
}

/// The supplementary groups of a thread. `None` unless it is there, and accesses files as `uid`.
pub(crate) fn supplementary_groups(thread: u32, uid: u32) -> Option<Vec<u32>> {
    let status = read_proc_file(thread, "status");
    let is_same_user = status_numbers(&status, "Uid:")?.pop() == Some(uid);
    status_numbers(&status, "Groups:").filter(|_| is_same_user)
}

fn status_numbers(status: &str, key: &str) -> Option<Vec<u32>> {
    let words = status_value(status, key)?.split_ascii_whitespace();
    words.map(|word| word.parse().ok()).collect()
}

/// Empty if the mount cannot see the thread. The name of a process need not be UTF-8.
fn read_proc_file(thread: u32, file: &str) -> String {
    let bytes = std::fs::read(format!("/proc/{thread}/{file}")).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

fn status_value<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    let found = text.lines().find_map(|line| line.strip_prefix(key));
    found.map(str::trim)
}

/// The command in parentheses may hold any byte, so fields count from its end.
fn ends_by_signal(stat: &str) -> bool {
    let rest = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    let field = |number: usize| {
        let text = rest.split_ascii_whitespace().nth(number - 3);
        text.and_then(|text| text.parse::<u64>().ok()).unwrap_or(0)
    };
    field(9) & PF_EXITING != 0 && field(52) & 0x7f != 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stat(flags: u64, exit_code: u64) -> String {
        format!(
            "7 (a) b) R 1 1 1 0 0 {flags}{} {exit_code}",
            " 0".repeat(42)
        )
    }

    #[test]
    fn only_an_exit_by_a_signal_counts_as_a_kill() {
        assert!(ends_by_signal(&stat(PF_EXITING, 9)));
        assert!(!ends_by_signal(&stat(PF_EXITING, 1 << 8)));
        assert!(!ends_by_signal(&stat(0, 9)));
        assert!(!dies_by_signal(0));
        assert!(!dies_by_signal(std::process::id()));
    }
}
