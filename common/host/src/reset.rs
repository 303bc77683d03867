//! A directory that was reset to an older copy, such as a snapshot of its virtual machine (ADR 73).
//!
//! Its replicas have forgotten votes and entries, so the process is rebuilt under a new name. But
//! the store is intact, and may be the best that is left. So the process keeps it until the
//! registry has seen a live majority without it.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use eggs_cluster::{ClusterClient, GroupError};
use eggs_durable::{ignore_missing, replace_file, sync_directory};
use eggs_proto::registry::{GetStorePosition, ReportReplicas};
use eggs_proto::replicas::{ReplicaReport, StorePosition};
use eggs_proto::{NodeId, ProcessRole};
use eggs_raft::lost_store::STORE;
use eggs_raft::{Node, ResetCheck};
use eggs_rpc::next_tick;
use tokio::time::Instant;

use crate::label::{draw_incarnation, io_error};
use crate::{HostError, ReplicaHost};

/// This file in a store makes the process ask for a new name. It holds the incarnation under that
/// name, or nothing yet.
const RESET: &str = "reset";
/// An operator creates this file in a store to start it once, although it is an older copy or was
/// given up.
const TRUSTED: &str = "trusted";
/// Timeout of a request to the registry. A start waits this long for a registry that is down.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Time between two reports.
const PERIOD: Duration = Duration::from_millis(500);
/// Least time between equal reports. The registry itself may have lost the last one.
const AGAIN: Duration = Duration::from_secs(10);

impl ReplicaHost {
    fn in_store(&self, name: &str) -> PathBuf {
        self.directory.path.join(STORE).join(name)
    }

    /// The file with which an operator vouches for the store.
    pub(crate) fn trusted_file(&self) -> PathBuf {
        self.in_store(TRUSTED)
    }

    /// Returns true if the store is known to be an older copy.
    pub(crate) fn is_marked_as_reset(&self) -> bool {
        self.in_store(RESET).exists()
    }

    /// How the replicas check their store. `None` if it is known to be an older copy.
    pub(crate) async fn reset_check(&self) -> Option<ResetCheck> {
        let node = self.incarnation.node;
        if self.trusted_file().exists() {
            tracing::warn!(%node, "the file `trusted` exists, so this process uses its store even if that is an older copy");
            return Some(ResetCheck::Off);
        }
        if self.is_marked_as_reset() {
            return None;
        }
        if !is_remembered(node) {
            return Some(ResetCheck::Peers);
        }
        let known = last_position(&self.cluster, node).await.ok().flatten();
        Some(known.map_or(ResetCheck::Peers, ResetCheck::Reached))
    }

    /// Records that the store is an older copy. Returns the incarnation under the next name.
    pub(crate) fn note_reset(&self) -> Result<u64, HostError> {
        let path = self.in_store(RESET);
        let noted = fs::read_to_string(&path).unwrap_or_default();
        if let Ok(next) = noted.trim().parse() {
            return Ok(next);
        }
        let next = draw_incarnation()?;
        let written = replace_file(&path, format!("{next}\n").as_bytes());
        written.map_err(|source| self.not_written(source))?;
        Ok(next)
    }

    /// Forgets that a store which has started on the operator's word is an older copy.
    pub(crate) fn forget_reset(&self) -> Result<(), HostError> {
        for name in [RESET, TRUSTED] {
            let removed = ignore_missing(fs::remove_file(self.in_store(name)));
            removed.map_err(|source| self.not_written(source))?;
        }
        let synced = sync_directory(&self.directory.path.join(STORE));
        synced.map_err(|source| self.not_written(source))
    }

    fn not_written(&self, source: io::Error) -> HostError {
        io_error("write to", &self.directory.path.join(STORE), source).into()
    }

    /// Waits for a new name, and then puts the older copy away.
    pub(crate) async fn replace_reset_store(&mut self) -> Result<(), HostError> {
        let next = self.note_reset()?;
        tracing::warn!(
            node = %self.incarnation.node,
            "the store was reset to an older copy; it is rebuilt as soon as a majority of the other replicas runs. If no \
             newer replica is left, type `touch {}` and start this process again", self.trusted_file().display()
        );
        // The label keeps the old name until then. And the registry waits for the silence of that
        // name, as for an empty directory, because the original of a copy may still run.
        self.incarnation.given_up = Some(next);
        self.wait_for_name(None, next).await
    }
}

/// The registry keeps no positions of its own processes: each would be a change of their stores.
fn is_remembered(node: NodeId) -> bool {
    node.role() != ProcessRole::Registry
}

async fn last_position(
    cluster: &ClusterClient,
    node: NodeId,
) -> Result<Option<StorePosition>, GroupError> {
    let request = GetStorePosition { node };
    cluster.call_registry(request, TIMEOUT).await
}

/// Reports the position and the troubles of the replicas when they change. Ends only if the store
/// turns out to be an older copy.
pub(crate) async fn report_replicas(cluster: ClusterClient, replicas: Arc<Node>) {
    let node = replicas.id();
    // The registry may have been down at the start. No report replaces what it knows unchecked.
    while is_remembered(node) {
        match last_position(&cluster, node).await {
            Ok(known) if replicas.check_position(known) => break,
            Ok(_) => return,
            Err(_) => next_tick(PERIOD).await,
        }
    }
    let mut said: Option<(ReplicaReport, Instant)> = None;
    loop {
        let mut report = replicas.report();
        report.position = report.position.filter(|_| is_remembered(node));
        let is_known = |(last, at): &(ReplicaReport, Instant)| {
            *last == report && !cluster.is_repeat_due(*at, AGAIN)
        };
        if !said.as_ref().is_some_and(is_known) {
            let request = ReportReplicas {
                node,
                report: report.clone(),
            };
            match cluster.call_registry(request, TIMEOUT).await {
                Ok(()) => said = Some((report, Instant::now())),
                Err(error) => tracing::debug!(%error, "the registry was not told of the replicas"),
            }
        }
        next_tick(PERIOD).await;
    }
}
