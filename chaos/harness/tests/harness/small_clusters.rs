//! Erasure codes on few hosts with many disks, and small files that one disk serves (ADR 126).

use std::fs;
use std::io::{ErrorKind, Write as _};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use eggs_client::FollowLast;
use eggs_harness::{
    ClusterOptions, ExtraMount, ImpatientCollector, SeededContent, TestCluster, eventually,
};
use eggs_proto::redundancy::{Losses, StoredBlocks};
use eggs_proto::{BlockState, ExtentBody, PLACEMENT_SLACK_BYTES, Scheme};
use serde_json::Value;

use crate::rolling_restart::folder_in;

const BOUND: Duration = Duration::from_secs(120);
const HOST_AND_DISK: Losses = Losses {
    domains: 1,
    disks: 1,
};
/// Sizes for copies, a small extent and a large one.
const SIZES: [usize; 3] = [30_000, 600_000, 3_000_000];

fn start(hosts: u32) -> Result<TestCluster> {
    let domains = format!("--failure-domains={hosts}");
    TestCluster::start(ClusterOptions {
        args: &[
            "--meta-replicas=1",
            &domains,
            "--hdd-per-domain=4",
            "--flash-per-domain=0",
        ],
        ..ClusterOptions::default()
    })
}

fn content(bytes: usize) -> Vec<u8> {
    let seed = bytes as u64;
    SeededContent { seed, bytes }.make()
}

/// Only `fsync` reports a refusal to Rust.
fn write_synced(path: &Path, data: &[u8]) -> std::io::Result<()> {
    let mut file = fs::File::create(path)?;
    file.write_all(data).and_then(|()| file.sync_all())
}

/// Writes a file of each size into a new directory.
fn write_set(cluster: &TestCluster, dir: &str) -> Result<()> {
    write_set_in(&cluster.mount(), dir)
}

fn write_set_in(mount: &Path, dir: &str) -> Result<()> {
    fs::create_dir(mount.join(dir))?;
    for bytes in SIZES {
        let name = format!("{dir}/{bytes}");
        write_synced(&mount.join(&name), &content(bytes)).context(name)?;
    }
    Ok(())
}

/// Reads a directory with a new client, which has no cache. Each name is the size of its file.
fn check_set(cluster: &TestCluster, dir: &str) -> Result<()> {
    let copy = tempfile::tempdir()?;
    let target = copy.path().join("copy");
    let (from, to) = (format!("/{dir}"), target.display().to_string());
    cluster.cli(&["get", "-r", &from, &to])?.ok()?;
    for bytes in SIZES {
        let read = fs::read(target.join(bytes.to_string()))?;
        ensure!(read == content(bytes), "{dir}/{bytes} differs");
    }
    Ok(())
}

/// The scheme of each extent of these files, and what its stored blocks survive.
fn stored_forms(cluster: &TestCluster, paths: &[String]) -> Result<Vec<(Scheme, Losses)>> {
    tokio::runtime::Runtime::new()?.block_on(async {
        let (client, mut forms) = (cluster.server_client().await?, Vec::new());
        let map = client.map();
        for path in paths {
            let file = client.resolve(path.as_bytes(), FollowLast::Yes).await?;
            for extent in client.maintenance().extents(file.inode).await? {
                if let ExtentBody::Blocks { layout, blocks, .. } = extent.body {
                    let stored = blocks.iter().filter(|it| it.state == BlockState::Stored);
                    let disks = stored.filter_map(|it| map.disk(it.disk_id));
                    let tolerance = StoredBlocks::on_disks(layout.scheme.data, disks).tolerance();
                    forms.push((layout.scheme, tolerance.context("unreadable")?));
                }
            }
        }
        Ok(forms)
    })
}

fn paths_of(dir: &str) -> Vec<String> {
    SIZES.map(|bytes| format!("/{dir}/{bytes}")).into()
}

/// Waits until the files survive a host and a disk, and large extents have this scheme.
fn wait_for_full_form(cluster: &TestCluster, paths: &[String], large: &str) -> Result<()> {
    eventually(BOUND, || {
        let forms = stored_forms(cluster, paths)?;
        ensure!(forms.iter().all(|it| it.1 >= HOST_AND_DISK), "{forms:?}");
        let last = forms.last().context("no extent")?.0;
        ensure!(last.to_string() == large, "{forms:?}");
        Ok(())
    })
}

