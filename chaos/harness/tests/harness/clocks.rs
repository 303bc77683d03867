//! Wrong clocks on one host and on all hosts. The test follows `docs/operate/clocks.md`.

use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use eggs_harness::interpose::ProcessFaults;
use eggs_harness::{HandCluster, OperatorPage, until};

const PAGE: OperatorPage<'_> = OperatorPage(include_str!("../../../../docs/operate/clocks.md"));
const DAY_MS: i64 = 86_400_000;
/// On a loaded machine, the collector rests for a minute between two slow passes.
const BOUND: Duration = Duration::from_secs(240);
/// Enough directories that each host leads the shard of one.
const DIRECTORIES: usize = 6;

fn set_clock(cluster: &HandCluster, host: usize, days: i64) -> Result<()> {
    let faults = ProcessFaults {
        clock_ns: days * DAY_MS * 1_000_000,
        ..ProcessFaults::default()
    };
    cluster.set_faults(host, faults)
}

/// The days between the true date and a date in milliseconds.
fn days_ahead(date_ms: &serde_json::Value) -> i64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let ahead_ms = date_ms.as_i64().unwrap_or(0) - now.unwrap_or_default().as_millis() as i64;
    (ahead_ms + DAY_MS / 2).div_euclid(DAY_MS)
}

fn wait_for_date(cluster: &HandCluster, days: i64) -> Result<()> {
    until("the cluster has the date", BOUND, || {
        cluster.json("meta clock status").is_ok_and(|status| {
            days_ahead(&status["date_ms"]) == days && status["wrong"] == serde_json::json!([])
        })
    })
    .map(drop)
}

/// Writes a file with blocks into each directory. Returns how many days each is dated ahead.
fn write_everywhere(cluster: &HandCluster, name: &str) -> Result<Vec<i64>> {
    let write =
        |dir| format!("head -c 100000 /dev/zero | tr '\\0' x | eggscli put - /d{dir}/{name}");
    for dir in 0..DIRECTORIES {
        cluster.run(&write(dir))?.ok()?;
    }
    dates(cluster, name)
}

/// How many days the newest version of a name in each directory is dated ahead.
fn dates(cluster: &HandCluster, name: &str) -> Result<Vec<i64>> {
    let date = |dir| -> Result<i64> {
        let versions = cluster.json(&format!("history /d{dir}/{name}"))?;
        let versions = versions.as_array().cloned().unwrap_or_default();
        let dates = versions.iter().map(|one| days_ahead(&one["created_ms"]));
        Ok(dates.max().unwrap_or(i64::MIN))
    };
    (0..DIRECTORIES).map(date).collect()
}

/// Waits until the collector has made a pass, and checks that it has kept the deleted files.
fn check_deleted_files_stay(cluster: &HandCluster) -> Result<()> {
    cluster
        .run("eggscli write /brief/f x && eggscli rm /brief/f")?
        .ok()?;
    let is_empty = |cluster: &HandCluster, dir: &str| {
        let old = cluster.json(&format!("history --entries {dir}"));
        old.map(|old| old == serde_json::json!([]))
    };
    until("the collector has made a pass", BOUND, || {
        is_empty(cluster, "/brief").unwrap_or(false)
    })?;
    for dir in 0..DIRECTORIES {
        let dir = format!("/d{dir}");
        cluster
            .run(&format!(
                "eggscli history --entries {dir} | grep deleted-file"
            ))?
            .ok()?;
    }
    Ok(())
}

#[test]
fn wrong_clocks_erase_no_data_and_leave_no_trace() -> Result<()> {
    crate::by_hand::hosts()?.with_logs(|cluster| {
        cluster.set_options("gc", "--collect-every 500ms");
        cluster.start_all(3, "20M=1+2")?;
        cluster
            .run("eggscli policy set / retention --keep 1h")?
            .ok()?;
        cluster
            .run("eggscli mkdir /brief && eggscli policy set /brief retention --keep 1s")?
            .ok()?;
        for dir in 0..DIRECTORIES {
            let file = format!("/d{dir}/deleted-file");
            let line =
                format!("eggscli mkdir /d{dir} && eggscli write {file} x && eggscli rm {file}");
            cluster.run(&line)?.ok()?;
        }

        set_clock(cluster, 1, 2)?;
        cluster.wait_for_status("CLOCK_SKEW")?;
        cluster.follow(PAGE.section("One host is wrong")?, &[0])?;
        assert_eq!(write_everywhere(cluster, "one")?, [0; DIRECTORIES]);
        // No majority agrees while a host with a right clock is down.
        cluster.kill(&["shuckle2"]);
        assert_eq!(write_everywhere(cluster, "tie")?, [0; DIRECTORIES]);
        cluster.start("shuckle2", "")?;
        set_clock(cluster, 1, 0)?;
        cluster.follow(PAGE.section("Check the correction")?, &[0])?;
        let unharmed = cluster.json("meta clock fix")?;
        ensure!(unharmed["inodes"] == 0, "{unharmed}");

        (0..3).try_for_each(|host| set_clock(cluster, host, 400))?;
        let metadata = ["shard0", "shard1", "shard2"];
        cluster.kill(&metadata);
        for name in metadata {
            cluster.start(name, "")?;
        }
        wait_for_date(cluster, 400)?;
        cluster.wait_healthy()?;
        assert_eq!(write_everywhere(cluster, "all")?, [400; DIRECTORIES]);
        check_deleted_files_stay(cluster)?;

        (0..3).try_for_each(|host| set_clock(cluster, host, 0))?;
        wait_for_date(cluster, 0)?;
        check_deleted_files_stay(cluster)?;
        let mut attempt = 0;
        until("new files get the right date", BOUND, || {
            attempt += 1;
            let dates = write_everywhere(cluster, &format!("after{attempt}"));
            dates.expect("writes succeed") == [0; DIRECTORIES]
        })?;
        assert_eq!(write_everywhere(cluster, "all")?, [400; DIRECTORIES]);
        cluster.wait_for_status("DATES_IN_FUTURE")?;
        cluster.follow(PAGE.section("All hosts were wrong")?, &[0])?;
        assert_eq!(dates(cluster, "all")?, [0; DIRECTORIES]);
        cluster
            .run("eggscli undelete /d0/deleted-file && eggscli fsck")?
            .ok()?;
        cluster.wait_healthy().map(drop)
    })
}
