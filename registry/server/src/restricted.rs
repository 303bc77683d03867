//! Requests of restricted clients (ADR 57). They may fetch the cluster map and their share of the
//! limits, and renew their credentials.

use std::time::Instant;

use bytes::Bytes;
use eggs_cluster::access::needs;
use eggs_proto::hello::Secret;
use eggs_proto::registry::{RegistryReply, RegistryRequest};
use eggs_proto::{
    AccessDenial, AccessProblem, AccessRight, AdmissionVerdict, CallError, ClientIdentity, Refusal,
    RenewalRule, RequestId, Time, decode, decode_request, encode,
};
use eggs_registry_state::{RegistryCommand, RegistryOutcome, client_identity};
use eggs_rpc::Reply;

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

/// Refuses all requests but those that restricted clients may send.
pub(crate) fn permit(
    identity: &ClientIdentity,
    body: &[u8],
) -> Result<(), (&'static str, CallError)> {
    let request: RegistryRequest = decode_request(body).map_err(|error| ("unreadable", error))?;
    let may_renew = identity.renewal == RenewalRule::ByClient;
    let is_renewal = matches!(request, RegistryRequest::RenewIdentity { .. });
    if needs::permits_registry(&request) && (may_renew || !is_renewal) {
        return Ok(());
    }
    let denial = AccessDenial {
        identity: identity.name.clone(),
        problem: AccessProblem::Request,
        inode: None,
    };
    let refusal = Refusal::Denied(Box::new(denial));
    Err((request.kind(), refusal.into()))
}

/// Issues another credential with the same rights and lifetime.
pub(crate) async fn renew(
    replica: &Replica,
    (identity, secret): (&ClientIdentity, &Secret),
    id: RequestId,
    deadline: Instant,
) -> RegistryOutcome {
    // The serial number is the time at which the credential was issued.
    let lifetime = identity.expires.ms_since(Time(identity.serial));
    let command = RegistryCommand::RenewIdentity {
        serial: identity.serial,
        identity: ClientIdentity {
            expires: replica.group.clock().date.plus_ms(lifetime),
            ..identity.clone()
        },
    };
    match replica.propose(&command, Some(id), deadline).await? {
        RegistryReply::Issued(renewed) => {
            let old = secret.derive_identity(identity);
            let new = secret.derive_identity(&renewed);
            Ok(RegistryReply::Renewed(old.pack_renewed(renewed, &new)))
        }
        _other => Err(CallError::Unavailable("an unexpected reply".into())),
    }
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
