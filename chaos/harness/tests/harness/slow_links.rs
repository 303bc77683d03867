//! A client with a full link moves each byte once, keeps all blocks, and blames no server.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_harness::interpose::{Interposer, InterposerOptions};
use eggs_harness::{ClusterOptions, SeededContent, TestCluster, namespaces, until};

const MIB: usize = 1 << 20;

#[test]
fn a_full_link_carries_each_byte_once() -> Result<()> {
    if !rustix::process::getuid().is_root() {
        eprintln!("skipped: namespaces need root");
        return Ok(());
    }
    namespaces::enter_hub()?;
    let runtime = tokio::runtime::Runtime::new()?;
    let interposer = Interposer::start_in(runtime.handle(), InterposerOptions::of("slowlink"))?;
    let options = ClusterOptions {
        args: &["--no-mount", "--meta-replicas=1"],
        ..ClusterOptions::default()
    };
    let cluster = TestCluster::start_in(interposer.programs(), options)?;
    let (hub, scratch) = (interposer.hub().context("a hub")?, cluster.scratch()?);
    // The host ends with its input.
    let mut host = Command::new("unshare")
        .args(["-n", "cat"])
        .stdin(Stdio::piped())
        .spawn()?;
    let is_apart = || {
        fs::read_link(format!("/proc/{}/ns/net", host.id())).ok()
            != fs::read_link("/proc/self/ns/net").ok()
    };
    until(
        "the host has its namespace",
        Duration::from_secs(60),
        is_apart,
    )?;
    hub.link("laptop", host.id().try_into()?, &[])?;
    fs::create_dir(scratch.join("in"))?;
    for seed in 0..4 {
        let content = SeededContent {
            seed,
            bytes: 10 * MIB,
        };
        fs::write(scratch.join(format!("in/{seed}")), content.make())?;
    }
    // With the default policy, a write takes 1.4 times the size of its file.
    for (megabits, words, needed) in [
        (30, "put -r in /in", 56 * MIB),
        (20, "get -r /in out", 40 * MIB),
    ] {
        hub.limit_rate("laptop", Some(megabits))?;
        let before = hub.count_traffic("laptop")?;
        let eggscli = cluster.program("eggscli");
        let output = Command::new("nsenter")
            .args(["-n", "-t", &host.id().to_string()])
            .arg(eggscli.get_program())
            .args(words.split(' '))
            .envs(
                eggscli
                    .get_envs()
                    .filter_map(|(name, value)| Some((name, value?))),
            )
            .env("EGGS_LOG", "info")
            .current_dir(&scratch)
            .output()?;
        let log = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success() && !log.contains("block write"),
            "{words}: {log}"
        );
        let ratio = (hub.count_traffic("laptop")? - before) as f64 / needed as f64;
        println!("{words}: {ratio:.3} times the bytes needed");
        ensure!(
            (1.0..=1.15).contains(&ratio),
            "{words}: {ratio} times the bytes needed"
        );
        let health = &cluster.status()?["health"];
        ensure!(health["severity"] == "ok", "{words}: {health}");
    }
    let same = Command::new("diff")
        .args(["-r", "in", "out"])
        .current_dir(&scratch)
        .status()?;
    ensure!(same.success(), "the copy differs");
    host.wait()?;
    Ok(())
}
