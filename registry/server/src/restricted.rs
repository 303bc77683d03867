//! Requests of restricted clients (ADR 57). They may fetch the cluster map and their share of the
//! limits, and renew their credentials.

use bytes::Bytes;
use eggs_proto::registry::RegistryReply;
use eggs_proto::{
    AccessDenial, AccessProblem, AccessRight, AdmissionVerdict, CallError, ClientIdentity, Refusal,
    decode, encode,
};
use eggs_registry_state::{RegistryOutcome, client_identity};
use eggs_rpc::{Peer, Reply};

use crate::queries;
use crate::replica::Replica;

/// Decides whether a restricted client may connect.
pub(crate) fn admit(replica: &Replica, identity: &ClientIdentity) -> AdmissionVerdict {
    let name = &identity.name;
    match replica
        .group
        .read_local(|store| client_identity(store, name))
    {
        Ok(Some(issued)) if identity.serial < issued.valid_from => AdmissionVerdict::Revoked,
        Ok(_) => AdmissionVerdict::Accepted,
        Err(fault) => {
            queries::unreadable(&fault);
            AdmissionVerdict::NotReady
        }
    }
}

/// The error for a request that this peer may not send.
pub(crate) fn denial(peer: &Peer) -> CallError {
    let Some(identity) = &peer.identity else {
        return CallError::Forbidden;
    };
    let denial = AccessDenial {
        identity: identity.name.clone(),
        problem: AccessProblem::Request,
        inode: None,
    };
    Refusal::Denied(Box::new(denial)).into()
}

/// Removes from a cluster map what does not concern the client: the quotas of other directories.
pub(crate) fn filter(identity: &ClientIdentity, reply: Reply) -> Reply {
    match decode::<RegistryOutcome>(&reply.body) {
        Ok(Ok(RegistryReply::Map(mut map))) => {
            map.quotas
                .retain(|quota| identity.grants(quota.dir, AccessRight::Read));
            let outcome: RegistryOutcome = Ok(RegistryReply::Map(map));
            Reply {
                body: encode(&outcome).into(),
                payload: Bytes::new(),
            }
        }
        Ok(_) | Err(_) => reply,
    }
}
