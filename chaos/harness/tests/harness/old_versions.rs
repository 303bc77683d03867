//! Removed and replaced files are read, restored, locked and purged with `eggscli`.

use crate::mirror_fixture::{run_bash, start_cluster};
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use eggs_harness::{ClusterOptions, SeededContent, TestCluster, eventually, until};

const BOUND: Duration = Duration::from_secs(60);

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
    cluster.operate("policy set / retention --keep 1s")?;
    let is_collected = || cluster.blocks().is_ok_and(|left| left == blocks);
    until("old versions are gone", BOUND, is_collected)?;
    let copy = cluster.scratch()?.join("copy");
    cluster.operate(&format!("get /file {}", copy.display()))?;
    ensure!(fs::read(copy)? == content(1), "the content has changed");
    only_operators_shorten_retention(&cluster)?;
    old_versions_fill_a_quota_until_they_are_purged(&cluster)?;
    a_lock_binds_operators(&cluster)
}

/// Runs `eggscli` with the client secret.
fn as_client(cluster: &TestCluster, words: &str) -> Result<String> {
    cluster.cli(&Vec::from_iter(words.split(' ')))?.ok()
}

fn ensure_refused(outcome: Result<String>, reason: &str) -> Result<()> {
    let outcome = outcome.map_err(|error| format!("{error:#}"));
    let is_refused = outcome.as_ref().is_err_and(|text| text.contains(reason));
    ensure!(is_refused, "expected '{reason}': {outcome:?}");
    Ok(())
}

/// The root keeps old versions for a second by now.
fn only_operators_shorten_retention(cluster: &TestCluster) -> Result<()> {
    as_client(cluster, "mkdir -p /long/below")?;
    as_client(cluster, "policy set /long retention --keep 30d")?;
    as_client(cluster, "mv /file /long/file")?;
    for words in [
        "policy set /long retention --keep 29d",
        "policy set /long retention --keep forever --versions 9",
        "policy set /long/below retention --keep 1s",
        "policy clear /long retention",
    ] {
        ensure_refused(as_client(cluster, words), "only an operator")?;
    }
    as_client(cluster, "write /other text")?;
    for words in [
        "mv /long/below /out",
        "cp -l /long/file /out",
        "mv --exchange /other /long/file",
    ] {
        ensure_refused(as_client(cluster, words), "shorter retention")?;
    }
    let moved = fs::rename(
        cluster.mount().join("long/file"),
        cluster.mount().join("out"),
    );
    assert_eq!(
        moved.map_err(|error| error.kind()),
        Err(ErrorKind::CrossesDevices)
    );
    cluster.operate("policy set /long retention --keep 29d")?;
    Ok(())
}

fn old_versions_fill_a_quota_until_they_are_purged(cluster: &TestCluster) -> Result<()> {
    cluster.operate("rm /long/file")?;
    cluster.operate("quota set /long --bytes 64K --count-old")?;
    let write = || as_client(cluster, "write /long/note text");
    eventually(BOUND, || ensure_refused(write(), "quota"))?;
    cluster.operate("retention purge /long/file")?; // only lists, or the next one would fail
    cluster.operate("retention purge /long/file --yes")?;
    ensure!(cluster.operate("undelete /long/file").is_err());
    eventually(BOUND, || write().map(drop))
}

fn a_lock_binds_operators(cluster: &TestCluster) -> Result<()> {
    let refuses = |words| ensure_refused(cluster.operate(words), "retention lock");
    cluster.operate("mkdir -p /long/vault/below")?;
    cluster.operate("write /long/vault/below/probe text")?;
    cluster.operate("retention lock /long/vault --keep 1h --yes")?;
    // The shard and the coordinator learn of the lock within seconds.
    eventually(BOUND, || {
        cluster.operate("write /long/vault/below/probe text")?;
        refuses("retention purge /long/vault/below/probe --yes")?;
        refuses("mv /long/vault/below/probe /long/probe")
    })?;
    refuses("mv /long/vault/below /long/out")?;
    refuses("mv /long/note /long/vault/note")?;
    refuses("retention lock /long/vault --keep 59m --yes")?;
    cluster.operate("retention unlock /long/vault")?;
    refuses("retention unlock /long/vault")?;

    cluster.operate("write /long/vault/below/kept kept")?;
    // A shell ignores the result of `close`, so `open` has to fail.
    for line in ["echo x >> kept", "echo x > kept", "echo x >> log"] {
        let changed = cluster.shell("bash", &format!("cd long/vault/below && {line}"))?;
        let is_refused = changed.stderr.contains("not permitted");
        ensure!(is_refused, "{line}: {changed:?}");
    }
    cluster
        .shell("bash", "echo x > long/vault/below/new")?
        .ok()?;
    cluster.operate("rm -r /long/vault")?;
    cluster.operate("rm /long/note")?;
    cluster.operate("policy set /long retention --keep 1s --versions 0")?;
    eventually(BOUND, || {
        ensure_refused(cluster.operate("history /long/note"), "has no old versions")
    })?;
    refuses("retention purge /long/vault/below/kept --yes")?;
    cluster.operate("undelete /long/vault/below/kept")?;
    assert_eq!(cluster.operate("cat /long/vault/below/kept")?, "kept");
    Ok(())
}

#[test]
fn history_and_undelete_cover_the_root_snapshots_and_moved_files() -> Result<()> {
    let script = r#"
    mkdir $M/d; echo 1 >$M/f; echo 2 >$M/d/g; eggscli snapshot create /d s
    eggscli history /d/.snapshots/s/g | grep ^20
    for dir in $(seq 4); do
        eggscli mkdir /$dir; eggscli write /moved one; eggscli mv /moved /$dir/moved
        echo two >$M/$dir/moved; cat $M/$dir/moved; eggscli history /$dir/moved | grep 'kept$'
    done
    eggscli rm /f /d/g; exec 7> >(:); wait $!
    eggscli undelete -r / >&7; test "$(eggscli cat /f /d/g | xargs)" = '1 2'
    eggsrun --dir $CLUSTER kill gc0; soon exits 4 GC_DOWN eggscli status
    status=0; eggscli status >&7 || status=$?; test $status = 4"#;
    run_bash(&start_cluster()?, script).map(drop)
}
