//! Makes commands for an operator out of the remedies of health findings. A remedy says
//! `eggsrun --dir DIR start NAME`; how a process is really started depends on the cluster.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use eggs_proto::registry::HealthFinding;
use eggs_proto::{ClusterMap, ProcessRole};

/// Set by `eggsrun` for all its processes: the directory of the cluster.
const RUN_DIR: &str = "EGGS_RUN_DIR";
/// Set by systemd to the number of the process that it starts; other variables of it are inherited.
const SYSTEMD: &str = "SYSTEMD_EXEC_PID";
/// Where the packages and the documentation keep the secret of the cluster.
const SECRET: &str = "/etc/eggsfs/cluster";
/// The port of the registry for which `eggscli` needs no option.
const REGISTRY_PORT: u16 = 10_001;

const START: &str = "eggsrun --dir DIR start ";
const STATUS: &str = "eggsrun --dir DIR status";
const LOG: &str = "DIR/log/";
const SPACE: &str = "df -h DIR/";
const WITHOUT_SYSTEMD_START: &str = "  # without systemd, start it as you did before";
const WITHOUT_SYSTEMD_LOG: &str = "  # without systemd, read its standard error";

/// What starts the processes of this cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ProcessManager {
    /// `eggsrun`, with this directory.
    EggsRun(String),
    /// systemd, with the units of the packages: `eggsblocks@3` is the process `blocks3`.
    Systemd,
    /// A person, or a tool that we do not know.
    Unknown,
}

/// What an operator has to do with a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OperatorTask {
    Start,
    Log,
    Space,
}

impl ProcessManager {
    /// The one that has started this process.
    pub(crate) fn of_environment() -> Self {
        let own = std::process::id().to_string();
        match std::env::var(RUN_DIR) {
            Ok(dir) => Self::EggsRun(dir),
            Err(_) if std::env::var(SYSTEMD).is_ok_and(|pid| pid == own) => Self::Systemd,
            Err(_) => Self::Unknown,
        }
    }

    /// Makes all remedies ready to be pasted into a shell.
    pub(crate) fn adapt_remedies(&self, findings: &mut [HealthFinding], map: &ClusterMap) {
        for finding in findings {
            // A comment may follow the command, and end with another one after a colon.
            let parts = finding.remedy.split_once("  # ");
            let parts = parts.and_then(|(first, rest)| Some((first, rest.split_once(": ")?)));
            finding.remedy = match parts {
                Some((first, (condition, second))) => {
                    let (first, second) =
                        (self.command_for(first, map), self.command_for(second, map));
                    format!("{first}  # {condition}: {second}")
                }
                None => self.command_for(&finding.remedy, map),
            };
        }
    }

    fn command_for(&self, remedy: &str, map: &ClusterMap) -> String {
        if let Self::EggsRun(dir) = self {
            return with_eggsrun(remedy, dir, map);
        }
        let command = Self::with_systemd(remedy, map);
        // The packages are the best guess. The comment says what to do without them.
        let otherwise = match self {
            Self::Unknown if command.contains("systemctl") => WITHOUT_SYSTEMD_START,
            Self::Unknown if command.contains("journalctl") => WITHOUT_SYSTEMD_LOG,
            Self::Unknown | Self::Systemd | Self::EggsRun(_) => "",
        };
        command + otherwise
    }

    fn with_systemd(remedy: &str, map: &ClusterMap) -> String {
        if let Some(process) = remedy.strip_prefix(START) {
            return Self::external_command(process, OperatorTask::Start, map);
        }
        if let Some((_, log)) = remedy.split_once(LOG) {
            let process = log.strip_suffix(".log").unwrap_or(log);
            return Self::external_command(process, OperatorTask::Log, map);
        }
        if let Some(process) = remedy.strip_prefix(SPACE) {
            return Self::external_command(process, OperatorTask::Space, map);
        }
        if remedy == STATUS {
            // Only the registry says so, when it has no leader. A start does no harm to what runs.
            let nodes = map.nodes.iter().map(|info| info.node);
            let registry = nodes.filter(|node| node.role() == ProcessRole::Registry);
            let start =
                |process: String| Self::external_command(&process, OperatorTask::Start, map);
            let starts: Vec<String> = registry.map(|node| start(node.to_string())).collect();
            if !starts.is_empty() {
                return starts.join("; ");
            }
            return Self::external_command("shuckle0", OperatorTask::Start, map);
        }
        remedy.replace("FILE", SECRET)
    }

