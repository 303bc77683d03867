//! The commands of `docs/operate/by-hand.md` make a cluster that survives the loss of a host.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_harness::{HandCluster, OperatorPage, until};

const GUIDE: OperatorPage<'_> = OperatorPage(include_str!("../../../../docs/operate/by-hand.md"));

/// Hosts on which nothing runs yet.
pub(crate) fn hosts() -> Result<HandCluster> {
    HandCluster::new(GUIDE)
}

/// Like [`hosts`], for tests in which no metadata host fails.
pub(crate) fn storage_hosts() -> Result<HandCluster> {
    hosts().map(HandCluster::with_one_metadata_host)
}

#[test]
fn the_guide_for_several_hosts_makes_a_cluster_that_survives_one() -> Result<()> {
    hosts()?.with_logs(|cluster| {
        cluster.start_hosts(6)?;
        cluster.follow(GUIDE.section("5. Mount")?, &[0])?;
        let mount = cluster.path("/mnt/eggsfs", 0);
        until("it is mounted", Duration::from_secs(60), || {
            let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
            mounts.contains(&format!(" {} ", mount.display()))
        })?;
        let bytes: Vec<u8> = (0..5_000_000u32).map(|n| (n % 251) as u8).collect();
        fs::write(mount.join("before"), &bytes).context("write a file")?;
        cluster.kill_host(1);
        fs::write(mount.join("after"), &bytes).context("write a file without a host")?;
        for name in ["before", "after"] {
            let read = fs::read(mount.join(name)).with_context(|| format!("read {name}"))?;
            ensure!(read == bytes, "{name} holds something else");
        }
        Ok(())
    })
}
