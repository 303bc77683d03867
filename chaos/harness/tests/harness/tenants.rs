//! Limits of identities, and the audit log of their changes.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use bytes::Bytes;
use eggs_client::{Client, ClientConfig, FollowLast};
use eggs_harness::{ClusterOptions, TestCluster, until};
use eggs_proto::shard::{QueryRoute, ShardCall, ShardRequest, StatInode};
use eggs_proto::{MessageKind, NodeId, ProcessRole, encode};
use futures::FutureExt as _;
use futures::future::join_all;
use serde_json::Value;

const BOUND: Duration = Duration::from_secs(100);
const FILE_BYTES: usize = 20 << 20;

#[test]
fn identities_keep_to_their_limits_and_leave_a_trail() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::one_replica())?;
    let (slow, free) = (cluster.tenant("slow")?, cluster.tenant("free")?);
    fs::create_dir(cluster.mount().join("slow/below"))?;
    for name in ["slow/file", "slow/below/file", "free/file"] {
        fs::write(cluster.mount().join(name), vec![7; FILE_BYTES])?;
    }
    cluster.operate("access identity limit slow --requests=10")?;
    let shown = cluster.operate("access identity limit slow --bandwidth=100K")?;
    ensure!(
        shown.contains("10/s") && shown.contains("100K/s"),
        "{shown}"
    );
    ensure!(
        cluster
            .operate("access identity limit stranger --requests=10")
            .is_err()
    );
    // This also waits until the servers have the limits.
    changes_are_audited(&cluster)?;
    tokio::runtime::Runtime::new()?.block_on(limits_hold(&cluster, slow, free))
}

/// A limited identity finishes nothing while another one does the same ten times. Nothing fails.
async fn limits_hold(cluster: &TestCluster, slow: ClientConfig, free: ClientConfig) -> Result<()> {
    let (slow, free) = (Client::connect(slow).await?, Client::connect(free).await?);
    // The time-out of these lookups passes while their first requests wait.
    let hasty = slow.with_timeout(Duration::from_secs(5));
    let lookups = (0..100).map(|_| hasty.resolve("/below/file", FollowLast::Yes));
    futures::future::try_join_all(lookups).await?;

    let mut limited = [read(&slow).boxed(), ask_unpaced(&slow).boxed()];
    for (at, work) in limited.iter_mut().enumerate() {
        let ten_times = async {
            for _ in 0..10 {
                [read(&free).boxed(), ask_unpaced(&free).boxed()][at]
                    .as_mut()
                    .await?;
            }
            anyhow::Ok(())
        };
        tokio::select! {
            ended = work => bail!("work {at} was not limited: {ended:?}"),
            done = ten_times => done?,
        }
    }
    cluster.operate("access identity limit slow --requests=none --bandwidth=none")?;
    tokio::time::timeout(BOUND, join_all(limited))
        .await?
        .into_iter()
        .collect()
}

async fn read(client: &Client) -> Result<()> {
    let reader = client
        .open(client.resolve("/file", FollowLast::Yes).await?.inode)
        .await?;
    for offset in (0..FILE_BYTES as u64).step_by(1 << 20) {
        ensure!(reader.read_at(offset, 1 << 20).await? == vec![7; 1 << 20]);
    }
    Ok(())
}

/// Sends requests past the library's own limit, as a hostile client would.
async fn ask_unpaced(client: &Client) -> Result<()> {
    let inode = client.resolve("/", FollowLast::Yes).await?.inode;
    let call = ShardCall {
        shard: inode.shard(),
        request: ShardRequest::query(QueryRoute::Leader, StatInode { inode }.into()),
    };
    let Some(address) = client
        .cluster()
        .address_of(NodeId::new(ProcessRole::Shard, 0))
    else {
        bail!("shard0 has no address");
    };
    for _ in 0..3000 {
        let body = Bytes::from(encode(&call));
        client
            .cluster()
            .rpc()
            .call(address, MessageKind::Shard, BOUND, body, Bytes::new())
            .await?;
    }
    Ok(())
}

