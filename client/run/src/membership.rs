//! `add`, `remove` and `replace`: changes the metadata processes of a running cluster.

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use eggs_client::Client;
use eggs_proto::NodeId;

use crate::layout::ClusterLayout;
use crate::manifest::ClusterShape;
use crate::roster::{self, MemberRole, ProcessRoster};
use crate::running_cluster::RunningCluster;
use crate::{manifest, process, ready};

/// How long a command waits for the registry, whose leader may be the process that is gone.
const ELECTION: Duration = Duration::from_secs(30);
const TIMEOUT: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(50);

/// Starts another process, and waits until the cluster map contains it.
pub async fn add_member(layout: &ClusterLayout, role: MemberRole) -> Result<String> {
    start_member(layout, |roster, shape| roster.add_member(role, shape)).await
}

async fn start_member(
    layout: &ClusterLayout,
    join: impl FnOnce(&mut ProcessRoster, ClusterShape) -> String,
) -> Result<String> {
    let current = RunningCluster::read_supervised(layout)?;
    let shape =
        manifest::read_shape(&layout.manifest_file())?.context("the cluster has no manifest")?;
    let mut roster = ProcessRoster::read(layout)?;
    let name = join(&mut roster, shape);
    roster.write(layout)?;
    let node = roster::node_of(&name).context("parse the name of the process")?;
    let begin = Instant::now();
    loop {
        if let Ok(client) = ready::connect(layout, current.registry.clone()).await
            && client.map().node(node).is_some()
        {
            return Ok(name);
        }
        if begin.elapsed() > TIMEOUT {
            bail!(
                "{name} did not start in time: see {}",
                layout.log_file(&name).display()
            );
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// The current node id of the process in a place. A process that lost its directory has a new one.
fn current_node(client: &Client, place: NodeId) -> Option<NodeId> {
    let map = client.map();
    let in_place = map.nodes.iter().map(|info| info.node);
    in_place.filter(|node| node.place() == place.place()).max()
}

/// Ends a process without replicas.
pub async fn remove_member(layout: &ClusterLayout, name: &str) -> Result<()> {
    let current = RunningCluster::read_supervised(layout)?;
    roster::role_of(name)?;
    let node = roster::node_of(name).context("parse the name of the process")?;
    let client = ready::connect_within(layout, current.registry.clone(), ELECTION).await?;
    if current_node(&client, node).is_some() {
        bail!(
            "{name} still belongs to the cluster: 'eggsrun --dir DIR replace {name}' replaces it"
        );
    }
    let mut roster = ProcessRoster::read(layout)?;
    roster.remove_member(name);
    roster.write(layout)?;
    let listed = || {
        let current = RunningCluster::read(layout).ok().flatten();
        current.is_some_and(|current| current.names.iter().any(|known| known == name))
    };
    let has_left = || !listed() && process::live_pid(layout, name).is_none();
    if !process::poll_until(TIMEOUT, has_left).await {
        bail!(
            "{name} did not exit: see {}",
            layout.log_file(name).display()
        );
    }
    Ok(())
}

/// Replaces a process, which may have lost its directory.
pub async fn replace_member(layout: &ClusterLayout, name: &str) -> Result<()> {
    let current = RunningCluster::read_supervised(layout)?;
    let role = roster::role_of(name)?;
    let place = roster::node_of(name).context("parse the name of the process")?;
    let client = ready::connect_within(layout, current.registry.clone(), ELECTION).await?;
    let old = current_node(&client, place).unwrap_or(place).to_string();
    let new = match role {
        // All processes find the registry by its addresses, so the new process takes them over.
        MemberRole::Shuckle => {
            start_member(layout, |roster, shape| roster.take_place(name, shape)).await?
        }
        role @ (MemberRole::Shard | MemberRole::Cdc) => add_member(layout, role).await?,
    };
    let here = std::env::current_exe().context("find the directory of the programs")?;
    let addresses: Vec<String> = current.registry.iter().map(ToString::to_string).collect();
    let status = Command::new(here.with_file_name("eggscli"))
        .arg("--registry")
        .arg(addresses.join(","))
        .args(["meta", "replace", &old, &new, "--cluster-secret-file"])
        .arg(layout.cluster_secret())
        .status()
        .context("run eggscli")?;
    if !status.success() {
        bail!(
            "{name} is not replaced yet: continue with 'eggscli meta replace {old} {new}', then run 'eggsrun --dir {} remove {name}'",
            layout.dir().display()
        );
    }
    remove_member(layout, name).await
}
