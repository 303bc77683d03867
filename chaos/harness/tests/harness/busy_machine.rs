//! The cluster starts on a machine that leaves each thread a twentieth of a core.

use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_harness::{ClusterOptions, TestCluster, eventually, until};

/// Busy loops for each core: 40 on two cores.
const LOOPS_PER_CORE: usize = 20;
/// `eggsrun` gives up sooner if it makes no progress.
const BOUND: Duration = Duration::from_secs(540);

/// A program that ends with this value.
struct ChildGuard(Child);

impl Drop for ChildGuard {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn start_busy_loops() -> Result<Vec<ChildGuard>> {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "sh", "-c", "while :; do :; done"]);
    let loops = LOOPS_PER_CORE * std::thread::available_parallelism()?.get();
    (0..loops)
        .map(|_| Ok(ChildGuard(command.spawn()?)))
        .collect()
}

#[test]
fn three_replicas_elect_all_leaders_beside_busy_loops() -> Result<()> {
    let cluster = TestCluster::new(ClusterOptions::default())?;
    let said = cluster.scratch()?.join("said");
    let loops = start_busy_loops()?;
    // Not as a daemon: Linux would give its session as much time as all loops together.
    let mut start = cluster.start_command();
    start.stdout(Stdio::null()).stderr(fs::File::create(&said)?);
    let mut eggsrun = start.spawn().context("start eggsrun")?;
    let is_ready = || cluster.dir().join("run/ready").exists();
    let took = until("the start has ended", BOUND, || {
        is_ready() || !matches!(eggsrun.try_wait(), Ok(None))
    });
    let said = fs::read_to_string(said)?;
    ensure!(is_ready(), "{took:?}\n{said}");
    println!("started in {took:?}\n{said}");
    ensure!(
        said.contains("waiting for"),
        "eggsrun has shown no progress"
    );

    let file = cluster.mount().join("directory/file");
    let read = eventually(BOUND, || {
        fs::create_dir_all(cluster.mount().join("directory"))?;
        let mut writer = fs::File::create(&file)?;
        std::io::Write::write_all(&mut writer, &vec![7; 100_000])?;
        eggs_harness::close(writer)?;
        Ok(fs::read(&file)?)
    })?;
    ensure!(read == vec![7; 100_000], "another content");
    drop(loops);
    drop(cluster);
    eggsrun.wait().map(drop).context("wait for eggsrun")
}
