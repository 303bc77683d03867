//! The connection to the cluster: its addresses, small files, and errors as codes of gRPC.

use std::fmt::Display;

use eggs_client::{
    AttributeChange, Bytes, Client, ClientConfig, ClientError, Credentials, HostAddress, InodeId,
    Name, NewAttributes, OptionalResult as _, Refusal, Replace,
};
use eggs_proto::InvalidArgument;
use tonic::{Code, Status};

use crate::calls::CallResult;

/// The directory with the credentials of volumes, within the driver's directory.
pub(crate) const CREDENTIALS_NAME: &str = "credentials";
/// A credential with the longest list of revocations fits.
const FILE_BYTES_MAX: usize = 4 << 20;

pub(crate) async fn connect_cluster(
    registry: &[HostAddress],
    key: Credentials,
) -> CallResult<Client> {
    let config = ClientConfig::new(registry.to_vec(), key, "eggscsi");
    let connected = Box::pin(Client::connect(config)).await;
    connected.or_status("connect to the cluster")
}

pub(crate) const fn root_attributes(mode: u32) -> NewAttributes {
    NewAttributes::new(mode, 0, 0)
}

/// Returns the content of a small file, or `None` if it does not exist.
pub(crate) async fn read_small_file(
    client: &Client,
    dir: InodeId,
    name: &Name,
) -> Result<Option<Bytes>, ClientError> {
    let Some(found) = client.lookup(dir, name).await.if_found()? else {
        return Ok(None);
    };
    let reader = client.open(found.inode).await?;
    Box::pin(reader.read_at(0, FILE_BYTES_MAX)).await.map(Some)
}

/// Creates or replaces a file for root alone, atomically.
pub(crate) async fn write_small_file(
    client: &Client,
    dir: InodeId,
    name: &Name,
    content: &[u8],
) -> Result<(), ClientError> {
    let mut writer = client.create(dir, root_attributes(0o600), "eggscsi");
    Box::pin(writer.write(content)).await?;
    let published = writer.publish_as(name, Replace::Files, AttributeChange::default());
    Box::pin(published).await.map(drop)
}

/// Turns the failure of a request into the answer to a call.
pub(crate) trait StatusContext<T> {
    /// `action` completes the words "cannot ...".
    fn or_status(self, action: impl Display) -> CallResult<T>;
}

impl<T> StatusContext<T> for Result<T, ClientError> {
    fn or_status(self, action: impl Display) -> CallResult<T> {
        self.map_err(|error| Status::new(choose_code(&error), format!("cannot {action}: {error}")))
    }
}

impl<T> StatusContext<T> for std::io::Result<T> {
    fn or_status(self, action: impl Display) -> CallResult<T> {
        self.map_err(|error| Status::internal(format!("cannot {action}: {error}")))
    }
}

/// Sidecars take `UNAVAILABLE` and `ABORTED` for an unknown outcome, and others for a failure.
fn choose_code(error: &ClientError) -> Code {
    const CODES: [(Refusal, Code); 8] = [
        (Refusal::NotEmpty, Code::Aborted),
        (Refusal::QuotaExceeded, Code::ResourceExhausted),
        (Refusal::TooManySnapshots, Code::ResourceExhausted),
        // The cluster has too many quotas or identities.
        (
            Refusal::Invalid(InvalidArgument::List),
            Code::ResourceExhausted,
        ),
        (Refusal::HasSnapshots, Code::FailedPrecondition),
        (Refusal::CatalogHidden, Code::FailedPrecondition),
        (Refusal::RetentionLocked, Code::FailedPrecondition),
        (Refusal::Forbidden, Code::PermissionDenied),
    ];
    if error.is_retryable() {
        return Code::Unavailable;
    }
    if let ClientError::Unauthorized { .. } | ClientError::Refused(Refusal::Denied(_)) = error {
        return Code::PermissionDenied;
    }
    let mut codes = CODES.into_iter();
    let listed =
        codes.find(|(refusal, _)| matches!(error, ClientError::Refused(it) if it == refusal));
    listed.map_or(Code::Internal, |(_, code)| code)
}
