//! Answers requests for the cluster map, on any replica (ADR 88).

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use eggs_host::not_read;
use eggs_machine::{Fault, StoreRead};
use eggs_proto::registry::RegistryReply;
use eggs_proto::{
    AccessRight, CallError, ClientIdentity, Epoch, InvalidArgument, MapPart, NAMED_ENTRIES_MAX,
    Quota, Refusal, encode,
};
use eggs_registry_state::{RegistryOutcome, fill_epoch, map_changes, map_version, named_entries};
use parking_lot::Mutex;

use crate::queries::unreadable;
use crate::replica::Replica;

/// A reply is used again for so long. The silences and fill levels in it grow old.
const REPLY_KEPT: Duration = Duration::from_millis(500);
/// Most replies in memory. Nearly all peers come from one of the last epochs.
const REPLIES_MAX: usize = 32;

/// An epoch, and the version of the fill levels if the peer follows them.
type MapVersion = (Epoch, Option<Epoch>);
/// The version that a peer has, and the current one.
type VersionStep = (MapVersion, MapVersion);

/// The last encoded changes. After a new epoch, all peers ask for the same ones.
#[derive(Default)]
pub(crate) struct RecentReplies(Mutex<Vec<(VersionStep, Instant, Bytes)>>);

impl RecentReplies {
    fn get(&self, step: VersionStep) -> Option<Bytes> {
        let mut replies = self.0.lock();
        replies.retain(|(_, made, _)| made.elapsed() < REPLY_KEPT);
        let found = replies.iter().find(|(of, ..)| *of == step);
        found.map(|(.., reply)| reply.clone())
    }

    fn put(&self, step: VersionStep, reply: Bytes) {
        let mut replies = self.0.lock();
        replies.truncate(REPLIES_MAX - 1);
        replies.insert(0, (step, Instant::now(), reply));
    }
}

/// Returns the encoded reply. A restricted client sees only the quotas of its own directories.
pub(crate) async fn answer(
    replica: &Arc<Replica>,
    identity: Option<Arc<ClientIdentity>>,
    (known, known_fills): (Option<Epoch>, Option<Epoch>),
    deadline: Instant,
) -> Result<Bytes, CallError> {
    let is_shown = move |quota: &Quota| {
        (identity.as_ref()).is_none_or(|it| it.grants(quota.dir, AccessRight::Read))
    };
    let group = &replica.group;
    let point = group.ready_to_read_anywhere(deadline).await;
    let changes = group.read_at(point.map_err(not_read)?, |store| match known {
        Some(known) => encoded_changes(replica, store, (known, known_fills), &is_shown),
        None => Ok(None),
    });
    let changes = changes.ok_or_else(being_replaced)?;
    if let Some(reply) = changes.map_err(|fault| unreadable(&fault))? {
        return Ok(reply);
    }
    let whole = replica.answer_from_view(move |shared| {
        let whole = || {
            let mut map = shared.view.map.first_page();
            map.quotas.retain(&is_shown);
            encoded(RegistryReply::Map(map))
        };
        if shared.view.map.quotas.iter().all(&is_shown) {
            shared.map_reply.get_or_init(whole).clone()
        } else {
            whole()
        }
    });
    whole.await
}

/// Returns `None` if the peer needs the whole map.
fn encoded_changes(
    replica: &Replica,
    store: &dyn StoreRead,
    known: MapVersion,
    is_shown: &impl Fn(&Quota) -> bool,
) -> Result<Option<Bytes>, Fault> {
    let fills = known.1.map(|_| fill_epoch(store)).transpose()?;
    let current = (map_version(store)?.0, fills);
    if known == current {
        return Ok(Some(encoded(RegistryReply::Unchanged)));
    }
    if let Some(reply) = replica.map_replies.get((known, current)) {
        return Ok(Some(reply));
    }
    let Some(mut changes) = map_changes(store, known.0, known.1)? else {
        return Ok(None);
    };
    let is_for_all = changes.quotas.is_none();
    (changes.quotas.iter_mut()).for_each(|all| all.retain(is_shown));
    let reply = encoded(RegistryReply::MapChanges(changes));
    if is_for_all {
        replica.map_replies.put((known, current), reply.clone());
    }
    Ok(Some(reply))
}

/// Returns a further page of the map, or named entries.
pub(crate) async fn answer_part(
    replica: &Arc<Replica>,
    part: MapPart,
    deadline: Instant,
) -> RegistryOutcome {
    let point = replica.group.ready_to_read_anywhere(deadline).await;
    let point = point.map_err(not_read)?;
    let entries = match part {
        MapPart::After { node, service } => {
            let page = replica.answer_from_view(move |it| it.view.map.page_after(node, service));
            page.await?
        }
        MapPart::Named { nodes, services } => {
            if nodes.len().max(services.len()) > NAMED_ENTRIES_MAX {
                return Err(Refusal::Invalid(InvalidArgument::List).into());
            }
            let read = (replica.group).read_at(point, |it| named_entries(it, &nodes, &services));
            let read = read.ok_or_else(being_replaced)?;
            read.map_err(|fault| unreadable(&fault))?
        }
    };
    Ok(RegistryReply::MapChanges(entries))
}

fn being_replaced() -> CallError {
    CallError::Unavailable("a checkpoint is being installed".into())
}

fn encoded(reply: RegistryReply) -> Bytes {
    let outcome: RegistryOutcome = Ok(reply);
    encode(&outcome).into()
}
