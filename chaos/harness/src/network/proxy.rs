//! Proxies that apply network rules.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context, Result};
use parking_lot::Mutex;
use rustix::process::Pid;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot, watch};

use super::origin::{ConnectionEnds, OwnerQuestion, answer_questions};
use super::rules::{CLIENTS, NetworkRule, RuleEffect, effect};

const CHUNK_BYTES: usize = 64 << 10;

/// All proxies of a cluster. Dropping this value ends them.
#[derive(Debug)]
pub struct ProxyNetwork {
    runtime: Handle,
    inner: Mutex<ProxyTable>,
    /// Notifies connections of new rules. Closes when the network is dropped.
    rules: watch::Sender<Vec<(u64, NetworkRule)>>,
    owner_questions: mpsc::UnboundedSender<OwnerQuestion>,
}

#[derive(Debug, Default)]
struct ProxyTable {
    /// Proxy address by server address.
    proxies: BTreeMap<SocketAddr, SocketAddr>,
    /// Process name by listen address.
    names: BTreeMap<SocketAddr, String>,
    /// Latest pid by process name.
    pids: BTreeMap<String, Pid>,
    next_rule: u64,
}

impl ProxyNetwork {
    /// Makes an empty network. Proxies run on `runtime`.
    pub fn new(runtime: Handle) -> Arc<Self> {
        let (owner_questions, questions) = mpsc::unbounded_channel();
        Arc::new_cyclic(|network: &Weak<Self>| {
            let network = network.clone();
            let processes = move || {
                network
                    .upgrade()
                    .map_or_else(Vec::new, |all| all.processes())
            };
            runtime.spawn(answer_questions(questions, processes));
            Self {
                runtime,
                inner: Mutex::default(),
                rules: watch::Sender::new(Vec::new()),
                owner_questions,
            }
        })
    }

    /// Records the pid of a started process.
    pub fn started(&self, name: &str, pid: Pid) {
        self.inner.lock().pids.insert(name.to_owned(), pid);
    }

    /// Records the listen address of a process.
    pub fn name(&self, real: SocketAddr, name: &str) {
        self.inner.lock().names.insert(real, name.to_owned());
    }

    /// Returns the proxy address for a server. The first call starts the proxy.
    pub fn proxy(self: &Arc<Self>, real: SocketAddr) -> Result<SocketAddr> {
        let mut inner = self.inner.lock();
        if let Some(known) = inner.proxies.get(&real) {
            return Ok(*known);
        }
        let listener =
            std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).context("bind a proxy")?;
        listener.set_nonblocking(true).context("bind a proxy")?;
        let address = listener.local_addr().context("bind a proxy")?;
        let _runtime = self.runtime.enter();
        let listener = TcpListener::from_std(listener).context("bind a proxy")?;
        inner.proxies.insert(real, address);
        let stop = self.rules.subscribe();
        self.runtime
            .spawn(accept(Arc::downgrade(self), listener, real, stop));
        Ok(address)
    }

    /// Adds rules. Returns a number for [`ProxyNetwork::lift`].
    pub fn impose(&self, rules: Vec<NetworkRule>) -> u64 {
        let mut inner = self.inner.lock();
        inner.next_rule += 1;
        let id = inner.next_rule;
        self.rules
            .send_modify(|all| all.extend(rules.into_iter().map(|rule| (id, rule))));
        id
    }

    /// Removes the rules with this number. Held bytes continue.
    pub fn lift(&self, id: u64) {
        self.rules
            .send_modify(|all| all.retain(|(number, _)| *number != id));
    }

    fn processes(&self) -> Vec<(String, Pid)> {
        let inner = self.inner.lock();
        let pids = inner.pids.iter();
        pids.map(|(name, pid)| (name.clone(), *pid)).collect()
    }

    /// The name of the process that opened a connection.
    async fn owner(
        questions: mpsc::UnboundedSender<OwnerQuestion>,
        ends: ConnectionEnds,
    ) -> String {
        let (answer, answered) = oneshot::channel();
        questions.send(OwnerQuestion { ends, answer }).ok(); // the network may have ended
        let owner = answered.await.ok().flatten();
        owner.unwrap_or_else(|| CLIENTS.to_owned())
    }

    fn name_of(&self, real: SocketAddr) -> String {
        let inner = self.inner.lock();
        let known = inner.names.get(&real).cloned();
        known.unwrap_or_else(|| real.to_string())
    }
}

/// Reports new rules, or the end of the network.
type RuleChanges = watch::Receiver<Vec<(u64, NetworkRule)>>;

async fn ended(mut changes: RuleChanges) {
    while changes.changed().await.is_ok() {}
}

