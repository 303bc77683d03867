//! Grants the name of a process, and each disk, to one location at a time.
//!
//! A newcomer gets the name at once if it proves that its predecessor has ended. Otherwise the
//! predecessor's heartbeats decide: silence passes the name on, and a heartbeat reveals a copy.
//!
//! **Invariant:** no name leaves a location that the registry still hears from, except to a process
//! that has bound the same address.

use eggs_machine::{Fault, StoreRead, Stored};
use eggs_proto::location::{
    ClaimVerdicts, DiskClaim, LocationClaim, LocationId, LocationVerdict, NameOwner,
};
use eggs_proto::{DiskId, InvalidArgument, NodeId, Refusal};
use serde::{Deserialize, Serialize};

use super::review_disk::{ReviewCause, begin_review};
use crate::record::{ClusterRecord, KeyRecord, NodeRecord};
use crate::tables::{self, CONTENDERS, DISK_LOCATIONS, NODES, PROCESS_LOCATIONS};
use crate::transaction::{ApplyRequest, CommandError, Transaction};
use crate::{ADDRESS_BYTES_MAX, DISKS_PER_NODE_MAX};

/// A heartbeat may take so many milliseconds to reach the state. Only a later one proves life.
const HEARTBEAT_DELAY_MS: u64 = 3_000;
/// A contender is forgotten so many milliseconds after its last claim.
const CONTENDER_KEPT_MS: u64 = 30_000;
/// Most contenders. Further ones wait without a record.
const CONTENDERS_MAX: usize = 512;

/// The location that has the name of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct ProcessLocationRecord {
    location: LocationId,
    /// Observed time of the grant.
    granted_ms: u64,
}

/// The location that has the name of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct DiskLocationRecord {
    node: NodeId,
    location: LocationId,
    /// Observed time of the last grant.
    granted_ms: u64,
    /// The last number of the disk's mark.
    mark: u64,
}

/// A process or a disk that claims a name which another location has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameContender {
    /// The process that claims the name, with its address.
    pub claimant: NameOwner,
    /// The disk; `None` for the name of the process.
    pub disk: Option<DiskId>,
    /// The process that has the name, once it was heard meanwhile. The contender is a copy then.
    pub original: Option<NameOwner>,
    location: LocationId,
    /// Observed time from which the registry listens for the holder. A refusal ends that.
    since_ms: Option<u64>,
    /// Observed time of the last claim.
    last_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct ContendersRecord(Vec<NameContender>);

impl Stored for ProcessLocationRecord {
    const WHAT: &'static str = "registry_process_locations";
}
impl Stored for DiskLocationRecord {
    const WHAT: &'static str = "registry_disk_locations";
}
impl Stored for ContendersRecord {
    const WHAT: &'static str = "registry_contenders";
}

/// The contenders that have claimed a name lately.
pub(crate) fn read_contenders(
    store: &dyn StoreRead,
    cluster: &ClusterRecord,
) -> Result<Vec<NameContender>, Fault> {
    let ContendersRecord(mut all) = tables::get(store, CONTENDERS, ())?.unwrap_or_default();
    all.retain(|one| cluster.observed_ms.saturating_sub(one.last_ms) <= CONTENDER_KEPT_MS);
    Ok(all)
}

/// How a claim differs from what the registry has granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClaimNews {
    /// It needs no command.
    Nothing,
    /// Disks have drawn their next marks, as each does while it takes writes.
    NextMarks,
    /// It needs a decision.
    Other,
}

/// Compares a claim with what the registry has granted.
pub fn compare_claim(store: &dyn StoreRead, claim: &LocationClaim) -> Result<ClaimNews, Fault> {
    let known: Option<ProcessLocationRecord> = tables::get(store, PROCESS_LOCATIONS, claim.node)?;
    if known.is_none_or(|known| known.location != claim.location)
        || claim.disks.len() > DISKS_PER_NODE_MAX
    {
        return Ok(ClaimNews::Other);
    }
    let mut news = ClaimNews::Nothing;
    for disk in &claim.disks {
        let known: Option<DiskLocationRecord> = tables::get(store, DISK_LOCATIONS, disk.disk_id)?;
        match known
            .filter(|it| (it.node, it.location) == (claim.node, disk.location) && !disk.was_refused)
        {
            Some(known) if known.mark == disk.mark.next => {}
            Some(known) if known.mark == disk.mark.confirmed => news = ClaimNews::NextMarks,
            Some(_) | None => return Ok(ClaimNews::Other),
        }
    }
    Ok(news)
}

/// Decides on a claim. Only registered processes and disks get a record, which limits the tables.
impl ApplyRequest for LocationClaim {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<ClaimVerdicts, CommandError> {
        if self.disks.len() > DISKS_PER_NODE_MAX || self.address.len() > ADDRESS_BYTES_MAX {
            return Err(Refusal::Invalid(InvalidArgument::List).into());
        }
        for disk in &self.disks {
            let key: Option<KeyRecord> = tables::get(tx.store, tables::KEYS, disk.disk_id)?;
            if key.is_some_and(|KeyRecord(key)| key != disk.key) {
                return Err(Refusal::Exists.into()); // the id belongs to another disk
            }
        }
        let before = read_contenders(tx.store, &tx.cluster)?;
        let mut contest = NameContest {
            claim: &self,
            contenders: before.clone(),
        };
        let process = contest.claim_process(tx)?;
        let mut disks = Vec::new();
        if process == LocationVerdict::Granted {
            for disk in &self.disks {
                disks.push(contest.claim_disk(tx, disk)?);
            }
        }
        if contest.contenders != before {
            let record = ContendersRecord(contest.contenders);
            tables::put(tx.store, CONTENDERS, (), &record);
        }
        Ok(ClaimVerdicts { process, disks })
    }
}

