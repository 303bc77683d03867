//! Changes the membership of groups under load, with the commands of an operator.
//!
//! **Invariant:** each command must succeed at the first attempt. The nemesis never repeats one.

use anyhow::{Context, Result, bail};
use serde_json::Value;

use super::context::NemesisContext;
use crate::{Random, TestCluster, meta};

/// Roles with Raft groups.
const METADATA: [&str; 3] = ["shard", "cdc", "shuckle"];
/// Number of `eggsshard` processes: one more than a group has replicas, so that groups can move.
const SHARD_PROCESSES: usize = 4;

/// Deletes the directory of a metadata process, and replaces the process.
pub(super) async fn replace(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let names = context.processes(&METADATA)?;
    let Some(name) = random.pick(&names).cloned() else {
        return Ok(());
    };
    let what = format!("destroy and replace {name}");
    typed(context, &what, move |cluster| {
        cluster.eggsrun(&["kill", &name])?.ok()?;
        std::fs::remove_dir_all(cluster.data(&name)).context("remove a directory")?;
        cluster.eggsrun(&["replace", &name])?.ok().map(drop)
    })
    .await
}

/// Moves a group, balances all groups, transfers leadership, or replaces a healthy process.
pub(super) async fn change(context: &NemesisContext, random: &mut Random) -> Result<()> {
    if context.processes(&["shard"])?.len() < SHARD_PROCESSES {
        let add = |cluster: &TestCluster| cluster.eggsrun(&["add", "shard"])?.ok().map(drop);
        return typed(context, "add a shard process", add).await;
    }
    match random.below(16) {
        0 => {
            let all = |cluster: &TestCluster| meta(cluster, &["balance"])?.ok().map(drop);
            typed(context, "balance all groups", all).await
        }
        1 => {
            let names = context.processes(&METADATA)?;
            let Some(name) = random.pick(&names).cloned() else {
                return Ok(());
            };
            let what = format!("replace {name}, which works");
            let replace = move |cluster: &TestCluster| {
                let replaced = cluster.eggsrun(&["replace", &name])?;
                replaced.ok().map(drop)
            };
            typed(context, &what, replace).await
        }
        2..=8 => move_group(context, random).await,
        _ => hand_over(context, random).await,
    }
}

/// Moves a replica of a group to a process without one.
async fn move_group(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let group = format!("shard-{:03}", random.below(256));
    let (leaves, joins) = (random.below(usize::MAX), random.below(usize::MAX));
    let what = format!("move a replica of {group}");
    typed(context, &what, move |cluster| {
        let said = meta(cluster, &["status", "--json"])?.stdout;
        let status: Value = serde_json::from_str(&said).context("read the status")?;
        let (inside, outside) = members(&status, &group)?;
        let (from, to) = (pick(&inside, leaves)?, pick(&outside, joins)?);
        let moved = meta(cluster, &["move", &group, from, to])?.ok();
        moved
            .with_context(|| format!("move {group} from {from} to {to}"))
            .map(drop)
    })
    .await
}

fn pick(names: &[String], chance: usize) -> Result<&str> {
    let at = chance.checked_rem(names.len()).context("no process")?;
    Ok(&names[at])
}

/// Shard processes with a replica of a group, and those without.
fn members(status: &Value, group: &str) -> Result<(Vec<String>, Vec<String>)> {
    let list = |value: &Value| -> Vec<String> {
        let nodes = value.as_array().into_iter().flatten();
        nodes
            .filter_map(|node| node["node"].as_str().map(String::from))
            .collect()
    };
    let groups = status["groups"].as_array().context("groups")?;
    let Some(found) = groups.iter().find(|found| found["group"] == group) else {
        bail!("no process has {group}: {status}");
    };
    let inside = list(&found["members"]);
    let mut outside = list(&status["nodes"]);
    outside.retain(|node| node.starts_with("shard") && !inside.contains(node));
    Ok((inside, outside))
}

/// Transfers leadership of a group.
async fn hand_over(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let (group, prefix) = match random.below(8) {
        0 => ("cdc".to_owned(), "cdc"),
        1 => ("registry".to_owned(), "shuckle"),
        _ => (format!("shard-{:03}", random.below(256)), "shard"),
    };
    let names = context.processes(&[prefix])?;
    let Some(heir) = random.pick(&names).cloned() else {
        return Ok(());
    };
    let what = format!("hand {group} over to {heir}");
    typed(context, &what, move |cluster| {
        // A successor that lags behind, or left the group, may be refused.
        meta(cluster, &["transfer", &group, &heir]).map(drop)
    })
    .await
}

/// Runs a command, and records it as a fault.
pub(super) async fn typed(
    context: &NemesisContext,
    what: &str,
    command: impl FnOnce(&TestCluster) -> Result<()> + Send + 'static,
) -> Result<()> {
    let Ok(_turn) = context.membership_lock.try_lock() else {
        return Ok(());
    };
    let cluster = context.cluster.clone();
    let fault = context.recorder.fault(what);
    let typed = tokio::task::spawn_blocking(move || command(&cluster)).await;
    let outcome = typed.context("wait for a command")?;
    outcome.with_context(|| what.to_owned())?;
    context.recorder.healed(fault, what);
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn group_moves_from_a_member_to_a_non_member() {
        let node = |name: &str| json!({ "node": name });
        let status = json!({
            "nodes": (["cdc0", "shard0", "shard1", "shard2", "shard3"].map(node)),
            "groups": [{"group": "shard-007", "members": (["shard0", "shard2", "shard3"].map(node))}],
        });
        let (inside, outside) = members(&status, "shard-007").unwrap();
        assert_eq!(inside, ["shard0", "shard2", "shard3"]);
        assert_eq!(outside, ["shard1"]);
        assert_eq!(pick(&inside, 4).unwrap(), "shard2");
        assert!(pick(&[], 4).is_err());
        assert!(members(&status, "shard-008").is_err());
    }
}
