//! Answers requests for the cluster map, on any replica (ADR 88).

use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use eggs_host::not_read;
use eggs_proto::registry::RegistryReply;
use eggs_proto::{
    AccessRight, CallError, ClientIdentity, Epoch, InvalidArgument, MapPart, NAMED_ENTRIES_MAX,
    Quota, Refusal, encode,
};
use eggs_registry_state::{RegistryOutcome, map_changes, named_entries};

use crate::queries::unreadable;
use crate::replica::Replica;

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
    let changes = group.read_at(point.map_err(not_read)?, |store| {
        known.map_or(Ok(None), |known| map_changes(store, known, known_fills))
    });
    let changes = changes.ok_or_else(being_replaced)?;
    if let Some(mut changes) = changes.map_err(|fault| unreadable(&fault))? {
        if (Some(changes.epoch), changes.fill_epoch) == (known, known_fills) {
            return Ok(encoded(RegistryReply::Unchanged));
        }
        changes
            .quotas
            .iter_mut()
            .for_each(|all| all.retain(&is_shown));
        return Ok(encoded(RegistryReply::MapChanges(changes)));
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
