//! Stages and unstages volumes, and hands them to the next process.

use std::collections::BTreeMap;
use std::path::{Component, Path};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use eggs_rpc::CertifiedKey;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::RwLock;
use tonic::Status;

use super::MountsContext;
use super::credential::parse_credential;
use super::daemon::{DaemonHandle, DaemonOrder, DaemonState};
use crate::calls::{CallClaim, CallResult, ClaimKind, PendingCalls, quote_input, require_field};
use crate::capability::require_capability;
use crate::cluster::StatusContext as _;
use crate::host::{
    CredentialSource, MountTable, StageKey, StagedVolume, check_mount_point, read_mounts,
};
use crate::spec::{NodeStageVolumeRequest, NodeUnstageVolumeRequest};

/// The key of the credential in the Secret of a static volume.
const SECRET_KEY: &str = "credential";
/// Sidecars and kubelet add attributes with these prefixes.
const KUBERNETES_PREFIXES: [&str; 2] = ["csi.storage.k8s.io/", "storage.kubernetes.io/"];
const ATTRIBUTE_BYTES_MAX: usize = 4095;
const CALLS_WAIT_MAX: Duration = Duration::from_secs(10);

pub(super) struct StagingArea {
    context: Arc<MountsContext>,
    pending: PendingCalls,
    /// `None` once the process hands its volumes over.
    daemons: Mutex<Option<BTreeMap<StageKey, DaemonHandle>>>,
    /// Each call holds it for reading, so that none is under way when the next process begins.
    calls: RwLock<()>,
}

impl StagingArea {
    /// Takes over the volumes of the previous process. After a reboot, it mounts them afresh.
    pub(super) fn resume_volumes(context: Arc<MountsContext>) -> Result<Self> {
        let (host, mut daemons) = (&context.host, BTreeMap::new());
        let mounts = MountTable::read_own()?;
        let exists = |path: &Path| mounts.find_top(path).is_some() || path.is_dir();
        for key in host.list_keys().context("list the staged volumes")? {
            match host.read_staged(&key) {
                Ok(Some(volume)) if exists(&volume.staging_path) => {
                    daemons.insert(key, DaemonHandle::supervise_volume(context.clone(), volume));
                }
                Ok(_) => host.remove_staged(&key).context("remove a stale volume")?,
                Err(error) => {
                    let dir = host.volume_dir(&key);
                    tracing::error!(dir = %dir.display(), %error, "cannot resume a volume");
                }
            }
        }
        Ok(Self {
            context,
            pending: PendingCalls::default(),
            daemons: Mutex::new(Some(daemons)),
            calls: RwLock::new(()),
        })
    }

    /// Ends all daemons, and waits for the calls under way.
    pub(super) async fn end_daemons(&self, order: DaemonOrder) {
        // All volumes pause from here on, so a slow call should end first.
        let quiet = tokio::time::timeout(CALLS_WAIT_MAX, self.calls.write()).await;
        let daemons = self.daemons.lock().take().unwrap_or_default();
        drop(quiet);
        join_all(daemons.into_values().map(|daemon| daemon.end_daemon(order))).await;
        drop(self.calls.write().await);
    }

    pub(super) async fn stage_volume(&self, request: &NodeStageVolumeRequest) -> CallResult<()> {
        let (volume, given) = self.parse_request(request)?;
        let (key, path) = (volume.stage_key(), &volume.staging_path);
        let _claim = self.claim_path(path)?;
        let _call = self.calls.read().await;
        if let Some(daemon) = self.find_daemon(&key)? {
            if self.read_volume(&key)?.as_ref() != Some(&volume) {
                let text = format!("{} has another volume, or other options", path.display());
                return Err(Status::already_exists(text));
            }
            // A daemon that serves may have renewed its credential.
            if let Some(key) = given.filter(|_| *daemon.state.borrow() != DaemonState::Serving) {
                self.context.write_credential(&volume, &key)?;
            }
            await_start(daemon).await?.map_err(Status::unavailable)?;
            return read_mounts()?.find_volume(path).map(drop).ok_or_else(|| {
                let text = format!("{} was unmounted by hand; stop its pods", path.display());
                Status::failed_precondition(text)
            });
        }
        check_mount_point(path, &read_mounts()?)?;
        let credential = match given {
            Some(given) => given,
            None => self.context.fetch_credential(&volume.volume_id).await?,
        };
        let failure = match self.start_volume(&volume, &credential) {
            Ok(daemon) => match await_start(daemon).await? {
                Ok(()) => return Ok(()),
                Err(cause) => Status::internal(cause),
            },
            Err(failure) => failure,
        };
        // kubelet does not unstage after a failure.
        self.remove_volume(&key).await?;
        Err(failure)
    }

