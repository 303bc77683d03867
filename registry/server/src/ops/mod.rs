//! The [`Operation`] of each request, grouped by subject.

mod administration;
mod disks;
mod map;
mod processes;
mod reports;
mod sign_in;
mod status;

use eggs_proto::credential::CertificateSubject;
use eggs_proto::registry::RegistryRequest;
use eggs_proto::{CallResult, registry_requests};

use crate::operation::{AuditEntry, EncodedReply, Operation, RequestContext};

/// What the handler has to do around a request that its sender may send.
pub(crate) struct PermittedRequest {
    pub is_forwarded: bool,
    pub audit_entry: Option<AuditEntry>,
}

fn check_caller<R, T: Operation<R>>(
    subject: &CertificateSubject,
    request: &T,
) -> Option<PermittedRequest> {
    let is_permitted = request.caller().permits(subject, request);
    is_permitted.then(|| PermittedRequest {
        is_forwarded: T::IS_FORWARDED,
        audit_entry: request.audit_entry(),
    })
}

macro_rules! dispatch {
    ($($kind:ident($request:ty),)*) => {
        /// Returns `None` if the subject may not send the request.
        pub(crate) fn authorize_request(
            subject: &CertificateSubject,
            request: &RegistryRequest,
        ) -> Option<PermittedRequest> {
            match request {
                $(RegistryRequest::$kind(request) => check_caller(subject, request),)*
            }
        }

        /// See [`Operation::serve`]. With a box for each kind, no request pays for the largest.
        pub(crate) async fn serve_request(
            request: RegistryRequest,
            cx: &RequestContext<'_>,
        ) -> CallResult<EncodedReply> {
            match request {
                $(RegistryRequest::$kind(request) => Box::pin(request.serve(cx)).await.map(Into::into),)*
            }
        }
    };
}

registry_requests!(dispatch);
