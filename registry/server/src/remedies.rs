//! Makes commands for an operator out of the remedies of health findings.

use std::net::SocketAddr;
use std::path::Path;

use eggs_proto::registry::{HealthFinding, HealthReport};
use eggs_proto::{ClusterMap, NodeId, ProcessRole};
use eggs_registry_state::Remedy;

/// Set by `eggsrun` for all its processes: the directory of the cluster.
const RUN_DIR: &str = "EGGS_RUN_DIR";
/// Set by systemd to the number of the process that it starts; other variables of it are inherited.
const SYSTEMD: &str = "SYSTEMD_EXEC_PID";
/// Where the packages and the documentation keep the secret of the cluster.
const SECRET: &str = "/etc/eggsfs/cluster";
/// Where the packages keep the directory of each process.
const STATE: &str = "/var/lib/eggsfs";
/// The port of the registry for which `eggscli` needs no option.
const REGISTRY_PORT: u16 = 10_001;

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

    fn command_for(&self, remedy: &Remedy, map: &ClusterMap) -> String {
        let operate = |words: &str| self.command_for(&Remedy::OperatorCommand(words.into()), map);
        let unit = |node: NodeId| format!("eggs{}@{}", node.role().prefix(), node.place().index());
        let start =
            |node: &NodeId| on_host(*node, map, &format!("systemctl start {}", unit(*node)));
        // The packages are the best guess. The comment says what to do without them.
        let otherwise = |advice| match self {
            Self::Unknown => format!("  # without systemd, {advice}"),
            Self::Systemd | Self::EggsRun(_) => String::new(),
        };
        match (remedy, self) {
            (Remedy::StartProcess(node), Self::EggsRun(dir)) => {
                let verb = if is_paused(Path::new(dir), node.place()) {
                    "resume"
                } else {
                    "start"
                };
                format!("eggsrun --dir {} {verb} {}", shell_quote(dir), node.place())
            }
            (Remedy::StartProcess(node), _) => {
                start(node) + &otherwise("start it as you did before")
            }
            (Remedy::RestoreQuorum(nodes), _) => {
                let first = match (&nodes[..], self) {
                    ([one], _) => self.command_for(&Remedy::StartProcess(*one), map),
                    (_, Self::EggsRun(dir)) => format!("eggsrun --dir {} status", shell_quote(dir)),
                    (all, _) => {
                        Vec::from_iter(all.iter().map(start)).join("; ")
                            + &otherwise("start them as you did before")
                    }
                };
                format!(
                    "{first}  # if they are lost for good: {}",
                    operate("meta recover")
                )
            }
            (Remedy::ReplaceProcess(old), _) => {
                let (new, status) = (format!("{}N", old.role().prefix()), operate("meta status"));
                let replace = operate(&format!("meta replace {old} {new}"));
                format!("{status}  # start a new {new} with --join, then: {replace}")
            }
            (Remedy::RestoreDisk(node, _), Self::EggsRun(_)) => {
                self.command_for(&Remedy::ReadLog(*node), map)
            }
            (Remedy::RestoreDisk(node, disk), _) => {
                let log = self.command_for(&Remedy::ReadLog(*node), map);
                let (place, unit) = (node.place(), unit(*node));
                let give_up = operate(&format!("disk set {disk} decommissioned"));
                format!(
                    "{log}  # shows its PATH. Mount it again, and restart {unit}. If it is lost for \
                     good: umount --lazy PATH; mount an empty disk there; chown eggsfs: PATH; rm \
                     {STATE}/{place}/known-disks/{disk}; systemctl restart {unit}; then here: \
                     {give_up}"
                )
            }
            (Remedy::ReadLog(node), Self::EggsRun(dir)) => {
                format!("tail -n 50 {}/log/{}.log", shell_quote(dir), node.place())
            }
            (Remedy::ReadLog(node), _) => {
                on_host(
                    *node,
                    map,
                    &format!("journalctl --no-pager -n 50 -u {}", unit(*node)),
                ) + &otherwise("read its standard error")
            }
            (Remedy::LookAtHung(node), Self::EggsRun(dir))
                if is_paused(Path::new(dir), node.place()) =>
            {
                self.command_for(&Remedy::StartProcess(*node), map)
            }
            (Remedy::LookAtHung(node), _) => self.command_for(&Remedy::ReadLog(*node), map),
            (Remedy::CheckPath { from, to }, _) => {
                let host = host_of(*to, map).map_or("HOST".into(), |ip| ip.to_string());
                let from = from.map_or(String::new(), |ip| format!("ssh {ip} "));
                format!(
                    "{from}ping -c 3 -M do -s 1472 {host}  # then check power, cables, MTU and firewall"
                )
            }
            (Remedy::CheckLink(node), _) => {
                on_host(*node, map, "ip -s link") + "  # and its speed with ethtool"
            }
            (Remedy::CheckDisks(node), _) => on_host(*node, map, "dmesg --level=err,warn"),
            (Remedy::CheckSpace(_), Self::EggsRun(dir)) => format!("df -h {}", shell_quote(dir)),
            (Remedy::CheckSpace(node), _) => on_host(*node, map, "df -h"),
            (Remedy::Command(words), Self::EggsRun(_)) => {
                format!("eggscli {}{words}", registry_option(map))
            }
            (Remedy::Command(words), _) => format!("eggscli {words}"),
            (Remedy::OperatorCommand(words), Self::EggsRun(dir)) => {
                let (registry, dir) = (registry_option(map), shell_quote(dir));
                format!("eggscli {registry}{words} --cluster-secret-file {dir}/secret/cluster")
            }
            (Remedy::OperatorCommand(words), _) => {
                format!("eggscli {words} --cluster-secret-file {SECRET}")
            }
        }
    }
}

