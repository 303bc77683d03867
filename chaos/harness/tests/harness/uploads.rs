//! `eggscli put` continues a large file where it was interrupted.

use std::fs;

use anyhow::Result;
use eggs_harness::{ClusterOptions, SeededContent, TestCluster};
use serde_json::Value;

const PART_BYTES: u64 = 2 << 20;
const BYTES: usize = 7_000_000;

#[test]
fn an_upload_continues_with_its_parts_unless_the_source_has_changed() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::one_replica())?;
    let local = cluster.scratch()?.join("large");
    let content = |seed| SeededContent { seed, bytes: BYTES }.make();
    let (dir, source) = (cluster.mount().join("d"), local.display().to_string());
    let target = dir.join("large");
    let put = || cluster.cli(&["--json", "put", "--part-size", "2M", &source, "/d"]);
    let names = || -> Result<Vec<_>> {
        let all: Result<Vec<_>, _> = fs::read_dir(&dir)?.collect();
        let mut names: Vec<_> = all?.iter().map(fs::DirEntry::path).collect();
        names.sort();
        Ok(names)
    };
    for (seed, kept_parts) in [(1, 2), (2, 0)] {
        fs::write(&local, content(1))?;
        // A directory is in the way, so the last step fails.
        fs::create_dir_all(&target)?;
        assert!(!put()?.status.success());
        fs::remove_dir(&target)?;
        let parts = names()?;
        assert_eq!(parts.len(), 3, "{parts:?}");
        fs::remove_file(&parts[1])?;
        if seed != 1 {
            fs::write(&local, content(seed))?;
        }
        let blocks = cluster.blocks()?.len();
        let told: Value = serde_json::from_str(&put()?.ok()?)?;
        assert_eq!(told["continued_bytes"], kept_parts * PART_BYTES);
        assert_eq!(told["size"], BYTES);
        assert!(fs::read(&target)? == content(seed));
        assert_eq!(names()?, std::slice::from_ref(&target));
        // Each new part has 14 blocks, and the rest has 11.
        let new = cluster.blocks()?.len().saturating_sub(blocks) as u64;
        assert!(new <= (3 - kept_parts) * 14 + 11, "{new} new blocks");
        fs::remove_file(&target)?;
    }
    cluster.cli(&["fsck"])?.ok()?;
    Ok(())
}
