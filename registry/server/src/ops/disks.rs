//! Requests about disks: keys, states, latencies and damage.

use std::time::Instant;

use eggs_host::read_error;
use eggs_proto::ProcessRole::{Blocks, Gc, Shard};
use eggs_proto::location::{REVIEWS_MAX, ReviewProgress};
use eggs_proto::registry::{
    GetKeys, ListDamageReporters, ListDisks, ListReviews, ReportDamage, SetDiskState,
};
use eggs_proto::{CallResult, NAMED_ENTRIES_MAX, PAGE_DISKS_MAX, Refusal};
use eggs_registry_state::{disk_keys, read_reviews};

use crate::operation::{AuditEntry, Caller, Operation, RequestContext, check_length};
use crate::view_cache::SharedView;

impl Operation for GetKeys {
    const CALLER: Caller<Self> = Caller::Role(&[Shard]);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        check_length(&self.disks, NAMED_ENTRIES_MAX)?;
        cx.read_state(|store| disk_keys(store, self.disks)).await
    }
}

impl Operation for SetDiskState {
    const CALLER: Caller<Self> = Caller::Authority;

    fn audit_entry(&self) -> Option<AuditEntry> {
        let subject = format!("{} {:?}", self.disk_id, self.state);
        Some(AuditEntry::new("set disk state", subject))
    }

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        tracing::info!(disk_id = %self.disk_id, state = ?self.state, "state of a disk is set by hand");
        cx.propose(self).await
    }
}

impl Operation for ListDisks {
    const CALLER: Caller<Self> = Caller::Unrestricted;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let ready = cx.replica.group.wait_readable(cx.deadline).await;
        ready.map_err(read_error)?;
        let page = cx.replica.answer_from_view(move |SharedView { view, .. }| {
            view.disks_after(self.after).take(PAGE_DISKS_MAX).collect()
        });
        page.await
    }
}

impl Operation for ListReviews {
    const CALLER: Caller<Self> = Caller::Unrestricted;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let all = cx.read_state(read_reviews).await?;
        Ok(all.into_iter().take(REVIEWS_MAX).collect())
    }
}

impl Operation for ReviewProgress {
    const CALLER: Caller<Self> = Caller::Role(&[Gc]);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        cx.propose_without_id(self.into()).await
    }
}

impl Operation for ReportDamage {
    const CALLER: Caller<Self> = Caller::Itself(&[Blocks], |it| it.0);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<()> {
        cx.replica.require_leader()?;
        cx.replica.address_of(self.0).ok_or(Refusal::NotFound)?;
        cx.replica.damage.record_report(self.0, Instant::now());
        Ok(())
    }
}

impl Operation for ListDamageReporters {
    const CALLER: Caller<Self> = Caller::Role(&[Gc]);

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        cx.replica.require_leader()?;
        Ok(cx.replica.damage.recent_reporters(Instant::now()))
    }
}
