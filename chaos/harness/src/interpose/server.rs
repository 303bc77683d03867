//! Answers the launch requests of servers.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::Pid;
use tempfile::TempDir;

use super::arguments::{rewrite, server};
use super::exec::{IN_NAMESPACE, INTERPOSED, LaunchRequest, LaunchSpec, NetworkNamespace, SOCKET};
use super::faults::{self, ProcessFaults};
use super::power_cut::UnsyncedWrites;
use crate::cleanup_guard::CleanupGuard;
use crate::namespaces::NetworkHub;
use crate::network::ProxyNetwork;
use crate::{TestCluster, program_dir};

/// Longest exchange with a server.
const BOUND: Duration = Duration::from_secs(10);
const BIN: &str = "bin";

/// Serves the launch requests of a cluster until it is dropped.
#[derive(Debug)]
pub struct Interposer {
    _cleanup: CleanupGuard,
    home: TempDir,
    real: PathBuf,
    library: PathBuf,
    network: Arc<ProxyNetwork>,
    replacement: Option<ProgramReplacement>,
    older_programs: Option<PathBuf>,
    /// Whether newer servers may start beside the older ones.
    is_mixed: AtomicBool,
    unsynced: Option<UnsyncedWrites>,
    hub: Option<NetworkHub>,
}

/// A program that replaces some servers.
#[derive(Clone, Debug)]
pub struct ProgramReplacement {
    pub of: &'static [&'static str],
    /// The new program. Its environment has the name of the server in `EGGS_INSTEAD_OF`.
    pub program: PathBuf,
    pub environment: Vec<(String, String)>,
}

#[derive(Clone, Debug, Default)]
pub struct InterposerOptions {
    /// Whether tests can cut the power of processes. Logging writes for this costs some speed.
    pub power: PowerCuts,
    /// How servers reach each other.
    pub network_kind: ServerNetwork,
    /// A program that replaces some servers.
    pub replacement: Option<ProgramReplacement>,
    /// A folder with the servers of an older version, for a cluster that mixes both versions.
    pub older_programs: Option<PathBuf>,
}

impl InterposerOptions {
    pub fn of(nemesis: &str) -> Self {
        let power = match nemesis {
            "power" | "all" => PowerCuts::CanBeCut,
            _other => PowerCuts::Kept,
        };
        let network_kind = match nemesis {
            "packets" | "slowlink" | "oneway" | "mtu" => ServerNetwork::Namespaces,
            _other => ServerNetwork::Proxies,
        };
        Self {
            power,
            network_kind,
            ..Self::default()
        }
    }
}

/// How servers reach each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ServerNetwork {
    /// Through proxies of the test. They see connections, and need no privileges.
    #[default]
    Proxies,
    /// Through network namespaces, between which packets can get lost ([`Interposer::hub`]). The
    /// test must run in a namespace, too.
    Namespaces,
}

/// Whether tests can cut the power of processes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PowerCuts {
    /// No. Written data survives the death of a process.
    #[default]
    Kept,
    /// Yes, with [`Interposer::lose_unsynced`].
    CanBeCut,
}

impl Interposer {
    /// Starts to serve launch requests. The proxies use `runtime`.
    pub fn start(runtime: &tokio::runtime::Handle) -> Result<Arc<Self>> {
        Self::start_in(runtime, InterposerOptions::default())
    }

    /// Like [`start`](Self::start), with options.
    pub fn start_in(
        runtime: &tokio::runtime::Handle,
        options: InterposerOptions,
    ) -> Result<Arc<Self>> {
        let home = tempfile::Builder::new()
            .prefix("eggs-interposer-")
            .tempdir()
            .context("make a directory")?;
        let cleanup = CleanupGuard::of_directory(home.path())?;
        let real = program_dir()?;
        let library = faults::compile(home.path())?;
        let bin = home.path().join(BIN);
        fs::create_dir(&bin).context("make a directory")?;
        // A copy, because `eggsrun` looks for servers in the directory of its own file.
        fs::copy(real.join("eggsrun"), bin.join("eggsrun")).context("copy eggsrun")?;
        let links = INTERPOSED.into_iter().map(|program| (program, "eggstests"));
        for (program, target) in links.chain([("eggscli", "eggscli"), ("eggsfuse", "eggsfuse")]) {
            std::os::unix::fs::symlink(real.join(target), bin.join(program))
                .with_context(|| format!("link {program}"))?;
        }
        let listener = UnixListener::bind(bin.join(SOCKET)).context("listen for servers")?;
        let interposer = Arc::new(Self {
            _cleanup: cleanup,
            home,
            real,
            library,
            network: ProxyNetwork::new(runtime.clone()),
            replacement: options.replacement,
            older_programs: options.older_programs,
            is_mixed: AtomicBool::new(false),
            hub: match options.network_kind {
                ServerNetwork::Proxies => None,
                ServerNetwork::Namespaces => Some(NetworkHub::prepare()?),
            },
            unsynced: (options.power == PowerCuts::CanBeCut).then(UnsyncedWrites::default),
        });
        let weak = Arc::downgrade(&interposer);
        std::thread::spawn(move || answer_all(&listener, &weak));
        Ok(interposer)
    }

    /// Directory of `eggsrun` and the replaced servers.
    pub fn programs(&self) -> PathBuf {
        self.home.path().join(BIN)
    }

    /// The proxies between the servers.
    pub fn network(&self) -> &Arc<ProxyNetwork> {
        &self.network
    }

    /// The hub between the network namespaces, if servers have them.
    pub const fn hub(&self) -> Option<&NetworkHub> {
        self.hub.as_ref()
    }

    /// Sets the faults of a process. They also apply after a restart.
    pub fn set_faults(&self, process: &str, faults: ProcessFaults) -> Result<()> {
        faults.write(&self.file_of(process))
    }