    /// A command for a process that `eggsrun` does not know.
    fn external_command(process: &str, need: OperatorTask, map: &ClusterMap) -> String {
        let digits = process.find(|letter: char| letter.is_ascii_digit());
        let (role, number) = process.split_at(digits.unwrap_or(process.len()));
        let unit = format!("eggs{role}@{number}");
        let command = match need {
            OperatorTask::Start => format!("systemctl start {unit}"),
            OperatorTask::Log => format!("journalctl --no-pager -n 50 -u {unit}"),
            OperatorTask::Space => "df -h".into(),
        };
        match host_of(process, map) {
            Some(host) => format!("ssh {host} {command}"),
            None => command,
        }
    }
}

fn with_eggsrun(remedy: &str, dir: &str, map: &ClusterMap) -> String {
    let path = shell_quote(dir);
    if let Some(process) = remedy.strip_prefix(START) {
        let verb = if is_paused(Path::new(dir), process) {
            "resume"
        } else {
            "start"
        };
        return format!("eggsrun --dir {path} {verb} {process}");
    }
    if remedy.starts_with(SPACE) {
        return format!("df -h {path}");
    }
    let command = remedy
        .replace("--dir DIR", &format!("--dir {path}"))
        .replace(LOG, &format!("{path}/log/"))
        .replace("FILE", &format!("{path}/secret/cluster"));
    let addresses = map
        .nodes
        .iter()
        .filter(|info| info.node.role() == ProcessRole::Registry)
        .filter_map(|info| info.address.parse::<SocketAddr>().ok());
    let first = addresses.min_by_key(SocketAddr::port);
    match (command.strip_prefix("eggscli "), first) {
        (Some(rest), Some(address)) if address.port() != REGISTRY_PORT => {
            format!("eggscli --registry {address} {rest}")
        }
        _ => command,
    }
}

/// Returns true if a signal has stopped a process that `eggsrun` started on this machine.
fn is_paused(dir: &Path, process: &str) -> bool {
    let read_state = || {
        let pid = std::fs::read_to_string(dir.join("run").join(format!("{process}.pid"))).ok()?;
        let pid: u32 = pid.trim().parse().ok()?;
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        // The name of the program is in parentheses, and may contain any character.
        stat.rsplit_once(") ")?.1.chars().next()
    };
    read_state() == Some('T')
}

fn host_of(process: &str, map: &ClusterMap) -> Option<IpAddr> {
    let mut nodes = map.nodes.iter();
    let info = nodes.find(|info| info.node.to_string() == process)?;
    let address: SocketAddr = info.address.parse().ok()?;
    Some(address.ip())
}

