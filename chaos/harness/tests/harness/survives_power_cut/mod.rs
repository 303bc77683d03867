//! Promises D1, D2 and V1: all processes end at once in the middle of a copy. Afterwards, each
//! acknowledged file is whole, and no other file is visible in part.

mod forgotten;
mod killed;

use std::fs::{self, File};
use std::io::Write;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_harness::{SeededContent, TestCluster, close, eventually, until};
use parking_lot::Mutex;

const WRITERS: u64 = 4;
const BOUND: Duration = Duration::from_secs(60);

fn content(writer: u64, number: u64) -> SeededContent {
    let bytes = [700, 30_000, 400_000, 6_000_000][(number % 4) as usize];
    SeededContent {
        seed: writer * 1_000_000 + number,
        bytes,
    }
}

/// Writes files until the cluster dies; notes each whose close was acknowledged.
fn write_until_it_dies(cluster: &TestCluster, writer: u64, acknowledged: &Acknowledged) {
    for number in 0.. {
        let path = cluster.mount().join(format!("w{writer}-{number}"));
        let bytes = content(writer, number).make();
        let Ok(mut file) = File::create(&path) else {
            return;
        };
        if file.write_all(&bytes).is_err() {
            return;
        }
        // Dropping a file hides what close says.
        if close(file).is_err() {
            return;
        }
        acknowledged.lock().push((writer, number));
    }
}

/// What was acknowledged: a writer and the number of its file.
type Acknowledged = Mutex<Vec<(u64, u64)>>;

/// Files are written until so many more are acknowledged; then comes the end, which nobody
/// survives.
fn write_until(
    cluster: &TestCluster,
    first: u64,
    more: usize,
    acknowledged: &Acknowledged,
    end: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let count = || acknowledged.lock().len();
    let enough = count() + more;
    std::thread::scope(|scope| -> Result<()> {
        for writer in first..first + WRITERS {
            scope.spawn(move || write_until_it_dies(cluster, writer, acknowledged));
        }
        let waited = until("files are written", BOUND * 4, || count() >= enough);
        end()?;
        waited.map(drop)
    })
}

/// Everything that was acknowledged is there, whatever is there is whole, and it goes on.
fn check(cluster: &TestCluster, acknowledged: &Acknowledged) -> Result<()> {
    let acknowledged = acknowledged.lock();
    // A file whose mount died just after the close appears at the deadline of its draft.
    let present = eventually(BOUND, || {
        let present = names(cluster)?;
        for (writer, number) in acknowledged.iter() {
            let name = format!("w{writer}-{number}");
            ensure!(present.contains(&name), "{name} was lost");
        }
        Ok(present)
    })?;
    for name in &present {
        let (writer, number) = name
            .strip_prefix('w')
            .and_then(|rest| rest.split_once('-'))
            .and_then(|(w, n)| Some((w.parse().ok()?, n.parse().ok()?)))
            .with_context(|| format!("{name} was never written"))?;
        let bytes = fs::read(cluster.mount().join(name)).with_context(|| format!("read {name}"))?;
        content(writer, number)
            .check(&bytes)
            .map_err(|why| anyhow::anyhow!("{name}: {why}"))?;
    }
    println!(
        "{} acknowledged, {} present",
        acknowledged.len(),
        present.len()
    );
    let after = cluster.mount().join("after");
    fs::write(&after, "it goes on")?;
    assert_eq!(fs::read(&after)?, b"it goes on");
    fs::remove_file(&after)?;
    Ok(())
}

fn names(cluster: &TestCluster) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(cluster.mount()).context("list the mount")? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    Ok(names)
}
