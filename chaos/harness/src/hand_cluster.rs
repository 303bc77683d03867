//! A cluster of separate hosts, started with the commands of `docs/operate/by-hand.md`.
//!
//! Host N has the loopback address that ends in N + 1, in a network that no other test has. Pages
//! are written for host 0, with the addresses `127.0.1.x` and the usual directories. This module
//! translates their commands and runs them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::mount::{UnmountFlags, unmount};
use serde_json::Value;
use tempfile::TempDir;

use crate::interpose::{ProcessFaults, compile_faults};
use crate::programs::run;
use crate::{
    CleanupGuard, OperatorPage, PageCommand, ProgramOutput, SeededContent, eventually, program_dir,
};

/// The longest wait for a command or a condition, with room for a loaded machine.
const BOUND: Duration = Duration::from_secs(180);
/// Directories of the pages, and their places in the directory of the test.
const PLACES: [(&str, &str); 4] = [
    ("/srv/eggsfs", "srv"),
    ("/etc/eggsfs", "etc"),
    ("/mnt/eggsfs", "mnt"),
    ("/backups", "backups"),
];
const SERVERS: [&str; 5] = ["shuckle", "shard", "cdc", "blocks", "gc"];

/// A process that goes when this value is dropped.
struct HostProcess {
    host: usize,
    child: Child,
}

impl Drop for HostProcess {
    fn drop(&mut self) {
        self.child.kill().ok(); // it may have ended
        self.child.wait().ok();
    }
}

/// Processes that a test starts and kills one by one. Their names are those of `eggscli status`,
/// such as `shard1`. Processes, mount and files go when this value is dropped.
pub struct HandCluster {
    running: BTreeMap<String, HostProcess>,
    _cleanup: CleanupGuard,
    home: TempDir,
    net: String,
    programs: PathBuf,
    /// How many hosts have a replica of the registry and of the metadata.
    metadata_hosts: usize,
    /// The commands of `by-hand.md`.
    guide: Vec<PageCommand>,
    /// Shell assignments that precede each command.
    variables: Vec<String>,
    /// Words of pages, and what the test puts in their place.
    placeholders: Vec<(String, String)>,
    /// Further options, by kind of server.
    options: BTreeMap<String, String>,
}

impl HandCluster {
    /// Prepares hosts on which nothing runs. `guide` is the text of `by-hand.md`.
    pub fn new(guide: OperatorPage<'_>) -> Result<Self> {
        let home = tempfile::Builder::new().prefix("eggs-test-").tempdir()?;
        for (_, dir) in PLACES {
            fs::create_dir(home.path().join(dir))?;
        }
        compile_faults(home.path())?;
        let own = std::process::id();
        Ok(Self {
            running: BTreeMap::new(),
            _cleanup: CleanupGuard::of_directory(home.path())?,
            home,
            net: format!("127.{}.{}.", 1 + own / 250 % 250, own % 250),
            programs: program_dir()?,
            metadata_hosts: 3,
            guide: guide.commands(),
            variables: vec!["export EGGS_CLUSTER_SECRET_FILE=/etc/eggsfs/cluster".into()],
            placeholders: Vec::new(),
            options: BTreeMap::new(),
        })
    }

    /// Leaves registry and metadata to host 0. Such a cluster takes a fraction of the processor
    /// time, so it suits the tests of disks.
    pub fn with_one_metadata_host(mut self) -> Self {
        self.metadata_hosts = 1;
        for port in 7000..7003 {
            self.define(&format!(",1=127.0.1.2:{port},2=127.0.1.3:{port}"), "");
        }
        self.define(",127.0.1.2:7000,127.0.1.3:7000", "");
        self
    }

    /// Like [`Self::start_hosts`], and then sets the extent policy of the root.
    pub fn start_all(&mut self, storage_hosts: usize, extent_policy: &str) -> Result<()> {
        self.start_hosts(storage_hosts)?;
        let policy = format!("eggscli policy set --yes / extent {extent_policy}");
        eventually(BOUND, || self.run(&policy)?.ok())?;
        self.wait_healthy()
    }