#[test]
fn three_hosts_survive_each_host_and_a_further_disk() -> Result<()> {
    let cluster = start(3)?;
    cluster.wait_healthy()?;
    let words = cluster.cli(&["policy", "get", "/"])?.ok()?;
    assert!(
        words.contains("survive the loss of 1 host and 1 more disk"),
        "{words}"
    );
    let refused = cluster.cli(&["policy", "set", "/", "extent", "20M=2+1"])?;
    assert!(
        refused.stderr.contains("while one of 3 hosts is down"),
        "{}",
        refused.stderr
    );

    write_set(&cluster, "files")?;
    fs::write(cluster.mount().join("large"), content(40 << 20))?;
    let stat: Value = serde_json::from_str(&cluster.cli(&["--json", "status"])?.stdout)?;
    let cost = stat["physical_bytes"].as_f64().zip(stat["bytes"].as_f64());
    assert!(
        cost.is_some_and(|(on_disks, bytes)| on_disks <= 1.77 * bytes),
        "{stat}"
    );

    for host in 0..3 {
        let (lost, other) = (format!("blocks{host}"), format!("blocks{}", (host + 1) % 3));
        let disk = cluster.data(&other).join(format!("hdd{host}"));
        let away = disk.with_extension("away");
        cluster.eggsrun(&["kill", &lost])?.ok()?;
        cluster.eggsrun(&["kill", &other])?.ok()?;
        fs::rename(&disk, &away)?;
        cluster.eggsrun(&["start", &other])?.ok()?;
        eventually(BOUND, || check_set(&cluster, "files"))?;
        if host == 0 {
            let status = eventually(BOUND, || {
                let status = cluster.cli(&["status"])?.stdout;
                ensure!(
                    status.contains("DISK_STALE") && status.contains("DISK_MISSING"),
                    "{status}"
                );
                Ok(status)
            })?;
            assert!(!status.contains("UNREADABLE"), "{status}");
        }
        cluster.eggsrun(&["kill", &other])?.ok()?;
        fs::rename(&away, &disk)?;
        cluster.eggsrun(&["start", &other])?.ok()?;
        cluster.eggsrun(&["start", &lost])?.ok()?;
    }
    cluster.wait_healthy()?;
    cluster.check_metadata()
}

#[test]
fn files_of_an_outage_survive_a_further_host_and_get_their_full_form() -> Result<()> {
    for (hosts, large) in [(3, "7+5"), (4, "11+5"), (5, "11+4")] {
        let cluster = start(hosts)?;
        write_set(&cluster, "before")?;
        // The first writes do not know of the outage yet, so their extents have to begin anew.
        cluster.eggsrun(&["kill", "blocks0"])?.ok()?;
        fs::write(cluster.mount().join("first"), content(3_000_000))?;
        write_set(&cluster, "during")?;
        let paths = [paths_of("during"), vec!["/first".into()]].concat();
        let forms = stored_forms(&cluster, &paths)?;
        assert!(
            forms.iter().all(|it| it.1 >= Losses::ONE_DOMAIN),
            "{forms:?}"
        );
        cluster.eggsrun(&["kill", "blocks1"])?.ok()?;
        check_set(&cluster, "during")?;
        cluster.eggsrun(&["start", "blocks0"])?.ok()?;
        cluster.eggsrun(&["start", "blocks1"])?.ok()?;
        let _collector = ImpatientCollector::replace_first(&cluster)?;
        wait_for_full_form(&cluster, &paths, large)?;
        wait_for_full_form(&cluster, &paths_of("during"), large)?;
        check_set(&cluster, "during")?;
        cluster.wait_healthy()?;
        cluster.check_metadata()?;
    }
    Ok(())
}

#[test]
fn two_hosts_take_files_while_one_is_down_and_health_agrees() -> Result<()> {
    let cluster = start(2)?;
    write_set(&cluster, "before")?;
    cluster.eggsrun(&["kill", "blocks0"])?.ok()?;
    write_set(&cluster, "during")?;
    let status = eventually(BOUND, || {
        let status = cluster.cli(&["status"])?.stdout;
        ensure!(status.contains("FAILURE_DOMAINS_BELOW_SCHEME"), "{status}");
        Ok(status)
    })?;
    assert!(status.contains("health: degraded"), "{status}");
    check_set(&cluster, "before")?;
    check_set(&cluster, "during")
}

