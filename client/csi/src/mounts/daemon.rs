//! Keeps one `eggsfuse` running for a staged volume, and stores the descriptors that it sends.
//!
//! ADR 96 has the contract: SIGUSR1 hands the mount over, SIGTERM unmounts, and the exit code 0
//! means that the mount is gone.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::os::fd::OwnedFd;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use rustix::mount::{UnmountFlags, unmount};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::Interest;
use tokio::net::UnixDatagram;
use tokio::process::Child;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::MountsContext;
use super::launch::{DaemonLog, find_program, launch_daemon};
use crate::descriptors::{DESCRIPTORS_MAX, DescriptorSet, receive_datagram};
use crate::endpoint::SocketFile;
use crate::host::{CredentialSource, MountTable, StageKey, StagedVolume, await_lock};

/// A daemon that takes longer to start, or to end, is killed.
const START_MAX: Duration = Duration::from_secs(90);
const END_MAX: Duration = Duration::from_secs(150);
/// Longest pause between two starts. A daemon that has run for `STABLE_UPTIME` is restarted at
/// once.
const PAUSE_MAX: Duration = Duration::from_secs(5);
const STABLE_UPTIME: Duration = Duration::from_secs(10);
/// A child of a dead daemon may keep its standard error open.
const LAST_LINES_WAIT: Duration = Duration::from_millis(100);
const NAME_BYTES_MAX: usize = 255;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DaemonOrder {
    HandOver,
    Unmount,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum DaemonState {
    Starting,
    Serving,
    /// The last daemon ended before it served. The next one starts soon.
    Failed(String),
    Ended,
}

/// Controls the task that supervises the daemons of a volume.
#[derive(Clone)]
pub(super) struct DaemonHandle {
    order: watch::Sender<Option<DaemonOrder>>,
    pub(super) state: watch::Receiver<DaemonState>,
}

impl DaemonHandle {
    pub(super) fn supervise_volume(context: Arc<MountsContext>, volume: StagedVolume) -> Self {
        let (order, orders) = watch::channel(None);
        let (states, state) = watch::channel(DaemonState::Starting);
        let supervisor = DaemonSupervisor {
            key: volume.stage_key(),
            context,
            volume,
            orders,
            states,
        };
        tokio::spawn(supervisor.run_daemons());
        Self { order, state }
    }

    /// Ends the daemon, and returns the order that it has followed: the first one counts.
    pub(super) async fn end_daemon(mut self, order: DaemonOrder) -> DaemonOrder {
        let mut followed = order;
        self.order
            .send_modify(|given| followed = *given.get_or_insert(order));
        let ended = self.state.wait_for(|state| *state == DaemonState::Ended);
        ended.await.ok(); // a task that is gone has killed its daemon
        followed
    }
}

struct DaemonSupervisor {
    context: Arc<MountsContext>,
    volume: StagedVolume,
    key: StageKey,
    orders: watch::Receiver<Option<DaemonOrder>>,
    states: watch::Sender<DaemonState>,
}

impl DaemonSupervisor {
    async fn run_daemons(self) {
        let (id, mut orders) = (&self.volume.volume_id, self.orders.clone());
        let (mut pause, mut last_served) = (Duration::ZERO, Instant::now());
        while self.current_order().is_none() {
            let start = Instant::now();
            self.states.send_replace(DaemonState::Starting);
            let Err(error) = self.run_daemon().await else {
                continue;
            };
            if self.current_order().is_some() {
                break;
            }
            let error = format!("{error:#}");
            tracing::warn!(volume = id, error, "eggsfuse has ended; starting another");
            self.context.metrics.daemon_exits.inc();
            if self.is_serving() {
                last_served = Instant::now();
                self.states.send_replace(DaemonState::Starting);
                if start.elapsed() > STABLE_UPTIME {
                    pause = Duration::ZERO;
                }
            } else {
                self.states.send_replace(DaemonState::Failed(error));
                self.bound_outage(last_served).await;
                tokio::select! {
                    () = self.refresh_credential() => {}
                    _ = orders.changed() => break,
                }
            }
            timeout(pause, orders.changed()).await.ok();
            pause = (2 * pause).clamp(Duration::from_millis(100), PAUSE_MAX);
        }
        if self.current_order() == Some(DaemonOrder::Unmount) {
            self.abort_mount().await;
        }
        self.states.send_replace(DaemonState::Ended);
    }

    fn current_order(&self) -> Option<DaemonOrder> {
        *self.orders.borrow()
    }

    fn is_serving(&self) -> bool {
        *self.states.borrow() == DaemonState::Serving
    }

    async fn bound_outage(&self, last_served: Instant) {
        let is_held = !self.context.store.descriptors_of(&self.key).is_empty();
        if is_held && last_served.elapsed() > self.context.options.host.outage {
            let volume = &self.volume.volume_id;
            tracing::error!(
                volume,
                "no eggsfuse starts: restart the pods of this volume"
            );
            self.abort_mount().await;
        }
    }

    /// The credential may have expired while the node was off.
    async fn refresh_credential(&self) {
        if self.volume.credential == CredentialSource::Controller {
            let (context, volume) = (self.context.clone(), &self.volume);
            let stored = match context.fetch_credential(&volume.volume_id).await {
                Ok(key) => context.write_credential(volume, &key),
                Err(error) => Err(error),
            };
            if let Err(error) = stored {
                tracing::debug!(error = error.message(), "keeping the old credential");
            }
        }
    }

    /// Ends the connection of the mount for all its users, and removes it from the staging path.
    async fn abort_mount(&self) {
        let path = &self.volume.staging_path;
        let how = UnmountFlags::FORCE | UnmountFlags::DETACH | UnmountFlags::NOFOLLOW;
        while MountTable::read_own().is_ok_and(|mounts| mounts.find_volume(path).is_some()) {
            if let Err(error) = unmount(path, how) {
                tracing::error!(path = %path.display(), %error, "cannot unmount a volume");
                break;
            }
        }
        self.store_set(DescriptorSet::new()).await;
    }

    async fn store_set(&self, set: DescriptorSet) {
        self.context.store.replace_set(&self.key, set).await;
    }

    /// Runs one daemon until it ends. Returns `Ok` if an order came first, or if the daemon has
    /// only found that its descriptors are stale.
    async fn run_daemon(&self) -> Result<()> {
        let dir = self.context.host.volume_dir(&self.key);
        let (lock, mut orders) = (dir.join("lock"), self.orders.clone());
        let preparing = async {
            (
                timeout(START_MAX, await_lock(&lock)).await,
                self.command_line().await,
            )
        };
        let (lock, command_line) = tokio::select! {
            prepared = preparing => prepared,
            _ = orders.wait_for(Option::is_some) => return Ok(()),
        };
        let lock = lock.context("the last eggsfuse still runs")??;
        let file = SocketFile::reserve_path(&dir.join("notify"))?;
        let socket = UnixDatagram::bind(&file.0).context("listen for eggsfuse")?;
        let stored = self.context.store.descriptors_of(&self.key);
        let had_descriptors = !stored.is_empty();
        let child = launch_daemon(&command_line, &file.0, lock, &stored);
        drop(stored); // the daemon may ask to close one
        let mut child = child.context("start eggsfuse")?;
        let mut log = DaemonLog::of_child(&mut child, &self.volume.volume_id);
        let status = self.watch_daemon(&mut child, &socket, &mut log).await?;
        while let Ok((text, fds)) = receive_datagram(&socket) {
            self.follow_notice(&text, fds).await;
        }
        while log.is_open() && timeout(LAST_LINES_WAIT, log.copy_line()).await.is_ok() {}
        if status.success() {
            self.abort_mount().await;
            if had_descriptors && !self.is_serving() {
                return Ok(());
            }
        } else if self.current_order() == Some(DaemonOrder::Unmount) {
            let volume = &self.volume.volume_id;
            tracing::warn!(volume, %status, "eggsfuse has failed while it unmounted");
        }
        Err(anyhow!("{} ({status})", log.last_line))
    }

    /// Follows the messages of a daemon, and passes an order on to it.
    async fn watch_daemon(
        &self,
        child: &mut Child,
        socket: &UnixDatagram,
        log: &mut DaemonLog,
    ) -> io::Result<ExitStatus> {
        let (mut orders, mut is_told) = (self.orders.clone(), false);
        let mut deadline = Instant::now() + START_MAX;
        loop {
            let signal = match self.current_order() {
                // Before it serves, a daemon has no handler for SIGUSR1.
                Some(DaemonOrder::HandOver) => self.is_serving().then_some(Signal::USR1),
                Some(DaemonOrder::Unmount) => Some(Signal::TERM),
                None => None,
            };
            let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
            if let (Some(signal), Some(pid), false) = (signal, pid, is_told) {
                kill_process(pid, signal)?;
                (is_told, deadline) = (true, Instant::now() + END_MAX);
            }
            let notice = socket.async_io(Interest::READABLE, || receive_datagram(socket));
            tokio::select! {
                status = child.wait() => return status,
                notice = notice => match notice {
                    Ok((text, fds)) => self.follow_notice(&text, fds).await,
                    Err(error) if error.kind() == ErrorKind::Other => {
                        tracing::error!(%error, "cannot store a descriptor of eggsfuse");
                    }
                    Err(error) => return Err(error),
                },
                () = log.copy_line(), if log.is_open() => {}
                Ok(()) = orders.changed() => {}
                () = sleep_until(deadline), if is_told || !self.is_serving() => {
                    child.start_kill()?;
                    sleep(LAST_LINES_WAIT).await;
                }
            }
        }
    }

    /// Follows one message of sd_notify(3).
    async fn follow_notice(&self, text: &[u8], fds: Vec<OwnedFd>) {
        let text = String::from_utf8_lossy(text);
        let says = |wanted: &str| text.lines().any(|line| line == wanted);
        let name = text.lines().find_map(|line| line.strip_prefix("FDNAME="));
        let name = name.filter(|name| name.len() <= NAME_BYTES_MAX && !name.contains([':', '\0']));
        let mut set = self.context.store.descriptors_of(&self.key);
        match name {
            Some(name) if says("FDSTOREREMOVE=1") => {
                set.retain(|(known, _)| known != name);
                self.store_set(set).await;
            }
            Some(name) if says("FDSTORE=1") && set.len() + fds.len() <= DESCRIPTORS_MAX => {
                set.extend(fds.into_iter().map(|fd| (name.to_owned(), Arc::new(fd))));
                self.store_set(set).await;
            }
            Some(_) | None if says("FDSTORE=1") => {
                tracing::error!("eggsfuse stores too many descriptors, or one without a name");
            }
            Some(_) | None => {}
        }
        if says("READY=1") {
            self.states.send_replace(DaemonState::Serving);
        }
    }

    async fn command_line(&self) -> Vec<OsString> {
        let (context, volume) = (&self.context, &self.volume);
        let mut line: Vec<OsString> = vec![find_program().into()];
        for host in &context.options.cluster.registry {
            line.push(format!("--registry={host}").into());
            // A takeover must not depend on DNS.
            line.extend(
                host.known_addresses()
                    .iter()
                    .map(|it| format!("--registry={it}").into()),
            );
        }
        line.extend([
            "--secret-file".into(),
            context.credential_path(volume).into(),
        ]);
        line.extend(["--mount".into(), volume.staging_path.clone().into()]);
        // With `=`, a value cannot pass for an option.
        line.extend((volume.root.iter()).map(|root| format!("--root={root}").into()));
        line.extend((volume.subdirectory.iter()).map(|dir| format!("--subdirectory={dir}").into()));
        line.extend(volume.is_read_only.then(|| "--read-only".into()));
        line.extend(context.options.fuse_options.iter().cloned());
        line
    }
}
