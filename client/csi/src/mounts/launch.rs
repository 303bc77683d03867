//! Starts an `eggsfuse` as systemd would: see sd_listen_fds(3) and sd_notify(3).

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::{AsRawFd as _, OwnedFd, RawFd};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::Context as _;
use rustix::io::fcntl_dupfd_cloexec;
use rustix::process::{Signal, getpid, getppid, set_parent_process_death_signal};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::process::{Child, ChildStderr, Command};

use crate::descriptors::DescriptorSet;

const FIRST_DESCRIPTOR: RawFd = 3;
/// Only the new process knows its id.
const WITH_OWN_PID: &str = r#"LISTEN_PID=$$ exec "$@""#;
const LINE_BYTES_MAX: u64 = 16 << 10;

/// Returns the `eggsfuse` beside this program, or else leaves it to `PATH`.
pub(super) fn find_program() -> PathBuf {
    let beside = std::env::current_exe().map(|own| own.with_file_name("eggsfuse"));
    let beside = beside.ok().filter(|path| path.exists());
    beside.unwrap_or_else(|| "eggsfuse".into())
}

/// Fails unless `eggsfuse` starts, and accepts these options.
pub(super) async fn check_options(options: &[OsString]) -> anyhow::Result<()> {
    let mut command = Command::new(find_program());
    let output = command.args(options).arg("--help").output().await;
    let output = output.context("run eggsfuse")?;
    let complaint = String::from_utf8_lossy(&output.stderr);
    let complaint = complaint.lines().next().unwrap_or_default();
    anyhow::ensure!(
        output.status.success(),
        "eggsfuse refuses to start: {complaint}"
    );
    Ok(())
}

/// The daemon keeps `lock` as its standard input, and dies with this process. So the next keeper of
/// that lock knows that no daemon serves the volume.
pub(super) fn launch_daemon(
    command_line: &[OsString],
    notify_socket: &Path,
    lock: File,
    stored: &DescriptorSet,
) -> io::Result<Child> {
    let mut command = Command::new("/bin/sh");
    command.args(["-c", WITH_OWN_PID, "sh"]).args(command_line);
    command.env("NOTIFY_SOCKET", notify_socket);
    let names: Vec<&str> = stored.iter().map(|(name, _)| name.as_str()).collect();
    command
        .env_remove("LISTEN_FDS")
        .env_remove("LISTEN_FDNAMES");
    if !names.is_empty() {
        command.env("LISTEN_FDS", names.len().to_string());
        command.env("LISTEN_FDNAMES", names.join(":"));
    }
    command.stdin(lock).stderr(Stdio::piped());
    command.process_group(0).kill_on_drop(true);
    // No copy has a number that another one is about to get.
    let above = FIRST_DESCRIPTOR + stored.len() as RawFd;
    let copies = stored.iter().map(|(_, fd)| fcntl_dupfd_cloexec(fd, above));
    prepare_child(&mut command, copies.collect::<Result<_, _>>()?);
    command.spawn()
}

#[allow(unsafe_code)]
fn prepare_child(command: &mut Command, descriptors: Vec<OwnedFd>) {
    let parent = getpid();
    let in_child = move || {
        set_parent_process_death_signal(Some(Signal::KILL))?;
        if getppid() != Some(parent) {
            return Err(io::ErrorKind::Interrupted.into());
        }
        for (number, fd) in (FIRST_DESCRIPTOR..).zip(&descriptors) {
            // SAFETY: the child is about to `exec`, so it uses no descriptor that this replaces.
            if unsafe { libc::dup2(fd.as_raw_fd(), number) } < 0 {
                return Err(io::Error::last_os_error());
            }
        }
        Ok(())
    };
    // SAFETY: the closure only makes system calls. It neither allocates nor locks.
    unsafe { command.pre_exec(in_child) };
}

/// The standard error of a daemon.
pub(super) struct DaemonLog {
    reader: Option<BufReader<ChildStderr>>,
    /// The id of the volume, as a string of JSON.
    volume: String,
    partial: Vec<u8>,
    /// Says why the daemon has failed.
    pub(super) last_line: String,
}

impl DaemonLog {
    pub(super) fn of_child(child: &mut Child, volume_id: &str) -> Self {
        Self {
            reader: child.stderr.take().map(BufReader::new),
            volume: serde_json::Value::from(volume_id).to_string(),
            partial: Vec::new(),
            last_line: String::new(),
        }
    }

    pub(super) const fn is_open(&self) -> bool {
        self.reader.is_some()
    }

    /// Copies the next line to the own log, with the id of the volume. It is safe to cancel.
    pub(super) async fn copy_line(&mut self) {
        let Some(reader) = &mut self.reader else {
            return;
        };
        let mut limited = reader.take(LINE_BYTES_MAX);
        if !matches!(limited.read_until(b'\n', &mut self.partial).await, Ok(1..)) {
            self.reader = None;
            return;
        }
        self.last_line = String::from_utf8_lossy(&self.partial).trim_end().to_owned();
        self.partial.clear();
        let line = match self.last_line.strip_prefix('{') {
            Some(fields) => format!("{{\"volume\":{},{fields}\n", self.volume),
            None => format!("{} volume={}\n", self.last_line, self.volume),
        };
        io::stderr().write_all(line.as_bytes()).ok(); // there is no other place to say it
    }
}
