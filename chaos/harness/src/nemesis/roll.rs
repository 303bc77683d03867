//! Rolling restart: stops one process after the other with SIGTERM, as an upgrade does.

use std::time::Duration;

use anyhow::Result;
use rustix::process::Signal;
use tokio::time::Instant;

use super::context::NemesisContext;
use crate::Random;

/// Time between the registration of a process and the next stop.
const PAUSE_BEFORE_STOP: Duration = Duration::from_millis(1500);
/// Longest wait for that registration. Another fault may keep the process from it.
const REGISTRATION_MAX: Duration = Duration::from_secs(15);

pub(super) async fn run(context: &NemesisContext, random: &mut Random, end: Instant) -> Result<()> {
    let mut names = context.processes(&["shard", "cdc", "shuckle", "gc"])?;
    let blocks = context.processes(&["blocks"])?;
    names.extend((0..3).filter_map(|_| random.pick(&blocks).cloned()));
    for name in names {
        if Instant::now() >= end {
            return Ok(());
        }
        let before = context.cluster.count_registrations(&name);
        restart(context, &name).await?;
        // Like `eggsfs-restart`, stop the next replica only when this one serves.
        let limit = Instant::now() + REGISTRATION_MAX;
        while context.cluster.count_registrations(&name) == before && Instant::now() < limit {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        tokio::time::sleep(PAUSE_BEFORE_STOP).await;
    }
    Ok(())
}

/// Stops a process, and waits until it runs again.
pub(super) async fn restart(context: &NemesisContext, name: &str) -> Result<()> {
    let what = format!("restart {name}");
    let before = context.cluster.pid(name).ok();
    let fault = context.recorder.fault(&what);
    context.signal(name, Signal::TERM);
    context.comes_back(name, before).await?;
    context.recorder.healed(fault, &what);
    Ok(())
}
