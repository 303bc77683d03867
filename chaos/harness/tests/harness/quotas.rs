//! Quotas through the command line and the mount.

use std::time::Duration;
use std::{fs, io};

use anyhow::{Context, Result, ensure};
use eggs_harness::{ClusterOptions, TestCluster, until};
use serde_json::Value;

const LIMIT: usize = 1 << 20;
/// The limit is a multiple of it, so that such files leave no room.
const FILE_BYTES: usize = LIMIT / 8;
const EDQUOT: Option<i32> = Some(122);
/// Far above what it takes on a loaded machine.
const BOUND: Duration = Duration::from_secs(60);

#[test]
fn full_quota_refuses_new_content_until_files_are_deleted() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    let dir = cluster.mount().join("quota");
    let outside = cluster.mount().join("outside");
    fs::create_dir_all(dir.join("a/b/c"))?;
    fs::write(&outside, vec![1; FILE_BYTES])?;
    cluster.operate("quota set /quota --bytes 1M")?;
    let file = |number: usize| dir.join("a/b/c").join(number.to_string());
    let write = |number| fs::write(file(number), vec![1; FILE_BYTES]);
    let (mut files, mut refused) = (0, None);
    until("the quota is full", BOUND, || {
        refused = write(files).err();
        files += usize::from(refused.is_none());
        refused.is_some()
    })?;
    is_quota(refused, "a new file")?;
    ensure!(files >= LIMIT / FILE_BYTES, "only {files} files fit");

    fs::write(cluster.mount().join("free"), "another directory")?;
    let large = fs::write(dir.join("large"), vec![1; 30 * LIMIT]);
    is_quota(large.err(), "a large file")?;
    is_quota(fs::rename(&outside, dir.join("inside")).err(), "a rename")?;
    let df = cluster.shell("sh", "df -B1 --output=size,avail quota/a | tail -n 1")?;
    let size = df.ok()?;
    let size: Vec<&str> = size.split_whitespace().collect();
    ensure!(size == [LIMIT.to_string(), "0".into()], "df shows {size:?}");
    let shown = cluster.cli(&["--json", "quota", "list"])?.ok()?;
    let shown: Value = serde_json::from_str(&shown).context("quota list")?;
    ensure!(shown[0]["path"] == "/quota", "{shown}");
    ensure!(shown[0]["bytes_max"] == LIMIT, "{shown}");

    for number in 0..files {
        fs::remove_file(file(number))?;
    }
    until("there is room again", BOUND, || write(0).is_ok())?;
    Ok(())
}

#[test]
fn changed_quota_applies_at_once() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    cluster.operate("mkdir /limited")?;
    // Each round would give a server that relies on its heartbeats a chance to be late.
    for round in 0..3 {
        let write = ["write", &format!("/limited/early{round}"), "some bytes"];
        cluster.operate("quota set /limited --bytes 1")?;
        let said = cluster.cli(&write)?.stderr;
        ensure!(said.contains("quota"), "a new quota is ignored: {said:?}");
        cluster.operate("quota clear /limited")?;
        cluster
            .cli(&write)?
            .ok()
            .context("a cleared quota applies")?;
    }
    Ok(())
}

fn is_quota(error: Option<io::Error>, what: &str) -> Result<()> {
    let errno = error.as_ref().and_then(io::Error::raw_os_error);
    ensure!(errno == EDQUOT, "{what}: {error:?}");
    Ok(())
}
