//! The descriptor store of a host. A mount lives as long as one process holds its `/dev/fuse`.
//!
//! Each process of the roles `node` and `mounts` is a *keeper*, and has copies of all descriptors.
//! Only the active process of `mounts` changes a set. The set with the higher version wins.
//!
//! **Invariant:** a keeper listens before it fetches, and a writer stores before it sends. So no
//! keeper misses a change.
//!
//! **Invariant:** a keeper says that it is stopping before it looks for one that is not. So two
//! keepers never leave the descriptors to each other.

mod wire;

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::{Context as _, Result};
use eggs_obs::Gauge;
use parking_lot::Mutex;
use rustix::net::{SocketAddrUnix, SocketFlags, accept_with};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

pub(crate) use self::wire::receive_datagram;
use self::wire::{KeeperConnection, KeeperPacket, packet_socket};
use crate::endpoint::SocketFile;
use crate::host::{HostDirectory, POLL_PAUSE, StageKey};

pub(crate) const DESCRIPTORS_MAX: usize = 32;
/// Time between two comparisons with the other keepers, which make up for a lost packet.
const COMPARE_PERIOD: Duration = Duration::from_secs(2);
/// How long a new process waits for a keeper that does not answer.
const FETCH_WAIT_MAX: Duration = Duration::from_secs(60);

