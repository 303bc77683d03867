//! Requests for the cluster map, which any replica answers (ADR 88).

use bytes::Bytes;
use eggs_host::read_error;
use eggs_machine::{Fault, StoreRead};
use eggs_proto::registry::{GetMap, RegistryReply};
use eggs_proto::{AccessRight, CallError, CallResult, MapPart, NAMED_ENTRIES_MAX, Quota};
use eggs_raft::ReadPoint;
use eggs_registry_state::{map_changes, map_epochs, named_entries};
use std::time::{Duration, Instant};

use crate::map_replies::{MapVersion, VersionStep};
use crate::operation::{Caller, EncodedReply, Operation, RequestContext, check_length};
use crate::replica::{Replica, unreadable_state};

/// The reply to a poll may be this old.
const POLL_LAG_MAX: Duration = Duration::from_millis(250);

/// A restricted client sees only the quotas of its own directories.
impl Operation<EncodedReply> for GetMap {
    const CALLER: Caller<Self> = Caller::Anyone;
    const IS_FORWARDED: bool = false;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<EncodedReply> {
        let fills = self.known_fills;
        let (replica, identity) = (cx.replica, cx.peer.identity.clone());
        let is_shown = move |quota: &Quota| {
            (identity.as_ref()).is_none_or(|it| it.has_right(quota.dir, AccessRight::Read))
        };
        let point = wait_for_map(&self, cx).await?;
        let changes = replica.group.read_at(point, |store| match self.known {
            Some(epoch) => encoded_changes(
                replica,
                store,
                MapVersion { epoch, fills },
                self.is_poll,
                &is_shown,
            ),
            None => Ok(None),
        });
        let changes = changes.ok_or_else(being_replaced)?;
        if let Some(reply) = changes.map_err(unreadable_state)? {
            return Ok(EncodedReply(reply));
        }
        let whole = replica.answer_from_view(move |shared| {
            let whole = || {
                let mut map = shared.view.map.first_page();
                map.quotas.retain(&is_shown);
                encode_reply(RegistryReply::Map(map))
            };
            if shared.view.map.quotas.iter().all(&is_shown) {
                shared.map_reply.get_or_init(whole).clone()
            } else {
                whole()
            }
        });
        whole.await.map(EncodedReply)
    }
}

/// Waits until this replica has a map that is recent enough for the request.
async fn wait_for_map(request: &GetMap, cx: &RequestContext<'_>) -> CallResult<ReadPoint> {
    let (replica, began) = (cx.replica, Instant::now());
    let last = *replica.last_map_read.lock();
    if let Some((point, at)) = last
        && request.is_poll
        && began - at < POLL_LAG_MAX
    {
        return Ok(point);
    }
    let point = replica
        .group
        .wait_readable_anywhere(cx.deadline)
        .await
        .map_err(read_error)?;
    *replica.last_map_read.lock() = Some((point, began));
    Ok(point)
}

/// Returns `None` if the peer needs the whole map.
fn encoded_changes(
    replica: &Replica,
    store: &dyn StoreRead,
    known: MapVersion,
    is_poll: bool,
    is_shown: &impl Fn(&Quota) -> bool,
) -> Result<Option<Bytes>, Fault> {
    let (epoch, fills) = map_epochs(store)?;
    let fills = known.fills.and(Some(fills));
    let current = MapVersion { epoch, fills };
    // A peer that polls may have a newer map from another replica.
    let is_ahead = known.epoch > epoch || known.fills > fills;
    if known == current || (is_poll && is_ahead) {
        return Ok(Some(encode_reply(RegistryReply::Unchanged)));
    }
    let step = VersionStep { known, current };
    if let Some(reply) = replica.map_replies.get(step) {
        return Ok(Some(reply));
    }
    let Some(mut changes) = map_changes(store, known.epoch, known.fills)? else {
        return Ok(None);
    };
    let is_for_all = changes.quotas.is_none();
    (changes.quotas.iter_mut()).for_each(|all| all.retain(is_shown));
    let reply = encode_reply(RegistryReply::MapChanges(changes));
    if is_for_all {
        replica.map_replies.insert(step, reply.clone());
    }
    Ok(Some(reply))
}

impl Operation for MapPart {
    const CALLER: Caller<Self> = Caller::Anyone;

    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<Self::Reply> {
        let replica = cx.replica;
        let point = replica.group.wait_readable_anywhere(cx.deadline).await;
        let point = point.map_err(read_error)?;
        match self {
            Self::After { node, disk_id } => {
                let page =
                    replica.answer_from_view(move |it| it.view.map.page_after(node, disk_id));
                page.await
            }
            Self::Named { nodes, disks } => {
                check_length(&nodes, NAMED_ENTRIES_MAX)?;
                check_length(&disks, NAMED_ENTRIES_MAX)?;
                let read = (replica.group).read_at(point, |it| named_entries(it, &nodes, &disks));
                read.ok_or_else(being_replaced)?.map_err(unreadable_state)
            }
        }
    }
}

fn being_replaced() -> CallError {
    CallError::Unavailable("a checkpoint is being installed".into())
}

fn encode_reply(reply: RegistryReply) -> Bytes {
    EncodedReply::from(reply).0
}