#[test]
fn writers_go_on_while_all_hosts_restart_in_turn() -> Result<()> {
    let (cluster, is_over) = (start(3)?, AtomicBool::new(false));
    let write = |writer: usize| {
        let mut dirs = Vec::new();
        while !is_over.load(Ordering::Relaxed) {
            dirs.push(format!("{writer}-{}", dirs.len()));
            write_set(&cluster, &dirs[dirs.len() - 1])?;
            std::thread::sleep(Duration::from_millis(100));
        }
        anyhow::Ok(dirs)
    };
    let dirs = std::thread::scope(|scope| {
        let writers = [0, 1].map(|writer| scope.spawn(move || write(writer)));
        let restarted = (0..3).try_for_each(|host| {
            let (name, known) = (
                format!("blocks{host}"),
                fs::read_dir(cluster.mount())?.count(),
            );
            cluster.eggsrun(&["kill", &name])?.ok()?;
            eventually(BOUND, || {
                let has_ended = writers.iter().any(|it| it.is_finished());
                ensure!(has_ended || fs::read_dir(cluster.mount())?.count() > known + 4);
                Ok(())
            })?;
            cluster.eggsrun(&["start", &name])?.ok().map(drop)
        });
        is_over.store(true, Ordering::Relaxed);
        let dirs = writers.map(|it| it.join().expect("a writer does not panic"));
        restarted.and(dirs.into_iter().collect::<Result<Vec<_>>>())
    })?;
    let paths = Vec::from_iter(dirs.concat().iter().flat_map(|dir| paths_of(dir)));
    let forms = stored_forms(&cluster, &paths)?;
    assert!(
        forms.iter().all(|it| it.1 >= Losses::ONE_DOMAIN),
        "{forms:?}"
    );
    let _collector = ImpatientCollector::replace_first(&cluster)?;
    wait_for_full_form(&cluster, &paths, "7+5")?;
    dirs.concat()
        .iter()
        .try_for_each(|dir| check_set(&cluster, dir))?;
    cluster.check_metadata()
}

fn disks_of(cluster: &TestCluster, host: &str) -> Result<Vec<String>> {
    let status: Value = serde_json::from_str(&cluster.cli(&["--json", "status"])?.stdout)?;
    let disks = status["disks"].as_array().context("no disks")?.iter();
    let disks = disks.filter(|disk| disk.to_string().contains(&format!("\"{host}\"")));
    let ids = disks.filter_map(|disk| disk["disk_id"].as_str());
    Ok(ids.map(str::to_owned).collect())
}

#[test]
fn a_drained_host_leaves_a_narrower_form_and_its_return_is_worth_a_conversion() -> Result<()> {
    let cluster = start(4)?;
    write_set(&cluster, "files")?;
    let _collector = ImpatientCollector::replace_first(&cluster)?;
    let disks = disks_of(&cluster, "blocks3")?;
    cluster.operate(&format!("disk drain --wait {}", disks.join(" ")))?;
    wait_for_full_form(&cluster, &paths_of("files"), "7+5")?;
    check_set(&cluster, "files")?;

    for disk in disks {
        cluster.operate(&format!("disk set {disk} active"))?;
    }
    let gain = "after `eggscli gc convert /` they take";
    eventually(BOUND, || {
        let status = cluster.cli(&["status"])?.stdout;
        ensure!(status.contains(gain), "{status}");
        Ok(())
    })?;
    cluster.operate("gc convert /")?;
    wait_for_full_form(&cluster, &paths_of("files"), "11+5")?;
    assert!(!cluster.cli(&["status"])?.stdout.contains(gain));
    check_set(&cluster, "files")
}

#[test]
fn clusters_of_any_size_take_files_without_a_policy() -> Result<()> {
    for (hosts, hdd) in [(1, 1), (1, 4), (2, 4), (6, 1)] {
        let shape = [
            format!("--failure-domains={hosts}"),
            format!("--hdd-per-domain={hdd}"),
        ];
        let cluster = TestCluster::start(ClusterOptions {
            args: &["--meta-replicas=1", &shape[0], &shape[1]],
            ..ClusterOptions::default()
        })?;
        write_set(&cluster, "files")?;
        check_set(&cluster, "files")?;
        cluster.wait_healthy()?;
    }
    Ok(())
}