/// Makes all remedies ready to be pasted into a shell.
pub(crate) fn spell_findings(
    findings: Vec<HealthFinding<Remedy>>,
    map: &ClusterMap,
) -> HealthReport {
    let manager = ProcessManager::of_environment();
    let spelled = findings.into_iter().map(|it| HealthFinding {
        remedy: manager.command_for(&it.remedy, map),
        code: it.code,
        severity: it.severity,
        what: it.what,
        affects: it.affects,
    });
    HealthReport::from_findings(spelled.collect())
}

fn registry_option(map: &ClusterMap) -> String {
    let registry = map
        .nodes
        .iter()
        .filter(|it| it.node.role() == ProcessRole::Registry);
    let first = registry
        .filter_map(|it| it.address.parse().ok())
        .min_by_key(SocketAddr::port);
    let unusual = first.filter(|it| it.port() != REGISTRY_PORT);
    unusual.map_or_else(String::new, |address| format!("--registry {address} "))
}

fn host_of(node: NodeId, map: &ClusterMap) -> Option<std::net::IpAddr> {
    let info = map.nodes.iter().rfind(|it| it.node.place() == node.place());
    Some(info?.address.parse::<SocketAddr>().ok()?.ip())
}

fn on_host(node: NodeId, map: &ClusterMap, command: &str) -> String {
    host_of(node, map).map_or(command.into(), |host| format!("ssh {host} {command}"))
}

