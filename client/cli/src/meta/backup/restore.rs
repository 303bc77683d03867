//! `meta restore DIR`: fills an empty cluster.
//!
//! 1. Read and verify all pieces.
//! 2. Check that all groups are empty, and that all processes have enough space. Then pause
//!    collection, and stop serving all groups.
//! 3. Write the rows to the logs of shards and coordinator.
//! 4. Finish the shards, then the coordinator. Set retention locks and the states of disks.
//! 5. [Find the content](super::relink) that has moved since the backup.
//!
//! The registry's knowledge of processes and disks is not restored, because they report to it
//! themselves.
//!
//! After an interruption, run it again. It fills incomplete groups, and keeps complete ones.

use std::path::Path;
use std::time::{Duration, Instant};

use eggs_client::{Client, ClientError};
use eggs_proto::meta::{MetaReply, MetaRequest, RestoreState, RestoreStep};
use eggs_proto::registry::{RegistryRequest, SetQuota, SetServiceState};
use eggs_proto::settings::SettingChange;
use eggs_proto::{CallError, GroupId};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::json;

use super::image::{BackupImage, GroupImage, parse_manual};
use super::space::{self, TightDisks};
use super::store::BackupStore;
use super::verify::check;
use super::{GROUPS_AT_ONCE, PAUSE, hold_collection, relink};
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::disk::parse_service;
use crate::meta::ask::{leader_of, needs_secret};
use crate::output::{OutputFormat, VerbOutput};
use crate::progress::count_bar;

/// Longest step of a group.
const PATIENCE: Duration = Duration::from_secs(30);

/// Whether a backup of another cluster may be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OtherCluster {
    Refused,
    Allowed,
}

