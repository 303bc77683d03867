//! `eggsrun` as scripts use it.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};
use eggs_harness::{ClusterOptions, ProgramOutput, TestCluster, program_dir, until};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

use crate::leaves_nothing::{is_mounted_below, users};

const BOUND: Duration = Duration::from_secs(120);

const SMALL: ClusterOptions<'static> = ClusterOptions {
    args: &[
        "--meta-replicas=1",
        "--failure-domains=5",
        "--hdd-per-domain=0",
    ],
    small_disks: &[],
    data: None,
    variables: &[],
};

#[test]
fn one_process_is_killed_paused_resumed_and_started() -> Result<()> {
    let cluster = TestCluster::start(SMALL)?;
    let state = |name: &str| -> Result<String> {
        let text = cluster.eggsrun(&["status", "--json"])?.stdout;
        let status: Value = serde_json::from_str(&text)?;
        let processes = status["processes"].as_array().cloned().unwrap_or_default();
        let found = processes.iter().find(|process| process["name"] == name);
        Ok(found
            .and_then(|process| process["state"].as_str())
            .unwrap_or("unknown")
            .to_string())
    };
    assert_eq!(state("blocks2")?, "running");
    cluster.eggsrun(&["kill", "blocks2"])?.ok()?;
    assert_eq!(state("blocks2")?, "dead");
    assert!(!cluster.eggsrun(&["kill", "blocks2"])?.status.success());
    cluster.eggsrun(&["start", "blocks2"])?.ok()?;
    assert_eq!(state("blocks2")?, "running");
    cluster.eggsrun(&["pause", "gc0"])?.ok()?;
    assert_eq!(state("gc0")?, "paused");
    cluster.eggsrun(&["resume", "gc0"])?.ok()?;
    assert_eq!(state("gc0")?, "running");
    let unknown = cluster.eggsrun(&["kill", "shard7"])?;
    assert!(
        unknown.stderr.contains("there is no process shard7"),
        "{}",
        unknown.stderr
    );
    // The mount comes back after its daemon was killed.
    fs::write(cluster.mount().join("file"), "content")?;
    cluster.eggsrun(&["kill", "fuse0"])?.ok()?;
    cluster.eggsrun(&["start", "fuse0"])?.ok()?;
    let read = || Ok(fs::read_to_string(cluster.mount().join("file"))?);
    assert_eq!(
        eggs_harness::eventually(Duration::from_secs(30), read)?,
        "content"
    );
    Ok(())
}

/// Five failure domains are enough for the policies that are set at first, but not for the last.
#[test]
fn a_small_cluster_is_healthy_with_policies_that_fit() -> Result<()> {
    let cluster = TestCluster::start(SMALL)?;
    let codes = || -> Result<Vec<String>> {
        let health: Value = serde_json::from_str(&cluster.cli(&["--json", "status"])?.stdout)?;
        let findings = health["health"]["findings"].as_array().cloned();
        let code = |finding: Value| finding["code"].as_str().map(String::from);
        Ok(findings
            .context("no findings")?
            .into_iter()
            .filter_map(code)
            .collect())
    };
    for policy in [["extent", "64K=1+2,20M=3+2"], ["class", "1G"]] {
        let set = [&["policy", "set", "/"], &policy[..]].concat();
        cluster.cli(&set)?.ok()?;
    }
    until(
        "the cluster is healthy before the first file",
        BOUND,
        || codes().is_ok_and(|codes| codes.is_empty()),
    )?;
    let status = cluster.cli(&["status"])?.ok()?;
    assert!(status.lines().count() <= 12, "{status}");
    fs::write(cluster.mount().join("file"), vec![7; 3_000_000])?;
    crate::traces::a_trace_leads_through_all_processes(&cluster)?;
    // What cannot be written at all is told of before a program tries.
    let wide = ["policy", "set", "/", "extent", "20M=6+2", "--yes"];
    cluster.cli(&wide)?.ok()?;
    until("it is said what there is no room for", BOUND, || {
        codes().is_ok_and(|codes| codes == ["FAILURE_DOMAINS_BELOW_SCHEME"])
    })?;
    Ok(())
}

