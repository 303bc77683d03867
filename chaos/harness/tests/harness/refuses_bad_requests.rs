//! Requests of a client that knows the secret and means ill, or has a bug: a typed answer, and no
//! other effect.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use eggs_client::{Client, ClientError};
use eggs_harness::{ClusterOptions, SeededContent, TestCluster};
use eggs_proto::block::{
    BlockRefusal, BlockRequest, BlockResult, EraseBlock, ReadBlock, WriteOrder,
};
use eggs_proto::shard::{
    AbortTransient, AddExtent, CertifyExtent, CreateTransient, DestroyTransient, KeepAlive,
    LastContent, LookupName, NewExtent, NewTransient, Publish, PublishTarget, QueryRoute, Replace,
    ShardCall, ShardChange, ShardReply, ShardRequest, StatInode, UnlinkFile,
};
use eggs_proto::{
    BlockFacts, CallError, CallResult, Checksum, Cookie, ExtentBody, ExtentLayout, InodeId, MacTag,
    MessageKind, Name, NewAttributes, Refusal, Scheme, ShardId, StorageClass, decode, encode,
};
use eggs_rpc::ClientLimits;

const ATTRIBUTES: NewAttributes = NewAttributes::new(0o644, 0, 0);
const ANSWER: Duration = Duration::from_secs(20);

#[test]
fn bad_requests_are_refused_without_effect() -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    let content = SeededContent {
        seed: 1,
        bytes: 300_000,
    };
    std::fs::write(cluster.mount().join("file"), content.make())?;
    let pids = pids(&cluster)?;
    let listing = cluster.cli(&["ls", "-l", "/"])?.ok()?;
    let runtime = tokio::runtime::Runtime::new().context("start a runtime")?;
    runtime.block_on(async {
        let client = cluster.client().await?;
        transient_files(&client).await?;
        proofs(&client).await?;
        capabilities(&client).await?;
        anyhow::Ok(())
    })?;
    runtime.block_on(raw_messages(&cluster))?;
    for program in ["shard", "cdc", "shuckle", "blocks"] {
        let told = complaints(&cluster, program)?;
        ensure!(told > 0, "no {program} complains");
    }
    ensure!(pids == self::pids(&cluster)?, "a process was stopped");
    ensure!(cluster.cli(&["ls", "-l", "/"])?.ok()? == listing);
    let read = std::fs::read(cluster.mount().join("file"))?;
    content.check(&read).map_err(anyhow::Error::msg)?;
    cluster.wait_healthy()
}

/// Processes of a role that logged a refusal.
fn complaints(cluster: &TestCluster, program: &str) -> Result<usize> {
    let mut found = 0;
    for name in cluster.process_names()? {
        if name.starts_with(program) {
            let log = cluster.dir().join("log").join(format!("{name}.log"));
            let text = std::fs::read_to_string(log).context("read a log")?;
            found += usize::from(text.contains("request refused"));
        }
    }
    Ok(found)
}

fn pids(cluster: &TestCluster) -> Result<Vec<rustix::process::Pid>> {
    let names = cluster.process_names()?;
    names.iter().map(|name| cluster.pid(name)).collect()
}

fn refused<T: std::fmt::Debug>(result: Result<T, ClientError>, expected: &Refusal) -> Result<()> {
    match result {
        Err(ClientError::Refused(refusal)) if refusal == *expected => Ok(()),
        other => anyhow::bail!("{other:?} instead of {expected:?}"),
    }
}

async fn transient(client: &Client) -> Result<(InodeId, Cookie)> {
    let create = CreateTransient {
        dir: InodeId::ROOT,
        attributes: ATTRIBUTES,
        note: "hostile".into(),
    };
    let NewTransient { file, cookie } = client.shard_change(ShardId(0), create).await?;
    Ok((file, cookie))
}

fn link(file: InodeId, cookie: Cookie) -> Result<Publish> {
    Ok(Publish {
        file,
        cookie,
        content: LastContent::Proofs(Vec::new()),
        target: PublishTarget::Name {
            dir: InodeId::ROOT,
            name: Name::new("forged")?,
            replace: Replace::Files,
        },
        attributes: ATTRIBUTES,
        ctime: None,
        quota: eggs_proto::QuotaRule::Strict,
    })
}