/// Fills an empty cluster.
pub(crate) async fn restore(
    context: &VerbContext,
    dir: &Path,
    number: Option<u64>,
    (other, tight): (OtherCluster, TightDisks),
) -> Result<ExitStatus, VerbFailure> {
    let begin = Instant::now();
    let store = BackupStore::open(dir)?;
    let image = store.image(number)?;
    let cluster = context.cluster_name()?;
    if cluster != image.cluster && other == OtherCluster::Refused {
        let sentence = format!(
            "the backup is of cluster {}, this is {cluster}; --other-cluster restores it all the same, but the blocks of \
             files are only found if the disks are here",
            image.cluster
        );
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    let level = context.client.map().level;
    if image.level > level {
        let sentence = format!(
            "the backup is of a cluster with feature level {}, this one has {level}: install the version of that cluster, \
             and type `eggscli upgrade finish`",
            image.level
        );
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    let problems: Vec<_> = image
        .groups
        .iter()
        .flat_map(|group| check(&store, group))
        .collect();
    if !problems.is_empty() {
        let sentence = format!(
            "the backup is damaged, nothing was restored: {}",
            problems.join("; ")
        );
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    let filling = RestoreContext {
        client: &context.client,
        store: &store,
        restore: attempt(&image),
        tight,
    };
    filling.run(&image).await?;
    filling.set_locks(&image).await?;
    filling.set_rights(&image).await?;
    // The image is a backup of the present state. Further images may follow it from now on.
    let noted = context.client.change_setting(SettingChange::NoteBackup);
    let failed = |error| VerbFailure::remote("report the restore to", "the registry", &error);
    noted.await.map_err(failed)?;
    let disks = filling.set_disks(&image).await;
    let content = if cluster == image.cluster {
        Some(relink(&context.client).await?)
    } else {
        None
    };
    let mut output = VerbOutput::new();
    let rows = image.groups.iter().flat_map(|group| &group.tables);
    let rows: u64 = rows.map(|table| table.rows).sum();
    match context.format {
        OutputFormat::Text => {
            for (disk, why) in &disks {
                output.line(format!("the state of disk {disk} is not restored: {why}"))?;
            }
            output.line(format!(
                "image {} is restored: {rows} rows; check it with `eggscli fsck`",
                image.number
            ))?;
            match &content {
                Some(content) => output.lines(&content.lines())?,
                None => output.line(
                    "collection is paused; if the disks are here, type `eggscli meta relink`",
                )?,
            }
        }
        OutputFormat::Json => output.json(&json!({
            "image": image.number,
            "rows": rows,
            "content": content.as_ref().map(|content| content.json()),
            "disks_not_restored": disks.iter().map(|(disk, _)| disk).collect::<Vec<_>>(),
            "ms": begin.elapsed().as_secs_f64() * 1000.0,
        }))?,
    }
    output.finish()?;
    Ok(if disks.is_empty() {
        content.map_or(ExitStatus::Fine, |content| content.exit_status())
    } else {
        ExitStatus::Partly
    })
}

/// A number that is equal for all attempts with the same image. So a later attempt recognizes
/// finished groups.
fn attempt(image: &BackupImage) -> u64 {
    let id = eggs_proto::image::PieceId::of(image.encode().as_bytes());
    id.0.iter()
        .take(8)
        .fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}

struct RestoreContext<'a> {
    client: &'a Client,
    store: &'a BackupStore,
    restore: u64,
    tight: TightDisks,
}

impl RestoreContext<'_> {
    async fn run(&self, image: &BackupImage) -> Result<(), VerbFailure> {
        let filled = |group: &&GroupImage| group.group != GroupId::REGISTRY.0;
        let groups: Vec<&GroupImage> = image.groups.iter().filter(filled).collect();
        let looked = stream::iter(&groups)
            .map(|image| async move { (*image, self.step(image, RestoreStep::Look).await) })
            .buffered(GROUPS_AT_ONCE);
        let looked: Vec<_> = looked.collect().await;
        let mut rest = Vec::new();
        for (image, state) in looked {
            let group = GroupId(image.group);
            match state? {
                RestoreState::Empty | RestoreState::Under { .. } => rest.push(image),
                // An earlier attempt already finished this group.
                RestoreState::Done { restore } if restore == self.restore => {}
                RestoreState::InUse | RestoreState::Done { .. } | RestoreState::Unreadable => {
                    let sentence = format!(
                        "{group} is not empty: only an empty cluster can be filled; nothing was changed"
                    );
                    return Err(VerbFailure::new(ExitStatus::Failed, sentence));
                }
            }
        }
        match self.tight {
            TightDisks::Refused => space::check(self.client, &rest).await?,
            TightDisks::Allowed => {}
        }
        hold_collection(self.client).await?;
        self.each(&rest, |image| self.begin(image)).await?;
        let progress = count_bar("groups filled", rest.len() as u64);
        let filling = stream::iter(&rest).map(|image| self.fill(image));
        let mut filling = std::pin::pin!(filling.buffer_unordered(GROUPS_AT_ONCE));
        while filling.try_next().await?.is_some() {
            progress.inc(1);
        }
        // The coordinator is last, because it makes directories on the shards.
        let (last, shards): (Vec<&GroupImage>, Vec<&GroupImage>) =
            rest.iter().partition(|image| image.group == GroupId::CDC.0);
        self.each(&shards, |image| self.end(image)).await?;
        self.each(&last, |image| self.end(image)).await
    }

    async fn each<'b, F>(
        &self,
        groups: &'b [&'b GroupImage],
        work: impl Fn(&'b GroupImage) -> F,
    ) -> Result<(), VerbFailure>
    where
        F: Future<Output = Result<(), VerbFailure>>,
    {
        let all = stream::iter(groups.iter().copied()).map(work);
        all.buffer_unordered(GROUPS_AT_ONCE).try_collect().await
    }

    async fn begin(&self, image: &GroupImage) -> Result<(), VerbFailure> {
        match self.step(image, RestoreStep::Begin).await? {
            RestoreState::Under { restore, next: 0 } if restore == self.restore => Ok(()),
            other => Err(unexpected(image, other)),
        }
    }

    async fn fill(&self, image: &GroupImage) -> Result<(), VerbFailure> {
        for (sequence, piece) in (0..).zip(&image.pieces) {
            let read = piece.name().and_then(|id| self.store.read(id));
            let bytes = read.map_err(|why| VerbFailure::new(ExitStatus::Failed, why))?;
            let chunk = bytes.into();
            let state = self
                .step(image, RestoreStep::Part { sequence, chunk })
                .await?;
            let taken = RestoreState::Under {
                restore: self.restore,
                next: sequence + 1,
            };
            if state != taken {
                return Err(unexpected(image, state));
            }
        }
        Ok(())
    }

    async fn end(&self, image: &GroupImage) -> Result<(), VerbFailure> {
        let parts = image.pieces.len() as u32;
        match self.step(image, RestoreStep::End { parts }).await? {
            RestoreState::Done { restore } if restore == self.restore => Ok(()),
            other => Err(unexpected(image, other)),
        }
    }

    /// Repeats a request to the current leader until it is finished.
    async fn step(
        &self,
        image: &GroupImage,
        step: RestoreStep,
    ) -> Result<RestoreState, VerbFailure> {
        let group = GroupId(image.group);
        let begin = Instant::now();
        let restore = self.restore;
        let request = MetaRequest::Restore {
            group,
            restore,
            step,
        };
        let mut last = String::from("it has no leader");
        while begin.elapsed() < PATIENCE {
            if let Some((leader, _)) = leader_of(self.client, group).await? {
                match self.client.meta(leader, &request).await {
                    Ok(Ok(MetaReply::Restoring(state))) => return Ok(state),
                    Ok(Ok(_)) => return Err(super::nonsense(leader)),
                    Ok(Err(CallError::Forbidden)) => return Err(needs_secret()),
                    Ok(Err(error)) => last = error.to_string(),
                    Err(error) => last = error.to_string(),
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
        let sentence =
            format!("{group} cannot be filled: {last}; repeat the command to begin again");
        Err(VerbFailure::new(ExitStatus::Failed, sentence))
    }

    /// Restores identities and quotas. A quota that the registry has stays.
    async fn set_rights(&self, image: &BackupImage) -> Result<(), VerbFailure> {
        let (client, map) = (&self.client, self.client.map());
        let identities = image.identities.iter().map(|issued| {
            eggs_proto::authority::CertificateChange::RestoreIdentity(issued.clone())
        });
        let missing = image
            .quotas
            .iter()
            .filter(|quota| map.quotas.iter().all(|set| set.dir != quota.dir));
        let quotas = missing.map(|quota| SetQuota {
            dir: quota.dir,
            limits: Some(quota.limits),
        });
        let identities = identities.map(RegistryRequest::from);
        for request in identities.chain(quotas.map(RegistryRequest::from)) {
            let set = client.registry(request).await;
            set.map_err(|error| VerbFailure::remote("restore", "identities and quotas", &error))?;
        }
        Ok(())
    }

    /// Restores the retention locks, without their notices. A longer lock of the registry stays.
    async fn set_locks(&self, image: &BackupImage) -> Result<(), VerbFailure> {
        for &(dir, keep_ms) in &image.retention_locks {
            let lock = SettingChange::LockRetention { dir, keep_ms };
            match self.client.change_setting(lock).await {
                Ok(()) | Err(ClientError::Refused(eggs_proto::Refusal::RetentionLocked)) => {}
                Err(error) => return Err(VerbFailure::remote("restore the lock of", dir, &error)),
            }
        }
        Ok(())
    }

    /// Restores the states of disks. Returns the disks for which this failed.
    async fn set_disks(&self, image: &BackupImage) -> Vec<(String, String)> {
        let mut failed = Vec::new();
        for disk in &image.disks {
            let Some(state) = parse_manual(&disk.state) else {
                continue; // what is observed is observed again
            };
            let given: Result<(), String> = match parse_service(&disk.disk) {
                Ok(service) => {
                    let request = SetServiceState { service, state };
                    let set: Result<(), ClientError> = self.client.registry(request).await;
                    set.map_err(|error| error.to_string())
                }
                Err(why) => Err(why),
            };
            failed.extend(given.err().map(|why| (disk.disk.clone(), why)));
        }
        failed
    }
}

fn unexpected(image: &GroupImage, state: RestoreState) -> VerbFailure {
    let group = GroupId(image.group);
    let why = match state {
        RestoreState::Unreadable => {
            "its servers cannot read the backup: use programs of the version that made it, or newer"
        }
        RestoreState::InUse => "it is not empty",
        RestoreState::Empty | RestoreState::Under { .. } | RestoreState::Done { .. } => {
            "another restore is under way; repeat the command when it has ended"
        }
    };
    VerbFailure::new(ExitStatus::Failed, format!("{group} is not filled: {why}"))
}