#[test]
fn ctrl_c_stops_the_cluster_and_restart_keeps_the_data() -> Result<()> {
    let cluster = TestCluster::start(SMALL)?;
    fs::write(cluster.mount().join("file"), "content")?;
    cluster.eggsrun(&["stop"])?.ok()?;
    let mut foreground = cluster
        .start_command()
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    let pid = Pid::from_child(&foreground);
    let file = cluster.mount().join("file");
    until("the cluster serves again", BOUND, || file.exists())?;
    assert_eq!(fs::read_to_string(file)?, "content");
    kill_process(pid, Signal::INT)?;
    let mut status = None;
    until("eggsrun ends", BOUND, || {
        status = foreground.try_wait().ok().flatten();
        status.is_some()
    })?;
    assert_eq!(status.and_then(|status| status.code()), Some(0));
    assert_eq!(cluster.process_names()?, Vec::<String>::new());
    let mounts = fs::read_to_string("/proc/self/mounts")?;
    let mount = cluster.mount().display().to_string();
    assert!(!mounts.contains(&mount), "it is still mounted");
    cluster.start_again()?;
    assert_eq!(fs::read_to_string(cluster.mount().join("file"))?, "content");
    Ok(())
}

#[test]
fn failed_start_explains_the_cause_in_one_sentence() -> Result<()> {
    let cluster = TestCluster::start(SMALL)?;
    let dir = cluster.dir().display().to_string();
    let start = |args: &[&str]| cluster.eggsrun(&[&["--daemon"], args].concat());
    let again = start(&[])?;
    assert_eq!(again.status.code(), Some(1));
    assert!(
        again.stderr.contains("is running already"),
        "{}",
        again.stderr
    );
    cluster.eggsrun(&["stop"])?.ok()?;
    assert!(
        cluster
            .eggsrun(&["stop"])?
            .stderr
            .contains("no cluster is running")
    );

    let taken = TcpListener::bind("127.0.0.1:0")?;
    let option = format!("--http-port={}", taken.local_addr()?.port());
    let refused = start(&[&option])?;
    assert_eq!(refused.status.code(), Some(1));
    assert!(
        refused.stderr.contains("is in use") && refused.stderr.contains("--http-port"),
        "{}",
        refused.stderr
    );

    let refused = start(&["--failure-domains=9"])?;
    assert!(
        refused.stderr.contains("another shape"),
        "{}",
        refused.stderr
    );

    fs::write(format!("{dir}/mnt/in the way"), "")?;
    let refused = start(&[])?;
    assert!(refused.stderr.contains("not empty"), "{}", refused.stderr);
    fs::remove_file(format!("{dir}/mnt/in the way"))?;

    let label = format!("{dir}/eggsrun.json");
    let text = fs::read_to_string(&label)?;
    let mut newer: serde_json::Value = serde_json::from_str(&text)?;
    newer["format"] = 99.into();
    fs::write(&label, newer.to_string())?;
    let refused = start(&[])?;
    assert!(
        refused.stderr.contains("another version"),
        "{}",
        refused.stderr
    );
    fs::write(&label, text)?;
    cluster.start_again()
}

/// The home directory and the temporary directory of a user who runs `eggsrun exec`.
struct ExecHome(TempDir);

impl ExecHome {
    fn new() -> Result<Self> {
        Ok(Self(tempfile::tempdir()?))
    }

    /// `eggsrun exec` with a small cluster. It runs outside the foreground of a terminal, so that
    /// it passes SIGINT on.
    fn exec(&self, options: &[&str], words: &[&str]) -> Result<Command> {
        let mut command = Command::new(program_dir()?.join("eggsrun"));
        command.arg("exec").args(SMALL.args).args(options);
        command.arg("--").args(words).process_group(0);
        for variable in ["HOME", "XDG_CONFIG_HOME", "TMPDIR"] {
            command.env(variable, self.0.path());
        }
        Ok(command)
    }

    fn run_shell(&self, options: &[&str], line: &str) -> Result<ProgramOutput> {
        Ok(self.exec(options, &["sh", "-ec", line])?.output()?.into())
    }

    /// Returns when the shell has run the line, and waits for input that never comes.
    fn start_shell(&self, line: &str) -> Result<Child> {
        let script = format!("{line}; echo waiting; read -r _");
        let mut command = self.exec(&[], &["sh", "-c", &script])?;
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let mut said = String::new();
        BufReader::new(child.stdout.take().context("a pipe")?).read_line(&mut said)?;
        assert_eq!(said, "waiting\n");
        Ok(child)
    }