async fn transient_files(client: &Client) -> Result<()> {
    let (file, cookie) = transient(client).await?;
    let change = |change: ShardChange| client.shard_change(ShardId(0), change);
    let forged = Cookie(cookie.0 ^ 1);
    refused(
        change(link(file, forged)?.into()).await,
        &Refusal::BadCookie,
    )?;
    let keep = KeepAlive {
        file,
        cookie: forged,
    };
    refused(change(keep.into()).await, &Refusal::BadCookie)?;
    // A stale one: the file is given up already.
    change(AbortTransient { file, cookie }.into()).await?;
    let stale = change(link(file, cookie)?.into()).await;
    ensure!(matches!(stale, Err(ClientError::Refused(_))), "{stale:?}");
    // Another shard's business.
    let elsewhere = StatInode {
        inode: InodeId::ROOT,
    };
    let asked = client.shard_query(ShardId(7), elsewhere).await;
    refused(asked, &Refusal::WrongShard)?;
    let unlink = UnlinkFile::new(InodeId::ROOT, Name::new("file")?);
    let asked = client.shard_change(ShardId(9), unlink).await;
    refused(asked, &Refusal::WrongShard)?;
    // Only servers may do this.
    let destroy = client.shard_change(ShardId(0), DestroyTransient { file });
    refused(destroy.await, &Refusal::Forbidden)
}

async fn proofs(client: &Client) -> Result<()> {
    let (file, cookie) = transient(client).await?;
    let scheme = Scheme::new(1, 2).context("1+2 is a scheme")?;
    let add = AddExtent {
        file,
        cookie,
        offset: 0,
        extent: NewExtent {
            size: 100,
            placement: StorageClass::Flash.into(),
            layout: ExtentLayout::for_size(100, scheme, 1 << 20),
            checksums: vec![Checksum(1); 3],
            exclude: Vec::new(),
        },
        certify: None,
    };
    client.shard_change(ShardId(0), add).await?;
    let certify = CertifyExtent {
        file,
        cookie,
        offset: 0,
        proofs: vec![Some(MacTag([7; 16])); 3],
    };
    let forged = client.shard_change(ShardId(0), certify).await;
    refused(forged, &Refusal::BadProof { index: 0 })?;
    let uncertified = client.shard_change(ShardId(0), link(file, cookie)?).await;
    refused(uncertified, &Refusal::NotCertified)?;
    client
        .shard_change(ShardId(0), AbortTransient { file, cookie })
        .await?;
    Ok(())
}

/// Writing and erasing with capabilities that nobody signed.
async fn capabilities(client: &Client) -> Result<()> {
    let dentry = client.lookup(InodeId::ROOT, &Name::new("file")?).await?;
    let extents = client.extents(dentry.inode).await?;
    let facts = extents.iter().find_map(|extent| match &extent.body {
        ExtentBody::Blocks { layout, blocks, .. } => blocks.first().map(|block| BlockFacts {
            disk_id: block.disk_id,
            block: block.block,
            size: layout.block_bytes(),
            checksum: block.checksum,
        }),
        ExtentBody::Inline(_) | ExtentBody::Hole => None,
    });
    let facts = facts.context("a file of 300 kB has blocks")?;
    let erase = BlockRequest::Erase(EraseBlock {
        facts,
        write_expiry: eggs_proto::Time(0),
        capability: MacTag([0; 16]),
    });
    let refused_with = |result: Result<_, ClientError>, expected: BlockRefusal| match result {
        Err(ClientError::Block { refusal, .. }) if refusal == expected => Ok(()),
        Err(error) => Err(anyhow::anyhow!("{error:?} instead of {expected:?}")),
        Ok::<(eggs_proto::block::BlockReply, Bytes), _>(reply) => Err(anyhow::anyhow!("{reply:?}")),
    };
    let answer = client
        .block_request(facts.disk_id, erase, Bytes::new())
        .await;
    refused_with(answer, BlockRefusal::BadCapability)?;
    let write = BlockRequest::Write(WriteOrder {
        facts,
        expiry: eggs_proto::Time(u64::MAX),
        capability: MacTag([0; 16]),
    });
    let payload = Bytes::from(vec![0; facts.size as usize]);
    let answer = client.block_request(facts.disk_id, write, payload).await;
    refused_with(answer, BlockRefusal::BadCapability)?;
    let read = BlockRequest::Read(ReadBlock {
        disk_id: facts.disk_id,
        block: facts.block,
        page: u32::MAX,
        pages: u32::MAX,
        checksum: None,
    });
    let answer = client
        .block_request(facts.disk_id, read, Bytes::new())
        .await;
    refused_with(answer, BlockRefusal::BadRange)
}

