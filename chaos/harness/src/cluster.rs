//! One cluster, started by `eggsrun` in a temporary directory.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use eggs_client::{Client, ClientConfig, ReadFrom};
use eggs_proto::hello::PeerRole;
use eggs_rpc::Credentials;
use rustix::io::Errno;
use rustix::mount::{UnmountFlags, unmount};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

use crate::cleanup_guard::CleanupGuard;
use crate::ports::claim_ports;
use crate::programs::{ProgramOutput, program_dir, run};
use crate::small_disk::SmallDisk;
use crate::{eventually, get, get_json, until};

/// Longest run of any command, with room for a loaded machine.
const COMMAND: Duration = Duration::from_secs(900);

#[derive(Clone, Copy, Debug, Default)]
pub struct ClusterOptions<'a> {
    /// Further options for `eggsrun`.
    pub args: &'a [&'a str],
    /// Processes that get a small disk each, with its size in MiB. Needs root.
    pub small_disks: &'a [(&'a str, u32)],
    /// An empty directory for the data of all processes, on another file system.
    pub data: Option<&'a Path>,
    /// Environment variables for all processes, which set options such as `EGGS_CHECK_EVERY`.
    pub variables: &'a [(&'static str, &'static str)],
}

impl ClusterOptions<'_> {
    /// One replica of the metadata, for tests that need no failover. It takes much less processor
    /// time.
    pub fn one_replica() -> Self {
        Self {
            args: &["--meta-replicas=1"],
            ..Self::default()
        }
    }

    /// One replica, and only five failure domains.
    pub fn small() -> Self {
        Self {
            args: &["--meta-replicas=1", "--failure-domains=5"],
            ..Self::default()
        }
    }

    /// One replica, enough failure domains for the widest default scheme, and no mount.
    pub fn unmounted() -> Self {
        Self {
            args: &["--meta-replicas=1", "--failure-domains=14", "--no-mount"],
            ..Self::default()
        }
    }
}

/// A running cluster. Its processes, mounts and files go when this value is dropped, or when this
/// process is killed.
pub struct TestCluster {
    _cleanup: CleanupGuard,
    home: TempDir,
    programs: PathBuf,
    registry_port: u16,
    http_port: u16,
    args: Vec<String>,
    small_disks: Vec<SmallDisk>,
    variables: Vec<(&'static str, &'static str)>,
}

impl TestCluster {
    /// Starts a cluster and waits until it is healthy and mounted.
    pub fn start(options: ClusterOptions<'_>) -> Result<Self> {
        Self::start_in(program_dir()?, options)
    }

    /// Like [`start`](Self::start), with the programs of another directory.
    pub fn start_in(programs: PathBuf, options: ClusterOptions<'_>) -> Result<Self> {
        let cluster = Self::new_in(programs, options)?;
        // Only a first start is repeated. A later one that fails may have found lost data.
        if let Err(error) = cluster.start_again() {
            eprintln!("retried: the first start of a cluster\n{error:#}");
            cluster.eggsrun(&["stop"])?;
            cluster.start_again()?;
        }
        Ok(cluster)
    }

    /// Prepares a cluster that is not started yet.
    pub fn new(options: ClusterOptions<'_>) -> Result<Self> {
        Self::new_in(program_dir()?, options)
    }

    fn new_in(programs: PathBuf, options: ClusterOptions<'_>) -> Result<Self> {
        let home = tempfile::Builder::new()
            .prefix("eggs-test-")
            .tempdir()
            .context("make a directory")?;
        let cleanup = CleanupGuard::of_cluster(&programs, home.path())?;
        let (registry_port, http_port) = (claim_ports(), claim_ports());
        let args = options.args.iter().map(|arg| (*arg).to_string()).collect();
        if let Some(data) = options.data {
            let place = home.path().join("cluster");
            fs::create_dir(&place).context("make a directory")?;
            symlink(data, place.join("data")).context("make a link to the data")?;
        }
        let small_disks = options
            .small_disks
            .iter()
            .map(|(name, mib)| SmallDisk::mount(home.path().join("cluster/data").join(name), *mib))
            .collect::<Result<_>>()?;
        Ok(Self {
            _cleanup: cleanup,
            home,
            small_disks,
            programs,
            registry_port,
            http_port,
            args,
            variables: options.variables.to_vec(),
        })
    }

