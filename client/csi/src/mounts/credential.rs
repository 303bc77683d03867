//! Gets the credential of a volume, and keeps it in a file while the volume is staged.

use std::path::PathBuf;

use eggs_client::{Credentials, FollowLast, PeerRole};
use eggs_rpc::{CertifiedKey, ExistingFile};
use tonic::Status;

use super::MountsContext;
use crate::calls::{CallResult, quote_input};
use crate::cluster::{CREDENTIALS_NAME, StatusContext as _, connect_cluster, read_small_file};
use crate::host::StagedVolume;
use crate::ids::VolumeId;

/// Refuses the cluster secret, which must not reach the disk of a node.
pub(super) fn parse_credential(text: &str) -> CallResult<CertifiedKey> {
    let key = CertifiedKey::from_text(text).ok();
    key.filter(|key| !key.claims().subject.is_authority())
        .ok_or_else(|| {
            let text = "the credential is not a file of `eggscli access identity issue`";
            Status::invalid_argument(text)
        })
}

impl MountsContext {
    pub(super) fn credential_path(&self, volume: &StagedVolume) -> PathBuf {
        self.host.volume_dir(&volume.stage_key()).join("credential")
    }

    pub(super) fn write_credential(&self, of: &StagedVolume, key: &CertifiedKey) -> CallResult<()> {
        let written = key.write_file(&self.credential_path(of), ExistingFile::Replace);
        written.or_status("write the credential of the volume")
    }

    /// Reads the credential that the controller has stored. Each call reads `--secret-file` anew,
    /// because Kubernetes updates that file.
    pub(super) async fn fetch_credential(&self, volume_id: &str) -> CallResult<CertifiedKey> {
        let (cluster, shown) = (&self.options.cluster, quote_input(volume_id));
        let missing = || {
            Status::not_found(format!(
                "the controller has no volume {shown}; a static one needs a nodeStageSecretRef"
            ))
        };
        let id = VolumeId::parse_id(volume_id).ok_or_else(missing)?;
        let file = self.options.secret_file.as_ref().ok_or_else(|| {
            let text = "`eggscsi mounts` has no --secret-file, so it mounts only static volumes";
            Status::failed_precondition(text)
        })?;
        let own = Credentials::from_file(file, PeerRole::Client);
        let own = own.map_err(|error| Status::failed_precondition(error.to_string()))?;
        let client = connect_cluster(&cluster.registry, own).await?;
        let path = match client.identity() {
            Some(_) => PathBuf::from("/"),
            None => cluster.directory.join(CREDENTIALS_NAME),
        };
        let action = format!(
            "read the credential of volume {shown} in {}",
            path.display()
        );
        let dir = client.resolve(path.as_os_str().as_encoded_bytes(), FollowLast::Yes);
        let dir = dir.await.or_status(&action)?.inode;
        let text = read_small_file(&client, dir, &id.to_name()).await;
        let text = text.or_status(action)?.ok_or_else(missing)?;
        if text.is_empty() {
            return Err(Status::permission_denied(format!(
                "the identity of volume {id} is revoked; remove {CREDENTIALS_NAME}/{id} for a new one"
            )));
        }
        parse_credential(&String::from_utf8_lossy(&text))
    }
}