/// The name of a process or of a disk, at the location that claims it.
type ClaimedName = (Option<DiskId>, LocationId);

struct NameContest<'a> {
    claim: &'a LocationClaim,
    contenders: Vec<NameContender>,
}

impl NameContest<'_> {
    fn claim_process(&mut self, tx: &mut Transaction<'_>) -> Result<LocationVerdict, Fault> {
        let (claim, node) = (self.claim, self.claim.node);
        let Some(process) = tables::get::<_, NodeRecord>(tx.store, NODES, node)? else {
            return Ok(LocationVerdict::Granted);
        };
        let known: Option<ProcessLocationRecord> = tables::get(tx.store, PROCESS_LOCATIONS, node)?;
        let may_live = known.is_some_and(|known| {
            let has_ended = known.location == claim.location
                || (claim.has_bound_address && claim.address == process.address);
            !has_ended && !tx.cluster.is_stale(process.seen_ms.max(known.granted_ms))
        });
        let name = (None, claim.location);
        if may_live {
            let address = process.address;
            let holder = NameOwner { node, address };
            return Ok(self.contend_for_name(&tx.cluster, name, holder, process.seen_ms));
        }
        let record = ProcessLocationRecord {
            location: claim.location,
            granted_ms: tx.cluster.observed_ms,
        };
        tables::put(tx.store, PROCESS_LOCATIONS, node, &record);
        Ok(self.grant_name(name))
    }

    fn claim_disk(
        &mut self,
        tx: &mut Transaction<'_>,
        disk: &DiskClaim,
    ) -> Result<LocationVerdict, Fault> {
        let disk_id = disk.disk_id;
        let Some(registered) = crate::disks::get(tx.store, disk_id)? else {
            return Ok(LocationVerdict::Granted);
        };
        let name = (Some(disk_id), disk.location);
        if let Some(known) =
            tables::get::<_, DiskLocationRecord>(tx.store, DISK_LOCATIONS, disk_id)?
        {
            // An open disk is locked, and only one location acts as a process.
            let has_ended = known.location == disk.location || known.node == self.claim.node;
            let is_silent = tx
                .cluster
                .is_stale(registered.seen_ms.max(known.granted_ms));
            if disk.was_refused || !(has_ended || is_silent) {
                let process: Option<NodeRecord> = tables::get(tx.store, NODES, known.node)?;
                let holder = NameOwner {
                    node: known.node,
                    address: process.map(|process| process.address).unwrap_or_default(),
                };
                return Ok(self.contend_for_name(&tx.cluster, name, holder, registered.seen_ms));
            }
            if ![disk.mark.confirmed, disk.mark.next].contains(&known.mark) {
                begin_review(tx, disk_id, ReviewCause::Behind)?;
            }
        }
        let record = DiskLocationRecord {
            node: self.claim.node,
            location: disk.location,
            granted_ms: tx.cluster.observed_ms,
            mark: disk.mark.next,
        };
        tables::put(tx.store, DISK_LOCATIONS, disk_id, &record);
        Ok(self.grant_name(name))
    }

    fn position(&self, name: ClaimedName) -> Option<usize> {
        let mut all = self.contenders.iter();
        all.position(|one| one.claimant.node == self.claim.node && (one.disk, one.location) == name)
    }

    fn grant_name(&mut self, name: ClaimedName) -> LocationVerdict {
        if let Some(at) = self.position(name) {
            self.contenders.remove(at);
        }
        LocationVerdict::Granted
    }

    /// Lets the claimant wait until the registry hears from the holder, last heard at `heard_ms`.
    fn contend_for_name(
        &mut self,
        cluster: &ClusterRecord,
        name: ClaimedName,
        holder: NameOwner,
        heard_ms: u64,
    ) -> LocationVerdict {
        let now_ms = cluster.observed_ms;
        let Some(at) = self.position(name) else {
            let (node, address) = (self.claim.node, self.claim.address.clone());
            self.contenders.push(NameContender {
                claimant: NameOwner { node, address },
                disk: name.0,
                original: None,
                location: name.1,
                since_ms: Some(now_ms),
                last_ms: now_ms,
            });
            self.contenders.truncate(CONTENDERS_MAX);
            return LocationVerdict::Waits;
        };
        let contender = &mut self.contenders[at];
        contender.last_ms = now_ms;
        let since_ms = *contender.since_ms.get_or_insert(now_ms);
        let lives = heard_ms.saturating_sub(since_ms) > HEARTBEAT_DELAY_MS
            && now_ms.saturating_sub(heard_ms) < HEARTBEAT_DELAY_MS;
        if !lives {
            return LocationVerdict::Waits;
        }
        // The holder has to prove its life anew for the next start of the copy.
        contender.since_ms = None;
        contender.original = Some(holder.clone());
        LocationVerdict::Copy(holder)
    }
}
