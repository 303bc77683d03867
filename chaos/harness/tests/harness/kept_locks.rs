//! Locks that a mount keeps although no process holds them (ADR 128).

use std::fs::{self, File};
use std::path::Path;

use anyhow::{Result, ensure};
use eggs_harness::{ClusterOptions, ExtraMount, TestCluster};
use rustix::fs::FlockOperation::{NonBlockingLockExclusive, NonBlockingLockShared, Unlock};
use rustix::fs::{fcntl_lock, flock};

fn open_to_write(path: &Path) -> Result<File> {
    Ok(File::options().read(true).write(true).open(path)?)
}

#[test]
fn a_lock_that_has_ended_never_refuses_another_host() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let other = ExtraMount::start(&cluster, &cluster.dir().join("secret/client"), &[])?;
    for number in 0..50 {
        let [here, there] = [&cluster.mount(), other.point()].map(|it| it.join(number.to_string()));
        fs::write(&here, "")?;
        let (first, second) = (open_to_write(&here)?, open_to_write(&there)?);
        let lock = [
            |it: &File, how| fcntl_lock(it, how),
            |it: &File, how| flock(it, how),
        ];
        let lock = lock[number % 2];
        let cycle =
            |file: &File| lock(file, NonBlockingLockExclusive).and_then(|()| lock(file, Unlock));
        cycle(&first)?;
        // The mount has kept the range, and no shard has heard of this lock.
        lock(&first, NonBlockingLockExclusive)?;
        if number % 4 < 2 {
            ensure!(lock(&second, NonBlockingLockShared).is_err());
        }
        lock(&first, Unlock)?;
        cycle(&second)?;
        drop(first);

        // The kernel does not wait for the mount when it closes a file that was only read.
        lock(&File::open(&here)?, NonBlockingLockShared)?;
        cycle(&second)?;
    }
    Ok(())
}

#[test]
fn a_host_that_locks_again_and_again_makes_no_commits() -> Result<()> {
    const LOCKS: u64 = 1000;
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let path = cluster.mount().join("db");
    fs::write(&path, "")?;
    let (file, began) = (open_to_write(&path)?, std::time::Instant::now());
    let metric = ["eggs_shard_client_requests_total{kind=\"SetLocks\""];
    let commits = cluster.count_during(&metric, || {
        for _ in 0..LOCKS {
            fcntl_lock(&file, NonBlockingLockExclusive)?;
            fcntl_lock(&file, Unlock)?;
        }
        Ok(())
    })?;
    let renewals = began.elapsed().as_secs() / 10 + 1;
    ensure!((1..=3 * renewals).contains(&commits), "{commits} commits");
    Ok(())
}

#[test]
fn the_next_holder_sees_what_a_mapping_wrote_under_a_kept_lock() -> Result<()> {
    const SCRIPT: &str = r#"
import fcntl, mmap, os, sys
for number in range(1, 21):
    with open(f"{sys.argv[1]}/{number}", "w+b") as here:
        here.truncate(4096)
        os.fsync(here.fileno())
        fcntl.lockf(here, fcntl.LOCK_SH, 1, 128)
        with mmap.mmap(here.fileno(), 0) as memory, open(f"{sys.argv[2]}/{number}", "rb") as there:
            for value in range(number + 1):
                fcntl.lockf(here, fcntl.LOCK_EX, 1, 120)
                memory[0] = value
                fcntl.lockf(here, fcntl.LOCK_UN, 1, 120)
            fcntl.lockf(there, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, 120)
            assert os.pread(there.fileno(), 1, 0)[0] == number
"#;
    let cluster = TestCluster::start(ClusterOptions::small())?;
    cluster.cli(&["policy", "set", "/", "edit", "on"])?.ok()?;
    let other = ExtraMount::start(&cluster, &cluster.dir().join("secret/client"), &[])?;
    let mut python = std::process::Command::new("python3");
    python.args(["-c", SCRIPT]).arg(cluster.mount());
    ensure!(python.arg(other.point()).status()?.success());
    Ok(())
}
