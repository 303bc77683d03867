//! `eggscli mirror` to SeaweedFS, while processes on both sides are killed. A new cluster is then
//! restored from the bucket alone.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use eggs_harness::{ProgramOutput, SeaweedServer, TestCluster, eventually};
use serde_json::Value;

use crate::mirror_fixture::{
    BOUND, CHANGES, RunningMirror, check_copy, check_refusal, list_snapshots, run_mirror,
    run_script, start_cluster, take_snapshot, write_tree,
};

/// Three packs of 16 MiB, and a rest.
const FILES: u64 = 10;
const FILE_BYTES: u64 = 5 << 20;
const PACK_BYTES: u64 = 16 << 20;
const PLACE: &str = "s3://backup/site/data";

fn mirror(cluster: &TestCluster, store: &SeaweedServer, words: &str) -> Command {
    let mut command = cluster.program("eggscli");
    command
        .arg("mirror")
        .args(words.split(' '))
        .args(["--endpoint", &store.endpoint()]);
    store.authorize_command(&mut command);
    command
}

fn list_packs(store: &SeaweedServer) -> Vec<String> {
    let mut keys = store.list_keys().unwrap_or_default();
    keys.retain(|key| key.contains("/packs/"));
    keys
}

#[test]
fn new_cluster_is_restored_from_the_bucket_alone() -> Result<()> {
    let Some(program) = SeaweedServer::find_program() else {
        eprintln!(
            "skipped: SeaweedFS is missing; `scripts/deps.sh cluster-test` installs it with micromamba"
        );
        return Ok(());
    };
    let source = start_cluster()?;
    let mut store = SeaweedServer::start(program, source.scratch()?.join("seaweedfs"))?;
    let [key, other_key] =
        ["key", "other"].map(|name| format!("{}.{name}", source.dir().display()));
    for file in [&key, &other_key] {
        source.cli(&["mirror", "keygen", file])?.ok()?;
    }
    let (send, place) = (
        format!("/data {PLACE} --key-file={key}"),
        format!("{PLACE} --key-file={key}"),
    );
    write_tree(&source, FILES, FILE_BYTES as usize)?;
    take_snapshot(&source, "first")?;

    // The throttle lets the first pack pass, and delays the second for minutes.
    let mut first = RunningMirror::start(&mirror(
        &source,
        &store,
        &format!("{send} --bandwidth=100K"),
    ))?;
    first.run_until("a pack has arrived", || !list_packs(&store).is_empty())?;
    drop(first);
    assert_eq!(
        list_bucket(mirror(&source, &store, &format!("list {place}")))?,
        []
    );

    let mut second =
        RunningMirror::start(&mirror(&source, &store, &format!("{send} --bandwidth=4M")))?;
    second.run_until("another pack has arrived", || list_packs(&store).len() > 1)?;
    store.kill();
    source.kill_unseen("shard0")?;
    source.kill_unseen("blocks0")?;
    ensure!(second.is_running(), "the servers were killed too late");
    store.start_again()?;
    second.finish()?;
    let stored = list_packs(&store).len() as u64;
    // The rest of the content takes one, and so do the spare manifests.
    assert!(
        stored <= FILES * FILE_BYTES / PACK_BYTES + 2,
        "{stored} packs"
    );

    run_script(&source, "data", CHANGES)?;
    take_snapshot(&source, "second")?;
    let sent = run_mirror(mirror(&source, &store, &send))?;
    assert!(sent.len() == 1 && sent[0] < 100_000, "{sent:?}");
    let snapshots = list_snapshots(&source, "/data")?;
    assert_eq!(
        list_bucket(mirror(&source, &store, &format!("list {place}")))?,
        snapshots
    );

    // The restore runs while the source is stopped.
    source.eggsrun(&["stop"])?.ok()?;
    let new = start_cluster()?;
    let restore = format!("{PLACE} /restored --key-file={key}");
    let mut first =
        RunningMirror::start(&mirror(&new, &store, &format!("{restore} --bandwidth=10M")))?;
    first.run_until("a file is restored", || {
        new.cli(&["find", "/restored/bulk", "--type", "f"])
            .is_ok_and(|found| !found.stdout.is_empty())
    })?;
    new.kill_unseen("shard0")?;
    drop(first);
    let sent = run_mirror(mirror(&new, &store, &restore))?;
    assert!(sent[0] < FILES * FILE_BYTES, "{sent:?}");
    assert_eq!(list_snapshots(&new, "/restored")?, snapshots);
    source.start_again()?;
    for name in ["first", "second"] {
        check_copy(&source, &new, "restored", name)?;
    }
    assert_eq!(run_script(&new, "restored/odd", "stat -c %h one")?, "3\n");

    let keys = store.list_keys()?;
    for (words, expected) in [
        (
            format!("/data {PLACE} --key-file={other_key}"),
            "encrypted with another key",
        ),
        (format!("{PLACE} /wrong"), "give its key with --key-file"),
        (
            "/data s3://backup/site".to_owned(),
            "is not empty, and is no mirror",
        ),
        ("/data s3://missing".to_owned(), "that the bucket exists"),
        ("s3://backup/empty /wrong".to_owned(), "holds no mirror"),
        (
            format!("{PLACE} /wrong --key-file={key} --snapshot=none"),
            "has no snapshot",
        ),
    ] {
        check_refusal(mirror(&source, &store, &words), expected)?;
    }
    let continued = format!("/restored {place}");

    assert_eq!(store.list_keys()?, keys);
    assert!(!source.mount().join("wrong").exists());
    assert_eq!(run_mirror(mirror(&new, &store, &continued))?, [0; 0]);

    run_mirror(mirror(
        &new,
        &store,
        &format!("{PLACE} /part --key-file={key} --path=odd/plain --snapshot=first"),
    ))?;
    assert_eq!(run_script(&new, "part", "cat */*")?, "text\n");

    // The next run repairs damaged packs.
    let garbage = source.scratch()?.join("garbage");
    fs::write(&garbage, "garbage")?;
    for pack in list_packs(&store) {
        eventually(BOUND, || {
            store
                .request("PUT", &format!("/{pack}"), Some(&garbage))?
                .ok()
        })?;
    }
    let restored = mirror(&new, &store, &format!("{PLACE} /again --key-file={key}")).output()?;
    assert_eq!(restored.status.code(), Some(3), "{restored:?}");
    assert_eq!(list_snapshots(&new, "/again")?, []);
    let verify = || {
        mirror(&new, &store, &format!("verify {place}"))
            .output()
            .map(ProgramOutput::from)
    };
    assert!(verify()?.stdout.contains("it is too short"));
    run_mirror(mirror(&new, &store, &continued))?;
    verify()?.ok()?;
    ProgramOutput::from(
        mirror(
            &new,
            &store,
            &format!("prune {place} --keep=1 --min-age=0s --yes"),
        )
        .output()?,
    )
    .ok()?;
    ProgramOutput::from(mirror(&new, &store, &format!("delete {place} second")).output()?).ok()?;
    assert_eq!(list_packs(&store), [""; 0]);
    run_mirror(mirror(&source, &store, &format!("{send} --latest")))?;
    assert!(verify()?.ok()?.contains("second  intact"));
    Ok(())
}

/// The names and digests that `mirror list` prints.
fn list_bucket(mut command: Command) -> Result<Vec<(String, String)>> {
    let listed: Vec<Value> =
        serde_json::from_str(&ProgramOutput::from(command.arg("--json").output()?).ok()?)?;
    let text = |value: &Value| value.as_str().map(String::from).context("a string");
    listed
        .iter()
        .map(|it| Ok((text(&it["name"])?, text(&it["digest"])?)))
        .collect()
}