    /// The command that starts the same cluster again, in the foreground.
    pub fn start_command(&self) -> Command {
        let mut command = self.program("eggsrun");
        command
            .arg("--dir")
            .arg(self.dir())
            .arg(format!("--registry-port={}", self.registry_port))
            .arg(format!("--http-port={}", self.http_port))
            .args(&self.args)
            .envs(self.variables.iter().copied());
        command
    }

    pub fn start_again(&self) -> Result<()> {
        self.start_with(&[])
    }

    /// Like [`start_again`](Self::start_again), with more options.
    pub fn start_with(&self, args: &[&str]) -> Result<()> {
        run(self.start_command().arg("--daemon").args(args), COMMAND)?
            .ok()
            .context("start the cluster")
            .map(drop)
    }

    pub fn dir(&self) -> PathBuf {
        self.home.path().join("cluster")
    }

    /// A directory for the test's own files, outside of the cluster.
    pub fn scratch(&self) -> Result<PathBuf> {
        let dir = self.home.path().join("scratch");
        fs::create_dir_all(&dir).context("make the scratch directory")?;
        Ok(dir)
    }

    pub fn mount(&self) -> PathBuf {
        self.dir().join("mnt")
    }

    pub fn registry(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.registry_port))
    }

    pub fn http(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.http_port))
    }

    /// The secret that clients authenticate with.
    pub fn credentials(&self) -> Result<Credentials> {
        let secret = self.dir().join("secret/client");
        Credentials::from_file(&secret, PeerRole::Client).context("read the client secret")
    }

    pub async fn client(&self) -> Result<Client> {
        self.client_at(self.registry()).await
    }

    /// A client with the cluster secret. It may send the requests of servers.
    pub async fn server_client(&self) -> Result<Client> {
        let secret = self.dir().join("secret/cluster");
        let credentials = Credentials::from_file(&secret, PeerRole::Server)?;
        let config = ClientConfig::new(vec![self.registry()], credentials, "harness");
        Client::connect(config).await.context("connect")
    }

    /// A client that first asks this address for the cluster map.
    pub async fn client_at(&self, registry: SocketAddr) -> Result<Client> {
        self.client_reading(registry, ReadFrom::Leader).await
    }

    /// Like [`client_at`](Self::client_at), and reads metadata from these replicas.
    pub async fn client_reading(
        &self,
        registry: SocketAddr,
        read_from: ReadFrom,
    ) -> Result<Client> {
        let mut config = ClientConfig::new(vec![registry], self.credentials()?, "harness");
        config.read_from = read_from;
        Client::connect(config).await.context("connect")
    }

    /// A command for one of our programs, with the environment of this cluster. An absolute path
    /// names one of another build.
    pub fn program(&self, name: impl AsRef<Path>) -> Command {
        let mut command = Command::new(self.programs.join(name));
        command
            .env("EGGS_REGISTRY", self.registry().to_string())
            .env("XDG_CONFIG_HOME", self.home.path().join("config"))
            .env("EGGS_SPOOL_DIR", self.home.path())
            .current_dir(self.home.path());
        command
    }

    /// Runs `eggsrun --dir DIR ARGS`.
    pub fn eggsrun(&self, args: &[&str]) -> Result<ProgramOutput> {
        run(
            self.program("eggsrun")
                .arg("--dir")
                .arg(self.dir())
                .args(args),
            COMMAND,
        )
    }

    /// Runs `eggscli ARGS`.
    pub fn cli(&self, args: &[&str]) -> Result<ProgramOutput> {
        run(self.program("eggscli").args(args), COMMAND)
    }

    /// Runs `eggscli` with the cluster secret and these words. Returns its output if it succeeds.
    pub fn operate(&self, words: &str) -> Result<String> {
        let mut command = self.program("eggscli");
        command.args(words.split(' ')).env(
            "EGGS_CLUSTER_SECRET_FILE",
            self.dir().join("secret/cluster"),
        );
        run(&mut command, COMMAND)?.ok()
    }

    /// Runs `eggscli fsck`, and fails at its first finding. It waits only for the totals of
    /// directories, which reach their parents late.
    pub fn check_metadata(&self) -> Result<()> {
        let checked = eventually(Duration::from_secs(60), || {
            let checked = self.cli(&["fsck", "--json"])?;
            let report: Value = serde_json::from_str(&checked.stdout).context("run fsck")?;
            let findings = report["findings"].as_array().context("findings")?;
            let is_late = |one: &Value| one["code"] == "tree-report";
            ensure!(
                findings.is_empty() || !findings.iter().all(is_late),
                "{report:#}"
            );
            Ok(checked)
        })?;
        let report: Value = serde_json::from_str(&checked.ok()?)?;
        ensure!(report["clean"] == true, "{report:#}");
        Ok(())
    }

    /// Makes the directory `/NAME` and an identity of that name for it. Returns how to connect.
    pub fn tenant(&self, name: &str) -> Result<ClientConfig> {
        let file = self.scratch()?.join(name);
        self.cli(&["mkdir", name])?.ok()?;
        self.operate(&format!(
            "access identity issue {name} --root=/{name} {}",
            file.display()
        ))?;
        let credentials = Credentials::from_file(&file, PeerRole::Client)?;
        Ok(ClientConfig::new(vec![self.registry()], credentials, name))
    }

    /// Runs a shell command in the mount.
    pub fn shell(&self, shell: &str, line: &str) -> Result<ProgramOutput> {
        let mut command = Command::new(shell);
        command.arg("-c").arg(line).current_dir(self.mount());
        run(&mut command, COMMAND).with_context(|| format!("{shell} -c '{line}'"))
    }

    pub fn pid(&self, name: &str) -> Result<Pid> {
        let path = self.dir().join("run").join(format!("{name}.pid"));
        let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
        text.trim()
            .parse()
            .ok()
            .and_then(Pid::from_raw)
            .context("a pid file without a pid")
    }

    /// Kills a process without telling the supervisor, which restarts it.
    pub fn kill_unseen(&self, name: &str) -> Result<()> {
        kill_process(self.pid(name)?, Signal::KILL).with_context(|| format!("kill {name}"))
    }

    /// Stops a server in order, and waits until its successor has registered.
    pub fn restart_server(&self, name: &str) -> Result<()> {
        let before = self.count_registrations(name);
        kill_process(self.pid(name)?, Signal::TERM).with_context(|| format!("stop {name}"))?;
        until(&format!("{name} is registered"), COMMAND, || {
            self.count_registrations(name) > before
        })
        .map(drop)
    }

    /// Kills all processes, the supervisor first.
    pub fn kill_everything(&self) -> Result<()> {
        let lock = self.dir().join("run/eggsrun.lock");
        let text = fs::read_to_string(&lock).context("read the supervisor's pid")?;
        let supervisor = text
            .trim()
            .parse()
            .ok()
            .and_then(Pid::from_raw)
            .context("no supervisor")?;
        let mut pids = vec![supervisor];
        for name in self.process_names()? {
            pids.extend(self.pid(&name));
        }
        for pid in &pids {
            match kill_process(*pid, Signal::KILL) {
                Ok(()) | Err(Errno::SRCH) => {} // some end by themselves without their disks
                Err(error) => return Err(error).context("kill a process"),
            }
        }
        until("everything is dead", COMMAND, || {
            pids.iter().all(|pid| !is_alive(*pid))
        })?;
        Ok(())
    }

    /// Names of all processes with a pid file.
    pub fn process_names(&self) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(self.dir().join("run")).context("list the run directory")? {
            let name = entry.context("list the run directory")?.file_name();
            names.extend(
                name.to_str()
                    .and_then(|name| name.strip_suffix(".pid"))
                    .map(String::from),
            );
        }
        names.sort();
        Ok(names)
    }

    /// Names of all block server processes, also of stopped ones.
    pub fn domains(&self) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(self.dir().join("data")).context("list the data directory")? {
            let name = entry.context("list the data directory")?.file_name();
            names.extend(name.to_str().map(String::from));
        }
        names.retain(|name| name.starts_with("blocks"));
        names.sort();
        Ok(names)
    }

    /// The status document of the dashboard.
    pub fn status(&self) -> Result<Value> {
        let (code, value) = get_json(self.http(), "/api/v1/status")?;
        if code != 200 {
            bail!("/api/v1/status answers {code}: {value}");
        }
        Ok(value)
    }

    /// How much the metrics with these beginnings grow on all servers during `work`.
    pub fn count_during(
        &self,
        metrics: &[impl AsRef<str>],
        work: impl FnOnce() -> Result<()>,
    ) -> Result<u64> {
        let (_, targets) = get_json(self.http(), "/api/v1/targets")?;
        let is_wanted = |line: &&str| metrics.iter().any(|name| line.starts_with(name.as_ref()));
        let read = || {
            let mut sum = 0;
            for target in targets.as_array().context("a list of processes")? {
                let address = target["targets"][0].as_str().context("an address")?;
                // A test may have killed this process.
                let (_, text) = get(address.parse()?, "/metrics").unwrap_or_default();
                for line in text.lines().filter(is_wanted) {
                    sum += line.rsplit(' ').next().context("a value")?.parse::<u64>()?;
                }
            }
            anyhow::Ok(sum)
        };
        let before = read()?;
        work()?;
        read()?.checked_sub(before).context("a server has died")
    }

    /// Waits until `eggsrun status` reports a healthy cluster.
    pub fn wait_healthy(&self) -> Result<()> {
        until("the cluster is healthy", COMMAND, || {
            self.eggsrun(&["status"])
                .is_ok_and(|finished| finished.status.success())
        })?;
        Ok(())
    }

    /// How often a server has begun to serve and has told the registry so, according to its log.
    pub fn count_registrations(&self, name: &str) -> usize {
        let log = self.dir().join("log").join(format!("{name}.log"));
        let text = fs::read_to_string(log).unwrap_or_default();
        text.matches(&format!("registered node={name} ")).count()
    }

    /// All block files and packs below the disk directories.
    pub fn block_files(&self) -> Result<Vec<PathBuf>> {
        let mut found = Vec::new();
        let data = self.dir().join("data");
        for entry in fs::read_dir(&data).context("list the data directory")? {
            let path = entry.context("list the data directory")?.path();
            if path
                .file_name()
                .is_some_and(|name| name.to_string_lossy().starts_with("blocks"))
            {
                collect_blocks(&path, &mut found)?;
            }
        }
        found.sort();
        Ok(found)
    }

    pub fn blocks(&self) -> Result<Vec<crate::StoredBlock>> {
        let files = self.block_files()?;
        let blocks = files.iter().map(|file| crate::StoredBlock::all_in(file));
        Ok(blocks.flatten().collect())
    }

    /// The data directory of a process.
    pub fn data(&self, name: &str) -> PathBuf {
        self.dir().join("data").join(name)
    }

    fn clean_up(&self) {
        let stopped = self
            .eggsrun(&["stop"])
            .is_ok_and(|finished| finished.status.success());
        if !stopped {
            self.kill_leftovers();
        }
        unmount(self.mount(), UnmountFlags::DETACH).ok(); // usually nothing is mounted any more
    }

    fn kill_leftovers(&self) {
        let dir = self.dir().into_os_string().into_encoded_bytes();
        let Ok(processes) = fs::read_dir("/proc") else {
            return;
        };
        for entry in processes.flatten() {
            let pid = entry
                .file_name()
                .to_str()
                .and_then(|name| name.parse().ok());
            let Some(pid) = pid.and_then(Pid::from_raw) else {
                continue;
            };
            let line = fs::read(entry.path().join("cmdline")).unwrap_or_default();
            if line.windows(dir.len()).any(|window| window == dir) {
                kill_process(pid, Signal::KILL).ok(); // it may have ended meanwhile
            }
        }
    }

    fn show_logs(&self) {
        let Ok(logs) = fs::read_dir(self.dir().join("log")) else {
            return;
        };
        for entry in logs.flatten() {
            let text = fs::read_to_string(entry.path()).unwrap_or_default();
            let lines: Vec<_> = text.lines().collect();
            eprintln!("--- {} ({} lines)", entry.path().display(), lines.len());
            for line in &lines[lines.len().saturating_sub(15)..] {
                eprintln!("{line}");
            }
        }
    }
}

impl Drop for TestCluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.show_logs();
        }
        self.clean_up();
        self.small_disks.clear();
    }
}

fn is_alive(pid: Pid) -> bool {
    let process = procfs::process::Process::new(pid.as_raw_nonzero().get());
    process.is_ok_and(|it| it.is_alive())
}

/// Block files have names of 16 hexadecimal digits. Some other files do, too.
fn collect_blocks(dir: &Path, found: &mut Vec<PathBuf>) -> Result<()> {
    for entry in fs::read_dir(dir).with_context(|| format!("list {}", dir.display()))? {
        let path = entry
            .with_context(|| format!("list {}", dir.display()))?
            .path();
        if path.is_dir() {
            let others = ["gone", "known-disks", "forwards"];
            if path
                .file_name()
                .is_none_or(|name| others.iter().all(|other| name != *other))
            {
                collect_blocks(&path, found)?;
            }
        } else if path
            .file_name()
            .and_then(|n| n.to_str())
            .is_some_and(is_block_name)
        {
            found.push(path);
        }
    }
    Ok(())
}

fn is_block_name(name: &str) -> bool {
    name.len() == 16 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}
