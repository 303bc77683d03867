//! What a shard server does for a cut: it delays changes, recalls drafts, and keeps what a pinned
//! state may name.

use std::time::{Duration, Instant};

use eggs_proto::meta::{BARRIER_MS_MAX, MetaReply, MetaRequest, REHEARSAL_MS};
use eggs_proto::shard::{
    CollectVersion, DestroyTransient, ListVersions, QueryRoute, ShardCall, ShardQuery, ShardReply,
    ShardRequest, UnlinkFile, VersionPage,
};
use eggs_proto::{CallError, MessageKind, Refusal, encode};
use eggs_rpc::{Client, ClientLimits, test_cluster};

use crate::cluster::{Cluster, at};
use crate::drafts::{poll, save_new};
use crate::identities::{BOUND, ROOT};
use crate::shards::create_file;

const PIN: u64 = 7;

/// Asks the only server until it answers.
async fn ask_server(c: &Cluster, request: MetaRequest) -> MetaReply {
    let (address, began) = (c.shards[&0], Instant::now());
    loop {
        match c.ask(address, MessageKind::Meta, encode(&request)).await {
            Ok(Ok(reply)) => return reply,
            failed => assert!(began.elapsed() < BOUND, "{failed:?}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn a_barrier_delays_changes_and_no_queries() {
    let mut c = Cluster::start(1, 0).await;
    c.change(ROOT, create_file("before")).await.unwrap();
    let barrier = |ms| MetaRequest::Barrier { pin: PIN, ms };
    ask_server(&c, barrier(BARRIER_MS_MAX)).await;
    let request = ShardRequest::change(c.next_id(), create_file("during"));
    let shard = ROOT.shard();
    let body = encode(&ShardCall { shard, request });
    let answer = c.ask::<ShardReply>(c.shards[&0], MessageKind::Shard, body);
    let answer = answer.await;
    assert!(
        matches!(answer, Ok(Err(CallError::Deadline)) | Err(_)),
        "{answer:?}"
    );
    assert_eq!(c.lookup(&at(ROOT, "during")).await, Err(Refusal::NotFound));
    ask_server(&c, barrier(0)).await;
    c.change(ROOT, create_file("after")).await.unwrap();
    c.stop_all().await;
}

#[tokio::test]
async fn a_barrier_recalls_drafts() {
    let mut c = Cluster::start(1, 0).await;
    let began = Instant::now();
    // On a loaded machine the recall may end before the owner asks, so it has several tries.
    for round in 0.. {
        save_new(&mut c, &at(ROOT, &format!("f{round}"))).await;
        let (pin, ms) = (PIN, REHEARSAL_MS);
        let barrier = ask_server(&c, MetaRequest::Barrier { pin, ms });
        if tokio::join!(poll(&c, None), barrier).0.is_some() {
            break;
        }
        assert!(began.elapsed() < BOUND, "the owner gets no recall");
    }
    c.stop_all().await;
}

#[tokio::test]
async fn a_file_that_expires_after_a_pin_is_destroyed_after_its_release() {
    let mut c = Cluster::start(1, 0).await;
    c.change(ROOT, create_file("f")).await.unwrap();
    ask_server(&c, MetaRequest::Pin { pin: PIN }).await;
    let (dir, name, expected) = (ROOT, at(ROOT, "f").name, None);
    let unlink = UnlinkFile {
        dir,
        name,
        expected,
    };
    c.change(ROOT, unlink).await.unwrap();
    let query = ShardQuery::Versions(ListVersions {
        dir,
        after: None,
        limit: 1,
    });
    let listed = c.shard(ROOT.shard(), ShardRequest::query(QueryRoute::Leader, query));
    let Ok(ShardReply::Versions(VersionPage { versions, .. })) = listed.await else {
        panic!("the shard lists no versions");
    };
    let (key, inode) = (versions[0].key.clone(), versions[0].inode);
    c.client = Client::new(test_cluster::named("gc0"), "test", ClientLimits::default());
    let collect = CollectVersion { dir, key, inode };
    c.change(ROOT, collect).await.unwrap();
    let destroy = DestroyTransient { file: inode };
    assert_eq!(c.change(ROOT, destroy.clone()).await, Err(Refusal::Changed));
    ask_server(&c, MetaRequest::Unpin { pin: PIN }).await;
    c.change(ROOT, destroy).await.unwrap();
    c.stop_all().await;
}
