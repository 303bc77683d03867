//! Loses two of three replicas of all groups, recovers from the third, and grows back.
//!
//! A recovery may lose what the survivor lacks. Here it lacks nothing that was acknowledged,
//! because it is part of each quorum before the second loss. So the history must stay linearizable.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::context::NemesisContext;
use super::members::typed;
use crate::{Random, TestCluster, eventually, meta, meta_status};

/// Longest wait for the survivors to catch up, and for the lost processes to be refused.
const BOUND: Duration = Duration::from_secs(120);

pub(super) async fn run(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let (mut first, mut second, mut survivors) = (Vec::new(), Vec::new(), Vec::new());
    for role in ["shuckle", "shard", "cdc"] {
        let mut names = context.processes(&[role])?;
        ensure!(names.len() == 3, "{names:?} are not three");
        // The commands of the harness know only the address of the first registry process.
        names.sort();
        let kept = if role == "shuckle" {
            0
        } else {
            random.below(3)
        };
        survivors.push(names.remove(kept));
        first.push(names.remove(random.below(2)));
        second.append(&mut names);
    }
    let what = format!("lose all metadata but {}", survivors.join(", "));
    typed(context, &what, move |cluster| {
        let each = |verb: &str, names: &[String]| {
            let run = |name: &String| cluster.eggsrun(&[verb, name])?.ok().map(drop);
            names.iter().try_for_each(run)
        };
        each("kill", &first)?;
        await_catching_up(cluster, &survivors)?;
        each("kill", &second)?;
        meta(cluster, &["recover", "--yes"])?.ok()?;
        cluster.operate("gc resume collect")?;
        let lost = [first, second].concat();
        for name in &lost {
            cluster.eggsrun(&["start", name])?; // it may end before `start` sees it
        }
        lost.iter()
            .try_for_each(|name| await_refusal(cluster, name))?;
        each("replace", &lost)
    })
    .await
}

/// Waits until each group has once been seen with its whole log on the survivor.
fn await_catching_up(cluster: &TestCluster, survivors: &[String]) -> Result<()> {
    let mut whole = BTreeSet::new();
    eventually(BOUND, || {
        let status = meta_status(cluster)?;
        let groups = status["groups"].as_array().context("groups")?;
        for group in groups {
            let mut members = group["members"].as_array().into_iter().flatten();
            if members.any(|one| one["lag"] == 0 && survivors.iter().any(|s| one["node"] == **s)) {
                whole.insert(group["group"].to_string());
            }
        }
        ensure!(whole.len() == 258, "{} groups have caught up", whole.len());
        Ok(())
    })
}

fn await_refusal(cluster: &TestCluster, name: &str) -> Result<()> {
    let log = cluster.dir().join(format!("log/{name}.log"));
    eventually(BOUND, || {
        let is_refused = std::fs::read_to_string(&log)?.contains("was recovered without");
        ensure!(is_refused, "{name} is not refused");
        Ok(())
    })
}
