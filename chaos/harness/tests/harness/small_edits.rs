//! Promises S5 and B6: a small edit is small, and a backup keeps the version that it has seen.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;

use anyhow::{Context, Result, ensure};
use eggs_client::FollowLast;
use eggs_harness::{ClusterOptions, ExtraMount, SeededContent, TestCluster, meta};
use eggs_proto::shard::Replace;
use eggs_proto::{AttributeChange, Name, NewAttributes};

const MIB: u64 = 1 << 20;
const PAGE: u64 = 4096;
/// A full extent under the default policies.
const PATTERN: SeededContent = SeededContent {
    seed: 1,
    bytes: 20 << 20,
};
const EDITS: u64 = 1000;
const EDIT_BYTES_MAX: u64 = 256 << 10;

/// Makes a file that repeats the pattern. It has the extents of any file of its size, but they
/// share their blocks, so that the test needs little time and space.
async fn repeat_pattern(cluster: &TestCluster, name: &str, size: u64) -> Result<()> {
    let client = cluster.client().await?;
    let dir = client.resolve("/db", FollowLast::No).await?.inode;
    let pattern = client.resolve("/db/pattern", FollowLast::No).await?.inode;
    let (pattern, own) = (client.open(pattern).await?, client.stat(pattern).await?);
    let attributes = NewAttributes::new(0o644, own.uid, own.gid);
    let mut writer = client.create(dir, attributes, name);
    while writer.len() < size {
        let more = pattern.size().min(size - writer.len());
        writer.append_from(&pattern, 0..more).await?;
    }
    let name = Name::new(name)?;
    let published = writer.publish_as(&name, Replace::Never, AttributeChange::default());
    Ok(published.await.map(drop)?)
}

/// The bytes that all processes have written to disks: blocks, logs and RocksDB.
fn written_bytes(cluster: &TestCluster) -> Result<u64> {
    let mut sum = 0;
    for name in cluster.process_names()? {
        let counts =
            fs::read_to_string(format!("/proc/{}/io", cluster.pid(&name)?.as_raw_nonzero()))?;
        let bytes = counts
            .lines()
            .find_map(|it| it.strip_prefix("write_bytes: "));
        sum += bytes.context("a count")?.parse::<u64>()?;
    }
    Ok(sum)
}

fn page_of(seed: u64) -> Vec<u8> {
    let bytes = PAGE as usize;
    SeededContent { seed, bytes }.make()
}

/// Syncs one page after the other. Returns the seed of each changed page.
fn edit_pages(file: &File, seeds: std::ops::Range<u64>) -> Result<BTreeMap<u64, u64>> {
    let (pages, mut changed) = (file.metadata()?.len() / PAGE, BTreeMap::new());
    for seed in seeds {
        let page = (seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 20) % pages;
        file.write_all_at(&page_of(seed), page * PAGE)?;
        file.sync_all()?;
        changed.insert(page, seed);
    }
    Ok(changed)
}

/// Compares the changed pages and their neighbours, and the first 64 MiB.
fn compare_pages(file: &File, changed: &BTreeMap<u64, u64>) -> Result<()> {
    let (pattern, pages) = (PATTERN.make(), file.metadata()?.len() / PAGE);
    let near = changed
        .keys()
        .flat_map(|page| page.saturating_sub(1)..page + 2);
    let mut found = vec![0; PAGE as usize];
    for page in (0..64 * MIB / PAGE)
        .chain(near)
        .filter(|page| *page < pages)
    {
        let unchanged = &pattern[(page * PAGE) as usize % pattern.len()..][..PAGE as usize];
        let expected = changed.get(&page).map(|seed| page_of(*seed));
        file.read_exact_at(&mut found, page * PAGE)?;
        ensure!(
            found == expected.as_deref().unwrap_or(unchanged),
            "page {page} differs"
        );
    }
    Ok(())
}

fn keep_the_version_of_a_backup(cluster: &TestCluster) -> Result<()> {
    let path = cluster.mount().join("db/saved");
    fs::write(&path, vec![1; MIB as usize])?;
    let file = File::options().write(true).open(&path)?;
    edit_pages(&file, 0..3)?;
    let (saved, backups) = (fs::read(&path)?, cluster.scratch()?.join("backups"));
    meta(cluster, &["backup", &backups.display().to_string()])?.ok()?;
    edit_pages(&file, 3..4)?;
    cluster.operate("undelete --as restored /db/saved")?;
    let restored = fs::read(path.with_file_name("restored"))?;
    ensure!(
        restored == saved,
        "no old version has the content of the backup"
    );
    Ok(())
}

#[test]
fn a_synced_page_costs_little_in_a_file_of_any_size() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    cluster.operate("mkdir /db")?;
    cluster.operate("policy set /db edit on")?;
    fs::write(cluster.mount().join("db/pattern"), PATTERN.make())?;
    let other = ExtraMount::start(&cluster, &cluster.dir().join("secret/client"), &[])?;
    let runtime = tokio::runtime::Runtime::new()?;
    for (name, size) in [("small", 64 * MIB), ("large", 4096 * MIB)] {
        runtime.block_on(repeat_pattern(&cluster, name, size))?;
        let path = cluster.mount().join("db").join(name);
        let before = written_bytes(&cluster)?;
        let changed = edit_pages(&File::options().write(true).open(path)?, 0..EDITS)?;
        let each = (written_bytes(&cluster)? - before) / EDITS;
        println!("an edit of the {name} file has written {each} bytes");
        ensure!(
            (PAGE..=EDIT_BYTES_MAX).contains(&each),
            "{each} bytes for each edit"
        );
        compare_pages(&File::open(other.point().join("db").join(name))?, &changed)?;
    }
    keep_the_version_of_a_backup(&cluster)?;
    cluster.operate("fsck").map(drop)
}
