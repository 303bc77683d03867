//! What the tests of copies and mirrors share.

use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_harness::{ClusterOptions, ProgramOutput, SeededContent, TestCluster, until};
use rand::RngExt as _;
use rand::rngs::StdRng;
use serde_json::Value;

pub const BOUND: Duration = Duration::from_secs(180);

/// One of each kind of entry and attribute.
const ODD_ENTRIES: &str = r#"
    mkdir -p odd/empty odd/deep/er && cd odd
    echo text >plain && : >nothing && echo x >"$(printf 'new\nline\377')" && chmod 4751 plain
    ln -s ../nowhere dangling && mkfifo pipe
    echo linked >one && ln one two && ln one deep/three
    truncate -s 9M sparse && echo middle >>sparse && truncate -s 20M sparse
    setfattr -n user.file -v 1 plain && setfattr -n user.dir -v 2 deep && setfattr -n user.top -v 3 ..
    [ "$(id -u)" != 0 ] || { chown -h 12:34 nothing dangling deep && mknod null c 1 3; }
    setfacl -m u:5:rw one pipe && setfacl -m d:g:6:rx deep
    touch -d 2001-02-03 plain deep/er && chmod 1750 deep
"#;

/// One of each kind of change. `plain` keeps its size and its time.
pub const CHANGES: &str = r#"
    mv bulk moved && cd odd
    touch -r plain ../time && echo TEXT >plain && touch -r ../time plain
    rm nothing && mkdir nothing && echo in >nothing/file
    rmdir empty && echo was-a-directory >empty
    ln -sfn other dangling && rm pipe && chmod 600 sparse && echo more >>one
    setfattr -x user.dir deep && setfattr -n user.new -v 4 sparse
"#;

/// A small cluster, which can write while one of its failure domains is down.
pub fn start_cluster() -> Result<TestCluster> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    cluster.operate("policy set / extent 20M=2+2")?;
    Ok(cluster)
}

/// Makes `/data`, with `count` files of `bytes` each in `bulk`.
pub fn write_tree(cluster: &TestCluster, count: u64, bytes: usize) -> Result<()> {
    for seed in 0..count {
        let dir = cluster.mount().join(format!("data/bulk/{}", seed % 4));
        fs::create_dir_all(&dir)?;
        fs::write(
            dir.join(seed.to_string()),
            SeededContent { seed, bytes }.make(),
        )?;
    }
    run_script(cluster, "data", ODD_ENTRIES).map(drop)
}

pub fn run_script(cluster: &TestCluster, dir: &str, script: &str) -> Result<String> {
    cluster
        .shell("sh", &format!("set -e; cd {dir}\n{script}"))?
        .ok()
}

/// `exits CODE TEXT COMMAND...` demands an exit code and a part of the output. `same A B` asks
/// rsync.
pub const SHELL_FUNCTIONS: &str = r#"
    umask 022; trap 'echo "failed: $BASH_COMMAND" >&2' ERR
    operator() { eggscli --cluster-secret-file "$CLUSTER/secret/cluster" "$@"; }
    exits() {
        local code=0 said; said=$("${@:3}" 2>&1) || code=$?
        [[ $code = "$1" && $said = *"$2"* ]] || { echo "$*: $code $said" >&2; return 1; }
    }
    soon() { for _ in {1..900}; do "$@" 2>/dev/null && return; sleep 0.2; done; "$@"; }
    same() { rsync -aAHXSnci --numeric-ids --delete -@-1 "$1/" "$2/" | diff /dev/null - >&2; }
"#;

/// Runs a script in the scratch directory. `$M` is the mount.
pub fn run_bash(cluster: &TestCluster, script: &str) -> Result<String> {
    let path = format!(
        "{}:{}",
        eggs_harness::program_dir()?.display(),
        std::env::var("PATH")?
    );
    let mut bash = cluster.program("/bin/bash");
    bash.args([
        "-o",
        "pipefail",
        "-Eeuc",
        &format!("{SHELL_FUNCTIONS}{script}"),
    ])
    .current_dir(cluster.scratch()?)
    .env("PATH", path)
    .env("M", cluster.mount())
    .env("CLUSTER", cluster.dir());
    ProgramOutput::from(bash.output()?).ok()
}

