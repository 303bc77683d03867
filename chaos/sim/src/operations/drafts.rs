//! Drafts, as a mount saves them, while another client looks for their files.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

use eggs_proto::Refusal;
use eggs_proto::shard::{
    DraftAccess, DraftEnding, DraftTerms, EndDraft, LookupName, RecallRequest, RenewDraft,
    SaveDraft, ShardQuery, ShardReply, ShardRequest, StatInode,
};

use super::edits::EditedFile;
use super::{ATTRIBUTES, Act, TIMEOUT_S};
use crate::client::{Client, Failure, Outcome};
use crate::random::Random;

/// An owner begins to poll after this time.
const FIRST_POLL_US: u64 = 20_000;

impl Act {
    pub(super) async fn draft(&self, random: &mut Random) -> Outcome<()> {
        // A new owner cannot have been silent before.
        let Client {
            sim, node, origin, ..
        } = &*self.client;
        let owner = Self {
            client: Rc::new(Client::new(sim.clone(), *node, *origin, random)),
            deadline_us: self.deadline_us,
            placed: RefCell::default(),
        };
        let (draft, terms) = owner.save_draft(random).await?;
        let mut reader_random = Random::new(random.word());
        let reader = self.look_for(&terms, &mut reader_random);
        both(owner.own_draft(draft, terms.clone(), random), reader).await
    }

    async fn save_draft(&self, random: &mut Random) -> Outcome<(EditedFile, DraftTerms)> {
        let (place, replaces) = if random.permille(500) {
            (self.any_entry(random), None)
        } else {
            let (place, file) = self.known_file(random)?;
            (place, Some(file))
        };
        let shard = replaces.unwrap_or(place.dir).shard();
        let content = self.new_content(&place, shard, random).await?;
        let (file, cookie) = (content.file, content.cookie);
        let terms = DraftTerms {
            owner: self.client.number(),
            place: place.clone(),
            replaces,
            at_deadline: any_ending(random),
        };
        let save = SaveDraft {
            file,
            cookie,
            content,
            attributes: ATTRIBUTES,
            ctime: None,
            terms: terms.clone(),
            quota: eggs_proto::QuotaRule::Strict,
        };
        let deadline_us = self.client.deadline(TIMEOUT_S);
        let reply = self.client.change(shard, save, deadline_us).await?;
        let ShardReply::Attributes(attributes) = reply else {
            return Err(Failure::TooLate);
        };
        let draft = Some(DraftAccess {
            cookie,
            at_deadline: any_ending(random),
        });
        let draft = EditedFile { file, place, draft };
        if random.permille(250) {
            self.commit(&draft, attributes.content(), random).await?;
        }
        Ok((draft, terms))
    }

    /// Answers recalls until the file is closed, and then ends the draft.
    async fn own_draft(
        &self,
        EditedFile { file, place, draft }: EditedFile,
        terms: DraftTerms,
        random: &mut Random,
    ) -> Outcome<()> {
        let (sim, shard) = (&self.client.sim, file.shard());
        let Some(DraftAccess { cookie, .. }) = draft.filter(|_| random.permille(800)) else {
            return Ok(()); // the owner is gone: the collector ends the draft
        };
        let deadline_us = self.client.deadline(TIMEOUT_S);
        let (owner, new_name) = (terms.owner, terms.replaces.is_none().then(|| place.clone()));
        if random.permille(200) {
            let renew = RenewDraft {
                file,
                cookie,
                terms,
            };
            self.client.change(shard, renew, deadline_us).await?;
        }
        let closed_us = sim.now_us() + random.below(800_000);
        sim.with(|world| {
            if let Some(known) = world.oracle.drafts.get_mut(&file) {
                known.closed_us = Some(closed_us);
            }
        });
        sim.sleep_us(FIRST_POLL_US).await;
        let mut answered = None;
        while sim.now_us() < closed_us {
            let poll = ShardRequest::AwaitRecall(RecallRequest { owner, answered });
            if let ShardReply::Recall(recall) = self.client.send(shard, poll, deadline_us).await? {
                answered = recall.map(|it| it.id);
            }
        }
        let end = |ending| {
            let end = EndDraft {
                file,
                cookie,
                ending,
                new_name: new_name.clone(),
                is_unrecalled: false,
            };
            self.client.change(shard, end, deadline_us)
        };
        let reply = match end(any_ending(random)).await {
            Err(Failure::Refused(Refusal::Exists)) => end(DraftEnding::SetAside).await?,
            answer => answer?,
        };
        self.set_aside(reply, &place, random).await.map(drop)
    }

    /// Asks for the file of a draft a few times. The oracle checks the answers.
    async fn look_for(&self, terms: &DraftTerms, random: &mut Random) {
        for _ in 0..random.below(4) {
            self.client.sim.sleep_us(random.below(500_000)).await;
            let (dir, name) = (terms.place.dir, terms.place.name.clone());
            let _any_answer = match terms.replaces {
                Some(inode) => {
                    self.query(inode, ShardQuery::Stat(StatInode { inode }))
                        .await
                }
                None => {
                    self.query(dir, ShardQuery::Lookup(LookupName { dir, name }))
                        .await
                }
            };
        }
    }
}

fn any_ending(random: &mut Random) -> DraftEnding {
    [DraftEnding::Show, DraftEnding::SetAside][random.weighted(&[3, 1])]
}

/// Runs two futures at the same time, and returns the result of the first.
async fn both<T>(first: impl Future<Output = T>, second: impl Future<Output = ()>) -> T {
    let (mut first, mut second, mut has_ended) = (pin!(first), pin!(second), false);
    let result = poll_fn(|context| {
        has_ended = has_ended || second.as_mut().poll(context) == Poll::Ready(());
        first.as_mut().poll(context)
    })
    .await;
    if !has_ended {
        second.await;
    }
    result
}
