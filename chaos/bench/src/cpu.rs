//! CPU time and memory of the processes of a cluster, from `/proc`.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;

use anyhow::{Context, Result};
use eggs_harness::TestCluster;

/// Clock ticks per second of `/proc/PID/stat`; Linux fixes it on x86 and ARM.
const TICKS: f64 = 100.0;

/// CPU seconds (user and system) by process name, such as `shard0`. A process that was just killed
/// counts as zero.
pub fn seconds_by_name(cluster: &TestCluster) -> Result<BTreeMap<String, f64>> {
    let mut out = BTreeMap::new();
    for name in cluster.process_names()? {
        let Ok(pid) = cluster.pid(&name) else {
            continue;
        };
        let stat = fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero()));
        match stat {
            Ok(stat) if !stat.contains(") Z ") => {
                out.insert(name, seconds(&stat));
            }
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error).context("read a process's times"),
        }
    }
    Ok(out)
}

/// CPU seconds (user and system) by role, such as `shard`.
pub fn seconds_by_role(cluster: &TestCluster) -> Result<BTreeMap<String, f64>> {
    let mut out = BTreeMap::new();
    for (name, used) in seconds_by_name(cluster)? {
        let role = name
            .trim_end_matches(|c: char| c.is_ascii_digit())
            .to_string();
        *out.entry(role).or_insert(0.0) += used;
    }
    Ok(out)
}

/// CPU seconds of all RocksDB threads for flushes and compactions.
pub fn seconds_of_tables(cluster: &TestCluster) -> Result<f64> {
    let mut total = 0.0;
    for name in cluster.process_names()? {
        let Ok(pid) = cluster.pid(&name) else {
            continue;
        };
        let threads = fs::read_dir(format!("/proc/{}/task", pid.as_raw_nonzero()));
        // A thread or process that has ended counts as zero.
        for thread in threads.into_iter().flatten().flatten() {
            let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
            if stat.contains("(rocksdb:") {
                total += seconds(&stat);
            }
        }
    }
    Ok(total)
}

/// CPU time between two readings.
pub fn difference(
    before: &BTreeMap<String, f64>,
    after: &BTreeMap<String, f64>,
) -> BTreeMap<String, f64> {
    let used = |role: &String, now: f64| now - before.get(role).copied().unwrap_or(0.0);
    after
        .iter()
        .map(|(role, now)| (role.clone(), used(role, *now)))
        .collect()
}

/// CPU time of the servers, without the mount.
pub fn servers(used: &BTreeMap<String, f64>) -> f64 {
    used.iter()
        .filter(|(role, _)| *role != "fuse")
        .map(|(_, seconds)| seconds)
        .sum()
}

/// CPU microseconds per operation by role. Empty if only one role used much.
pub fn shares(used: &BTreeMap<String, f64>, operations: f64) -> Vec<(&str, f64)> {
    const MATTERS: f64 = 0.05;
    let all = servers(used);
    let roles = used.iter().filter(|(role, _)| *role != "fuse");
    let matter: Vec<_> = roles
        .filter(|(_, seconds)| **seconds > all * MATTERS)
        .map(|(role, seconds)| (role.as_str(), seconds * 1e6 / operations))
        .collect();
    if matter.len() > 1 { matter } else { Vec::new() }
}

/// CPU seconds of this process.
pub fn own() -> f64 {
    seconds(&fs::read_to_string("/proc/self/stat").unwrap_or_default())
}

/// User and system time in a line of `/proc/PID/stat`. The name in parentheses may contain blanks,
/// so the fields are counted after it.
fn seconds(stat: &str) -> f64 {
    let fields = stat.rsplit_once(") ").map(|(_, rest)| rest.split(' '));
    let times = fields.into_iter().flatten().skip(11).take(2);
    times
        .filter_map(|ticks| ticks.parse::<f64>().ok())
        .sum::<f64>()
        / TICKS
}

/// Resident memory of all processes. A shared page counts once per process.
pub fn resident_mb(cluster: &TestCluster) -> Result<f64> {
    let mut total = 0.0;
    for name in cluster.process_names()? {
        let pid = cluster.pid(&name)?.as_raw_nonzero();
        total += megabytes(&format!("/proc/{pid}/status"), "VmRSS:")?;
    }
    Ok(total)
}

/// The highest memory use of any process of a role.
pub fn peak_mb(cluster: &TestCluster, role: &str) -> Result<f64> {
    let mut most: f64 = 0.0;
    for name in cluster.process_names()? {
        if name.starts_with(role) {
            let pid = cluster.pid(&name)?.as_raw_nonzero();
            most = most.max(megabytes(&format!("/proc/{pid}/status"), "VmHWM:")?);
        }
    }
    Ok(most)
}

/// The highest memory use of this process.
pub fn own_peak_mb() -> Result<f64> {
    megabytes("/proc/self/status", "VmHWM:")
}

fn megabytes(path: &str, field: &str) -> Result<f64> {
    let status = fs::read_to_string(path).context("read a process's memory")?;
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    let line = line.unwrap_or_default().trim().trim_end_matches(" kB");
    Ok(line.parse().unwrap_or(0.0) * 1024.0 / 1e6)
}
