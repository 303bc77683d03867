//! SeaweedFS, as the S3 service of another maker. `scripts/deps.sh cluster-test` installs it.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use anyhow::{Context, Result};

use crate::programs::run;
use crate::{ProgramOutput, eventually};

const ACCESS_KEY: &str = "test";
const SECRET_KEY: &str = "only-for-tests";
/// Its servers in the order of their ports. Each has the next port for gRPC.
const SERVERS: [&str; 4] = ["master", "volume", "filer", "s3"];
const START: Duration = Duration::from_secs(180);

/// One process with all servers of SeaweedFS, and one bucket. Dropping it kills the process.
pub struct SeaweedServer {
    program: PathBuf,
    dir: PathBuf,
    port: u16,
    child: Option<Child>,
}

impl SeaweedServer {
    pub const BUCKET: &str = "backup";

    pub fn find_program() -> Option<PathBuf> {
        let home = || Some(PathBuf::from(std::env::var_os("HOME")?).join(".cache/eggsfs"));
        let cache = std::env::var_os("EGGSFS_CACHE")
            .map(PathBuf::from)
            .or_else(home)?;
        Some(cache.join("seaweedfs/bin/weed")).filter(|program| program.exists())
    }

    /// Starts it with its data in the new directory `dir`, and makes the bucket.
    pub fn start(program: PathBuf, dir: PathBuf) -> Result<Self> {
        fs::create_dir(&dir).context("make the directory of SeaweedFS")?;
        let identities = serde_json::json!({ "identities": [{
            "name": "test",
            "credentials": [{ "accessKey": ACCESS_KEY, "secretKey": SECRET_KEY }],
            "actions": ["Admin", "Read", "Write", "List"],
        }]});
        fs::write(dir.join("s3.json"), identities.to_string())?;
        let port = crate::ports::claim_ports();
        let mut server = Self {
            program,
            dir,
            port,
            child: None,
        };
        server.start_again()?;
        eventually(START, || server.request("PUT", "", None)?.ok())?;
        Ok(server)
    }

    /// Starts the process, without waiting for it.
    pub fn start_again(&mut self) -> Result<()> {
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]).arg(&self.program);
        command.args([
            "-logtostderr",
            "server",
            "-dir=.",
            "-ip=127.0.0.1",
            "-ip.bind=127.0.0.1",
        ]);
        command.args([
            "-s3",
            "-s3.config=s3.json",
            "-s3.port.iceberg=0",
            "-master.peers=none",
        ]);
        command.args(["-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"]);
        command.args([
            "-master.volumeSizeLimitMB=256",
            "-volume.max=32",
            "-volume.minFreeSpace=0",
        ]);
        for (server, port) in SERVERS.iter().zip((self.port..).step_by(2)) {
            command.arg(format!("-{server}.port={port}"));
            command.arg(format!("-{server}.port.grpc={}", port + 1));
        }
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.dir.join("log"))?;
        command
            .current_dir(&self.dir)
            .stdout(log.try_clone()?)
            .stderr(log);
        self.child = Some(command.spawn().context("start SeaweedFS")?);
        Ok(())
    }

    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().ok(); // it has ended by itself, then
            child.wait().ok();
        }
        // No option moves these sockets.
        for (server, port) in SERVERS.iter().zip((self.port + 1..).step_by(2)) {
            fs::remove_file(format!("/tmp/seaweedfs-{server}-grpc-{port}.sock")).ok();
        }
    }

    /// The address of the S3 service.
    pub fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}", self.port + 6)
    }

    /// Gives a command the credentials, and hides those of the user.
    pub fn authorize_command(&self, command: &mut Command) {
        for (name, _) in std::env::vars_os() {
            let lower = name.to_string_lossy().to_lowercase();
            if lower.starts_with("aws_") || lower.ends_with("_proxy") {
                command.env_remove(name);
            }
        }
        command
            .env("AWS_ACCESS_KEY_ID", ACCESS_KEY)
            .env("AWS_SECRET_ACCESS_KEY", SECRET_KEY);
    }

    /// Sends a signed request with curl. `rest` follows the name of the bucket in the URL.
    pub fn request(&self, method: &str, rest: &str, body: Option<&Path>) -> Result<ProgramOutput> {
        let mut command = Command::new("curl");
        self.authorize_command(&mut command);
        command.args(["-sSf", "-X", method, "--aws-sigv4", "aws:amz:us-east-1:s3"]);
        command.args(["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--user"]);
        command.arg(format!("{ACCESS_KEY}:{SECRET_KEY}"));
        command.args(
            body.iter()
                .flat_map(|body| ["-T".as_ref(), body.as_os_str()]),
        );
        run(
            command.arg(format!("{}/{}{rest}", self.endpoint(), Self::BUCKET)),
            START,
        )
    }

    /// The keys of the first 1,000 objects of the bucket, in order.
    pub fn list_keys(&self) -> Result<Vec<String>> {
        let listing = self.request("GET", "", None)?.ok()?;
        let keys = listing
            .split("<Key>")
            .skip(1)
            .filter_map(|rest| rest.split('<').next());
        Ok(keys.map(String::from).collect())
    }
}

impl Drop for SeaweedServer {
    fn drop(&mut self) {
        self.kill();
    }
}
