//! Promise D4: after the loss of four failure domains, all files can be read, and writes continue.

use anyhow::Result;
use eggs_harness::{ClusterOptions, TestCluster, check_files, write_files};

#[test]
fn data_survives_four_lost_failure_domains() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::one_replica())?;
    write_files(&cluster, "before")?;
    for victim in ["blocks1", "blocks5", "blocks8", "blocks15"] {
        cluster.eggsrun(&["kill", victim])?.ok()?;
    }
    check_files(&cluster, "before")?;
    write_files(&cluster, "during")?;
    check_files(&cluster, "during")?;
    for victim in ["blocks1", "blocks5", "blocks8", "blocks15"] {
        cluster.eggsrun(&["start", victim])?.ok()?;
    }
    cluster.wait_healthy()?;
    check_files(&cluster, "before")?;
    check_files(&cluster, "during")
}
