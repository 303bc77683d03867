//! Removed and replaced files are read and restored with `eggscli`.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use eggs_harness::{ClusterOptions, SeededContent, TestCluster, until};

#[test]
fn undelete_restores_a_file_for_good_and_replaces_only_on_request() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let path = cluster.mount().join("file");
    let content = |seed| {
        SeededContent {
            seed,
            bytes: 90_000,
        }
        .make()
    };
    fs::write(&path, content(1))?;
    fs::set_permissions(&path, fs::Permissions::from_mode(0o604))?;
    let (blocks, before) = (cluster.blocks()?, path.metadata()?);
    fs::remove_file(&path)?;
    fs::write(&path, "second")?;

    let refused = cluster.cli(&["undelete", "/file"])?;
    ensure!(refused.status.code() == Some(1), "{refused:?}");
    assert_eq!(fs::read_to_string(&path)?, "second");
    let second_at = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?;
    cluster.operate("undelete --replace /file")?;
    let after = path.metadata()?;
    assert_eq!(after.mode(), before.mode());
    assert_eq!(after.modified()?, before.modified()?);
    let read_second = format!("cat --version @{} /file", second_at.as_millis());
    assert_eq!(cluster.operate(&read_second)?, "second");

    // The blocks of a file that is removed later show that the collector has been here.
    let witness = cluster.mount().join("witness");
    fs::write(&witness, content(2))?;
    fs::remove_file(&witness)?;
    cluster.operate("policy set / snapshot --keep 1s")?;
    let is_collected = || cluster.blocks().is_ok_and(|left| left == blocks);
    until(
        "old versions are gone",
        Duration::from_secs(60),
        is_collected,
    )?;
    let copy = cluster.scratch()?.join("copy");
    cluster.operate(&format!("get /file {}", copy.display()))?;
    ensure!(fs::read(copy)? == content(1), "the content has changed");
    Ok(())
}
