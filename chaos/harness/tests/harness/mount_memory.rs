//! A mount stays within its memory, however many files are written, and all extents are full.

use anyhow::{Context, Result, ensure};
use eggs_client::{InodeId, Name};
use eggs_harness::{ClusterOptions, ExtraMount, TestCluster};

/// One thread fills 64 files in turn, so no writer can wait for another. Then all close at once.
const WRITERS: &str = "import concurrent.futures, os
files = [open(f'f{number}', 'wb', buffering=0) for number in range(64)]
part = os.urandom(1 << 20)
for _ in range(9):
    for file in files: file.write(part)
list(concurrent.futures.ThreadPoolExecutor(64).map(lambda file: file.close(), files))";
/// The limit, and what the process needs besides content.
const RESIDENT_MIB_MAX: u64 = 128 + 96;

#[test]
fn sixty_four_writers_make_full_extents_within_the_limit() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    cluster.operate("policy set / extent 6M=3+1")?;
    let mount = ExtraMount::start(
        &cluster,
        &cluster.dir().join("secret/client"),
        &["--memory=128M"],
    )?;
    let mut python = std::process::Command::new("python3");
    ensure!(
        python
            .args(["-c", WRITERS])
            .current_dir(mount.point())
            .status()?
            .success()
    );
    let status = std::fs::read_to_string(format!("/proc/{}/status", mount.pid()))?;
    let peak = status
        .split("VmHWM:")
        .nth(1)
        .and_then(|it| it.split_whitespace().next());
    let peak_mib = peak.context("VmHWM")?.parse::<u64>()? >> 10;
    println!("the mount had {peak_mib} MiB");
    ensure!(peak_mib <= RESIDENT_MIB_MAX, "the mount had {peak_mib} MiB");
    tokio::runtime::Runtime::new()?.block_on(async {
        let client = cluster.client().await?;
        for number in 0..64 {
            let file = client
                .lookup(InodeId::ROOT, &Name::new(format!("f{number}"))?)
                .await?;
            let sizes = Vec::from_iter(client.extents(file.inode).await?.iter().map(|it| it.size));
            ensure!(
                sizes == [6 << 20, 3 << 20],
                "f{number} has the extents {sizes:?}"
            );
        }
        Ok(())
    })
}
