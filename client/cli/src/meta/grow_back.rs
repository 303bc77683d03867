//! The part of `meta replace` for a process that a recovery has left out. It is no member of any
//! group, so its groups get one more voter.

use eggs_client::Client;
use eggs_proto::NodeId;
use eggs_proto::recovery::LostProcess;
use eggs_proto::registry::ListLostProcesses;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::ask::carry_out;
use super::changes::{HostCrowding, MOVED_AT_ONCE, host_of};
use super::group_progress::GroupProgress;
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};

/// The lost process in the place of `old`, if it is not replaced yet.
pub(super) async fn lost_process(
    client: &Client,
    old: NodeId,
) -> Result<Option<LostProcess>, VerbFailure> {
    let lost = client.registry(ListLostProcesses);
    let lost = lost.await;
    let lost = lost.map_err(|error| VerbFailure::remote("ask", "the registry", &error))?;
    let is_old = |lost: &LostProcess| lost.node == old || lost.node.place() == old;
    Ok(lost.into_iter().find(is_old))
}

/// Makes `new` a voter in all groups of a lost process. Returns their number.
pub(super) async fn add_replicas(
    context: &VerbContext,
    lost: &LostProcess,
    new: NodeId,
    crowding: HostCrowding,
) -> Result<u64, VerbFailure> {
    let client = &context.client;
    if crowding == HostCrowding::Refused {
        check_host(client, lost, new)?;
    }
    let progress = &GroupProgress::new(lost.groups.len());
    let adding = stream::iter(lost.groups.iter().copied()).map(|group| async move {
        let tell = |why: &str| progress.waits(group, why);
        let advance = async || client.cluster().advance_addition(group, new).await;
        let added = carry_out(group, advance, context.patience, &tell).await;
        progress.done(group);
        added
    });
    let added: Vec<_> = adding.buffer_unordered(MOVED_AT_ONCE).try_collect().await?;
    Ok(added.len() as u64)
}

/// Refuses a process that shares a host with a voter, unless the cluster has only that host.
fn check_host(client: &Client, lost: &LostProcess, new: NodeId) -> Result<(), VerbFailure> {
    let map = client.map();
    let host = |node| map.node(node).map(|info| host_of(&info.address));
    if map.nodes.iter().all(|info| host(info.node) == host(new)) {
        return Ok(());
    }
    let groups = lost.groups.iter();
    let groups = groups.filter_map(|group| map.groups.get(usize::from(group.0)));
    let mut voters = groups.flat_map(|group| &group.replicas);
    let Some(beside) = voters.find(|voter| **voter != new && host(**voter) == host(new)) else {
        return Ok(());
    };
    let sentence = format!(
        "{new} is on the host of {beside}, which has the same groups: give a process on another \
         host, or say --fewer-hosts"
    );
    Err(VerbFailure::new(ExitStatus::Failed, sentence))
}
