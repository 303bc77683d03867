//! Claims the name of a process, and its disks, for their locations. See [`eggs_proto::location`].

use std::collections::BTreeSet;
use std::net::{SocketAddr, UdpSocket};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, fs, io};

use eggs_proto::activity::DiskDevice;
use eggs_proto::location::{
    ClaimVerdicts, DiskClaim, LocationClaim, LocationId, LocationVerdict, NameOwner,
};
use eggs_proto::registry::DiskRegistration;
use eggs_proto::{Checksum, DiskId, NodeId, ProcessRole, encode};
use tokio::time::Instant;

use crate::{ClusterClient, GroupError};

/// Least time between equal claims. They tell a process that was cut off that its name is lost.
const CLAIM_AGAIN: Duration = Duration::from_secs(5);

/// The location of a directory: its inode, in this run of this kernel.
pub fn location_of(dir: &Path) -> io::Result<LocationId> {
    let found = fs::metadata(dir)?;
    // Without `/proc`, each start counts as another location. That only makes restarts slower.
    let boot = fs::read("/proc/sys/kernel/random/boot_id");
    let boot = boot.unwrap_or_else(|_| rand::random::<[u8; 16]>().into());
    let facts = encode(&(boot, found.dev(), found.ino()));
    Ok(LocationId(Checksum::of_block(&facts).0))
}

/// The disks of a process. No method may block.
pub trait ClaimedDisks: fmt::Debug + Send + Sync {
    /// The disks that are in their places now.
    fn claims(&self) -> Vec<DiskClaim>;
    /// What to register, and the drives under these disks. A disk may open after the start.
    fn describe_disks(&self) -> (Vec<DiskRegistration>, Vec<(DiskId, DiskDevice)>);
    /// Learns what the registry has decided on a claim.
    fn note_verdict(&self, claim: &DiskClaim, verdict: &LocationVerdict);
}

/// Where a process runs.
#[derive(Clone, Debug, Default)]
pub struct ProcessLocation {
    pub directory: LocationId,
    /// The address that it has bound for requests.
    pub listen: Option<SocketAddr>,
    pub disks: Option<Arc<dyn ClaimedDisks>>,
}

impl ProcessLocation {
    /// Returns true if the socket of this process excludes any other at `address`.
    fn has_bound(&self, address: &str) -> bool {
        let (Some(listen), Ok(address)) = (self.listen, address.parse::<SocketAddr>()) else {
            return false;
        };
        let is_local = || UdpSocket::bind((address.ip(), 0)).is_ok();
        let is_anywhere = listen.ip().is_unspecified() && listen.port() == address.port();
        !address.ip().is_unspecified() && (listen == address || (is_anywhere && is_local()))
    }
}

/// The registry refuses a process, because it hears from the original. The process has to end.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this process is a copy: {} runs at {} with the same {}. {} To use this copy instead, stop the other process first",
    .holder.node, .holder.address, if .holder.node == *.node { "--id" } else { "disks" }, advice_for(*.node)
)]
pub struct CopyRefused {
    node: NodeId,
    holder: NameOwner,
}

fn advice_for(node: NodeId) -> &'static str {
    match node.role() {
        ProcessRole::Blocks => {
            "To add this host, empty its --dir and its disks, and give it an --id and a --domain of its own."
        }
        ProcessRole::Registry | ProcessRole::Shard | ProcessRole::Cdc => {
            "To add this host, empty its --dir, and start it with --join and an --id that was never used."
        }
        ProcessRole::Gc | ProcessRole::Client => "To add this host, give it an --id of its own.",
    }
}

/// Whether a process may act.
#[derive(Debug)]
pub enum ClaimOutcome {
    /// It may.
    Acts,
    /// It has to claim again, and must not send heartbeats meanwhile.
    Waits,
    /// The registry did not answer.
    Unknown(GroupError),
}

/// Claims names for one process, and remembers the last verdicts.
#[derive(Debug)]
pub struct LocationClaimer {
    location: ProcessLocation,
    claim: LocationClaim,
    /// When the registry last granted `claim`.
    granted_at: Option<Instant>,
    granted: BTreeSet<DiskId>,
    has_waited: bool,
}

impl LocationClaimer {
    /// Prepares the claims of a process that serves at `address`.
    pub fn new(node: NodeId, address: String, location: ProcessLocation) -> Self {
        Self {
            claim: LocationClaim {
                node,
                location: location.directory,
                has_bound_address: location.has_bound(&address),
                address,
                disks: Vec::new(),
            },
            location,
            granted_at: None,
            granted: BTreeSet::new(),
            has_waited: false,
        }
    }

    /// Returns true if the process may register a disk and report on it.
    pub(crate) fn can_serve(&self, disk_id: DiskId) -> bool {
        self.location.disks.is_none() || self.granted.contains(&disk_id)
    }

    pub(crate) fn granted(&self) -> impl Iterator<Item = DiskId> {
        self.granted.iter().copied()
    }

    /// Makes the next claim due.
    pub(crate) fn expire_claim(&mut self) {
        self.granted_at = None;
    }

