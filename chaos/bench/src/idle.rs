//! Waits until servers have finished background work: flushes, compactions, and quiescing their
//! groups.

use std::time::{Duration, Instant};

use anyhow::Result;
use eggs_harness::TestCluster;

use crate::cpu;

/// Waits until the servers are idle, for at most five minutes. Compactions start after five quiet
/// seconds, so the servers must be idle for longer.
pub async fn wait_until_idle(cluster: &TestCluster) -> Result<()> {
    const WINDOW: Duration = Duration::from_secs(2);
    const IDLE: f64 = 0.3; // CPU seconds of all servers in a window
    const WINDOWS: u32 = 4;
    let mut idle = 0;
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(300) {
        let before = cpu::seconds_by_role(cluster)?;
        tokio::time::sleep(WINDOW).await;
        let used = cpu::difference(&before, &cpu::seconds_by_role(cluster)?);
        idle = if cpu::servers(&used) < IDLE {
            idle + 1
        } else {
            0
        };
        if idle == WINDOWS {
            return Ok(());
        }
    }
    Ok(())
}