/// Draws shell commands that change the tree in the working directory. Many of them fail, because
/// a name is missing or of another kind.
pub fn draw_changes(random: &mut StdRng, count: usize) -> String {
    let mut script = String::new();
    for _ in 0..count {
        let [a, b] = [(); 2].map(|()| {
            let mut pick = |all: &[&'static str]| all[random.random_range(0..all.len())];
            [
                pick(&["", "", "d/", "e/", "d/e/"]),
                pick(&["d", "e", "f", "g", "h", "$'i \\xff'"]),
            ]
            .concat()
        });
        let (number, size) = (
            random.random_range(1..1000),
            [0, 9, 9, 3000, 90_000, 4_500_000][random.random_range(0..6)],
        );
        let (bytes, plain) = (
            format!("yes {number} | head -c {size}"),
            format!("[ -f {a} -a ! -L {a} ] &&"),
        );
        let command = match random.random_range(0..20) {
            0..=3 => format!("rm -f {a} && {bytes} >{a}"),
            4 | 5 => format!("mkdir -p d/e e {a}"),
            6 => format!("{plain} {bytes} >>{a}"),
            7 => format!("{plain} truncate -s +5M {a} && echo {number} >>{a}"),
            8 | 9 => format!("ln -fPT {a} {b}"),
            10 => format!("ln -sfT nowhere{number} {a}"),
            11 => format!("mv -T {a} {b}"),
            12 => format!("rm -rf {a}; mkfifo {b}"),
            13 => format!("chmod {} {a}", ["555", "700", "6755", "1777"][number % 4]),
            14 => format!("chown -h {number}:7 {a}; touch -h -d @{number} {b}"),
            15 => format!(
                "setfattr -n user.{} -v {number} {a}; setfattr -x user.0 {b}",
                number % 2
            ),
            16 | 17 => format!(
                "setfacl -P -m u:{number}:{} {a}; setfacl -P -m d:g:{number}:5 {b}",
                number % 8
            ),
            18 => format!("setfacl -Pb {a}"),
            _ => format!("{plain} cp -a {a} twin && mv twin {a}"),
        };
        script += &format!("{{ {command}; }} 2>/dev/null || :\n");
    }
    script
}

pub fn take_snapshot(cluster: &TestCluster, name: &str) -> Result<()> {
    cluster
        .cli(&["snapshot", "create", "/data", name])?
        .ok()
        .map(drop)
}

/// The names and digests of the published snapshots. A missing directory has none.
pub fn list_snapshots(cluster: &TestCluster, path: &str) -> Result<Vec<(String, String)>> {
    tokio::runtime::Runtime::new()?.block_on(async {
        let client = cluster.client().await?;
        let dir = match client.resolve(path, eggs_client::FollowLast::Yes).await {
            Err(error) if error.is_not_found() => return Ok(Vec::new()),
            found => found?.inode,
        };
        let mut found = Vec::new();
        for info in client.snapshot_catalog(dir).await?.published() {
            let digest = client
                .digest_snapshot(info.id.root, &Default::default())
                .await?;
            found.push((info.name.to_string(), digest.to_string()));
        }
        Ok(found)
    })
}

/// Compares two snapshots through the mounts, with tools that know no digests.
pub fn check_copy(source: &TestCluster, target: &TestCluster, dir: &str, name: &str) -> Result<()> {
    const DESCRIBE: &str = r"
        export LC_ALL=C
        find . -printf '%p %y %m %U:%G %T@ %l\n' | sort
        find . -type f -exec cksum {} + | sort
        find . -type c -exec stat -c %t:%T {} +
        find . -type f,d -print0 | sort -z | xargs -0 getfattr -d -m '^user\.[^e]|posix_acl'
    ";
    let original = run_script(source, &format!("data/.snapshots/{name}"), DESCRIBE)?;
    let copy = run_script(target, &format!("{dir}/.snapshots/{name}"), DESCRIBE)?;
    assert!(original.contains("user.top"), "{original}");
    assert_eq!(original, copy);
    Ok(())
}

/// Runs a mirror with `--json` to its end. Returns the bytes that it has sent for each snapshot.
pub fn run_mirror(mut command: Command) -> Result<Vec<u64>> {
    parse_sent(command.arg("--json").output()?.into())
}

fn parse_sent(output: ProgramOutput) -> Result<Vec<u64>> {
    let events: Vec<Value> = serde_json::from_str(&output.ok()?)?;
    Ok(events
        .iter()
        .filter_map(|event| event["bytes"].as_u64())
        .collect())
}

/// Checks that a command fails, and that its error has this text.
pub fn check_refusal(mut command: Command, expected: &str) -> Result<()> {
    let output = ProgramOutput::from(command.output()?);
    let is_refused =
        matches!(output.status.code(), Some(1 | 2)) && output.stderr.contains(expected);
    ensure!(
        is_refused,
        "expected {expected:?} from {command:?}: {output:?}"
    );
    Ok(())
}

/// A mirror in the background. Dropping it kills the process, and so does the end of the test.
pub struct RunningMirror(Option<Child>);

impl RunningMirror {
    pub fn start(mirror: &Command) -> Result<Self> {
        let mut command = Command::new("setpriv");
        command
            .args(["--pdeathsig", "KILL"])
            .arg(mirror.get_program())
            .args(mirror.get_args());
        for (name, value) in mirror.get_envs() {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        Ok(Self(Some(
            command.arg("--json").stdout(Stdio::piped()).spawn()?,
        )))
    }

    pub fn is_running(&mut self) -> bool {
        self.0
            .as_mut()
            .is_some_and(|child| matches!(child.try_wait(), Ok(None)))
    }

    /// Waits for a condition, and fails if the mirror ends before.
    pub fn run_until(&mut self, what: &str, mut condition: impl FnMut() -> bool) -> Result<()> {
        until(what, BOUND, || !self.is_running() || condition())?;
        ensure!(self.is_running(), "the mirror has ended before {what}");
        Ok(())
    }

    /// Waits like [`run_mirror`].
    pub fn finish(mut self) -> Result<Vec<u64>> {
        parse_sent(
            self.0
                .take()
                .context("a process")?
                .wait_with_output()?
                .into(),
        )
    }
}

impl Drop for RunningMirror {
    fn drop(&mut self) {
        if let Some(mut child) = self.0.take() {
            child.kill().ok();
            child.wait().ok();
        }
    }
}
