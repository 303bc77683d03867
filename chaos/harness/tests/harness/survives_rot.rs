//! Promise D3: a flipped bit on a disk never reaches a reader.

use std::fs;

use anyhow::{Context, Result};
use eggs_harness::{ClusterOptions, SeededContent, TestCluster};

#[test]
fn reads_decode_around_bit_rot_in_a_whole_domain() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions {
        variables: &[("EGGS_CLEAR_CONTENT", "true")],
        ..ClusterOptions::one_replica()
    })?;
    let contents = [(30_000, 1), (700_000, 2), (7_000_000, 3)]
        .map(|(bytes, seed)| SeededContent { seed, bytes });
    for content in contents {
        let path = cluster.mount().join(content.bytes.to_string());
        fs::write(path, content.make()).context("write")?;
    }
    // Every block of four failure domains rots: as much as the parity can bear.
    let mut rotten = 0;
    for block in cluster.blocks()? {
        let text = block.path.display().to_string();
        if ["blocks0/", "blocks3/", "blocks7/", "blocks12/"]
            .iter()
            .any(|domain| text.contains(domain))
        {
            block.rot()?;
            rotten += 1;
        }
    }
    assert!(
        rotten > 0,
        "no block file was found in the four failure domains"
    );
    for content in contents {
        // Through the library: the mount may still have the pages it wrote.
        let copy = cluster.scratch()?.join("copy");
        let path = format!("/{}", content.bytes);
        cluster
            .cli(&["get", &path, &copy.display().to_string()])?
            .ok()?;
        content
            .check(&fs::read(&copy)?)
            .map_err(|why| anyhow::anyhow!("{path}: {why}"))?;
        let through_mount = fs::read(cluster.mount().join(&path[1..]))?;
        content
            .check(&through_mount)
            .map_err(|why| anyhow::anyhow!("{path} by mount: {why}"))?;
    }
    Ok(())
}
