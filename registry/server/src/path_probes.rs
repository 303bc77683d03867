//! The leader tests the processes that are silent, and the links that others find slow.
//!
//! It reports what it finds like any other witness, so all replicas give the same health.
//!
//! **Invariant:** a link counts as slow only by a measurement of the leader. So no client can
//! condemn a server, and the probes cost the same with any number of clients.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use eggs_proto::trouble::{PathFault, Trouble, Witness};
use eggs_proto::{NodeId, ProcessRole};
use eggs_registry_state::{serving_nodes, silent_nodes};
use eggs_rpc::{ProbeResult, next_tick};
use futures::future::{join, join_all};

use crate::replica::Replica;

const ROUND: Duration = Duration::from_secs(2);
/// A process is probed after this silence, so the result is there when it counts as down.
const SILENT_MS: u64 = 2_000;
/// How long a result counts, unless a later round replaces it.
const RESULT_LIFETIME: Duration = Duration::from_secs(20);
/// Most silent processes to probe in a round.
const SILENT_MAX: usize = 16;
/// The echo that measures a link has so many bytes.
const MEASURED_BYTES: usize = 1 << 20;
/// A link is slow if its echo takes this long, and so many times as long as that of another host.
const SLOW_ECHO: Duration = Duration::from_millis(100);
const SLOW_FACTOR: u32 = 8;
/// So many measurements in a row must agree, because a busy host answers late now and then.
const SLOW_ROUNDS: u32 = 3;
/// Least time between two measurements of a link that was fast.
const ACQUITTAL: Duration = Duration::from_secs(10);

/// What is known about a link that a witness has found slow.
struct LinkSuspect {
    slow_rounds: u32,
    due: Instant,
}

/// Runs until dropped, which is safe at any moment.
pub(crate) async fn probe_paths(replica: &Replica) {
    join(probe_silent(replica), measure_suspects(replica)).await;
}

async fn probe_silent(replica: &Replica) {
    let faults = [PathFault::Cut, PathFault::Hangs, PathFault::Unheard];
    let mut noted: Vec<Trouble> = Vec::new();
    loop {
        next_tick(ROUND).await;
        let read = || replica.read_local(|store| silent_nodes(store, SILENT_MS));
        let silent = replica.group.is_leader().then(read).and_then(Result::ok);
        let probes = silent
            .into_iter()
            .flatten()
            .take(SILENT_MAX)
            .map(async |(to, address)| {
                let [cut, hangs, unheard] = faults.map(|fault| Trouble::Path { to, fault });
                match replica.cluster.rpc().probe_server(address, 0).await {
                    ProbeResult::Silent => Some(cut),
                    ProbeResult::Hangs => Some(hangs),
                    ProbeResult::Answers(_) => Some(unheard),
                    ProbeResult::Refused | ProbeResult::Rejects => None,
                }
            });
        let found = Vec::from_iter(join_all(probes).await.into_iter().flatten());
        replica
            .cluster
            .forget_troubles(|it| noted.contains(it) && !found.contains(it));
        for trouble in &found {
            replica.cluster.note_trouble(*trouble, RESULT_LIFETIME);
        }
        noted = found;
    }
}

/// Measures one link in each round.
async fn measure_suspects(replica: &Replica) {
    let mut suspects: BTreeMap<NodeId, LinkSuspect> = BTreeMap::new();
    loop {
        next_tick(ROUND).await;
        let (now, troubles) = (Instant::now(), replica.troubles.current(Instant::now()));
        suspects.retain(|_, it| it.slow_rounds > 0 || now < it.due);
        // The results of an earlier leader are suspicions, too.
        for (witness, trouble) in troubles {
            if let Trouble::Path {
                to,
                fault: PathFault::Slow,
            } = trouble
                && witness != Witness::Process(replica.node)
                && replica.address_of(to).is_some()
            {
                suspects.entry(to).or_insert(LinkSuspect {
                    slow_rounds: 0,
                    due: now,
                });
            }
        }
        if !replica.group.is_leader() {
            suspects.clear();
        }
        let due = suspects.iter_mut().filter(|(_, it)| it.due <= now);
        let Some((&to, suspect)) = due.min_by_key(|(_, it)| it.due) else {
            continue;
        };
        let trouble = Trouble::Path {
            to,
            fault: PathFault::Slow,
        };
        if measure_link(replica, to).await == Some(true) {
            (suspect.slow_rounds, suspect.due) = (suspect.slow_rounds.saturating_add(1), now);
        } else {
            (suspect.slow_rounds, suspect.due) = (0, now + ACQUITTAL);
            replica.cluster.forget_troubles(|it| *it == trouble);
        }
        if suspect.slow_rounds >= SLOW_ROUNDS {
            suspect.due += ROUND * 3;
            replica.cluster.note_trouble(trouble, RESULT_LIFETIME * 3);
        }
    }
}

/// Compares the link of a process with those of two block servers, on other hosts if possible.
async fn measure_link(replica: &Replica, node: NodeId) -> Option<bool> {
    let (address, own) = (replica.address_of(node)?, replica.address_of(replica.node)?);
    let mut others = replica
        .read_local(|store| serving_nodes(store, SILENT_MS))
        .ok()?;
    others.retain(|(other, _)| other.role() == ProcessRole::Blocks && *other != node);
    let is_near = |other: &SocketAddr| other.ip() == own.ip();
    others.sort_by_key(|(_, other)| (is_near(other), other.ip() == address.ip()));
    let echo = async |address| match replica
        .cluster
        .rpc()
        .probe_server(address, MEASURED_BYTES)
        .await
    {
        ProbeResult::Answers(took) => Some(took),
        ProbeResult::Rejects | ProbeResult::Refused | ProbeResult::Hangs | ProbeResult::Silent => {
            None
        }
    };
    let (suspect, mut references) = (echo(address).await?, Vec::new());
    for (_, other) in others.iter().take(2) {
        references.extend(echo(*other).await);
    }
    let fastest = references.into_iter().min()?;
    // On the leader's own host, it is the echo of all others that crosses the link in question.
    let shares_host = is_near(&address) && !is_near(&others.first()?.1);
    let (slow, fast) = if shares_host {
        (fastest, suspect)
    } else {
        (suspect, fastest)
    };
    Some(slow >= SLOW_ECHO.max(fast * SLOW_FACTOR))
}
