//! The network between mounts and shard, which delays and loses messages.

use eggs_proto::cdc::EntryName;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    ChangeRequest, CommitContent, ContentChange, Dentry, DestroyTransient, ShardChange, ShardQuery,
    ShardReply, TransientInfo,
};
use eggs_proto::{Attributes, InodeId, Refusal, RequestId};
use eggs_shard::leader::{Fate, LeaderStep, PendingRequest, QuerySender};

use crate::cluster::{
    NO_FAULT, SimError, SimResult, StoredContent, bytes_of, expected, extents, place,
};
use crate::world::World;

impl World {
    /// Sends a change. If its answer is lost, sends it again under the same id.
    pub async fn change<C: ChangeRequest>(&self, client: u64, change: C) -> SimResult<C::Reply> {
        let change: ShardChange = change.into();
        let mut id = RequestId {
            client,
            sequence: self.number(),
        };
        // The mount waits for the answer to an append as long as the shard remembers it.
        let may_wait = matches!(
            change,
            ShardChange::Commit(CommitContent {
                change: ContentChange::Append(_) | ContentChange::Extend { .. },
                ..
            })
        );
        self.maybe_time_out(client)?;
        loop {
            self.dawdle().await;
            let pending = PendingRequest::for_change(
                self.shard.borrow().view(),
                self.shard.borrow().instant(),
                client,
                &change,
            );
            self.pass_leader(pending.expect(NO_FAULT), |_| ()).await;
            let reply = self.apply(PeerRole::Client, id, &change);
            self.dawdle().await;
            if self.dice.percent(3) {
                self.note(client, || format!("loses the answer to {}", change.kind()));
            } else if reply == Err(Refusal::Locked) {
                id.sequence = self.number();
                self.sleep(20).await;
            } else {
                if !may_wait {
                    self.maybe_time_out(client)?;
                }
                return Ok(expected(reply?));
            }
        }
    }

    pub async fn ask(&self, client: u64, asked: ShardQuery) -> SimResult<ShardReply> {
        self.maybe_time_out(client)?;
        self.dawdle().await;
        let pending = PendingRequest::for_query(
            self.shard.borrow().view(),
            QuerySender::Peer(PeerRole::Client),
            &asked,
            None,
        );
        if let Some(pending) = pending.expect(NO_FAULT) {
            self.pass_leader(pending, |_| ()).await;
        }
        let reply = self.shard.borrow().query(PeerRole::Client, &asked);
        self.dawdle().await;
        Ok(reply?)
    }

    pub async fn stat(&self, client: u64, inode: InodeId) -> SimResult<Attributes> {
        self.ask(client, ShardQuery::Stat { inode })
            .await
            .map(expected)
    }

    pub async fn look_up(&self, client: u64, name: &str) -> SimResult<Option<Attributes>> {
        let EntryName { dir, name } = place(name);
        match self.ask(client, ShardQuery::Lookup { dir, name }).await {
            Err(SimError::Refused(Refusal::NotFound)) => Ok(None),
            found => Ok(expected::<Dentry>(found?).attributes),
        }
    }

    /// Reads content without any cache.
    pub async fn fetch(&self, client: u64, content: StoredContent) -> SimResult<Vec<u8>> {
        let StoredContent {
            file,
            cookie,
            stamp,
        } = content;
        if stamp.size == 0 {
            return Ok(Vec::new());
        }
        let mut bytes = bytes_of(
            self.ask(client, extents(file, cookie, Some(stamp.version)))
                .await?,
        );
        bytes.resize(stamp.size as usize, 0);
        Ok(bytes)
    }

    /// Waits as long as the leader says, and reports its last step.
    pub async fn pass_leader(
        &self,
        mut pending: PendingRequest,
        mut report: impl FnMut(LeaderStep),
    ) {
        self.wait_until(|| {
            let shard = &mut *self.shard.borrow_mut();
            let step = shard
                .leader
                .step_request(shard.instant(), &shard.store, &mut pending);
            let step = step.expect(NO_FAULT);
            report(step);
            !matches!(step, LeaderStep::Wait(..))
        })
        .await;
        let shard = &mut *self.shard.borrow_mut();
        shard
            .leader
            .finish_request(shard.instant(), pending, Fate::Applied);
    }

    /// Ends the drafts and other transient files whose deadlines have passed.
    pub fn collect(&self) {
        let mut due = self.shard.borrow().transients();
        due.retain(|found| found.deadline <= self.shard.borrow().now);
        for TransientInfo { file, draft, .. } in due {
            if draft.is_some() {
                self.note(0, || format!("the collector ends the draft {file}"));
            }
            let id = RequestId {
                client: 0,
                sequence: self.number(),
            };
            let ended = self.apply(PeerRole::Server, id, &DestroyTransient { file }.into());
            ended.expect("its deadline has passed");
        }
    }

    fn apply(
        &self,
        origin: PeerRole,
        id: RequestId,
        change: &ShardChange,
    ) -> Result<ShardReply, Refusal> {
        let shard = &mut *self.shard.borrow_mut();
        let reply = shard.apply(origin, id.client, id, change.clone());
        if let Ok(reply) = &reply {
            for line in self.oracle.borrow_mut().observe(shard, change, reply) {
                self.note(id.client, || format!("{}: {line}", change.kind()));
            }
        }
        reply
    }

    fn maybe_time_out(&self, client: u64) -> SimResult<()> {
        if self.plan.failures && self.dice.percent(2) {
            self.note(client, || "a request times out".to_owned());
            self.oracle.borrow_mut().is_disturbed = true;
            return Err(SimError::TimedOut);
        }
        Ok(())
    }
}