/// A lookup in root whose name is not one: an encoded name of the same length, overwritten.
fn lookup_of(name: &[u8]) -> Result<Vec<u8>> {
    let valid = Name::new(vec![b'A'; name.len().clamp(1, 255)])?;
    let query = LookupName {
        dir: InodeId::ROOT,
        name: valid,
    };
    let call = ShardCall {
        shard: ShardId(0),
        request: ShardRequest::query(QueryRoute::Leader, query.into()),
    };
    let mut body = encode(&call);
    let at = body.iter().position(|b| *b == b'A').context("the name")?;
    body.truncate(at);
    match name.len() {
        0 => *body.last_mut().context("the length")? = 0,
        256 => {
            body.truncate(at - 2);
            body.extend([0x80, 0x02]); // 256, seven bits at a time
        }
        _ => {}
    }
    body.extend(name);
    Ok(body)
}

/// Messages that no well-behaved client can make, to every process.
async fn raw_messages(cluster: &TestCluster) -> Result<()> {
    let client = cluster.client().await?;
    let limits = ClientLimits::default();
    let rpc = eggs_rpc::Client::new(cluster.credentials()?, "hostile", limits);
    let map = client.map();
    let mut nodes = Vec::new();
    for node in &map.nodes {
        let address: SocketAddr = node.address.parse().context("parse an address")?;
        nodes.push((node.node.to_string(), address));
    }
    let mut asked = 0;
    let long = vec![b'x'; 256];
    let names: [&[u8]; 6] = [b"", b".", b"..", b"a/b", b"a\0b", &long];
    for (_, address) in nodes.iter().filter(|(name, _)| name.starts_with("shard")) {
        for name in names {
            let answer = ask(&rpc, *address, MessageKind::Shard, lookup_of(name)?).await?;
            ensure!(
                matches!(answer, Some(CallError::Malformed | CallError::NotHosted)),
                "{answer:?} to a lookup of {name:?}"
            );
            asked += 1;
        }
    }
    ensure!(asked >= 18, "only {asked} lookups were sent");
    requests_of_a_newer_version(&rpc, &nodes).await?;
    for (_, address) in &nodes {
        for kind in [
            MessageKind::Shard,
            MessageKind::Cdc,
            MessageKind::Block,
            MessageKind::Registry,
            MessageKind::Raft,
        ] {
            for seed in 0..8 {
                let bytes = 1 << seed;
                let body = SeededContent { seed, bytes }.make();
                ask(&rpc, *address, kind, body).await?;
            }
        }
    }
    Ok(())
}

/// Messages and variants that only a newer program knows: it is told, and can do without them.
async fn requests_of_a_newer_version(
    rpc: &eggs_rpc::Client,
    nodes: &[(String, SocketAddr)],
) -> Result<()> {
    let unsupported = Some(CallError::Refused(Refusal::Unsupported));
    let mut asked = 0;
    for (name, address) in nodes {
        let known: &[(&str, MessageKind, &[u8])] = &[
            ("", MessageKind::Unknown, b"anything"),
            ("shuckle", MessageKind::Registry, &[200, 1]),
            ("shard", MessageKind::Shard, &[0, 200, 1]),
            ("cdc", MessageKind::Cdc, &[200, 1]),
        ];
        for (prefix, kind, body) in known.iter().filter(|(prefix, ..)| name.starts_with(prefix)) {
            // The collector serves HTTP only.
            if !name.starts_with("gc") {
                let answer = ask(rpc, *address, *kind, body.to_vec()).await?;
                ensure!(
                    answer == unsupported,
                    "{answer:?} of {name} after {prefix:?}"
                );
                asked += 1;
            }
        }
    }
    ensure!(asked > 9 * 2, "only {asked} were asked");
    let disks = nodes.iter().find(|(name, _)| name.starts_with("blocks"));
    let (_, address) = disks.context("a process with disks")?;
    let body = Bytes::from_static(&[200, 1]);
    let reply = rpc.call(*address, MessageKind::Block, ANSWER, body, Bytes::new());
    let answer: BlockResult = decode(&reply.await?.body)?;
    ensure!(answer == Err(BlockRefusal::Unsupported), "{answer:?}");
    Ok(())
}

/// The error that a message was answered with, if any. A closed connection is an answer, silence is
/// not.
async fn ask(
    rpc: &eggs_rpc::Client,
    address: SocketAddr,
    kind: MessageKind,
    body: Vec<u8>,
) -> Result<Option<CallError>> {
    let sent = rpc.call(address, kind, ANSWER, body.into(), Bytes::new());
    match sent.await {
        Ok(reply) => Ok(decode::<CallResult<ShardReply>>(&reply.body)
            .ok()
            .and_then(Result::err)),
        Err(eggs_rpc::RpcError::Deadline { .. }) => anyhow::bail!("{address} says nothing"),
        Err(_) => Ok(None),
    }
}