/// Three hosts with so many disks each, and with these MiB of space. `None` without root.
fn three_small_hosts(disks: u32, [a, b, c]: [u32; 3]) -> Result<Option<TestCluster>> {
    if !rustix::process::geteuid().is_root() {
        eprintln!("skipped: mounting a small disk needs root");
        return Ok(None);
    }
    let cluster = TestCluster::start(ClusterOptions {
        args: &[
            "--meta-replicas=1",
            "--failure-domains=3",
            &format!("--hdd-per-domain={disks}"),
            "--flash-per-domain=0",
        ],
        small_disks: &[("blocks0", a), ("blocks1", b), ("blocks2", c)],
        ..ClusterOptions::default()
    });
    cluster.map(Some)
}

#[test]
fn the_smallest_host_limits_the_space_and_is_named_when_it_is_full() -> Result<()> {
    const FILE_BYTES: u64 = 2 << 20;
    let Some(cluster) = three_small_hosts(1, [1024, 1024, 160])? else {
        return Ok(());
    };
    let wait_for_df = |expected: std::ops::Range<u64>| {
        eventually(BOUND, || {
            let space = rustix::fs::statvfs(cluster.mount())?;
            let free = space.f_bavail * space.f_frsize;
            ensure!(expected.contains(&free), "df shows {free} bytes");
            Ok(free)
        })
    };
    let forecast = wait_for_df(80 << 20..100 << 20)?;
    let (data, mut written) = (content(FILE_BYTES as usize), 0);
    let refusal = loop {
        if let Err(error) = write_synced(&cluster.mount().join(written.to_string()), &data) {
            break error;
        }
        written += FILE_BYTES;
        // The shards learn of the space a moment later, which the slack of each disk allows for.
        ensure!(written < forecast + PLACEMENT_SLACK_BYTES, "no refusal");
        if written + 4 * FILE_BYTES > forecast {
            std::thread::sleep(Duration::from_secs(1));
        }
    };
    assert_eq!(refusal.kind(), ErrorKind::StorageFull);
    assert!(written * 100 >= forecast * 95, "{written} of {forecast}");
    wait_for_df(0..FILE_BYTES)?;
    let status = cluster.cli(&["status"])?.stdout;
    assert!(status.contains("(blocks2) needs another disk"), "{status}");
    let paths = (0..written).step_by(FILE_BYTES as usize);
    let forms = stored_forms(&cluster, &Vec::from_iter(paths.map(|it| format!("/{it}"))))?;
    assert!(forms.iter().all(|it| it.1 >= HOST_AND_DISK), "{forms:?}");
    Ok(())
}

#[test]
fn files_that_have_filled_a_cluster_during_an_outage_get_their_full_form() -> Result<()> {
    const FILE_BYTES: usize = 8 << 20;
    // A fifth disk on each host gives the cluster room for repair, which writers leave free.
    let Some(cluster) = three_small_hosts(5, [1024; 3])? else {
        return Ok(());
    };
    cluster.eggsrun(&["kill", "blocks0"])?.ok()?;
    let (data, mut paths) = (content(FILE_BYTES), Vec::new());
    let refusal = loop {
        let name = paths.len().to_string();
        match write_synced(&cluster.mount().join(&name), &data) {
            Ok(()) => paths.push(format!("/{name}")),
            Err(error) => break error,
        }
        // A writer that outruns the reports of the disks would take the room for repair, too.
        let on_disks = (2 * paths.len() * FILE_BYTES) as u64;
        eventually(BOUND, || {
            let status: Value = serde_json::from_str(&cluster.cli(&["--json", "status"])?.stdout)?;
            let disks = status["disks"].as_array().context("no disks")?.iter();
            let reported: u64 = disks.filter_map(|it| it["used_bytes"].as_u64()).sum();
            ensure!(reported + 8 * FILE_BYTES as u64 >= on_disks);
            Ok(())
        })?;
    };
    assert_eq!(refusal.kind(), ErrorKind::StorageFull);
    cluster.eggsrun(&["start", "blocks0"])?.ok()?;
    let _collector = ImpatientCollector::replace_first(&cluster)?;
    // The collector erases the old blocks only minutes later, so not all files fit before that.
    eventually(BOUND, || {
        let forms = stored_forms(&cluster, &paths)?;
        ensure!(forms.iter().any(|it| it.1 >= HOST_AND_DISK), "{forms:?}");
        Ok(())
    })?;
    cluster.check_metadata()
}

