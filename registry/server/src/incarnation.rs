//! Verifies the incarnation of this process before its replica votes.
//!
//! The registry binds names to data directories. A new directory therefore asks the other processes
//! for its name.
//!
//! Before the registry exists, no process can bind names. The first members found it when *all* of
//! them answer and have new directories. A process that answers late finds the registry
//! bootstrapped, but with its own directory among the founders. A replacement disk would have
//! another directory.
//!
//! **Invariant:** in a new directory, the replica starts only if the registry has bound the name to
//! it, or if all first members were new together.
//! **Invariant:** a process with `--join` never bootstraps a registry, even if all first members
//! are new. The existing registry's data are then lost or elsewhere, and the operator has to
//! decide.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use eggs_cluster::GroupError;
use eggs_host::{HostError, ReplicaHost};
use eggs_proto::meta::{MetaReply, MetaRequest, Standing};
use eggs_proto::registry::ClaimName;
use eggs_proto::{CallResult, MessageKind, Refusal, decode, encode};
use eggs_rpc::{Client, HostAddress};
use futures::future::join_all;

use crate::Config;
use crate::config::Beginning;

const QUESTION_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout of a claim at the registry.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(2);
/// Time between rounds of questions.
const PAUSE: Duration = Duration::from_millis(50);

/// What the answers of the first members imply.
#[derive(Clone, Debug, PartialEq, Eq)]
enum GenerationStep {
    /// No registry exists. Contains the directories of the other founders.
    Found(Vec<u64>),
    /// A registry exists, and this directory is among its founders. Contains the founders that are
    /// still new.
    Bootstrapped(Vec<u64>),
    /// A registry exists that does not know this directory: claim the name there.
    Ask,
    /// A first member has not answered.
    Wait,
}

/// Decides what the other first members imply for the directory `own`. `None` stands for a missing
/// answer.
fn generation_step(own: u64, said: &[Option<Standing>]) -> GenerationStep {
    let mut founders = Vec::new();
    let (mut silent, mut bootstrapped) = (false, false);
    for standing in said {
        match standing {
            Some(Standing::New { incarnation }) => founders.push(*incarnation),
            Some(Standing::Started { founders: others }) if others.contains(&own) => {
                bootstrapped = true;
            }
            Some(Standing::Started { .. }) => return GenerationStep::Ask,
            None => silent = true,
        }
    }
    match (silent, bootstrapped) {
        (true, _) => GenerationStep::Wait,
        (false, true) => GenerationStep::Bootstrapped(founders),
        (false, false) => GenerationStep::Found(founders),
    }
}

/// Waits until the replica may start.
pub(crate) async fn confirm_name(config: &Config, host: &mut ReplicaHost) -> Result<(), HostError> {
    if !host.is_new() {
        return host.check_store().await;
    }
    let others = config.peer_addresses();
    loop {
        let asking = others
            .iter()
            .map(|address| ask_standing(host.cluster.rpc(), address));
        let generation_step = generation_step(host.incarnation.id, &join_all(asking).await);
        let claimed = match (generation_step, config.beginning) {
            (GenerationStep::Found(founders), Beginning::Founder | Beginning::Anew)
            | (GenerationStep::Bootstrapped(founders), _) => {
                if config.beginning == Beginning::Anew {
                    host.begin_era()?;
                }
                return host.bind_name(founders);
            }
            (GenerationStep::Found(_), Beginning::Joiner) => {
                return Err(HostError::NothingLeft(config.place()));
            }
            (GenerationStep::Ask, _) => claim_name(host).await,
            (GenerationStep::Wait, _) => ClaimResult::Unknown,
        };
        match claimed {
            // The registry exists already, so it has no new founders.
            ClaimResult::Yes => return host.bind_name(Vec::new()),
            ClaimResult::No => return host.replace_directory().await,
            ClaimResult::Unknown => tokio::time::sleep(PAUSE).await,
        }
    }
}

/// Whether the registry has bound the name to this directory.
enum ClaimResult {
    Yes,
    No,
    /// No registry process has answered.
    Unknown,
}

/// Claims the name at the registry.
async fn claim_name(host: &ReplicaHost) -> ClaimResult {
    let (node, incarnation) = (host.incarnation.node, host.incarnation.id);
    let request = ClaimName { node, incarnation };
    match host.cluster.call_registry(request, CLAIM_TIMEOUT).await {
        Ok(()) => ClaimResult::Yes,
        Err(GroupError::Refused(Refusal::Exists)) => ClaimResult::No,
        Err(_) => ClaimResult::Unknown,
    }
}

async fn ask_standing(rpc: &Client, peer: &HostAddress) -> Option<Standing> {
    for address in peer.known_addresses() {
        if let Some(standing) = ask_standing_at(rpc, address).await {
            return Some(standing);
        }
    }
    peer.note_failure();
    None
}

async fn ask_standing_at(rpc: &Client, address: SocketAddr) -> Option<Standing> {
    let body = Bytes::from(encode(&MetaRequest::Standing));
    let asked = rpc.call(
        address,
        MessageKind::Meta,
        QUESTION_TIMEOUT,
        body,
        Bytes::new(),
    );
    match decode::<CallResult<MetaReply>>(&asked.await.ok()?.body) {
        Ok(Ok(MetaReply::Standing(standing))) => Some(standing),
        Ok(_) | Err(_) => None,
    }
}

/// Binds the name in the background. Returns only when another directory has it.
pub(crate) async fn confirm_again(host: &ReplicaHost) -> HostError {
    loop {
        match claim_name(host).await {
            ClaimResult::Yes => std::future::pending().await,
            ClaimResult::Unknown => tokio::time::sleep(PAUSE).await,
            ClaimResult::No => return HostError::NameTaken(host.incarnation.node),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: u64 = 7;

    fn new(incarnation: u64) -> Option<Standing> {
        Some(Standing::New { incarnation })
    }

    fn started(founders: &[u64]) -> Option<Standing> {
        let founders = founders.to_vec();
        Some(Standing::Started { founders })
    }

    #[test]
    fn generation_needs_all_peers_or_joins_an_existing_registry() {
        assert_eq!(generation_step(OWN, &[]), GenerationStep::Found(vec![]));
        assert_eq!(
            generation_step(OWN, &[new(1), new(2)]),
            GenerationStep::Found(vec![1, 2])
        );
        // The first process has bootstrapped the registry together with this one.
        let second = generation_step(OWN, &[started(&[OWN, 2]), new(2)]);
        assert_eq!(second, GenerationStep::Bootstrapped(vec![2]));
        let last = generation_step(OWN, &[started(&[OWN, 2]), started(&[OWN])]);
        assert_eq!(last, GenerationStep::Bootstrapped(vec![]));
        // The silent process may know more.
        assert_eq!(generation_step(OWN, &[new(1), None]), GenerationStep::Wait);
        assert_eq!(
            generation_step(OWN, &[started(&[OWN, 2]), None]),
            GenerationStep::Wait
        );
        // This directory is new since then, or the registry was bootstrapped without it.
        assert_eq!(
            generation_step(OWN, &[started(&[1, 2]), new(2)]),
            GenerationStep::Ask
        );
        assert_eq!(
            generation_step(OWN, &[started(&[]), None]),
            GenerationStep::Ask
        );
        assert_eq!(
            generation_step(OWN, &[started(&[OWN]), started(&[5])]),
            GenerationStep::Ask
        );
    }
}
