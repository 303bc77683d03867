//! Stores forwards on disks, and keeps them there when disks leave (ADR 70).

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use eggs_client::{Client, ClientError};
use eggs_proto::block::{BlockReply, BlockRequest};
use eggs_proto::forward::{ExtentForward, forward_disks};
use eggs_proto::{BlockServiceId, ServiceState, ShardId};
use futures::future::join_all;

use crate::cluster::{Cluster, RemoteCluster};

/// Disks that get each forward. They survive as many losses as the default schemes.
pub(crate) const COPIES: usize = 5;
/// Disks that take over the forwards of one that leaves.
const HEIRS: usize = 2;
/// Fewest copies with which the work goes on, if the cluster has so many disks.
const COPIES_MIN: usize = 2;
/// Most disks that one attempt asks.
const DISKS_MAX: usize = 16;
/// Most forwards in one request of a hand-over. With inline bytes, they still fit into a frame.
const HAND_OVER_FORWARDS: usize = 200;
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Stores forwards on up to `copies` disks. `key` chooses them.
pub(crate) async fn store(
    client: &Client,
    (key, copies): (u64, usize),
    forwards: &[ExtentForward],
) -> Result<(), ClientError> {
    let disks = forward_disks(&client.map(), key);
    let needed = disks.len().clamp(1, COPIES_MIN);
    let (mut left, mut stored) = (disks.into_iter().take(DISKS_MAX), 0);
    let mut failure = ClientError::Unreachable {
        what: "a disk for forwards".into(),
        cause: "no disk is in service".into(),
    };
    while stored < copies && left.len() > 0 {
        let writes = left.by_ref().take(copies - stored).map(|service| {
            let forwards = forwards.to_vec();
            let request = BlockRequest::StoreForwards { service, forwards };
            client.block_request(service, request, Bytes::new())
        });
        for written in join_all(writes).await {
            match written {
                Ok(_) => stored += 1,
                Err(error) => failure = error,
            }
        }
    }
    if stored < needed {
        Err(failure)
    } else {
        Ok(())
    }
}

/// Copies the forwards of each drained disk to others. After a restart it does so again, which
/// only costs space.
pub(crate) async fn hand_over_loop(client: &Client, cluster: &RemoteCluster) {
    let mut done = BTreeSet::new();
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let map = client.map();
        let disks = map.services.iter();
        let leaving = disks.filter(|info| info.state == ServiceState::Decommissioned);
        let leaving: BTreeSet<_> = leaving.map(|info| info.service).collect();
        done.retain(|service| leaving.contains(service));
        for service in leaving {
            let is_mine = cluster.is_mine(ShardId(service.0.to_le_bytes()[0]));
            if !is_mine || done.contains(&service) || !cluster.may_answer(service) {
                continue;
            }
            match hand_over(client, service).await {
                Ok(()) => drop(done.insert(service)),
                Err(error) => tracing::debug!(%service, %error, "forwards are handed over later"),
            }
        }
    }
}

async fn hand_over(client: &Client, service: BlockServiceId) -> Result<(), ClientError> {
    let mut position = Some(0);
    while let Some(from) = position {
        let request = BlockRequest::ReadForwards { service, from };
        let (reply, _) = client.block_request(service, request, Bytes::new()).await?;
        let BlockReply::Forwards { forwards, next } = reply else {
            let what = format!("block service {service}");
            return Err(ClientError::Protocol { what });
        };
        for part in forwards.chunks(HAND_OVER_FORWARDS) {
            store(client, (service.0, HEIRS), part).await?;
        }
        position = next;
    }
    Ok(())
}
