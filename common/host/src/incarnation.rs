//! The incarnation of a process before its replicas vote, and a new one if the old one is lost.

use std::time::{Duration, Instant};

use eggs_cluster::GroupError;
use eggs_proto::Refusal;
use eggs_proto::registry::{ClaimName, ConfirmName, NameSuccessor, Succession};
use eggs_raft::lost_store;

use crate::error::replace_remedy;
use crate::label::io_error;
use crate::{HostError, NameBinding, ReplicaHost};

/// Timeout of a request to the registry.
const TIMEOUT: Duration = Duration::from_secs(5);
/// A start after a restore waits this long for a registry that is down.
const ERA_TIMEOUT: Duration = Duration::from_secs(2);
/// Time between requests for a new name; each one is a log entry of the registry.
const PAUSE: Duration = Duration::from_secs(1);
/// How long the process waits for its new name. After that it ends with the reason, and its
/// supervisor restarts it.
const SUCCESSION_TIMEOUT: Duration = Duration::from_secs(120);

impl ReplicaHost {
    /// Returns true if the registry has not bound the name of the process to its directory. Then no
    /// replica has started, and the process asks for the name before it calls [`Self::bind_name`]
    /// or [`Self::replace_directory`]. Otherwise it calls [`Self::check_store`].
    pub fn is_new(&self) -> bool {
        self.incarnation.binding == NameBinding::New && self.incarnation.given_up.is_none()
    }

    /// Records that the name belongs to this directory. `founders` are the new directories with
    /// which this one bootstraps the registry.
    pub fn bind_name(&mut self, founders: Vec<u64>) -> Result<(), HostError> {
        self.incarnation.binding = NameBinding::Settled { founders };
        Ok(self.directory.store_incarnation(&self.incarnation)?)
    }

    /// Gives an empty registry a generation that is newer than those of all earlier recoveries,
    /// which the block servers remember.
    pub fn begin_era(&self) -> Result<(), HostError> {
        let gate = self.recovery.gate();
        let stored = gate.learn_generation(
            gate.record()
                .newest
                .after_total_loss(eggs_rpc::clock::wall()),
        );
        Ok(stored
            .map_err(|error| io_error("store the generation in", &self.directory.path, error))?)
    }

    /// Refuses a directory from before a restore, whose name a new one has got. Its replicas have
    /// longer logs than the restored ones, so they must not vote even for a moment.
    pub(crate) async fn refuse_if_of_earlier_era(&self) -> Result<(), HostError> {
        let has_eras = self.recovery.gate().record().newest.era > 0;
        let has_store = self.directory.path.join(lost_store::STORE).exists();
        // An older copy casts no vote, and may have asked for its next name already.
        if self.is_alone || !has_eras || !has_store || self.is_marked_as_reset() {
            return Ok(());
        }
        let (node, incarnation) = (self.incarnation.node, self.incarnation.id);
        let request = ConfirmName(ClaimName { node, incarnation });
        match self.cluster.call_registry(request, ERA_TIMEOUT).await {
            Err(GroupError::Refused(Refusal::Exists)) => Err(HostError::NameTaken(node)),
            // Replicas also have to start without a registry. The process asks again later.
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Handles a new directory whose name belongs to another one.
    pub async fn replace_directory(&mut self) -> Result<(), HostError> {
        let node = self.incarnation.node;
        let grace = self.rebuild_empty_after;
        let grace = grace.ok_or(HostError::NameTaken(node))?;
        let what = "the directory is empty, but this process has used another directory before";
        self.wait_for_objections(what, grace).await;
        self.become_successor().await
    }

    /// Checks that the store is there, or was given up. Without it, the process requests a new name
    /// after a grace period.
    pub async fn check_store(&mut self) -> Result<(), HostError> {
        if self.incarnation.given_up.is_some() {
            if !self.trusted_file().exists() {
                tracing::warn!(
                    node = %self.incarnation.node,
                    "this process has marked its store as lost, and is rebuilt from the other replicas. If none is left, type `touch {}` and \
                     start this process again", self.trusted_file().display()
                );
                return self.become_successor().await;
            }
            self.incarnation.given_up = None;
            self.directory.store_incarnation(&self.incarnation)?;
        }
        if !lost_store::is_gone(&self.directory.path) {
            return Ok(());
        }
        let grace = self.rebuild_empty_after.filter(|_| !self.is_alone);
        let Some(grace) = grace else {
            return Err(HostError::StoreMissing {
                node: self.incarnation.node,
                dir: self.directory.path.clone(),
            });
        };
        let what = "the store of this process is gone from its directory";
        self.wait_for_objections(what, grace).await;
        if lost_store::is_gone(&self.directory.path) {
            self.give_up_name().await?;
        }
        Ok(())
    }

    /// Leaves the operator time to stop the process before its replicas count as lost.
    async fn wait_for_objections(&self, what: &str, grace: Duration) {
        let node = self.incarnation.node;
        tracing::warn!(
            %node, dir = %self.directory.path.display(), seconds = grace.as_secs(), remedy = replace_remedy(node),
            "{what}. If a disk is not mounted or --dir is wrong, stop this process now; otherwise it \
             gives up its name and is rebuilt"
        );
        tokio::time::sleep(grace).await;
    }

    /// Gives up the name of a process with a lost or damaged store, and waits for a new name.
    pub(crate) async fn give_up_name(&mut self) -> Result<(), HostError> {
        self.incarnation = self.directory.mark_lost(self.incarnation.clone())?;
        self.become_successor().await
    }

    /// Waits for a new name. The registry decides when the old one counts as lost.
    async fn become_successor(&mut self) -> Result<(), HostError> {
        // The incarnation of the old directory, if it still exists and is damaged, and of the next.
        let (was, incarnation) = match self.incarnation.given_up {
            Some(next) => (Some(self.incarnation.id), next),
            None => (None, self.incarnation.id),
        };
        self.wait_for_name(was, incarnation).await
    }

    pub(crate) async fn wait_for_name(
        &mut self,
        was: Option<u64>,
        incarnation: u64,
    ) -> Result<(), HostError> {
        let old = self.incarnation.node;
        let begin = Instant::now();
        let mut told = String::new();
        while begin.elapsed() < SUCCESSION_TIMEOUT {
            let request = NameSuccessor {
                node: old,
                was,
                incarnation,
            };
            let why = match self.cluster.call_registry(request, TIMEOUT).await {
                Ok(Succession::Named { node, places }) => {
                    tracing::warn!(lost = %old, %node, "the replicas of this process are lost: it gives up its name and is rebuilt under a new one");
                    self.incarnation =
                        self.directory
                            .begin_again(&self.incarnation, node, places)?;
                    return Ok(());
                }
                Ok(Succession::Waits(wait)) => wait.to_string(),
                Err(GroupError::Refused(Refusal::Exists | Refusal::NotFound)) => {
                    return Err(HostError::NameTaken(old));
                }
                Err(error) => error.to_string(),
            };
            if why != told {
                tracing::warn!(lost = %old, why, "this process waits for the registry to assign its new name");
                told = why;
            }
            tokio::time::sleep(PAUSE).await;
        }
        Err(HostError::NotNamed {
            node: old,
            why: told,
        })
    }
}
