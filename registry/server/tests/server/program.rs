//! The program: how it starts, how it does not start, how it stops.

use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::support::{TIMEOUT, free_address, http};

fn secret_file(dir: &Path) -> String {
    let path = dir.join("secret");
    eggs_rpc::test_cluster::AUTHORITY
        .write_file(&path, eggs_rpc::ExistingFile::Replace)
        .unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
    path.display().to_string()
}

struct Options {
    id: u32,
    listen: String,
    http: String,
    peers: String,
}

impl Options {
    fn single() -> Self {
        let listen = free_address().to_string();
        Self {
            id: 0,
            peers: format!("0={listen}"),
            listen,
            http: free_address().to_string(),
        }
    }

    fn start(&self, dir: &Path) -> Child {
        self.command(dir).spawn().unwrap()
    }

    fn command(&self, dir: &Path) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_eggsshuckle"));
        command
            .arg(format!("--id={}", self.id))
            .arg(format!("--dir={}", dir.join("data").display()))
            .arg(format!("--listen={}", self.listen))
            .arg(format!("--http={}", self.http))
            .arg(format!("--peers={}", self.peers))
            .arg(format!("--secret-file={}", secret_file(dir)))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// Must fail at once; its last line.
    fn complaint(&self, dir: &Path) -> String {
        let output = finish(self.start(dir));
        assert_eq!(output.status.code(), Some(1));
        let text = String::from_utf8(output.stderr).unwrap();
        text.lines().last().unwrap().to_owned()
    }
}

fn finish(mut child: Child) -> Output {
    let start = Instant::now();
    while child.try_wait().unwrap().is_none() {
        if start.elapsed() > TIMEOUT {
            child.kill().unwrap();
            panic!("it did not end");
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    child.wait_with_output().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn registry_serves_until_stopped() {
    let dir = TempDir::new().unwrap();
    let options = Options::single();
    let mut fingerprint = None;
    for round in 0..2 {
        let child = options.start(dir.path());
        let address = options.http.parse().unwrap();
        let start = Instant::now();
        let ready = async || match tokio::net::TcpStream::connect(address).await {
            Ok(_) => http::get(address, "/health/ready").await.status == 200,
            Err(_) => false,
        };
        while !ready().await {
            assert!(start.elapsed() < TIMEOUT, "round {round}: never ready");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let pid = child.id().to_string();
        assert!(Command::new("kill").arg(&pid).status().unwrap().success());
        let output = finish(child);
        let text = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(0), "round {round}: {text}");
        assert!(!text.contains("ERROR"), "round {round}: {text}");
        let first = fingerprint.get_or_insert_with(|| read_fingerprint(dir.path()));
        assert!(text.contains(first.as_str()), "round {round}: {text}");
    }
}

fn read_fingerprint(dir: &Path) -> String {
    let mut openssl = Command::new("openssl");
    openssl.args("x509 -noout -fingerprint -sha256 -in data/dashboard.crt".split(' '));
    let line = String::from_utf8(openssl.current_dir(dir).output().unwrap().stdout).unwrap();
    line.trim().split_once('=').unwrap().1.to_owned()
}

#[test]
fn an_open_dashboard_is_refused_outside_of_loopback() {
    let dir = TempDir::new().unwrap();
    let options = Options {
        http: "0.0.0.0:0".into(),
        ..Options::single()
    };
    let child = options.command(dir.path()).arg("--open-dashboard").spawn();
    let text = String::from_utf8(finish(child.unwrap()).stderr).unwrap();
    assert!(text.contains("needs a loopback address"), "{text}");
}

#[test]
fn a_port_that_is_taken_is_named_with_its_option() {
    let dir = TempDir::new().unwrap();
    let holder = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = holder.local_addr().unwrap().to_string();
    let options = Options {
        listen: taken.clone(),
        ..Options::single()
    };
    let line = options.complaint(dir.path());
    assert_eq!(
        line,
        format!(
            "eggsshuckle: cannot listen on {taken} (--listen): another process uses this port; stop it or choose another port"
        )
    );
    let options = Options {
        http: taken.clone(),
        ..Options::single()
    };
    let line = options.complaint(dir.path());
    assert!(line.contains(&format!("{taken} (--http)")), "{line}");
}

#[test]
fn a_directory_belongs_to_one_process() {
    let dir = TempDir::new().unwrap();
    let holder = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = holder.local_addr().unwrap();
    // The directory is claimed before the port is found to be taken.
    let first = Options {
        listen: taken.to_string(),
        ..Options::single()
    };
    first.complaint(dir.path());
    let second = Options {
        id: 1,
        peers: format!("1={}", first.listen),
        ..Options::single()
    };
    let line = second.complaint(dir.path());
    assert!(
        line.contains("belongs to shuckle0 of cluster `eggsfs`, not to"),
        "{line}"
    );

    let label = dir.path().join("data/LABEL");
    let text = std::fs::read_to_string(&label).unwrap();
    std::fs::write(&label, text.replace("\"format\": 1", "\"format\": 99")).unwrap();
    let line = first.complaint(dir.path());
    assert!(
        line.contains("belongs to a cluster with feature level 99, and this program"),
        "{line}"
    );
    std::fs::write(&label, "?").unwrap();
    let line = first.complaint(dir.path());
    assert!(line.contains("is not a label of EggsFS"), "{line}");
}

#[test]
fn a_process_has_to_be_among_its_peers() {
    let dir = TempDir::new().unwrap();
    let options = Options {
        id: 4,
        ..Options::single()
    };
    let line = options.complaint(dir.path());
    assert!(line.contains("--id 4 is not among --peers (0)"), "{line}");
}

#[test]
fn a_secret_that_others_can_read_is_not_used() {
    let dir = TempDir::new().unwrap();
    let file = secret_file(dir.path());
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o644)).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_eggsshuckle"))
        .args([
            "--id=0",
            "--dir=/nonexistent",
            "--listen=127.0.0.1:1",
            "--http=127.0.0.1:1",
        ])
        .args(["--peers=0=127.0.0.1:1", &format!("--secret-file={file}")])
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(1));
    let text = String::from_utf8(output.stderr).unwrap();
    assert!(text.lines().last().unwrap().contains("chmod 600"), "{text}");
}

#[test]
fn with_a_certificate_people_sign_in_only_over_tls() {
    let (dir, options) = (TempDir::new().unwrap(), Options::single());
    let address = &options.http;
    let run = |line: &str| {
        let mut shell = Command::new("sh");
        let output = shell.args(["-c", line]).current_dir(&dir).output().unwrap();
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    let issue = || {
        run("openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test \
         -addext subjectAltName=IP:127.0.0.1 -keyout key -out chain")
    };
    issue();
    let mut command = options.command(dir.path());
    command.args(["--tls-certificate=chain", "--tls-key=key"]);
    let mut child = command.current_dir(&dir).spawn().unwrap();
    let get = |url: String| {
        run(&format!(
            "curl -m 60 --retry 6 --retry-connrefused --noproxy '*' --cacert chain {url}"
        ))
    };
    let plain = get(format!("http://{address}/api/v1/dashboard/session"));
    let _never_greets = std::net::TcpStream::connect(address);
    let encrypted = get(format!("https://{address}/api/v1/dashboard/session"));
    issue();
    let serves_renewed = (0..600).any(|_| {
        std::thread::sleep(std::time::Duration::from_millis(100));
        get(format!("https://{address}/api/v1/dashboard/session")).contains("sign in first")
    });
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(plain.contains("use https://"), "{plain}");
    assert!(encrypted.contains("sign in first"), "{encrypted}");
    assert!(serves_renewed);
}
