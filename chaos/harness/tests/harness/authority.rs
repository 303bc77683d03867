//! Hosts join, credentials are revoked and the authority is replaced, while programs use the mount.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use eggs_harness::{ClusterOptions, SeededContent, TestCluster, eventually};

const BOUND: Duration = Duration::from_secs(60);

#[test]
fn credentials_change_while_the_cluster_serves() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    let (scratch, mount, is_done) = (cluster.scratch()?, cluster.mount(), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let load = scope.spawn(|| write_until_done(&mount, &is_done));
        let changed = join_and_revoke(&cluster, &scratch)
            .and_then(|()| replace_authority(&cluster, &scratch))
            .and_then(|()| await_end_of_old_authority(&cluster));
        is_done.store(true, Ordering::SeqCst);
        load.join().expect("the load does not panic").and(changed)
    })?;
    cluster.wait_healthy()
}

/// Checks that each server has stored its new credential, and waits until it trusts no other
/// authority.
fn await_end_of_old_authority(cluster: &TestCluster) -> Result<()> {
    let mut servers = cluster.process_names()?;
    servers.retain(|name| name.parse::<eggs_proto::NodeId>().is_ok());
    let read_key =
        |name: &str| eggs_rpc::CertifiedKey::read_file(&cluster.dir().join("secret").join(name));
    for name in &servers {
        ensure!(read_key(name)?.trust().generation == 2, "{name}");
    }
    for name in &servers {
        wait_until(&format!("{name} distrusts the old authority"), || {
            Ok(read_key(name)?.trust().previous.is_none())
        })?;
    }
    Ok(())
}

fn write_until_done(mount: &Path, is_done: &AtomicBool) -> Result<()> {
    for seed in (0..).take_while(|_| !is_done.load(Ordering::SeqCst)) {
        let content = SeededContent {
            seed,
            bytes: 100_000,
        }
        .make();
        let dir = mount.join(format!("load{seed}"));
        fs::create_dir(&dir)?;
        fs::write(dir.join("file"), &content)?;
        ensure!(fs::read(dir.join("file"))? == content);
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}

fn wait_until(what: &str, is_so: impl Fn() -> Result<bool>) -> Result<()> {
    eventually(BOUND, || {
        ensure!(is_so()?, "not in time: {what}");
        Ok(())
    })
}

fn list_with(cluster: &TestCluster, secret: &str) -> Result<String> {
    cluster.cli(&["--secret-file", secret, "ls", "/"])?.ok()
}

fn fails_with(outcome: Result<String>, words: &str) -> bool {
    outcome.is_err_and(|error| format!("{error:#}").contains(words))
}

fn join_and_revoke(cluster: &TestCluster, scratch: &Path) -> Result<()> {
    let at = |name| scratch.join(name).display().to_string();
    let join = |token, dir| {
        cluster
            .cli(&["access", "secret", "join", &at(token), &at(dir)])?
            .ok()
    };
    for token in ["token", "unused"] {
        cluster.operate(&format!(
            "access authority invite {} blocks77 client-new",
            at(token)
        ))?;
    }
    join("token", "host")?;
    ensure!(fails_with(join("token", "thief"), "was used before"));
    let secret = at("host/client-new");
    list_with(cluster, &secret)?;
    cluster.operate("access authority revoke client-new")?;
    ensure!(fails_with(join("unused", "thief"), "revoked"));
    wait_until("the client secret is refused", || {
        Ok(fails_with(list_with(cluster, &secret), "revoked"))
    })?;
    // The name can be used again.
    cluster.operate(&format!(
        "access authority invite {} client-new",
        at("second")
    ))?;
    join("second", "again")?;
    list_with(cluster, &at("again/client-new"))?;
    cluster
        .operate("access authority revoke client-new")
        .map(drop)
}

fn replace_authority(cluster: &TestCluster, scratch: &Path) -> Result<()> {
    let at = |name| scratch.join(name).display().to_string();
    for name in ["active", "absent"] {
        cluster.operate(&format!(
            "access identity issue {name} --root=/ {}",
            at(name)
        ))?;
    }
    cluster.operate("access authority replace")?;
    ensure!(fails_with(
        cluster.operate("access authority replace"),
        "not finished"
    ));
    wait_until("only the unused identity is left", || {
        list_with(cluster, &at("active"))?;
        cluster.cli(&["ls", "/"])?.ok()?;
        Ok(fails_with(
            cluster.operate("access authority finish --wait=0"),
            "(1): identity:absent;",
        ))
    })?;
    cluster.operate("access authority finish --force")?;
    let states = cluster.operate("access identity list")?;
    ensure!(
        states.contains("absent  outdated") && states.contains("active  valid"),
        "{states}"
    );
    ensure!(fails_with(
        list_with(cluster, &at("absent")),
        "replaced authority"
    ));
    list_with(cluster, &at("active")).map(drop)
}