/// The descriptors of one volume, with the names that its `eggsfuse` has given them.
pub(crate) type DescriptorSet = Vec<(String, Arc<OwnedFd>)>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum KeeperRole {
    Node,
    Mounts,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeeperState {
    pub(crate) role: KeeperRole,
    pub(crate) is_stopping: bool,
}

/// An empty set stays until its volume is unstaged, so that an older one cannot come back.
type VersionedSets = BTreeMap<StageKey, (u64, DescriptorSet)>;

pub(crate) struct DescriptorStore {
    host: HostDirectory,
    socket: PathBuf,
    state: Mutex<KeeperState>,
    sets: Mutex<VersionedSets>,
    held_volumes: Gauge,
}

impl DescriptorStore {
    /// Makes this process a keeper, and fetches all descriptors.
    pub(crate) async fn join_keepers(
        host: &HostDirectory,
        role: KeeperRole,
        held_volumes: Gauge,
    ) -> Result<(Arc<Self>, SocketFile)> {
        let name = format!("{:016x}", rand::random::<u64>());
        let socket = host.state_path("keepers").join(name);
        let listener = listen_atomically(&socket);
        let listener = listener.with_context(|| format!("listen on {}", socket.display()))?;
        let file = SocketFile(socket.clone());
        let is_stopping = false;
        let store = Arc::new(Self {
            host: host.clone(),
            socket,
            state: Mutex::new(KeeperState { role, is_stopping }),
            sets: Mutex::default(),
            held_volumes,
        });
        let server = store.clone();
        let thread = thread::Builder::new().name("keeper".into());
        thread.spawn(move || server.answer_keepers(&listener))?;
        store.fetch_sets().await;
        Ok((store, file))
    }

    pub(crate) fn descriptors_of(&self, key: &StageKey) -> DescriptorSet {
        let set = self.sets.lock().get(key).map(|(_, set)| set.clone());
        set.unwrap_or_default()
    }

    fn held_keys(&self) -> Vec<StageKey> {
        let sets = self.sets.lock();
        let held = sets.iter().filter(|(_, (_, set))| !set.is_empty());
        held.map(|(key, _)| key.clone()).collect()
    }

    /// Replaces the descriptors of a volume in all keepers.
    pub(crate) async fn replace_set(self: &Arc<Self>, key: &StageKey, set: DescriptorSet) {
        // All processes of a host share this clock, and no descriptor outlives a boot.
        let now = Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default();
        let known = self.sets.lock().get(key).map_or(0, |(version, _)| *version);
        let version = (now.as_micros() as u64).max(known + 1);
        self.merge_set(key.clone(), version, set.clone());
        let sets = VersionedSets::from([(key.clone(), (version, set))]);
        self.ask_keepers(sets, KeeperPacket::Confirm).await;
    }

    /// Fetches the sets of all keepers. Without one of them, its volumes would be mounted afresh.
    pub(crate) async fn fetch_sets(self: &Arc<Self>) {
        let start = Instant::now();
        loop {
            let answers = self.ask_keepers(VersionedSets::new(), KeeperPacket::Fetch);
            let Some(error) = answers.await.into_iter().find_map(Result::err) else {
                return;
            };
            if start.elapsed() > FETCH_WAIT_MAX {
                return tracing::error!(%error, "another eggscsi on this node does not answer");
            }
            tokio::time::sleep(POLL_PAUSE).await;
        }
    }

    /// Keeps the copies current. Ends the mounts if no process of `mounts` runs for `outage`.
    pub(crate) async fn keep_copies(self: Arc<Self>, outage: Duration) {
        let mut last_served = Instant::now();
        loop {
            tokio::time::sleep(COMPARE_PERIOD).await;
            let answers = self.ask_keepers(VersionedSets::new(), KeeperPacket::Fetch);
            let mut keepers = answers.await.into_iter().flatten();
            let own = *self.state.lock();
            if own.role == KeeperRole::Mounts || keepers.any(|it| it.role == KeeperRole::Mounts) {
                last_served = Instant::now();
            } else if last_served.elapsed() > outage {
                for key in self.held_keys() {
                    tracing::error!("no `eggscsi mounts` runs: a volume now fails with ENOTCONN");
                    self.replace_set(&key, DescriptorSet::new()).await;
                }
            }
            (self.sets.lock()).retain(|key, _| self.host.volume_dir(key).exists());
            self.held_volumes.set(self.held_keys().len() as i64);
        }
    }

    /// Marks this process as stopping. Waits until a keeper of one of these roles that is not
    /// stopping has all copies, or until there are none. Returns false after `limit`.
    pub(crate) async fn await_heir(
        self: &Arc<Self>,
        roles: &[KeeperRole],
        limit: Duration,
    ) -> bool {
        self.state.lock().is_stopping = true;
        let start = Instant::now();
        while !self.held_keys().is_empty() {
            let sets = self.sets.lock().clone();
            let answers = self.ask_keepers(sets, KeeperPacket::Confirm).await;
            let mut keepers = answers.into_iter().flatten();
            if keepers.any(|keeper| !keeper.is_stopping && roles.contains(&keeper.role)) {
                break;
            }
            if start.elapsed() >= limit {
                return false;
            }
            tokio::time::sleep(4 * POLL_PAUSE).await;
        }
        true
    }

    fn merge_set(&self, key: StageKey, version: u64, set: DescriptorSet) {
        let mut sets = self.sets.lock();
        if sets.get(&key).is_none_or(|(known, _)| *known < version) {
            sets.insert(key, (version, set));
        }
        drop(sets);
        self.held_volumes.set(self.held_keys().len() as i64);
    }

    /// Sends sets and a question to each other keeper. Removes the sockets of dead ones.
    async fn ask_keepers(
        self: &Arc<Self>,
        sets: VersionedSets,
        question: KeeperPacket,
    ) -> Vec<io::Result<KeeperState>> {
        let store = self.clone();
        let asking = tokio::task::spawn_blocking(move || {
            let mut answers = Vec::new();
            for entry in fs::read_dir(store.host.state_path("keepers"))? {
                let path = entry?.path();
                if path == store.socket || path.extension().is_some() {
                    continue;
                }
                match store.ask_keeper(&path, &sets, &question) {
                    Err(error) if error.kind() == ErrorKind::NotFound => {}
                    Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
                        fs::remove_file(path).ok(); // another keeper was faster
                    }
                    answer => answers.push(answer),
                }
            }
            Ok(answers)
        });
        let answers = asking
            .await
            .unwrap_or_else(|error| Err(io::Error::from(error)));
        answers.unwrap_or_else(|error| vec![Err(error)])
    }

    fn ask_keeper(
        &self,
        path: &Path,
        sets: &VersionedSets,
        question: &KeeperPacket,
    ) -> io::Result<KeeperState> {
        let connection = KeeperConnection::connect_to(path)?;
        send_sets(&connection, sets)?;
        connection.send_packet(question, &[])?;
        match self.receive_sets(&connection)? {
            KeeperPacket::Done(state) => Ok(state),
            KeeperPacket::Set { .. } | KeeperPacket::Fetch | KeeperPacket::Confirm => {
                Err(ErrorKind::InvalidData.into())
            }
        }
    }

    fn answer_keepers(&self, listener: &OwnedFd) {
        let answer_next = || {
            let accepted = accept_with(listener, SocketFlags::CLOEXEC)?;
            let connection = KeeperConnection::with_timeouts(accepted)?;
            if self.receive_sets(&connection)? == KeeperPacket::Fetch {
                let sets = self.sets.lock().clone();
                send_sets(&connection, &sets)?;
            }
            let state = *self.state.lock();
            connection.send_packet(&KeeperPacket::Done(state), &[])
        };
        loop {
            if let Err(error) = answer_next() {
                tracing::debug!(%error, "cannot answer another keeper, which asks again");
                thread::sleep(POLL_PAUSE);
            }
        }
    }

    /// Stores the sets that arrive, and returns the first other packet.
    fn receive_sets(&self, connection: &KeeperConnection) -> io::Result<KeeperPacket> {
        loop {
            let (packet, fds) = connection.receive_packet()?;
            let KeeperPacket::Set {
                key,
                version,
                names,
            } = packet
            else {
                return Ok(packet);
            };
            if names.len() != fds.len() {
                return Err(ErrorKind::InvalidData.into());
            }
            let set = names.into_iter().zip(fds.into_iter().map(Arc::new));
            self.merge_set(key, version, set.collect());
        }
    }
}

fn send_sets(connection: &KeeperConnection, sets: &VersionedSets) -> io::Result<()> {
    sets.iter().try_for_each(|(key, (version, set))| {
        let packet = KeeperPacket::Set {
            key: key.clone(),
            version: *version,
            names: set.iter().map(|(name, _)| name.clone()).collect(),
        };
        let fds: Vec<_> = set.iter().map(|(_, fd)| fd.as_fd()).collect();
        connection.send_packet(&packet, &fds)
    })
}

/// A socket that refuses a connection counts as dead, so it gets its name only when it listens.
fn listen_atomically(path: &Path) -> io::Result<OwnedFd> {
    let (listener, hidden) = (packet_socket()?, path.with_extension("new"));
    rustix::net::bind(&listener, &SocketAddrUnix::new(&hidden)?)?;
    rustix::net::listen(&listener, 128)?;
    fs::rename(hidden, path)?;
    Ok(listener)
}
