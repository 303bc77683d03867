//! Drafts: content that is durable, but that other clients do not see yet (ADR 67).

use std::time::Duration;

use eggs_cluster::GroupCall;
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    Dentry, DraftEnding, DraftTerms, EndDraft, LookupName, QueryRoute, Recall, RecallRequest,
    RenewDraft, SaveDraft, ShardCall, ShardQuery, ShardRequest,
};
use eggs_proto::{Attributes, Cookie, FileTime, InodeId, NewAttributes, RECALL_POLL_MS, ShardId};
use tokio_util::sync::CancellationToken;

use super::writer::FileWriter;
use crate::client::Client;
use crate::error::ClientError;
use crate::shards::QUERY_ATTEMPT;
use crate::shards::{poll_recall, shard_reply};

/// A saved draft. Its owner renews it every [`DRAFT_RENEW_MS`](eggs_proto::DRAFT_RENEW_MS), and
/// answers recalls with [`Client::await_recall`].
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct SavedDraft {
    /// Its inode.
    pub file: InodeId,
    /// The secret that allows reading and changing it.
    pub cookie: Cookie,
    /// What it is meant for.
    pub terms: DraftTerms,
}

impl FileWriter {
    /// Uploads the remaining bytes and turns the file into a draft.
    ///
    /// With `content`, the draft gets the bytes of that writer in place of its own. Without
    /// `ctime`, the shard chooses that time.
    ///
    /// # Errors
    /// As [`FileWriter::write`], and `Exists` if the name of a new file is taken, `NotFound` if the
    /// replaced file is gone, `RetentionLocked`. A retry is safe.
    pub async fn save_draft(
        &mut self,
        mut content: Option<&mut Self>,
        attributes: NewAttributes,
        ctime: Option<FileTime>,
        terms: DraftTerms,
    ) -> Result<(SavedDraft, Attributes), ClientError> {
        let new = match &mut content {
            Some(other) => {
                self.reserve_inode().await?;
                self.sync().await?;
                other.new_content().await?
            }
            None => self.new_content().await?,
        };
        let transient = self.ensure_uploader().transient().await?;
        let (file, cookie) = (transient.file, transient.cookie);
        let request = SaveDraft {
            file,
            cookie,
            content: new,
            attributes,
            ctime,
            terms: terms.clone(),
            quota: self.client.quota_rule,
        };
        let saved = self.client.shard_change(self.shard, request).await?;
        self.disarm_abort();
        if let Some(other) = content {
            other.disarm_abort();
        }
        let draft = SavedDraft {
            file,
            cookie,
            terms,
        };
        Ok((draft, saved))
    }
}

impl Client {
    /// Returns the number by which the shards know this client now, for [`DraftTerms::owner`].
    pub fn id(&self) -> u64 {
        self.inner.shards.leases.client_id()
    }

    /// Extends the deadline of a draft, and tells the shard its terms.
    ///
    /// # Errors
    /// `NotTransient`, `NotFound` or `BadCookie` if the draft has ended, `RetentionLocked`. Also
    /// the [common errors](crate#errors). A retry is safe.
    pub async fn renew_draft(&self, draft: SavedDraft) -> Result<(), ClientError> {
        let request = RenewDraft {
            file: draft.file,
            cookie: draft.cookie,
            terms: draft.terms,
        };
        self.shard_change(draft.file.shard(), request).await
    }

    /// Publishes a draft or sets it aside. Returns the attributes of the inode that has the
    /// content.
    ///
    /// An owner that has got no recall since it saved the draft may pass `wanted`. The request then
    /// waits a moment to share the commit of the next change, unless that token is cancelled.
    ///
    /// # Errors
    /// As [`Client::renew_draft`], and `Exists` if the name of a new file is taken. A retry is
    /// safe: a draft ends once.
    pub async fn end_draft(
        &self,
        draft: SavedDraft,
        ending: DraftEnding,
        wanted: Option<&CancellationToken>,
    ) -> Result<Attributes, ClientError> {
        let DraftTerms {
            place, replaces, ..
        } = draft.terms;
        let request = EndDraft {
            file: draft.file,
            cookie: draft.cookie,
            ending,
            new_name: replaces.is_none().then(|| place.clone()),
            is_unrecalled: wanted.is_some(),
        };
        let ended = self
            .inner
            .shards
            .change_deferred(draft.file.shard(), request, wanted, self.deadline())
            .await?;
        self.set_aside_away(ended, place).await;
        Ok(ended.attributes)
    }

    /// Returns the attributes of the inode that has taken the name of a draft. Unlike
    /// [`Client::lookup`], this waits for no draft of that name. Their owners may all be asking.
    ///
    /// # Errors
    /// `NotFound` if the name is free again. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn find_occupant(&self, place: EntryName) -> Result<Attributes, ClientError> {
        let (shard, EntryName { dir, name }) = (place.dir.shard(), place);
        let query = ShardQuery::from(LookupName { dir, name });
        let request = ShardRequest::query(QueryRoute::Unrecalled, query.clone());
        let call = GroupCall::to_shard(&ShardCall { shard, request }, QUERY_ATTEMPT);
        let reply = self
            .inner
            .shards
            .call_unlocked(&call, self.deadline())
            .await?;
        if let Some(places) = &self.inner.shards.places {
            places.learn_reply(Some(&query), &reply);
        }
        let found: Dentry = shard_reply(shard, reply)?;
        match found.attributes {
            Some(attributes) => Ok(attributes),
            None => self.stat(found.inode).await,
        }
    }

    /// Answers a recall, and waits until another client meets a draft of the owner on a shard.
    /// Returns `None` if none has for [`RECALL_POLL_MS`].
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn await_recall(
        &self,
        shard: ShardId,
        request: RecallRequest,
    ) -> Result<Option<Recall>, ClientError> {
        let timeout = Duration::from_millis(RECALL_POLL_MS);
        let cluster = &self.inner.cluster;
        poll_recall(cluster, shard, request, timeout, self.deadline()).await
    }
}