    /// Starts the metadata hosts, disks on `storage_hosts`, and one collector. Waits until the
    /// cluster is healthy.
    pub fn start_hosts(&mut self, storage_hosts: usize) -> Result<()> {
        for command in self.guide.clone() {
            let hosts = match server_kind(&command.line) {
                Some("blocks") => storage_hosts,
                Some("gc") => 1,
                Some("fuse") => 0,
                Some(_) => self.metadata_hosts,
                None if command.line == "eggscli status" => 0,
                None => 1,
            };
            (0..hosts).try_for_each(|host| self.type_command(&command, host))?;
        }
        eventually(BOUND, || {
            let disks = self.json("disk list")?;
            let disks = disks.as_array().into_iter().flatten();
            let hosts = BTreeSet::from_iter(disks.map(|it| it["failure_domain"].to_string()));
            ensure!(hosts.len() >= storage_hosts, "only {hosts:?} have disks");
            Ok(())
        })?;
        self.wait_healthy()
    }

    /// Adds options to all later starts of a kind of server, such as `gc`.
    pub fn set_options(&mut self, kind: &str, options: &str) {
        self.options.insert(kind.into(), options.into());
    }

    /// Replaces a text in all later commands, such as `DISK` by the number of a disk.
    pub fn define(&mut self, placeholder: &str, value: &str) {
        self.placeholders.retain(|(known, _)| known != placeholder);
        self.placeholders.push((placeholder.into(), value.into()));
    }

    /// Types all commands of a section. Each of `hosts` starts the servers in it, and the first
    /// types the other commands.
    pub fn follow(&mut self, section: OperatorPage<'_>, hosts: &[usize]) -> Result<()> {
        let commands = section.commands();
        ensure!(!commands.is_empty(), "no commands in:\n{}", section.0);
        for command in &commands {
            let count = server_kind(&command.line).map_or(1, |_| hosts.len());
            for host in hosts.iter().take(count) {
                self.type_command(command, *host)?;
            }
        }
        Ok(())
    }

    /// Types one command on a host, and compares its output with the page.
    ///
    /// A command whose output the page does not show must succeed. Commands with the word `status`
    /// or `list` only look, so they are repeated until they agree with the page.
    pub fn type_command(&mut self, command: &PageCommand, host: usize) -> Result<()> {
        let line = command.line.as_str();
        let words: Vec<&str> = line.split_whitespace().collect();
        match words.as_slice() {
            ["systemctl", verb, units @ ..] => return self.systemctl(verb, units),
            [first, ..] if *first == "export" || first.contains('=') => {
                self.variables.push(line.to_owned());
                return Ok(());
            }
            _ if server_kind(line).is_some() => return self.start_line(line, host).map(drop),
            _ => {}
        }
        let only_looks = words.iter().any(|word| ["status", "list"].contains(word));
        let bound = if only_looks { BOUND } else { Duration::ZERO };
        let typed = eventually(bound, || {
            let output = run(&mut self.shell(line, host), BOUND)?;
            if command.shown.is_empty() {
                return output.ok().map(drop);
            }
            command.check_output(&format!("{}{}", output.stdout, output.stderr))
        });
        typed.with_context(|| format!("type `{line}` on host {host}"))
    }

    /// Stands in for the service manager, with units such as `eggsshard@1`.
    fn systemctl(&mut self, verb: &str, units: &[&str]) -> Result<()> {
        for unit in units.iter().filter(|word| !word.starts_with('-')) {
            let name = unit.trim_start_matches("eggs").replace('@', "");
            ensure!(unit.contains('@'), "{unit} is no unit of EggsFS");
            if ["stop", "disable", "restart"].contains(&verb) {
                self.kill(&[&name]);
            }
            if ["start", "enable", "restart"].contains(&verb) {
                self.start(&name, "")?;
            }
        }
        Ok(())
    }

    /// The command of the guide for a kind of server, as it is written for host 0.
    pub fn guide_line(&self, kind: &str) -> Result<String> {
        let mut lines = self.guide.iter().map(|command| &command.line);
        let line = lines.find(|line| server_kind(line) == Some(kind));
        line.cloned()
            .with_context(|| format!("the guide does not start eggs{kind}"))
    }

