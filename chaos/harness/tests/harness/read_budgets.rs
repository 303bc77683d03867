//! What reads of large files and of cached ones cost the block servers
//! (`docs/design/performance.md`).

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use eggs_client::FollowLast;
use eggs_harness::{ClusterOptions, ExtraMount, SeededContent, TestCluster, eventually};
use eggs_proto::ExtentBody;

const BOUND: Duration = Duration::from_secs(120);

#[test]
fn a_stream_that_has_to_decode_fetches_few_bytes_twice() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::one_replica())?;
    let (seed, bytes) = (1, 200 << 20);
    let content = SeededContent { seed, bytes }.make();
    fs::write(cluster.mount().join("large"), &content)?;
    let mut hosts = tokio::runtime::Runtime::new()?.block_on(async {
        let client = cluster.client().await?;
        let file = client
            .resolve(b"/large".as_slice(), FollowLast::Yes)
            .await?;
        // A stream needs most bytes for its first extent, because its window is still small there.
        let extents = client.extents(file.inode).await?;
        let extent = extents.into_iter().next().context("no extent")?;
        let ExtentBody::Blocks { blocks, .. } = extent.body else {
            anyhow::bail!("no blocks");
        };
        let (map, data) = (client.map(), blocks.iter().take(10).step_by(3));
        Ok(Vec::from_iter(data.filter_map(|it| {
            Some(map.disk(it.disk_id)?.node.to_string())
        })))
    })?;
    hosts.truncate(4);
    for host in hosts {
        cluster.eggsrun(&["kill", &host])?.ok()?;
    }
    // A starved machine adds bytes, because clients ask further disks if one is late.
    eventually(BOUND, || {
        let cold = ExtraMount::start(&cluster, &cluster.dir().join("secret/client"), &[])?;
        let fetched = cluster.count_during(&["eggs_blocks_read_bytes_total"], || {
            let (mut file, mut read) = (fs::File::open(cold.point().join("large"))?, Vec::new());
            let mut piece = vec![0; 1 << 20];
            while let count @ 1.. = std::io::Read::read(&mut file, &mut piece)? {
                read.extend_from_slice(&piece[..count]);
            }
            assert!(read == content);
            Ok(())
        })?;
        // Only the beginning of the file is read in parts.
        eprintln!("{fetched} bytes for {bytes}");
        ensure!(fetched as usize <= bytes + (30 << 20), "{fetched} bytes");
        Ok(())
    })
}

#[test]
fn a_warm_cache_serves_the_snapshots_of_a_file_and_its_symlinks() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let (seed, bytes, top) = (2, 2 << 20, cluster.mount());
    let content = SeededContent { seed, bytes }.make();
    fs::create_dir(top.join("blobs"))?;
    fs::create_dir(top.join("model"))?;
    fs::write(top.join("blobs/0a1b"), &content)?;
    std::os::unix::fs::symlink("../blobs/0a1b", top.join("model/weights"))?;
    cluster.cli(&["snapshot", "create", "/blobs", "v1"])?.ok()?;
    cluster
        .shell("sh", &format!("chmod 400 {}/blobs/0a1b", top.display()))?
        .ok()?;
    cluster.cli(&["snapshot", "create", "/blobs", "v2"])?.ok()?;

    let cache = format!("--cache={}", cluster.scratch()?.join("cache").display());
    let mount = ExtraMount::start(&cluster, &cluster.dir().join("secret/client"), &[&cache])?;
    let model = mount.point().join("model").display().to_string();
    cluster.cli(&["cache", "warm", &model])?.ok()?;
    let fetched = cluster.count_during(&["eggs_blocks_read_bytes_total"], || {
        for dir in ["blobs", "blobs/.snapshots/v1", "blobs/.snapshots/v2"] {
            ensure!(fs::read(mount.point().join(dir).join("0a1b"))? == content);
        }
        Ok(())
    })?;
    ensure!(fetched == 0, "{fetched} bytes came from the disks");
    Ok(())
}
