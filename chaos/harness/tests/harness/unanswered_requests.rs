//! A client gets no answer: its wait ends, and it may repeat the request.

use std::fs;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use eggs_client::ClientError;
use eggs_cluster::{ClusterClient, Deadline, GroupCall, GroupError};
use eggs_harness::{ClusterOptions, TestCluster, until};
use eggs_proto::shard::{ShardCall, ShardReply, ShardRequest, UnlinkFile};
use eggs_proto::{InodeId, Name, RequestId};
use eggs_rpc::ClientLimits;

const ROOT: InodeId = InodeId::ROOT;
const BOUND: Duration = Duration::from_secs(60);

#[test]
fn a_call_to_a_paused_shard_fails_and_a_waiting_program_can_be_killed() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let runtime = tokio::runtime::Runtime::new()?;
    let client = runtime.block_on(cluster.client())?;
    for name in ["waits", "killed"] {
        cluster.operate(&format!("mkdir /{name}"))?;
    }
    cluster.eggsrun(&["pause", "shard0"])?.ok()?;
    let stat = |name| Command::new("stat").arg(cluster.mount().join(name)).spawn();
    let mut program = stat("waits")?;

    let impatient = client.with_timeout(Duration::from_secs(2));
    let answer = runtime.block_on(impatient.lookup(ROOT, &Name::new("x")?));
    let is_unanswered = matches!(
        answer,
        Err(ClientError::Deadline { .. } | ClientError::Unreachable { .. })
    );
    ensure!(is_unanswered, "{answer:?}");

    // The mount waits for 30 s. The killed program has to end before one that began earlier.
    let mut killed = stat("killed")?;
    let status = format!("/proc/{}/wchan", killed.id());
    until("the program waits for the mount", BOUND, || {
        fs::read_to_string(&status).is_ok_and(|place| place.contains("request_wait_answer"))
    })?;
    killed.kill()?;
    killed.wait()?;
    ensure!(
        program.try_wait()?.is_none(),
        "the kill took as long as the time-out"
    );
    ensure!(!program.wait()?.success(), "stat succeeded without a shard");
    cluster.eggsrun(&["resume", "shard0"])?.ok().map(drop)
}

#[test]
fn a_repeated_request_gets_its_first_answer_from_a_restarted_shard() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::small())?;
    let path = cluster.mount().join("x");
    let runtime = tokio::runtime::Runtime::new()?;
    let _context = runtime.enter();
    let rpc = eggs_rpc::Client::new(cluster.credentials()?, "repeats", ClientLimits::default());
    let client = ClusterClient::new(rpc, vec![cluster.registry()]);
    runtime.block_on(client.refresh_map(BOUND))?;
    let unlink = UnlinkFile::new(ROOT, Name::new("x")?);
    let send = |sequence| -> Result<ShardReply, GroupError> {
        let (shard, change) = (ROOT.shard(), unlink.clone().into());
        let id = RequestId {
            client: 7,
            sequence,
        };
        let request = ShardRequest::change(id, change);
        let call = GroupCall::to_shard(&ShardCall { shard, request }, BOUND / 10);
        runtime.block_on(client.call_group(&call, Deadline::after(BOUND)))
    };
    fs::write(&path, "first")?;
    let first_answer = send(1)?;
    ensure!(!path.exists(), "the first request has not removed the file");
    fs::write(&path, "second")?;
    cluster.eggsrun(&["kill", "shard0"])?.ok()?;
    cluster.eggsrun(&["start", "shard0"])?.ok()?;
    assert_eq!(send(1)?, first_answer);
    assert_eq!(fs::read_to_string(&path)?, "second");
    send(2)?;
    ensure!(!path.exists(), "a new request has not removed the file");
    Ok(())
}