    /// Claims the name and the disks, unless the registry has granted the same lately.
    pub async fn claim_location(
        &mut self,
        registry: &ClusterClient,
        timeout: Duration,
    ) -> Result<ClaimOutcome, CopyRefused> {
        let disks = self.location.disks.as_ref();
        let claims = disks.map(|disks| disks.claims()).unwrap_or_default();
        let is_recent = |at: Instant| match claims.iter().any(|disk| disk.was_refused) {
            true => at.elapsed() < CLAIM_AGAIN, // or health would forget the copy
            false => !registry.is_repeat_due(at, CLAIM_AGAIN),
        };
        if self.granted_at.is_some_and(is_recent) && claims == self.claim.disks {
            return Ok(ClaimOutcome::Acts);
        }
        self.expire_claim();
        self.claim.disks = claims;
        match registry.call_registry(self.claim.clone(), timeout).await {
            Ok(verdicts) => self.record_verdicts(&verdicts),
            // The registration fails for the same cause, and reports it.
            Err(GroupError::Refused(_) | GroupError::Forbidden | GroupError::Protocol { .. }) => {
                self.granted = self.claim.disks.iter().map(|disk| disk.disk_id).collect();
                Ok(ClaimOutcome::Acts)
            }
            Err(
                error @ (GroupError::Unreachable { .. }
                | GroupError::Deadline { .. }
                | GroupError::Unauthorized { .. }),
            ) => Ok(ClaimOutcome::Unknown(error)),
        }
    }

    fn record_verdicts(&mut self, verdicts: &ClaimVerdicts) -> Result<ClaimOutcome, CopyRefused> {
        // Later claims prove nothing: another host may have taken the address meanwhile.
        self.claim.has_bound_address = false;
        self.granted.clear();
        for (disk, verdict) in self.claim.disks.iter().zip(&verdicts.disks) {
            if *verdict == LocationVerdict::Granted {
                self.granted.insert(disk.disk_id);
            }
            if let Some(disks) = &self.location.disks {
                disks.note_verdict(disk, verdict);
            }
        }
        // A process is worth as much as its best disk.
        let is = |wanted| verdicts.disks.iter().find(|verdict| **verdict == wanted);
        let undecided = verdicts
            .disks
            .iter()
            .zip(&self.claim.disks)
            .find(|(verdict, disk)| **verdict == LocationVerdict::Waits && !disk.was_refused);
        let refused = verdicts
            .disks
            .iter()
            .find(|v| matches!(v, LocationVerdict::Copy(_)));
        let best = is(LocationVerdict::Granted)
            .or(undecided.map(|(verdict, _)| verdict))
            .or(refused);
        let node = self.claim.node;
        match best.unwrap_or(&verdicts.process) {
            LocationVerdict::Granted => {
                self.granted_at = undecided.is_none().then(Instant::now);
                Ok(ClaimOutcome::Acts)
            }
            LocationVerdict::Waits => {
                if !std::mem::replace(&mut self.has_waited, true) {
                    tracing::info!(%node, "this name or these disks were in use elsewhere a moment ago; waiting to see whether they still are");
                }
                Ok(ClaimOutcome::Waits)
            }
            LocationVerdict::Copy(holder) => Err(CopyRefused {
                node,
                holder: holder.clone(),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::location::DiskMark;

    use super::*;

    #[test]
    fn only_the_advertised_socket_proves_the_end_of_a_predecessor() {
        let has_bound = |listen: &str, address| {
            let location = ProcessLocation {
                listen: listen.parse().ok(),
                ..ProcessLocation::default()
            };
            location.has_bound(address)
        };
        assert!(has_bound("192.0.2.1:7", "192.0.2.1:7"));
        assert!(has_bound("0.0.0.0:7", "127.0.0.1:7"));
        assert!(!has_bound("0.0.0.0:7", "192.0.2.1:7"), "another host");
        assert!(!has_bound("0.0.0.0:7", "0.0.0.0:7"));
        assert!(!has_bound("127.0.0.2:7", "127.0.0.1:7"));
    }

    #[test]
    fn process_exits_only_without_a_disk_of_its_own() {
        use LocationVerdict::{Granted, Waits};
        let node = NodeId::new(ProcessRole::Blocks, 0);
        let address = String::new();
        let copy = LocationVerdict::Copy(NameOwner { node, address });
        let outcome = |disks: &[LocationVerdict]| {
            let mut claimer = LocationClaimer::new(node, String::new(), ProcessLocation::default());
            let claim = |number| DiskClaim {
                key: eggs_proto::DiskKey::new([1; 32]),
                disk_id: DiskId(number),
                location: LocationId(number),
                mark: DiskMark::default(),
                was_refused: false,
            };
            claimer.claim.disks = (0..disks.len() as u64).map(claim).collect();
            let (process, disks) = (Granted, disks.to_vec());
            claimer
                .record_verdicts(&ClaimVerdicts { process, disks })
                .ok()
        };
        let acts = |disks: &[_]| outcome(disks).map(|it| matches!(it, ClaimOutcome::Acts));
        assert_eq!(acts(&[]), Some(true));
        assert_eq!(acts(&[copy.clone(), Granted]), Some(true));
        assert_eq!(acts(&[copy.clone(), Waits]), Some(false));
        assert_eq!(acts(&[copy.clone(), copy]), None);
    }
}
