//! Every process is killed at once. What they had written is in the page cache of the machine,
//! which goes on.

use anyhow::Result;
use eggs_harness::{ClusterOptions, TestCluster};

use super::{Acknowledged, check, write_until};

#[test]
fn killing_all_processes_keeps_acknowledged_files() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    let acknowledged = Acknowledged::default();
    write_until(&cluster, 0, 40, &acknowledged, || cluster.kill_everything())?;
    cluster.start_again()?;
    check(&cluster, &acknowledged)
}