/// Returns true if a signal has stopped a process that `eggsrun` started on this machine.
fn is_paused(dir: &Path, process: NodeId) -> bool {
    let read_state = || {
        let pid = std::fs::read_to_string(dir.join("run").join(format!("{process}.pid"))).ok()?;
        let found = procfs::process::Process::new(pid.trim().parse().ok()?).ok()?;
        Some(found.stat().ok()?.state)
    };
    read_state() == Some('T')
}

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
        let (map, node) = (map(REGISTRY_PORT), |name: &str| name.parse().unwrap());
        let mut commands = String::new();
        for remedy in [
            Remedy::StartProcess(node("blocks3")),
            Remedy::StartProcess(node("blocks0")),
            Remedy::RestoreQuorum(vec![node("shuckle0"), node("shuckle1")]),
            Remedy::ReadLog(node("blocks3")),
            Remedy::OperatorCommand("meta status".into()),
            Remedy::CheckSpace(node("shuckle1")),
            Remedy::Command("disk list".into()),
        ] {
            for manager in [&run, &ProcessManager::Systemd, &ProcessManager::Unknown] {
                commands += &(manager.command_for(&remedy, &map) + "\n");
            }
        }
        expect_test::expect![[r#"
            eggsrun --dir '/my eggs' start blocks3
            ssh fd00::3 systemctl start eggsblocks@3
            ssh fd00::3 systemctl start eggsblocks@3  # without systemd, start it as you did before
            eggsrun --dir '/my eggs' start blocks0
            systemctl start eggsblocks@0
            systemctl start eggsblocks@0  # without systemd, start it as you did before
            eggsrun --dir '/my eggs' status  # if they are lost for good: eggscli meta recover --cluster-secret-file '/my eggs'/secret/cluster
            ssh 10.0.0.1 systemctl start eggsshuckle@0; ssh 10.0.0.2 systemctl start eggsshuckle@1  # if they are lost for good: eggscli meta recover --cluster-secret-file /etc/eggsfs/cluster
            ssh 10.0.0.1 systemctl start eggsshuckle@0; ssh 10.0.0.2 systemctl start eggsshuckle@1  # without systemd, start them as you did before  # if they are lost for good: eggscli meta recover --cluster-secret-file /etc/eggsfs/cluster
            tail -n 50 '/my eggs'/log/blocks3.log
            ssh fd00::3 journalctl --no-pager -n 50 -u eggsblocks@3
            ssh fd00::3 journalctl --no-pager -n 50 -u eggsblocks@3  # without systemd, read its standard error
            eggscli meta status --cluster-secret-file '/my eggs'/secret/cluster
            eggscli meta status --cluster-secret-file /etc/eggsfs/cluster
            eggscli meta status --cluster-secret-file /etc/eggsfs/cluster
            df -h '/my eggs'
            ssh 10.0.0.2 df -h
            ssh 10.0.0.2 df -h
            eggscli disk list
            eggscli disk list
            eggscli disk list
        "#]].assert_eq(&commands);
    }

    #[test]
    fn a_missing_disk_leads_to_each_step_of_its_replacement() {
        let remedy = Remedy::RestoreDisk("blocks3".parse().unwrap(), eggs_proto::DiskId(0xab));
        let command = ProcessManager::Systemd.command_for(&remedy, &map(REGISTRY_PORT));
        expect_test::expect![[r#"ssh fd00::3 journalctl --no-pager -n 50 -u eggsblocks@3  # shows its PATH. Mount it again, and restart eggsblocks@3. If it is lost for good: umount --lazy PATH; mount an empty disk there; chown eggsfs: PATH; rm /var/lib/eggsfs/blocks3/known-disks/00000000000000ab; systemctl restart eggsblocks@3; then here: eggscli disk set 00000000000000ab decommissioned --cluster-secret-file /etc/eggsfs/cluster"#]].assert_eq(&command);
    }

    #[test]
    fn a_second_cluster_on_one_machine_is_named() {
        let run = ProcessManager::EggsRun("/eggs".into());
        assert_eq!(
            run.command_for(&Remedy::Command("disk list".into()), &map(7000)),
            "eggscli --registry 10.0.0.1:7000 disk list"
        );
    }

    #[test]
    fn a_paused_process_is_resumed_not_started() {
        let dir = tempfile::tempdir().unwrap();
        let run = ProcessManager::EggsRun(dir.path().display().to_string());
        let verb = || {
            let command = run.command_for(
                &Remedy::StartProcess(NodeId::new(ProcessRole::Blocks, 3)),
                &map(1),
            );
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