async fn accept(
    network: Weak<ProxyNetwork>,
    listener: TcpListener,
    real: SocketAddr,
    changes: RuleChanges,
) {
    let accepting = async {
        loop {
            match listener.accept().await {
                Ok((stream, peer)) => {
                    tokio::spawn(relay(network.clone(), stream, peer, real, changes.clone()));
                }
                // There may be too many open files.
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    };
    tokio::select! {
        () = accepting => {}
        () = ended(changes.clone()) => {}
    }
}

async fn relay(
    network: Weak<ProxyNetwork>,
    stream: TcpStream,
    peer: SocketAddr,
    real: SocketAddr,
    changes: RuleChanges,
) {
    let (Ok(proxy), Ok(onward)) = (stream.local_addr(), TcpStream::connect(real).await) else {
        return; // nobody listens: the connection breaks, as it would without a proxy
    };
    let Some((questions, to)) = network
        .upgrade()
        .map(|network| (network.owner_questions.clone(), network.name_of(real)))
    else {
        return;
    };
    let from = ProxyNetwork::owner(questions, (peer, proxy)).await;
    stream.set_nodelay(true).ok(); // it is only slower without
    onward.set_nodelay(true).ok();
    let (near_read, near_write) = stream.into_split();
    let (far_read, far_write) = onward.into_split();
    let there = ProxyDirection {
        from: from.clone(),
        to: to.clone(),
        changes: changes.clone(),
    };
    let back = ProxyDirection {
        from: to,
        to: from,
        changes,
    };
    // If one direction breaks, the proxy closes both.
    tokio::select! {
        () = there.pump(near_read, far_write) => {}
        () = back.pump(far_read, near_write) => {}
    }
}

struct ProxyDirection {
    from: String,
    to: String,
    changes: RuleChanges,
}

impl ProxyDirection {
    async fn pump(mut self, mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
        let mut chunk = vec![0; CHUNK_BYTES];
        while let Ok(size @ 1..) = from.read(&mut chunk).await {
            if !self.pass().await || to.write_all(&chunk[..size]).await.is_err() {
                return;
            }
        }
        // The end of a stream is delayed like data.
        self.pass().await;
    }

    /// Waits until the bytes may pass. Returns false if the connection breaks.
    async fn pass(&mut self) -> bool {
        loop {
            let rules = self.changes.borrow_and_update().clone();
            let met = effect(rules.iter().map(|(_, rule)| rule), &self.from, &self.to);
            match met {
                None => return true,
                Some(RuleEffect::Delay { ms_max }) => {
                    let ms = rand::random_range(0..=ms_max);
                    tokio::time::sleep(Duration::from_millis(ms)).await;
                    return true;
                }
                Some(RuleEffect::Break { permille }) => {
                    return rand::random_range(0..1000) >= permille;
                }
                Some(RuleEffect::Hold) => {
                    if self.changes.changed().await.is_err() {
                        return false;
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use super::*;
    use crate::network::ProcessSet;

    fn echo() -> SocketAddr {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                std::thread::spawn(move || {
                    let mut byte = [0];
                    while stream.read_exact(&mut byte).is_ok() && stream.write_all(&byte).is_ok() {}
                });
            }
        });
        address
    }

    fn says(stream: &mut std::net::TcpStream, byte: u8, within: Duration) -> bool {
        stream.write_all(&[byte]).unwrap();
        hears(stream, byte, within)
    }

    fn hears(stream: &mut std::net::TcpStream, byte: u8, within: Duration) -> bool {
        stream.set_read_timeout(Some(within)).unwrap();
        let mut answer = [0];
        stream.read_exact(&mut answer).is_ok() && answer == [byte]
    }

    const SOON: Duration = Duration::from_secs(20);
    const SHORT: Duration = Duration::from_millis(200);

    #[test]
    fn held_traffic_arrives_later_with_rules_per_direction() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let network = ProxyNetwork::new(runtime.handle().clone());
        let real = echo();
        network.name(real, "shard0");
        let proxy = network.proxy(real).unwrap();
        assert_eq!(network.proxy(real).unwrap(), proxy);
        let mut stream = std::net::TcpStream::connect(proxy).unwrap();
        assert!(says(&mut stream, 1, SOON));

        let hold = |from: ProcessSet, to: ProcessSet| NetworkRule {
            from,
            to,
            effect: RuleEffect::Hold,
        };
        let elsewhere = network.impose(vec![hold(ProcessSet::one("shard1"), ProcessSet::all())]);
        assert!(says(&mut stream, 2, SOON));
        let answers = network.impose(vec![hold(
            ProcessSet::one("shard0"),
            ProcessSet::one(CLIENTS),
        )]);
        assert!(!says(&mut stream, 3, SHORT));
        let questions = network.impose(vec![hold(
            ProcessSet::one(CLIENTS),
            ProcessSet::one("shard0"),
        )]);
        network.lift(answers);
        assert!(
            hears(&mut stream, 3, SOON),
            "the question had passed before"
        );
        assert!(!says(&mut stream, 4, SHORT));
        network.lift(questions);
        network.lift(elsewhere);
        assert!(hears(&mut stream, 4, SOON));
    }

    #[test]
    fn connections_break_and_end_with_the_network() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let network = ProxyNetwork::new(runtime.handle().clone());
        let proxy = network.proxy(echo()).unwrap();
        let mut stream = std::net::TcpStream::connect(proxy).unwrap();
        assert!(says(&mut stream, 1, SOON));
        let always = RuleEffect::Break { permille: 1000 };
        let rule = NetworkRule {
            from: ProcessSet::all(),
            to: ProcessSet::all(),
            effect: always,
        };
        let breaking = network.impose(vec![rule]);
        assert!(!says(&mut stream, 2, SOON));
        network.lift(breaking);
        let mut stream = std::net::TcpStream::connect(proxy).unwrap();
        assert!(says(&mut stream, 3, SOON));
        drop(network);
        let gone = || std::net::TcpStream::connect(proxy).is_err();
        crate::until("the proxy is gone", SOON, gone).unwrap();
    }
}
