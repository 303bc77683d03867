//! Requests of restricted clients (ADR 57). They may fetch the cluster map and their share of the
//! limits, and renew their credentials.

use eggs_proto::{
    AccessDenial, AccessProblem, AdmissionVerdict, CallError, ClientIdentity, Refusal,
};
use eggs_registry_state::client_identity;
use eggs_rpc::Peer;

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