    /// Undoes the unsynced writes of a process below `dir` before its next start. Returns false if
    /// the options do not allow power cuts.
    pub fn lose_unsynced(&self, process: &str, dir: PathBuf) -> bool {
        let Some(unsynced) = &self.unsynced else {
            return false;
        };
        unsynced.cut_power(process, dir);
        true
    }

    pub fn writes_lost(&self) -> u64 {
        self.unsynced.as_ref().map_or(0, UnsyncedWrites::writes)
    }

    /// Log of the writes of a process.
    fn journal_of(&self, process: &str) -> PathBuf {
        self.home.path().join(format!("{process}.unsynced"))
    }

    /// Upgrades some servers of a cluster that has started with the older programs. It has to start
    /// so, because the first server of a new cluster chooses the feature level.
    pub fn mix_versions(&self, cluster: &TestCluster) -> Result<()> {
        if self.older_programs.is_none() {
            return Ok(());
        }
        self.is_mixed.store(true, Ordering::SeqCst);
        for name in cluster.process_names()? {
            let id = name.trim_start_matches(char::is_alphabetic).parse();
            if id.is_ok_and(|id| !starts_older(id)) {
                cluster.restart_server(&name)?;
            }
        }
        cluster.wait_healthy()
    }

    fn file_of(&self, process: &str) -> PathBuf {
        self.home.path().join(format!("{process}.faults"))
    }

    fn answer(&self, stream: &UnixStream) -> Result<()> {
        stream
            .set_read_timeout(Some(BOUND))
            .context("set a time-out")?;
        let mut line = String::new();
        BufReader::new(stream)
            .read_line(&mut line)
            .context("read a launch request")?;
        let request: LaunchRequest =
            serde_json::from_str(&line).context("read a launch request")?;
        let mut answer = serde_json::to_vec(&self.launch_spec(&request)?).context("answer")?;
        answer.push(b'\n');
        let mut stream = stream;
        stream.write_all(&answer).context("answer")
    }

    fn launch_spec(&self, request: &LaunchRequest) -> Result<LaunchSpec> {
        let server = server(&request.program, &request.args)
            .with_context(|| format!("not a server: {request:?}"))?;
        if let Some(listen) = server.listen {
            self.network.name(listen, &server.name);
        }
        if let Some(pid) = Pid::from_raw(request.pid) {
            self.network.started(&server.name, pid);
        }
        match (&self.hub, request.namespace) {
            (None, _) => {}
            (Some(_), NetworkNamespace::Shared) => return Ok(self.enter_namespace(request)),
            (Some(hub), NetworkNamespace::Own) => {
                hub.link(&server.name, request.pid, &server.serves)?
            }
        }
        let mut failure = None;
        let args = match &self.hub {
            Some(_) => request.args.clone(), // addresses lead where they always do
            None => rewrite(&request.program, &request.args, |real| {
                match self.network.proxy(real) {
                    Ok(proxy) => proxy,
                    Err(error) => {
                        failure = Some(error);
                        real
                    }
                }
            }),
        };
        if let Some(error) = failure {
            return Err(error);
        }
        let faults = self.file_of(&server.name);
        if !faults.exists() {
            ProcessFaults::default().write(&faults)?;
        }
        let mut environment = vec![variable("LD_PRELOAD", &self.library)];
        environment.push(variable("EGGS_FAULTS", &faults));
        if let Some(unsynced) = &self.unsynced {
            let journal = self.journal_of(&server.name);
            unsynced.undo_unsynced(&server.name, &journal)?;
            environment.push(variable("EGGS_UNSYNCED", &journal));
        }
        let older = self
            .older_programs
            .as_ref()
            .filter(|_| !self.is_mixed.load(Ordering::SeqCst) || starts_older(server.id));
        let mut program = older.unwrap_or(&self.real).join(&request.program);
        if let Some(replacement) = &self.replacement
            && replacement.of.contains(&request.program.as_str())
        {
            program.clone_from(&replacement.program);
            environment.push(("EGGS_INSTEAD_OF".to_owned(), request.program.clone()));
            environment.extend(replacement.environment.iter().cloned());
        }
        Ok(LaunchSpec {
            program: program.display().to_string(),
            args,
            environment,
        })
    }
}

impl Interposer {
    /// Restarts the process in its own network namespace, where it sends another launch request.
    fn enter_namespace(&self, request: &LaunchRequest) -> LaunchSpec {
        let itself = self.programs().join(&request.program);
        let mut args = vec![
            "-n".to_owned(),
            "--".to_owned(),
            itself.display().to_string(),
        ];
        args.extend(request.args.iter().cloned());
        LaunchSpec {
            program: "unshare".to_owned(),
            args,
            environment: vec![(IN_NAMESPACE.to_owned(), "1".to_owned())],
        }
    }
}

/// Of three servers in a mixed cluster, one is always older and one is always newer. The third
/// draws its version at each start, so that either version can have the majority.
fn starts_older(id: u32) -> bool {
    id.is_multiple_of(3) || (id % 3 == 2 && rand::random())
}

fn variable(key: &str, path: &Path) -> (String, String) {
    (key.to_owned(), path.display().to_string())
}

impl Drop for Interposer {
    fn drop(&mut self) {
        // Wakes the thread, which then finds that the interposer is gone.
        UnixStream::connect(self.programs().join(SOCKET)).ok();
    }
}

fn answer_all(listener: &UnixListener, interposer: &Weak<Interposer>) {
    for stream in listener.incoming() {
        let (Ok(stream), Some(interposer)) = (stream, interposer.upgrade()) else {
            return;
        };
        if let Err(error) = interposer.answer(&stream) {
            eprintln!("eggstests: cannot launch a server: {error:#}");
        }
    }
}
