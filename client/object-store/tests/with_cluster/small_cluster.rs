//! A small cluster of real programs, for the tests of this crate and of `client/s3`.

#[path = "../../../../chaos/harness/src/ports.rs"]
mod ports;

use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use eggs_client::{Client, ClientConfig, Credentials, PeerRole};
use tempfile::TempDir;

/// Stops the cluster, and all other processes whose command lines name its directory, when this
/// process ends without having done so. The command line of the shell itself does not name the
/// directory.
const CARETAKER: &str = r#"
read -r _ && exit
"$PROGRAMS/eggsrun" --dir "$HOME/cluster" stop
for process in /proc/[0-9]*; do
    case "$(tr '\0' ' ' <"$process/cmdline")" in
    *"$HOME/"*) kill -9 "${process#/proc/}" ;;
    esac
done
cd / && rm -rf "$HOME"
"#;

/// A running cluster without a mount. It goes with this value, or with this process if it is
/// killed.
pub struct SmallCluster {
    home: TempDir,
    programs: PathBuf,
    registry: SocketAddr,
    caretaker: Child,
}

impl SmallCluster {
    /// Starts one metadata process and as many failure domains as the default policies need.
    pub fn start() -> Self {
        let programs = programs();
        let home = tempfile::Builder::new().prefix("eggs-interface-").tempdir();
        let home = home.expect("make a directory");
        let caretaker = Command::new("sh")
            .args(["-c", CARETAKER])
            .env("PROGRAMS", &programs)
            .env("HOME", home.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0) // outlives what ends the test
            .spawn()
            .expect("start a shell");
        let port = ports::claim_ports();
        let cluster = Self {
            home,
            programs,
            registry: SocketAddr::from((Ipv4Addr::LOCALHOST, port)),
            caretaker,
        };
        let started = cluster
            .eggsrun()
            .args(["--daemon", "--no-mount", "--meta-replicas=1"])
            .args(["--failure-domains=14"])
            .arg(format!("--registry-port={port}"))
            .arg(format!("--http-port={}", port + 1))
            .output()
            .expect("run eggsrun");
        assert!(started.status.success(), "{started:?}");
        cluster
    }

    /// The directory of this test.
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// The first address of the registry.
    #[allow(dead_code, reason = "for the tests of client/s3")]
    pub const fn registry(&self) -> SocketAddr {
        self.registry
    }

    /// The path of a program that was built with those of the cluster.
    pub fn program(&self, name: &str) -> PathBuf {
        self.programs.join(name)
    }

    /// The file with the secret of clients.
    pub fn secret(&self) -> PathBuf {
        self.home().join("cluster/secret/client")
    }

    pub async fn client(&self) -> Client {
        let credentials = Credentials::from_file(&self.secret(), PeerRole::Client);
        let credentials = credentials.expect("read the secret");
        let config = ClientConfig::new(vec![self.registry], credentials, "test");
        Client::connect(config).await.expect("connect")
    }

    fn eggsrun(&self) -> Command {
        let mut command = Command::new(self.program("eggsrun"));
        command.arg("--dir").arg(self.home().join("cluster"));
        command.env("XDG_CONFIG_HOME", self.home().join("config"));
        command.stdin(Stdio::null());
        command
    }
}

impl Drop for SmallCluster {
    fn drop(&mut self) {
        let stopped = self.eggsrun().arg("stop").output();
        if stopped.is_ok_and(|stopped| stopped.status.success())
            && let Some(mut input) = self.caretaker.stdin.take()
        {
            input.write_all(b"done\n").ok(); // it is gone, then
        }
        drop(self.caretaker.stdin.take());
        self.caretaker.wait().ok(); // the shell is gone, then
    }
}

/// The programs of `EGGS_PROGRAMS`, or those that were built next to this test.
fn programs() -> PathBuf {
    if let Some(dir) = std::env::var_os("EGGS_PROGRAMS") {
        return dir.into();
    }
    let test = std::env::current_exe().expect("find this test");
    let dir = test.ancestors().find(|dir| dir.join("eggsrun").is_file());
    let dir = dir.expect("eggsrun is not built: run `make build` first, or set EGGS_PROGRAMS");
    dir.to_owned()
}
