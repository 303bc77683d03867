//! Health reports unreadable and endangered files, as `docs/operate/damaged-files.md` shows.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_harness::{HandCluster, OperatorPage, eventually};

const PAGE: OperatorPage<'_> =
    OperatorPage(include_str!("../../../../docs/operate/damaged-files.md"));
const BOUND: Duration = Duration::from_secs(120);
const FILE_BYTES: usize = 1_500_000;

/// Overwrites bytes in the first blocks of a file. Returns the disk of the first one.
fn spoil(cluster: &HandCluster, path: &str, count: usize) -> Result<String> {
    let stat = cluster.run(&format!("eggscli stat {path}"))?.ok()?;
    let rows = stat.lines().map(|line| line.split_whitespace().collect());
    let rows: Vec<Vec<&str>> = rows.collect();
    let stored = rows.iter().filter(|row| row.get(2) == Some(&"stored"));
    let stored: Vec<_> = stored.take(count).collect();
    ensure!(stored.len() == count, "{stat}");
    for row in &stored {
        let write = "printf spoilt | dd bs=1 seek=9000 conv=notrunc";
        let line = format!("{write} of=$(find disks* -name {})", row[1]);
        cluster.run(&line)?.ok()?;
    }
    Ok(stored[0][4].to_owned())
}

/// The state, kind and path of each name in `gc damaged`.
fn listed(cluster: &HandCluster) -> Result<Vec<String>> {
    let (list, mut lines) = (cluster.json("gc damaged")?, Vec::new());
    for file in list["files"].as_array().context("files")? {
        for name in file["names"].as_array().context("names")? {
            let words = [&file["state"], &name["kind"], &name["path"]];
            lines.push(words.map(|word| word.as_str().unwrap_or("?")).join(" "));
        }
    }
    lines.sort();
    Ok(lines)
}

fn wait_for_list(cluster: &HandCluster, expected: &[String]) -> Result<()> {
    eventually(BOUND, || {
        let listed = listed(cluster)?;
        ensure!(listed == expected, "{listed:?}");
        Ok(())
    })
}

#[test]
fn health_names_damaged_files_until_repaired_replaced_or_deleted() -> Result<()> {
    crate::by_hand::storage_hosts()?.with_logs(|cluster| {
        cluster.set_options("gc", "--repair-every 2000ms --poll-every 200ms");
        cluster.start_all(3, "20M=1+2")?;
        cluster.write_files("/data", 4, FILE_BYTES)?;
        cluster.write_files("/other", 1, FILE_BYTES)?;
        let link = "eggscli mkdir /links; eggscli cp -l /data/f0 /links/f0";
        cluster.run(link)?.ok()?;
        cluster.run("cp written/data/f0 copy-of-f0")?.ok()?;
        // After the first scrub, only readers and `gc scrub` find damage.
        eventually(BOUND, || {
            let age = cluster.json("gc status")?["scrub_age_ms"].as_u64();
            age.context("no scrub is complete")
        })?;
        cluster.run("eggscli gc pause scrub")?.ok()?;

        spoil(cluster, "/data/f0", 3)?;
        cluster.follow(PAGE.section("Find the files")?, &[0])?;
        the_alarm_outlives_processes(cluster)?;
        cluster.follow(PAGE.section("Replace a lost file")?, &[0])?;
        let old = ["unreadable old /data/f0", "unreadable old /links/f0"];
        let names = listed(cluster)?;
        ensure!(names.iter().all(|name| old.contains(&name.as_str())) && !names.is_empty());

        let disk = spoil(cluster, "/data/f1", 1)?;
        let found = cluster.json("gc scrub /data/f1")?["verified"].clone();
        ensure!(found["damaged_blocks"] == 1, "{found}");
        wait_for_list(cluster, &names)?;
        cluster.define("DISK", &disk);
        cluster.follow(PAGE.section("Verify now")?, &[0])?;
        cluster.check_files("/data")?;

        a_moved_file_is_found_by_a_scrub(cluster)?;
        a_degraded_write_raises_the_alarm(cluster)
    })
}

/// The new process of the registry has only its disk, and no collector reminds it.
fn the_alarm_outlives_processes(cluster: &mut HandCluster) -> Result<()> {
    cluster.kill(&["gc0"]);
    cluster.start("shuckle0", "")?;
    cluster.wait_for_status("unreadable: /data/f0")?;
    cluster.start("gc0", "")
}

fn a_moved_file_is_found_by_a_scrub(cluster: &HandCluster) -> Result<()> {
    let moves = "eggscli mkdir -p /far/away; eggscli mv /other/f0 /far/away/moved";
    cluster.run(moves)?.ok()?;
    spoil(cluster, "/far/away/moved", 3)?;
    let scrubbed = cluster.run("eggscli gc scrub /far")?;
    ensure!(scrubbed.status.code() == Some(4), "{scrubbed:?}");
    cluster.wait_for_status("unreadable: /far/away/moved")?;
    cluster.run("eggscli rm -r /far")?.ok()?;
    cluster.wait_healthy()?;
    let names = listed(cluster)?;
    let old = "unreadable old /far/away/moved".to_owned();
    ensure!(names.contains(&old), "{names:?}");
    Ok(())
}

/// All processes run again, and only the missing block is left.
fn a_degraded_write_raises_the_alarm(cluster: &mut HandCluster) -> Result<()> {
    cluster.run("eggscli gc pause repair")?.ok()?;
    cluster.kill(&["blocks2"]);
    cluster.write_files("/thin", 1, FILE_BYTES)?;
    cluster.start("blocks2", "")?;
    eventually(BOUND, || {
        let status = cluster.json("status")?;
        let findings = &status["health"]["findings"];
        let is_only = findings[0]["code"] == "FILES_ENDANGERED" && findings[1].is_null();
        ensure!(is_only && status["data"]["endangered"] == 1, "{findings}");
        Ok(())
    })?;
    ensure!(listed(cluster)?.contains(&"endangered current /thin/f0".to_owned()));
    cluster.run("eggscli gc resume repair")?.ok()?;
    cluster.wait_healthy()
}