    fn check_nothing_is_left(&self) -> Result<()> {
        let home = self.0.path();
        assert!(!is_mounted_below(home), "a mount is left");
        assert_eq!(users(home), 0, "processes are left");
        let files = fs::read_dir(home)?.collect::<Vec<_>>();
        assert!(files.is_empty(), "{files:?}");
        Ok(())
    }
}

/// Sends a signal, and returns the exit code.
fn end_by_signal(mut child: Child, signal: Signal) -> Result<Option<i32>> {
    let _stays_open = child.stdin.take();
    kill_process(Pid::from_child(&child), signal)?;
    Ok(child.wait()?.code())
}

#[test]
fn exec_describes_the_cluster_and_exits_as_the_command() -> Result<()> {
    let home = ExecHome::new()?;
    let script = include_str!("run_commands/use_cluster.sh");
    let ended = home.run_shell(&[], script)?;
    let result = (ended.status.code(), ended.stdout.as_str());
    assert_eq!(result, (Some(7), "content\n"), "{}", ended.stderr);
    home.check_nothing_is_left()
}

#[test]
fn exec_passes_signals_on_and_cleans_up() -> Result<()> {
    let home = ExecHome::new()?;
    // All three clusters run at once, so they need different ports.
    let plain = home.start_shell("true")?;
    let tidy = home.start_shell("trap 'eggscli mkdir /last && exit 3' INT")?;
    let deaf = home.start_shell("trap '' HUP")?;
    assert_eq!(end_by_signal(plain, Signal::TERM)?, Some(128 + 15));
    assert_eq!(end_by_signal(tidy, Signal::INT)?, Some(3));
    assert_eq!(end_by_signal(deaf, Signal::HUP)?, Some(128 + 9));
    home.check_nothing_is_left()
}

#[test]
fn exec_cleans_up_after_a_start_that_fails_or_is_interrupted() -> Result<()> {
    let home = ExecHome::new()?;
    let taken = TcpListener::bind("127.0.0.1:0")?;
    let option = format!("--http-port={}", taken.local_addr()?.port());
    let refused = home.run_shell(&[&option], "true")?;
    assert_eq!(refused.status.code(), Some(125), "{refused:?}");
    home.check_nothing_is_left()?;

    let starting = home.exec(&[], &["sleep", "120"])?.spawn()?;
    until("the first server runs", BOUND, || users(home.0.path()) > 0)?;
    assert_eq!(end_by_signal(starting, Signal::TERM)?, Some(128 + 15));
    home.check_nothing_is_left()?;

    let missing = home.exec(&["--no-mount"], &["no-such-program"])?.output()?;
    assert_eq!(missing.status.code(), Some(127), "{missing:?}");
    home.check_nothing_is_left()
}

#[test]
fn exec_keeps_a_given_directory() -> Result<()> {
    let (home, kept) = (ExecHome::new()?, tempfile::tempdir()?);
    let dir = format!("--dir={}", kept.path().display());
    let options = [&dir, "--no-mount"];
    home.run_shell(&options, "eggscli write /file content")?
        .ok()?;
    assert_eq!(
        home.run_shell(&options, "eggscli cat /file")?.ok()?,
        "content"
    );
    assert_eq!(users(kept.path()), 0, "processes are left");
    home.check_nothing_is_left()
}

#[test]
fn exec_spares_the_files_of_a_mount_in_its_directory() -> Result<()> {
    if !rustix::process::geteuid().is_root() {
        eprintln!("skipped: a bind mount needs root");
        return Ok(());
    }
    let (home, other) = (ExecHome::new()?, tempfile::tempdir()?);
    fs::write(other.path().join("file"), "content")?;
    let line = format!(
        "mount --mkdir --bind {} $EGGS_RUN_DIR/bound",
        other.path().display()
    );
    home.run_shell(&["--no-mount"], &line)?.ok()?;
    assert!(other.path().join("file").exists());
    home.check_nothing_is_left()
}

#[test]
fn exec_refuses_options_before_its_name() -> Result<()> {
    let mut eggsrun = Command::new(program_dir()?.join("eggsrun"));
    let refused = eggsrun
        .args(["--no-mount", "exec", "--", "true"])
        .output()?;
    assert_eq!(refused.status.code(), Some(2), "{refused:?}");
    Ok(())
}