    /// Starts a process such as `shard1` on its host, with further options for this start.
    pub fn start(&mut self, name: &str, options: &str) -> Result<()> {
        let kind = name.trim_end_matches(|c: char| c.is_ascii_digit());
        let host = name[kind.len()..].parse().context("a name like shard1")?;
        let line = format!("{} {options}", self.guide_line(kind)?);
        self.start_line(&line, host).map(drop)
    }

    /// Starts a server with a command that is written for host 0. Returns the name of the process:
    /// its kind and the number of its host. A process of that name is killed first.
    pub fn start_line(&mut self, line: &str, host: usize) -> Result<String> {
        let kind = server_kind(line).with_context(|| format!("`{line}` starts no server"))?;
        let name = format!("{kind}{host}");
        let options = self.options.get(kind).map_or("", String::as_str);
        let mut line = format!("exec setpriv --pdeathsig KILL {line} {options}");
        if kind == "blocks" && !line.contains("--disk-capacity") {
            line += " --disk-capacity 1T"; // all disks of a test share a file system
        }
        for option in ["--id ", "--domain ", &format!("/{kind}")] {
            line = line.replace(&format!("{option}0"), &format!("{option}{host}"));
        }
        for option in ["--listen", "--http"] {
            let address = |host: usize| format!("{option} 127.0.1.{}:", host + 1);
            line = line.replace(&address(0), &address(host));
        }
        self.kill(&[&name]);
        let mut log = fs::File::options();
        let log = log.create(true).append(true).open(self.log_path(&name))?;
        if !self.faults_path(host).exists() {
            self.set_faults(host, ProcessFaults::default())?;
        }
        let mut command = self.shell(&line, host);
        command
            .env("LD_PRELOAD", self.home.path().join("faults.so"))
            .env("EGGS_FAULTS", self.faults_path(host))
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0);
        let child = command.spawn().with_context(|| format!("start {line}"))?;
        self.running
            .insert(name.clone(), HostProcess { host, child });
        Ok(name)
    }

    /// Kills processes with SIGKILL, and waits for their end.
    pub fn kill(&mut self, names: &[&str]) {
        self.running
            .retain(|name, _| !names.contains(&name.as_str()));
    }

    pub fn kill_host(&mut self, host: usize) {
        self.running.retain(|_, process| process.host != host);
    }

    /// The pid of a process, unless it has ended.
    pub fn pid(&mut self, name: &str) -> Option<rustix::process::Pid> {
        let child = &mut self.running.get_mut(name)?.child;
        matches!(child.try_wait(), Ok(None)).then(|| rustix::process::Pid::from_child(child))
    }

    /// Sets the faults of clock and disks for all servers of a host, also for those that run.
    pub fn set_faults(&self, host: usize, faults: ProcessFaults) -> Result<()> {
        faults.write(&self.faults_path(host))
    }

    /// Runs a shell command of host 0 once, such as `eggscli fsck`.
    pub fn run(&self, line: &str) -> Result<ProgramOutput> {
        run(&mut self.shell(line, 0), BOUND)
    }

    /// The JSON that `eggscli WORDS --json` prints, whatever its exit status.
    pub fn json(&self, words: &str) -> Result<Value> {
        let output = self.run(&format!("eggscli {words} --json"))?;
        serde_json::from_str(&output.stdout).with_context(|| format!("{words}: {output:?}"))
    }

    /// Waits for `health: ok`.
    pub fn wait_healthy(&self) -> Result<()> {
        let healthy = eventually(BOUND, || self.run("eggscli status")?.ok());
        healthy.map(drop).context("wait for \"health: ok\"")
    }

    /// Waits until `eggscli status` prints a text, such as a health code. Returns all it prints.
    pub fn wait_for_status(&self, text: &str) -> Result<String> {
        eventually(BOUND, || {
            let ProgramOutput { stdout, stderr, .. } = self.run("eggscli status")?;
            let printed = stdout + &stderr;
            ensure!(printed.contains(text), "no {text} in:\n{printed}");
            Ok(printed)
        })
    }

    /// Writes files with the names `DIR/f0`, `DIR/f1` and so on.
    pub fn write_files(&self, dir: &str, count: u64, bytes: usize) -> Result<()> {
        let local = self.home.path().join(format!("written{dir}"));
        fs::create_dir_all(&local)?;
        for number in 0..count {
            let seed = xxhash_rust::xxh64::xxh64(dir.as_bytes(), number);
            let content = SeededContent { seed, bytes };
            fs::write(local.join(format!("f{number}")), content.make())?;
        }
        self.run(&format!("eggscli put -r written{dir} {dir}"))?
            .ok()
            .map(drop)
    }

    /// Reads the files of [`write_files`](Self::write_files), and compares their content.
    pub fn check_files(&self, dir: &str) -> Result<()> {
        let line = format!("rm -rf read; eggscli get -r {dir} read; diff -r written{dir} read");
        let checked = self.run(&line)?.ok();
        checked.map(drop).with_context(|| format!("read {dir}"))
    }

    /// The real place of a path of the pages, such as `/srv/eggsfs/shard1` or `/disks/a`.
    pub fn path(&self, path: &str, host: usize) -> PathBuf {
        self.translate(&format!(" {path}"), host).trim().into()
    }

    /// All that a process has logged, in all its runs.
    pub fn log(&self, name: &str) -> String {
        fs::read_to_string(self.log_path(name)).unwrap_or_default()
    }

    fn log_path(&self, name: &str) -> PathBuf {
        self.home.path().join(format!("{name}.log"))
    }

    fn faults_path(&self, host: usize) -> PathBuf {
        self.home.path().join(format!("host{host}.faults"))
    }

    /// Puts the addresses and directories of this cluster in the place of those of the pages.
    fn translate(&self, text: &str, host: usize) -> String {
        let home = self.home.path().display();
        let mut text = text.replace("127.0.1.", &self.net);
        for before in [' ', ':', '='] {
            let ours = format!("{before}{home}/disks{host}/");
            text = text.replace(&format!("{before}/disks/"), &ours);
            for (theirs, ours) in PLACES {
                let ours = format!("{before}{home}/{ours}");
                text = text.replace(&format!("{before}{theirs}"), &ours);
            }
        }
        text
    }

    fn shell(&self, line: &str, host: usize) -> Command {
        let mut script = format!("{}\n{line}", self.variables.join("\n"));
        for (placeholder, value) in &self.placeholders {
            script = script.replace(placeholder, value);
        }
        let path = std::env::var("PATH").unwrap_or_default();
        let mut command = Command::new("bash");
        command
            .args(["-euc", &self.translate(&script, host)])
            .env("PATH", format!("{}:{path}", self.programs.display()))
            .current_dir(self.home.path());
        command
    }

    /// Runs a test. If it fails, prints the end of each log.
    pub fn with_logs(mut self, test: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        test(&mut self).inspect_err(|error| {
            eprintln!("{error:#}"); // a reader of a shortened output needs this first
            let files = fs::read_dir(self.home.path()).into_iter().flatten();
            for path in files.flatten().map(|file| file.path()) {
                if path.extension().is_some_and(|end| end == "log") {
                    let text = fs::read_to_string(&path).unwrap_or_default();
                    let lines: Vec<&str> = text.lines().collect();
                    let last = lines[lines.len().saturating_sub(15)..].join("\n");
                    eprintln!("--- {}\n{last}", path.display());
                }
            }
        })
    }
}

impl Drop for HandCluster {
    fn drop(&mut self) {
        unmount(self.path("/mnt/eggsfs", 0), UnmountFlags::DETACH).ok(); // most tests mount nothing
    }
}

/// The kind of server that a command starts. A server program that lacks the options to join a
/// cluster is a tool that ends by itself.
fn server_kind(line: &str) -> Option<&'static str> {
    let program = line.split(' ').next()?.strip_prefix("eggs")?;
    let serves = ["--listen", "--registry", "--mount"];
    let mut kinds = SERVERS.into_iter().chain(["fuse"]);
    kinds.find(|kind| *kind == program && serves.iter().any(|option| line.contains(option)))
}