/// A path as a word of the shell.
fn shell_quote(path: &str) -> String {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || "/._-+@:".contains(letter);
    if path.chars().all(plain) {
        path.to_owned()
    } else {
        format!("'{}'", path.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use eggs_proto::{NodeId, NodeInfo, Time};

    use super::*;

    fn map(registry_port: u16) -> ClusterMap {
        let node = |role, index, address: String| NodeInfo {
            node: NodeId::new(role, index),
            address,
            last_seen: Time(0),
            started: Time(0),
        };
        let registry = ProcessRole::Registry;
        ClusterMap {
            nodes: vec![
                node(registry, 0, format!("10.0.0.1:{registry_port}")),
                node(registry, 1, format!("10.0.0.2:{}", registry_port + 1)),
                node(ProcessRole::Blocks, 3, "[fd00::3]:7003".into()),
            ],
            ..ClusterMap::default()
        }
    }

    #[test]
    fn each_kind_of_cluster_gets_a_command_that_works_there() {
        let run = ProcessManager::EggsRun("/my eggs".into());
        let table = [
            (
                "eggsrun --dir DIR start blocks3",
                "eggsrun --dir '/my eggs' start blocks3",
                "ssh fd00::3 systemctl start eggsblocks@3",
                "ssh fd00::3 systemctl start eggsblocks@3  # without systemd, start it as you did before",
            ),
            (
                "eggsrun --dir DIR start blocks0",
                "eggsrun --dir '/my eggs' start blocks0",
                "systemctl start eggsblocks@0",
                "systemctl start eggsblocks@0  # without systemd, start it as you did before",
            ),
            (
                "eggsrun --dir DIR status",
                "eggsrun --dir '/my eggs' status",
                "ssh 10.0.0.1 systemctl start eggsshuckle@0; ssh 10.0.0.2 systemctl start eggsshuckle@1",
                "ssh 10.0.0.1 systemctl start eggsshuckle@0; ssh 10.0.0.2 systemctl start eggsshuckle@1  # without systemd, start it as you did before",
            ),
            (
                "grep -i error DIR/log/blocks3.log",
                "grep -i error '/my eggs'/log/blocks3.log",
                "ssh fd00::3 journalctl --no-pager -n 50 -u eggsblocks@3",
                "ssh fd00::3 journalctl --no-pager -n 50 -u eggsblocks@3  # without systemd, read its standard error",
            ),
            (
                "eggscli meta status --cluster-secret-file FILE",
                "eggscli meta status --cluster-secret-file '/my eggs'/secret/cluster",
                "eggscli meta status --cluster-secret-file /etc/eggsfs/cluster",
                "eggscli meta status --cluster-secret-file /etc/eggsfs/cluster",
            ),
            (
                "df -h DIR/shuckle1",
                "df -h '/my eggs'",
                "ssh 10.0.0.2 df -h",
                "ssh 10.0.0.2 df -h",
            ),
            (
                "eggscli disk list",
                "eggscli disk list",
                "eggscli disk list",
                "eggscli disk list",
            ),
        ];
        let map = map(REGISTRY_PORT);
        for (remedy, with_eggsrun, with_systemd, unknown) in table {
            assert_eq!(run.command_for(remedy, &map), with_eggsrun);
            assert_eq!(
                ProcessManager::Systemd.command_for(remedy, &map),
                with_systemd
            );
            assert_eq!(ProcessManager::Unknown.command_for(remedy, &map), unknown);
        }
    }

    #[test]
    fn a_second_cluster_on_one_machine_is_named() {
        let run = ProcessManager::EggsRun("/eggs".into());
        assert_eq!(
            run.command_for("eggscli disk list", &map(7000)),
            "eggscli --registry 10.0.0.1:7000 disk list"
        );
    }

    #[test]
    fn a_paused_process_is_resumed_not_started() {
        let dir = tempfile::tempdir().unwrap();
        let run = ProcessManager::EggsRun(dir.path().display().to_string());
        let verb = || {
            let command = run.command_for("eggsrun --dir DIR start blocks3", &map(1));
            command.split(' ').nth(3).unwrap().to_owned()
        };
        assert_eq!(verb(), "start", "there is no such process");
        let mut sleep = Command::new("sleep");
        let mut sleep = sleep.arg("600").stdout(Stdio::null()).spawn().unwrap();
        let pid = sleep.id().to_string();
        std::fs::create_dir(dir.path().join("run")).unwrap();
        std::fs::write(dir.path().join("run/blocks3.pid"), &pid).unwrap();
        let before = verb();
        let signal = Command::new("kill").args(["-STOP", &pid]).status();
        let begin = std::time::Instant::now();
        while verb() != "resume" && begin.elapsed().as_secs() < 60 {
            std::thread::yield_now();
        }
        let paused = verb();
        sleep.kill().unwrap();
        sleep.wait().unwrap();
        assert!(signal.unwrap().success());
        assert_eq!((before.as_str(), paused.as_str()), ("start", "resume"));
        assert_eq!(verb(), "start", "it is dead");
    }
}
