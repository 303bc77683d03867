//! Clients of S3 against `eggss3` and a small cluster, all of them real programs.

#![allow(clippy::unwrap_used)]

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use eggs_client::snapshot::SnapshotProgress;
use eggs_client::{Client, FollowLast};
use eggs_harness::{ClusterOptions, TestCluster};
use eggs_proto::shard::BeginSnapshot;
use eggs_proto::snapshot::SnapshotOrigin;
use eggs_proto::{InodeId, Name, NewAttributes};

const KEYS: &str = r#"
[[key]]
id = "writer"
secret = "the secret of the writer"

[[key]]
id = "reader"
secret = "the secret of the reader"
root = "shared"
read-only = true

[[key]]
id = "tenant"
secret = "the secret of the tenant"
root = "shared"
"#;

/// A running server, which ends with this value.
struct ServerProcess {
    process: Child,
    address: SocketAddr,
    keys: PathBuf,
}

impl ServerProcess {
    fn start(cluster: &TestCluster, options: &[&str]) -> Self {
        let keys = cluster.scratch().unwrap().join("keys.toml");
        fs::write(&keys, KEYS).unwrap();
        fs::set_permissions(&keys, fs::Permissions::from_mode(0o600)).unwrap();
        let mut process = Command::new(env!("CARGO_BIN_EXE_eggss3"))
            .args(["--root=/s3", "--listen=127.0.0.1:0", "--log-format=json"])
            .arg(format!("--registry={}", cluster.registry()))
            .arg("--secret-file")
            .arg(cluster.dir().join("secret/client"))
            .arg("--keys")
            .arg(&keys)
            .args(options)
            .current_dir(cluster.scratch().unwrap())
            .stdin(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let log = BufReader::new(process.stderr.take().unwrap());
        let mut lines = log.lines().map_while(Result::ok);
        let address = lines.find_map(|line| {
            eprintln!("{line}");
            let (_, address) = line.split_once("\"address\":\"")?;
            address.split('"').next()?.parse().ok()
        });
        std::thread::spawn(move || lines.for_each(|line| eprintln!("{line}")));
        Self {
            process,
            address: address.expect("the server ended"),
            keys,
        }
    }

    /// Runs a client with the address and the keys, and without what this machine's user has set
    /// for others.
    fn run(&self, command: &mut Command) {
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("AWS_") {
                command.env_remove(name);
            }
        }
        let command = command
            .env("S3_ENDPOINT", format!("http://{}", self.address))
            .env("S3_KEYS", &self.keys)
            .stdin(Stdio::null());
        let ended = command.output().unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let (output, errors) = (text(&ended.stdout), text(&ended.stderr));
        assert!(ended.status.success(), "{command:?}:\n{output}\n{errors}");
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        self.process.kill().ok(); // it may have ended
        self.process.wait().ok();
    }
}

/// Debian's Python has the packages that `scripts/deps.sh` installs; `S3_PYTHON` names another one.
fn python() -> Command {
    let python = std::env::var_os("S3_PYTHON").unwrap_or_else(|| "/usr/bin/python3".into());
    let mut command = Command::new(python);
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/with_cluster");
    command.arg("-B").arg(dir.join("with_boto3.py"));
    command
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn s3_clients_work_against_a_cluster() {
    let cluster = TestCluster::start(ClusterOptions::unmounted()).unwrap();
    let client = cluster.client().await.unwrap();
    let new = NewAttributes::new(0o755, 0, 0);
    let root = Name::new("s3").unwrap();
    client
        .make_directory(InodeId::ROOT, &root, new)
        .await
        .unwrap();
    let server = ServerProcess::start(&cluster, &["--domain=s3.test"]);
    let certify = "req -x509 -newkey rsa:2048 -nodes -subj /CN=test \
        -addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out chain.pem";
    server.run(
        Command::new("openssl")
            .args(certify.split(' '))
            .current_dir(cluster.scratch().unwrap()),
    );
    let with_tls = ServerProcess::start(
        &cluster,
        &["--tls-certificate=chain.pem", "--tls-key=key.pem"],
    );
    server.run(
        python()
            .env("S3_TLS_ENDPOINT", format!("https://{}", with_tls.address))
            .env(
                "S3_CERTIFICATE",
                cluster.scratch().unwrap().join("chain.pem"),
            ),
    );
    with_rclone(&cluster, &server);
    with_snapshots(&client, &server).await;
    // What clients wrote are files, and what they gave up is nowhere.
    let file = client
        .resolve("/s3/rclone/tree/deep/er/b", FollowLast::Yes)
        .await;
    assert_eq!(file.unwrap().attributes.size, 20 << 20);
}

/// The script has filled the bucket `past`. It goes on when that has snapshots.
async fn with_snapshots(client: &Client, server: &ServerProcess) {
    for path in ["/s3/past", "/s3/past/dir"] {
        let request = BeginSnapshot::new(
            client.resolve(path, FollowLast::Yes).await.unwrap().inode,
            Name::new("monday").unwrap(),
            SnapshotOrigin::Request,
        );
        let progress = SnapshotProgress::default();
        client.create_snapshot(request, &progress).await.unwrap();
    }
    server.run(python().arg("snapshots"));
}

/// A tree with a file in parts goes there, is compared, and comes back.
fn with_rclone(cluster: &TestCluster, server: &ServerProcess) {
    let scratch = cluster.scratch().unwrap();
    let (tree, back) = (scratch.join("tree"), scratch.join("back"));
    fs::create_dir_all(tree.join("deep/er")).unwrap();
    fs::write(tree.join("a"), "a").unwrap();
    fs::write(tree.join("deep/er/b"), vec![b'b'; 20 << 20]).unwrap();
    let rclone = |verb: &str, from: &Path, to: &Path| {
        let mut command = Command::new("rclone");
        command.args([
            verb,
            "--config=/dev/null",
            "--s3-upload-cutoff=5M",
            "--s3-chunk-size=5M",
        ]);
        command.arg(from).arg(to);
        command.env("RCLONE_CONFIG_EGGS_TYPE", "s3");
        command.env("RCLONE_CONFIG_EGGS_PROVIDER", "Other");
        command.env(
            "RCLONE_CONFIG_EGGS_ENDPOINT",
            format!("http://{}", server.address),
        );
        command.env("RCLONE_CONFIG_EGGS_ACCESS_KEY_ID", "writer");
        command.env(
            "RCLONE_CONFIG_EGGS_SECRET_ACCESS_KEY",
            "the secret of the writer",
        );
        server.run(&mut command);
    };
    let remote = Path::new("eggs:rclone/tree");
    rclone("copy", &tree, remote);
    rclone("check", &tree, remote);
    rclone("sync", remote, &back);
    rclone("check", &back, remote);
}