#[test]
#[ignore = "needs the programs of two versions: make upgrade-test"]
fn clients_of_the_last_release_read_and_write_beside_the_new_forms() -> Result<()> {
    let daemon = folder_in("EGGS_OLDER_PROGRAMS")?.join("eggsfuse");
    for hosts in [1, 3, 5, 14] {
        let cluster = start(hosts)?;
        let secret = cluster.dir().join("secret/client");
        let check_with_older = |dir: &str| {
            let older = ExtraMount::start_daemon(&cluster, cluster.program(&daemon), &secret, &[])?;
            for bytes in SIZES {
                let read = fs::read(older.point().join(format!("{dir}/{bytes}")))?;
                ensure!(read == content(bytes), "{dir}/{bytes} on {hosts} hosts");
            }
            Ok(older)
        };
        write_set(&cluster, "newer")?;
        let older = check_with_older("newer")?;
        write_set_in(older.point(), "older")?;
        check_set(&cluster, "older")?;
        let forms = stored_forms(&cluster, &paths_of("older"))?;
        let promised = stored_forms(&cluster, &paths_of("newer"))?;
        let least = promised.iter().map(|it| it.1).min().context("no extent")?;
        let is_as_safe = |losses: Losses| losses.failures() >= least.failures();
        assert!(forms.iter().all(|it| is_as_safe(it.1)), "{forms:?}");
        if hosts > 1 {
            cluster.eggsrun(&["kill", "blocks0"])?.ok()?;
            write_set(&cluster, "interim")?;
            write_set_in(older.point(), "degraded")?;
            for dir in ["newer", "older", "interim", "degraded"] {
                check_with_older(dir)?;
            }
        }
    }
    Ok(())
}

const BLOCK_READS: [&str; 1] = ["eggs_blocks_requests_total{kind=\"read\"}"];
const BLOCK_WRITES: [&str; 1] = ["eggs_blocks_requests_total{kind=\"write\"}"];

#[test]
fn one_request_reads_a_small_file() -> Result<()> {
    const FILES: u64 = 30;
    let cluster = TestCluster::start(ClusterOptions {
        args: &["--meta-replicas=1", "--failure-domains=14"],
        ..ClusterOptions::default()
    })?;
    let mut paths = Vec::new();
    for bytes in [66_000, 110_000, 700_000, 1 << 20] {
        let names = Vec::from_iter((0..FILES).map(|number| format!("{bytes}-{number}")));
        // A starved machine adds requests, because clients ask further disks if one is late.
        eventually(BOUND, || {
            let data = content(bytes);
            let writes = cluster.count_during(&BLOCK_WRITES, || {
                for name in &names {
                    fs::write(cluster.mount().join(name), &data)?;
                }
                Ok(())
            })?;
            ensure!(writes <= FILES * 8 + 4, "{writes} writes of {bytes} bytes");
            Ok(())
        })?;
        paths.push((bytes, names));
    }
    for (bytes, names) in &paths {
        eventually(BOUND, || {
            let cold = ExtraMount::start(&cluster, &cluster.dir().join("secret/client"), &[])?;
            let reads = cluster.count_during(&BLOCK_READS, || {
                for name in names {
                    assert!(fs::read(cold.point().join(name))? == content(*bytes));
                }
                Ok(())
            })?;
            ensure!(reads * 10 <= FILES * 11, "{reads} reads of {bytes} bytes");
            Ok(())
        })?;
    }

    let all = Vec::from_iter(paths[1].1.iter().map(|name| format!("/{name}")));
    let survive_four = |forms: Vec<(Scheme, Losses)>| forms.iter().all(|it| it.1.domains == 4);
    assert!(survive_four(stored_forms(&cluster, &all)?));
    // Repair keeps the data together.
    let _collector = ImpatientCollector::replace_first(&cluster)?;
    for host in ["blocks0", "blocks1", "blocks2"] {
        cluster.eggsrun(&["kill", host])?.ok()?;
    }
    eventually(BOUND, || {
        let reads = cluster.count_during(&BLOCK_READS, || {
            for path in &all {
                cluster.cli(&["cat", path])?;
            }
            Ok(())
        })?;
        ensure!(reads <= FILES + 3, "{reads} reads");
        Ok(())
    })?;
    cluster.check_metadata()
}