fn changes_are_audited(cluster: &TestCluster) -> Result<()> {
    let tenant = format!(
        "--secret-file={}",
        cluster.scratch()?.join("free").display()
    );
    let run = |words: &str| {
        cluster.cli(
            &words
                .split(' ')
                .chain([tenant.as_str()])
                .collect::<Vec<_>>(),
        )
    };
    run("mkdir -p /watched/below")?.ok()?;
    ensure!(cluster.operate("access audit watch /free/watched")? == "/free/watched\n");
    until("shards and coordinator watch", BOUND, || {
        let _ = [
            "mkdir /watched/probe",
            "write /watched/probe/x x",
            "rm -r /watched/probe",
        ]
        .map(run);
        let trail = trail(cluster).unwrap_or_default().concat();
        trail.contains("mkdir") && trail.contains("write")
    })?;
    let before = trail(cluster)?.len();
    for words in [
        "write /outside x",
        "write /watched/below/a x",
        "mv /watched/below/a /a",
        "rm /a",
        "mv /outside /watched/b",
    ] {
        run(words)?.ok()?;
    }
    ensure!(run("mkdir /watched/below")?.ok().is_err());
    fs::remove_file(cluster.mount().join("free/watched/b"))?;
    let expected = [
        r#""free" "write" ["/free/watched/below/a"] null"#,
        r#""free" "rename" ["/free/watched/below/a","/free/a"] null"#,
        r#""free" "rename" ["/free/outside","/free/watched/b"] null"#,
        r#""free" "mkdir" ["/free/watched/below"] "the name already exists""#,
        r#"null "unlink" ["/free/watched/b"] null"#,
    ];
    assert_eq!(trail(cluster)?[before..], expected);
    reads_and_users_are_audited(cluster)
}

fn reads_and_users_are_audited(cluster: &TestCluster) -> Result<()> {
    // Only root can act as another user than the mount's.
    let own = rustix::process::geteuid().as_raw();
    let user = if own == 0 { 1234 } else { own };
    cluster.shell("sh", "chmod 777 free/watched")?.ok()?;
    let dir = fs::File::open(cluster.mount().join("free/watched"))?;
    // That user may not search the directories above the mount.
    let mut shell = Command::new("sh");
    shell.args(["-c", "echo x > /proc/self/fd/0/c"]);
    ensure!(shell.stdin(dir).uid(user).status()?.success());
    cluster.cli(&["write", "/free/unwatched", "x"])?.ok()?;
    let watched = cluster.operate("access audit watch --reads /free/watched")?;
    ensure!(watched == "/free/watched  (with reads)\n");
    let lines = || fields_of_trail(cluster, &["uid", "change", "paths"]);
    let read = format!(r#"{own} "read" ["/free/watched/c"]"#);
    until("the shard logs a read", BOUND, || {
        let _ = ["/free/watched/c", "/free/unwatched"].map(|path| cluster.cli(&["cat", path]));
        lines().is_ok_and(|lines| lines.contains(&read))
    })?;
    let lines = lines()?;
    let wrote = |uid| lines.contains(&format!(r#"{uid} "write" ["/free/watched/c"]"#));
    ensure!(wrote(user) && !wrote(0), "{lines:?}");
    ensure!(!lines.concat().contains("unwatched"), "{lines:?}");
    Ok(())
}

/// The changes in the logs, without repeated requests.
fn trail(cluster: &TestCluster) -> Result<Vec<String>> {
    fields_of_trail(cluster, &["identity", "change", "paths", "refusal"])
}

fn fields_of_trail(cluster: &TestCluster, fields: &[&str]) -> Result<Vec<String>> {
    let logs = cluster.scratch()?.join("logs");
    let log = |name| fs::read(cluster.dir().join("log").join(name));
    fs::write(&logs, [log("cdc0.log")?, log("shard0.log")?].concat())?;
    let shown = cluster
        .program("eggscli")
        .args(["access", "audit", "show", "--json"])
        .stdin(fs::File::open(logs)?)
        .output()?;
    let changes: Vec<Value> = serde_json::from_slice(&shown.stdout)?;
    let line = |change: &Value| {
        let values = fields.iter().map(|field| change[*field].to_string());
        values.collect::<Vec<_>>().join(" ")
    };
    let mut lines: Vec<String> = changes.iter().map(line).collect();
    lines.dedup();
    Ok(lines)
}
