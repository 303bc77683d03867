//! Leases of directories: who needs a directory often is not kept from seeing what others change
//! (ADR 49).

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eggs_client::{Client, ClientConfig, ClientError};
use eggs_harness::{ClusterOptions, TestCluster};
use eggs_proto::shard::Replace;
use eggs_proto::{AttributeChange, InodeId, Name, NewAttributes};

const ATTRIBUTES: NewAttributes = NewAttributes::new(0o755, 0, 0);

fn name(text: &str) -> Result<Name> {
    Name::new(text.as_bytes()).context("make a name")
}

async fn is_there(client: &Client, dir: InodeId, text: &str) -> Result<bool> {
    match client.lookup(dir, &name(text)?).await {
        Ok(_) => Ok(true),
        Err(ClientError::Refused(eggs_proto::Refusal::NotFound)) => Ok(false),
        Err(error) => Err(error).context("look up a name"),
    }
}

/// Asks for names that are not there. Returns how many requests that took.
async fn look(client: &Client, dir: InodeId, times: u64) -> Result<u64> {
    let before = client.request_count();
    for n in 0..times {
        ensure!(!is_there(client, dir, &format!("missing {n}")).await?);
    }
    Ok(client.request_count() - before)
}

async fn create(client: &Client, dir: InodeId, text: &str) -> Result<()> {
    let mut writer = client.create(dir, ATTRIBUTES, text);
    writer.write(b"content").await.context("write")?;
    let name = name(text)?;
    let linked = writer.publish_as(&name, Replace::Never, AttributeChange::default());
    linked.await.map(drop).context("link")
}

async fn read(client: &Client, dir: InodeId, text: &str) -> Result<Vec<u8>> {
    let dentry = client.lookup(dir, &name(text)?).await?;
    let reader = client.open(dentry.inode).await?;
    ensure!(dentry.attributes.map(|seen| seen.size) == Some(reader.size()));
    Ok(reader.read_at(0, 100).await?.to_vec())
}

/// Leases cover the attributes and the content of small files. Each round has a directory of its
/// own, because a directory gets no lease for some seconds after a conflict.
async fn read_changing_files(one: &Client, other: &Client) -> Result<()> {
    const FILES: u64 = 10;
    let mut fewest = u64::MAX;
    for (round, writer) in [other, one].repeat(50).into_iter().enumerate() {
        // On a starved machine, a lease may expire before its first use.
        if round >= 8 && fewest < FILES {
            break;
        }
        let place = name(&format!("files {round}"))?;
        let dir = one
            .make_directory(InodeId::ROOT, &place, ATTRIBUTES)
            .await?;
        for number in 0..FILES {
            create(other, dir, &number.to_string()).await?;
        }
        let file = other.lookup(dir, &name("0")?).await?.inode;
        for _ in 0..2 {
            let before = one.request_count();
            for number in 0..FILES {
                ensure!(read(one, dir, &number.to_string()).await? == b"content");
            }
            fewest = fewest.min(one.request_count() - before);
        }
        writer.append(dir, file, b" and more").await?;
        ensure!(read(one, dir, "0").await? == b"content and more");
    }
    ensure!(fewest < FILES, "{fewest} requests for {FILES} small files");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lease_holder_sees_every_change_of_other_clients() -> Result<()> {
    let cluster =
        tokio::task::spawn_blocking(|| TestCluster::start(ClusterOptions::default())).await??;
    let (one, other) = (cluster.client().await?, cluster.client().await?);
    let shared = name("shared")?;
    let dir = one.make_directory(InodeId::ROOT, &shared, ATTRIBUTES);
    let dir = dir.await.context("make a directory")?;
    let asked = look(&one, dir, 3000).await?;
    ensure!(
        asked < 1500,
        "{asked} requests for 3000 names in one directory"
    );
    for round in 0..30 {
        look(&one, dir, 20).await?;
        let text = format!("file {round}");
        create(&other, dir, &text).await?;
        ensure!(is_there(&one, dir, &text).await?, "{text} was created");
        let mode = 0o700 + round;
        let change = AttributeChange {
            mode: Some(mode),
            ..AttributeChange::default()
        };
        let changed = other.set_attributes(dir, change).await;
        changed.context("change a directory")?;
        let seen = one.stat(dir).await.context("stat")?;
        ensure!(seen.mode & 0o777 == mode, "{seen:?} in round {round}");
        ensure!(seen.size == 1, "{seen:?} in round {round}");
        look(&other, dir, 20).await?;
        let removed = one.unlink(dir, &name(&text)?, None).await;
        removed.context("remove a file")?;
        ensure!(!is_there(&other, dir, &text).await?, "{text} was removed");
        // Now and then long enough for leases to end, and to be given again.
        if round % 10 == 9 {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }
    read_changing_files(&one, &other).await?;
    tokio::task::spawn_blocking(move || drop(cluster)).await?;
    Ok(())
}

/// Uses a directory until the client answers without a request after longer than a short lease.
async fn await_long_lease(holder: &Client, dir: InodeId) -> Result<()> {
    let deadline = Instant::now() + Duration::from_secs(120);
    loop {
        look(holder, dir, 5).await?;
        tokio::time::sleep(Duration::from_millis(300)).await;
        if look(holder, dir, 5).await? == 0 {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "{dir} gets no long lease");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_holder_of_long_leases_sees_changes_also_after_its_leader_died() -> Result<()> {
    let options = || ClusterOptions {
        args: &["--failure-domains=5"],
        ..ClusterOptions::default()
    };
    let cluster = tokio::task::spawn_blocking(move || TestCluster::start(options())).await??;
    let mut config = ClientConfig::new(vec![cluster.registry()], cluster.credentials()?, "holder");
    config.accepts_long_leases = true;
    let (holder, other) = (Client::connect(config).await?, cluster.client().await?);
    let mut dirs = Vec::new();
    for text in ["recalled", "inherited"] {
        dirs.push(
            other
                .make_directory(InodeId::ROOT, &name(text)?, ATTRIBUTES)
                .await?,
        );
    }
    await_long_lease(&holder, dirs[0]).await?;
    create(&other, dirs[0], "new").await?;
    ensure!(is_there(&holder, dirs[0], "new").await?, "after a recall");

    await_long_lease(&holder, dirs[1]).await?;
    let leader = other.refresh_map().await?.groups[usize::from(dirs[1].shard().0)].leader;
    cluster.kill_unseen(&leader.context("find the leader")?.to_string())?;
    create(&other, dirs[1], "new").await?;
    ensure!(
        is_there(&holder, dirs[1], "new").await?,
        "after an election"
    );
    tokio::task::spawn_blocking(move || drop(cluster)).await?;
    Ok(())
}
