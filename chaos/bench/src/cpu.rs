//! CPU time and memory of the processes of a cluster, from `/proc`.

use std::collections::BTreeMap;
use std::fs;

use anyhow::Result;
use eggs_harness::TestCluster;
use procfs::FromRead as _;
use procfs::process::{Process, Stat};

/// CPU seconds (user and system) by process name, such as `shard0`. A process that was just killed
/// counts as zero.
pub fn seconds_by_name(cluster: &TestCluster) -> Result<BTreeMap<String, f64>> {
    let mut out = BTreeMap::new();
    for name in cluster.process_names()? {
        let Ok(pid) = cluster.pid(&name) else {
            continue;
        };
        let stat = Process::new(pid.as_raw_nonzero().get()).and_then(|it| it.stat());
        out.extend(
            stat.ok()
                .filter(|it| it.state != 'Z')
                .map(|it| (name, seconds(&it))),
        );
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
                total += Stat::from_read(stat.as_bytes()).map_or(0.0, |it| seconds(&it));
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
    Process::myself()
        .and_then(|it| it.stat())
        .map_or(0.0, |it| seconds(&it))
}

fn seconds(stat: &Stat) -> f64 {
    (stat.utime + stat.stime) as f64 / procfs::ticks_per_second() as f64
}

/// Resident memory of all processes. A shared page counts once per process.
pub fn resident_mb(cluster: &TestCluster) -> Result<f64> {
    let mut total = 0.0;
    for name in cluster.process_names()? {
        let pid = cluster.pid(&name)?.as_raw_nonzero();
        total += megabytes(Process::new(pid.get())?.status()?.vmrss);
    }
    Ok(total)
}

/// The highest memory use of any process of a role.
pub fn peak_mb(cluster: &TestCluster, role: &str) -> Result<f64> {
    let mut most: f64 = 0.0;
    for name in cluster.process_names()? {
        if name.starts_with(role) {
            let pid = cluster.pid(&name)?.as_raw_nonzero();
            most = most.max(megabytes(Process::new(pid.get())?.status()?.vmhwm));
        }
    }
    Ok(most)
}

fn megabytes(kibibytes: Option<u64>) -> f64 {
    kibibytes.unwrap_or(0) as f64 * 1024.0 / 1e6
}