    pub(super) async fn unstage_volume(
        &self,
        request: &NodeUnstageVolumeRequest,
    ) -> CallResult<()> {
        let id = require_field("volume_id", &request.volume_id)?;
        let (host, mounts) = (&self.context.host, read_mounts()?);
        let path = host.check_path("staging_target_path", &request.staging_target_path, &mounts)?;
        let (key, _claim) = (StageKey::for_path(&path), self.claim_path(&path)?);
        let _call = self.calls.read().await;
        if (self.read_volume(&key)?).is_some_and(|staged| staged.volume_id != id) {
            return Ok(());
        }
        let device = mounts.find_volume(&path).map(|staged| staged.device);
        let mut others = mounts.0.iter().filter(|row| row.point != path);
        if let Some(user) = others.find(|it| Some(it.device) == device && host.is_below_kubelet(it))
        {
            let text = format!("the volume is still published at {}", user.point.display());
            return Err(Status::failed_precondition(text));
        }
        self.remove_volume(&key).await
    }

    fn start_volume(&self, volume: &StagedVolume, key: &CertifiedKey) -> CallResult<DaemonHandle> {
        let written = self.context.host.write_staged(volume);
        written.or_status("write the record of the volume")?;
        self.context.write_credential(volume, key)?;
        let mut daemons = self.daemons.lock();
        let daemons = daemons.as_mut().ok_or_else(handing_over)?;
        let daemon = DaemonHandle::supervise_volume(self.context.clone(), volume.clone());
        daemons.insert(volume.stage_key(), daemon.clone());
        tracing::info!(volume = volume.volume_id, "staging a volume");
        Ok(daemon)
    }

    /// Leaves no process, mount, descriptor or credential of a volume.
    async fn remove_volume(&self, key: &StageKey) -> CallResult<()> {
        if let Some(daemon) = self.find_daemon(key)? {
            if daemon.end_daemon(DaemonOrder::Unmount).await != DaemonOrder::Unmount {
                return Err(handing_over());
            }
            self.daemons.lock().as_mut().map(|all| all.remove(key));
        }
        if let Some(volume) = self.read_volume(key)? {
            if read_mounts()?.find_volume(&volume.staging_path).is_some() {
                let path = volume.staging_path.display();
                return Err(Status::internal(format!(
                    "cannot unmount {path}; run `umount -l`"
                )));
            }
            tracing::info!(volume = volume.volume_id, "unstaged a volume");
        }
        let removed = self.context.host.remove_staged(key);
        removed.or_status("remove the record of the volume")
    }

    /// Fails during a handover.
    fn find_daemon(&self, key: &StageKey) -> CallResult<Option<DaemonHandle>> {
        let daemons = self.daemons.lock();
        Ok(daemons.as_ref().ok_or_else(handing_over)?.get(key).cloned())
    }

    fn read_volume(&self, key: &StageKey) -> CallResult<Option<StagedVolume>> {
        let volume = self.context.host.read_staged(key);
        volume.or_status("read the record of a staged volume")
    }

    fn claim_path(&self, path: &Path) -> CallResult<CallClaim> {
        let subject = path.display().to_string();
        self.pending.claim_subject(subject, ClaimKind::Exclusive)
    }

    /// Returns the volume of a request, and its credential if it is a static one.
    fn parse_request(
        &self,
        request: &NodeStageVolumeRequest,
    ) -> CallResult<(StagedVolume, Option<CertifiedKey>)> {
        let (host, path) = (&self.context.host, &request.staging_target_path);
        let mut volume = StagedVolume {
            volume_id: require_field("volume_id", &request.volume_id)?.to_owned(),
            staging_path: host.check_path("staging_target_path", path, &read_mounts()?)?,
            is_read_only: require_capability(request.volume_capability.as_ref())?.is_read_only,
            credential: CredentialSource::Controller,
            root: None,
            subdirectory: None,
        };
        for (key, value) in &request.volume_context {
            let is_plain = (1..=ATTRIBUTE_BYTES_MAX).contains(&value.len())
                && !value.contains('\0')
                && !Path::new(value)
                    .components()
                    .any(|it| it == Component::ParentDir);
            match key.as_str() {
                "root" if is_plain => volume.root = Some(value.clone()),
                "subdirectory" if is_plain => volume.subdirectory = Some(value.clone()),
                _ if KUBERNETES_PREFIXES.iter().any(|it| key.starts_with(it)) => {}
                _ => {
                    return Err(Status::invalid_argument(format!(
                        "the attribute {} is invalid: give root, or a subdirectory without `..`",
                        quote_input(key)
                    )));
                }
            }
        }
        if request.secrets.is_empty() {
            return Ok((volume, None));
        }
        volume.credential = CredentialSource::Request;
        let text = request.secrets.get(SECRET_KEY).ok_or_else(|| {
            Status::invalid_argument(format!(
                "the Secret of the volume lacks the key {SECRET_KEY}"
            ))
        })?;
        Ok((volume, Some(parse_credential(text)?)))
    }
}

/// Waits until the daemon serves, or returns why it has failed.
async fn await_start(mut daemon: DaemonHandle) -> CallResult<Result<(), String>> {
    let state = daemon.state.wait_for(|it| *it != DaemonState::Starting);
    match state.await.map_or(DaemonState::Ended, |it| it.clone()) {
        DaemonState::Serving => Ok(Ok(())),
        DaemonState::Failed(cause) => Ok(Err(format!("cannot mount the volume: {cause}"))),
        DaemonState::Starting | DaemonState::Ended => Err(handing_over()),
    }
}

fn handing_over() -> Status {
    Status::unavailable("`eggscsi mounts` is stopping; repeat the call")
}
