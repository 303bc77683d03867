//! Requests that meet a draft wait for its owner, on the leader.

use std::time::Instant;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    CreateTransient, DraftEnding, DraftTerms, EndDraft, LastContent, LeaseDetail, LeaseRequest,
    LookupName, NewContent, NewTransient, QueryRoute, RecallId, RecallRequest, SaveDraft,
    ShardCall, ShardQuery, ShardReply, ShardRequest,
};
use eggs_proto::{CallError, InodeId, MessageKind, NewAttributes, QuotaRule, Refusal, encode};

use crate::cluster::{ATTRIBUTES, CLIENT, Cluster, at};
use crate::identities::{BOUND, ROOT};

/// A transient file on the shard of a directory.
pub async fn new_content(c: &mut Cluster, dir: InodeId) -> NewContent {
    let create = CreateTransient {
        dir,
        attributes: ATTRIBUTES,
        note: String::new(),
    };
    let reply = c.change(dir, create).await.unwrap();
    let NewTransient { file, cookie } = reply.try_into().unwrap();
    let last = LastContent::Inline(b"new".to_vec());
    NewContent { file, cookie, last }
}

pub const fn terms(place: EntryName, replaces: Option<InodeId>) -> DraftTerms {
    DraftTerms {
        owner: CLIENT,
        place,
        replaces,
        at_deadline: DraftEnding::Show,
    }
}

pub fn save(content: &NewContent, attributes: NewAttributes, terms: DraftTerms) -> SaveDraft {
    SaveDraft {
        file: content.file,
        cookie: content.cookie,
        content: content.clone(),
        attributes,
        ctime: None,
        terms,
        quota: QuotaRule::Strict,
    }
}

/// Saves a draft of a new file in root. Returns the change that publishes it.
pub async fn save_new(c: &mut Cluster, place: &EntryName) -> EndDraft {
    let content = new_content(c, ROOT).await;
    let save = save(&content, ATTRIBUTES, terms(place.clone(), None));
    c.change(ROOT, save).await.unwrap();
    EndDraft {
        file: content.file,
        cookie: content.cookie,
        ending: DraftEnding::Show,
        new_name: Some(place.clone()),
        is_unrecalled: false,
    }
}

pub async fn poll(c: &Cluster, answered: Option<RecallId>) -> Option<RecallId> {
    let owner = CLIENT;
    let request = ShardRequest::AwaitRecall(RecallRequest { owner, answered });
    match c.shard(ROOT.shard(), request).await {
        Ok(ShardReply::Recall(recall)) => recall.map(|it| it.id),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_lookup_recalls_a_draft_and_finds_its_file() {
    let mut c = Cluster::start(1, 0).await;
    let (began, mut answered) = (Instant::now(), None);
    // On a loaded machine the owner may be too slow, so it has several tries.
    for round in 0.. {
        let place = at(ROOT, &format!("f{round}"));
        let end = save_new(&mut c, &place).await;
        let (file, id, change) = (end.file, c.next_id(), end.into());
        let owner = async {
            answered = poll(&c, answered).await;
            let end = ShardRequest::change(id, change);
            c.shard(ROOT.shard(), end).await.unwrap();
        };
        let (found, ()) = tokio::join!(c.lookup(&place), owner);
        if found == Ok(file) && answered.is_some() {
            break;
        }
        assert!(began.elapsed() < BOUND, "{found:?} after {answered:?}");
    }
    c.stop_all().await;
}

#[tokio::test]
async fn followers_send_a_query_that_meets_a_draft_to_the_leader() {
    let mut c = Cluster::start(3, 0).await;
    let place = at(ROOT, "f");
    save_new(&mut c, &place).await;
    let (dir, name, shard) = (ROOT, place.name, ROOT.shard());
    let request = ShardRequest::query(
        QueryRoute::AnyReplica,
        ShardQuery::Lookup(LookupName { dir, name }),
    );
    let body = encode(&ShardCall { shard, request });
    let began = Instant::now();
    loop {
        let (mut sent_on, mut answered) = (0, 0);
        for address in c.shards.values() {
            let answer = c.ask::<ShardReply>(*address, MessageKind::Shard, body.clone());
            match answer.await {
                Ok(Err(CallError::NotLeader { leader: Some(_) })) => sent_on += 1,
                // The owner is silent.
                Ok(Err(CallError::Refused(Refusal::NotFound))) => answered += 1,
                Ok(_) | Err(_) => {}
            }
        }
        if (sent_on, answered) == (2, 1) {
            break;
        }
        assert!(began.elapsed() < BOUND, "{answered} replicas answered");
    }
    let lease = ShardRequest::Lease(LeaseRequest {
        recall_owner: None,
        client: CLIENT + 1,
        dir,
        known: 0,
        names_max: 10,
        detail: LeaseDetail::Attributes,
    });
    assert_eq!(c.shard(shard, lease).await, Ok(ShardReply::Leased(None)));
    c.stop_all().await;
}
