//! Drains one host and gives up a dead one, so that the collector copies and rebuilds blocks under
//! load. The collector is killed meanwhile. Both hosts return when they are empty.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::context::NemesisContext;
use crate::{Random, TestCluster, eventually};

const BOUND: Duration = Duration::from_secs(240);

pub(super) async fn run(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let mut all = context.cluster.domains()?;
    let [drained, lost] = [(); 2].map(|()| all.remove(random.below(all.len())));
    let what = format!("{drained} drained, {lost} lost");
    let fault = context.recorder.fault(&what);
    let cluster = context.cluster.clone();
    let life = Duration::from_millis(random.between(200, 2000));
    let emptying = tokio::task::spawn_blocking(move || empty(&cluster, [&drained, &lost], life));
    emptying.await.context("wait for the commands")??;
    context.recorder.healed(fault, &what);
    Ok(())
}

fn empty(cluster: &TestCluster, hosts @ [_, lost]: [&str; 2], life: Duration) -> Result<()> {
    let json = |words| anyhow::Ok(serde_json::from_str::<Value>(&cluster.operate(words)?)?);
    let disks = json("disk list --json")?;
    let set = |state: &str| {
        let disks = disks.as_array().context("a list of disks")?.iter();
        disks
            .filter(|disk| hosts.iter().any(|host| disk["node"] == *host))
            .try_for_each(|disk| {
                let disk_id = disk["disk_id"].as_str().context("the name of a disk")?;
                cluster
                    .operate(&format!("disk set {disk_id} {state}"))
                    .map(drop)
            })
    };
    cluster.eggsrun(&["kill", lost])?.ok()?;
    set("decommissioned")?;
    // A new collector begins to repair at once. So the second kill interrupts it.
    for _ in 0..2 {
        std::thread::sleep(life);
        cluster.eggsrun(&["kill", "gc0"])?.ok()?;
        cluster.eggsrun(&["start", "gc0"])?.ok()?;
    }
    eventually(BOUND, || {
        let status = json("gc status --json")?;
        // A killed collector leaves the transient files of its repairs, which last ten minutes.
        let is_empty = status["files"] == status["files_unpublished"];
        ensure!(is_empty, "the disks are not empty: {status}");
        Ok(())
    })?;
    cluster.eggsrun(&["start", lost])?.ok()?;
    set("active")
}
