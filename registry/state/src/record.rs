//! Stored values. Their encoding is part of the on-disk format.

use eggs_machine::{Fault, Store, StoreRead, Stored, StoredNumber};
use eggs_proto::registry::SpaceReport;
use eggs_proto::settings::ClusterSettings;
use eggs_proto::upgrade::ProgramVersion;
use eggs_proto::{
    Checksum, DiskId, DiskInfo, DiskKey, Epoch, FailureDomainId, FeatureLevel, GroupId,
    IssuedIdentity, NodeId, NodeInfo, QuotaLimits, StorageClass, Time,
};
use serde::{Deserialize, Serialize};

use crate::DiskStanding;
use crate::tables::{self, CLUSTER, STALE_BEFORE};

/// Counters and clocks of the whole cluster; stored once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClusterRecord {
    /// Version of the cluster map.
    pub epoch: Epoch,
    /// Timestamp of the last command.
    pub time: Time,
    /// Observed time: milliseconds during which a leader accepted heartbeats.
    pub observed_ms: u64,
    /// Observed time at which the present leader's term began.
    pub term_since_ms: u64,
    /// The present leader's Raft term.
    pub term: u64,
    /// Silence after which a process or disk is stale, in milliseconds.
    pub stale_ms: u64,
    pub nodes: u32,
    pub disks: u32,
    /// Version of the fill levels of disks.
    pub fill_epoch: Epoch,
    /// Observed time until which no disk can become stale. 0 after a change of a disk.
    pub states_valid_ms: u64,
    /// A process or disk that was last seen before this observed time was already stale when the
    /// present term began. The value has a row of its own, because 0.3.0 reads the other fields.
    #[serde(skip)]
    pub stale_before_ms: u64,
}

impl ClusterRecord {
    pub(crate) fn read(store: &dyn StoreRead) -> Result<Self, Fault> {
        let StoredNumber(stale_before_ms) =
            tables::get(store, STALE_BEFORE, ())?.unwrap_or_default();
        Ok(Self {
            stale_before_ms,
            ..Self::read_counters(store)?
        })
    }

    /// Reads the epochs and clocks with one lookup. The result cannot tell who is stale.
    pub(crate) fn read_counters(store: &dyn StoreRead) -> Result<Self, Fault> {
        Ok(tables::get(store, CLUSTER, ())?.unwrap_or_default())
    }

    /// Notes which processes and disks are stale now, so that the next term keeps them stale.
    pub(crate) fn keep_stale(&mut self, store: &mut dyn Store) {
        // In a term that is shorter than the limit, nothing has become stale.
        if self.is_stale(self.term_since_ms) {
            self.stale_before_ms = self.observed_ms - self.stale_ms;
            tables::put(store, STALE_BEFORE, (), &StoredNumber(self.stale_before_ms));
        }
    }

    /// The date of a last heartbeat, moved back if the date has stepped back since. Otherwise a
    /// dead disk would look recently seen, and its blocks would not be rebuilt.
    pub(crate) fn last_seen(&self, recorded: Time, seen_ms: u64) -> Time {
        let silent_ms = self.silent_ms(seen_ms);
        recorded.min(Time(self.time.0.saturating_sub(silent_ms)))
    }

    /// Milliseconds of observed time since `seen_ms`. A silence that had not reached its limit
    /// under an earlier leader counts only from the start of the present term.
    pub(crate) fn silent_ms(&self, seen_ms: u64) -> u64 {
        let since_ms = if seen_ms < self.stale_before_ms {
            seen_ms
        } else {
            seen_ms.max(self.term_since_ms)
        };
        self.observed_ms.saturating_sub(since_ms)
    }

    /// Returns true if that silence exceeds the limit.
    pub(crate) fn is_stale(&self, seen_ms: u64) -> bool {
        self.silent_ms(seen_ms) > self.stale_ms
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeRecord {
    pub address: String,
    /// How many disks the process has brought into the cluster, in all its runs.
    pub disks_added: usize,
    pub started: Time,
    pub last_seen: Time,
    /// Observed time of the last heartbeat.
    pub seen_ms: u64,
    /// Its disks in that heartbeat, in order. They were seen whenever the process was.
    pub reported: Vec<DiskId>,
    /// The groups that it led then.
    pub leads: Vec<GroupId>,
    /// The checksum of its last logged report. `None` makes the leader log the report again.
    pub report_checksum: Option<Checksum>,
}

impl NodeRecord {
    pub(crate) fn to_info(&self, node: NodeId, cluster: &ClusterRecord) -> NodeInfo {
        NodeInfo {
            node,
            address: self.address.clone(),
            last_seen: cluster.last_seen(self.last_seen, self.seen_ms),
            started: self.started,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DiskRecord {
    pub node: NodeId,
    pub domain: FailureDomainId,
    pub class: StorageClass,
    pub condition: DiskStanding,
    pub capacity_bytes: u64,
    pub available_bytes: u64,
    pub used_bytes: u64,
    pub blocks: u64,
    pub last_seen: Time,
    /// Observed time of the last report. The stored value may be older: see [`crate::disks`].
    pub seen_ms: u64,
    /// Available bytes when the fill level was last published.
    pub published_bytes: u64,
    /// Capacity at that time.
    pub published_capacity_bytes: u64,
}

impl DiskRecord {
    pub(crate) fn to_info(&self, disk_id: DiskId, cluster: &ClusterRecord) -> DiskInfo {
        DiskInfo {
            disk_id,
            node: self.node,
            domain: self.domain,
            class: self.class,
            state: self.condition.effective_state(),
            capacity_bytes: self.capacity_bytes,
            available_bytes: self.available_bytes,
            used_bytes: self.used_bytes,
            blocks: self.blocks,
            last_seen: cluster.last_seen(self.last_seen, self.seen_ms),
        }
    }
}

/// Replicas and leader of a Raft group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GroupRecord {
    pub replicas: Vec<NodeId>,
    pub leader: Option<NodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyRecord(pub DiskKey);

impl Stored for ClusterRecord {
    const WHAT: &'static str = "registry_cluster";
}
impl Stored for NodeRecord {
    const WHAT: &'static str = "registry_nodes";
}
impl Stored for DiskRecord {
    const WHAT: &'static str = "registry_disks";
}
impl Stored for GroupRecord {
    const WHAT: &'static str = "registry_groups";
}
impl Stored for KeyRecord {
    const WHAT: &'static str = "registry_keys";
}
impl Stored for MembersRecord {
    const WHAT: &'static str = "registry_members";
}
impl Stored for IncarnationRecord {
    const WHAT: &'static str = "registry_incarnations";
}

impl Stored for SpaceRecord {
    const WHAT: &'static str = "registry_space";
}

impl Stored for SuccessorRecord {
    const WHAT: &'static str = "registry_successors";
}

/// When an erasure scheme was last used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SchemeRecord {
    pub last_used: Time,
}

impl Stored for SchemeRecord {
    const WHAT: &'static str = "registry_schemes";
}

/// Where a process serves its metrics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MetricsRecord {
    pub address: String,
}

impl Stored for MetricsRecord {
    const WHAT: &'static str = "registry_metrics";
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct QuotaRecord {
    pub limits: QuotaLimits,
}

impl Stored for QuotaRecord {
    const WHAT: &'static str = "registry_quotas";
}

/// The program that a process runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProgramRecord {
    pub program: ProgramVersion,
}

impl Stored for ProgramRecord {
    const WHAT: &'static str = "registry_programs";
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LevelRecord {
    pub level: FeatureLevel,
    /// A version that supports it.
    pub version: String,
}

impl Stored for LevelRecord {
    const WHAT: &'static str = "registry_level";
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClientIdentityRecord {
    pub issued: IssuedIdentity,
    /// When its last credential expires.
    pub expires_max: Time,
    /// The same moment in steady time.
    pub expires_steady: Time,
}

impl Stored for ClientIdentityRecord {
    const WHAT: &'static str = "registry_client_identities";
}

/// What operators have set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SettingsRecord {
    pub settings: ClusterSettings,
}

impl Stored for SettingsRecord {
    const WHAT: &'static str = "registry_settings";
}

/// The new incarnation of a process that lost its data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SuccessorRecord {
    pub node: NodeId,
    /// Incarnation of the new data directory.
    pub incarnation: u64,
    pub since: Time,
}

/// Free space for metadata of a process that has little, and since when.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SpaceRecord {
    pub report: SpaceReport,
    pub since: Time,
}

/// The voters of a group, as its replicas reported them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MembersRecord {
    /// Index of the group's log entry that decided this membership.
    pub version: u64,
    pub voters: Vec<NodeId>,
}

/// Whether a process may still use its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum IncarnationState {
    /// The data directory that claimed the name may use it.
    Claimed,
    /// The name is never used again.
    Retired,
}

/// The data directory that a process's name belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IncarnationRecord {
    /// Incarnation of the directory that claimed the name; 0 if none did.
    pub incarnation: u64,
    pub state: IncarnationState,
}

#[cfg(test)]
mod tests {
    use eggs_machine::{from_bytes, to_bytes};
    use eggs_proto::registry::SpaceLevel;
    use eggs_proto::{ClientIdentity, DiskState, ProcessRole, RenewalRule};
    use expect_test::{Expect, expect};

    use super::*;

    fn check<T: Stored + PartialEq + std::fmt::Debug>(value: &T, expected: Expect) {
        let bytes = to_bytes(value);
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        expected.assert_eq(&hex);
        assert_eq!(from_bytes::<T>(&bytes).ok().as_ref(), Some(value));
        for bad in [
            &[][..],
            &bytes[..bytes.len() - 1],
            &[&[9], &bytes[1..]].concat(),
        ] {
            assert!(from_bytes::<T>(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn bytes_are_pinned() {
        let node = NodeId::new(ProcessRole::Shard, 2);
        let cluster = ClusterRecord {
            states_valid_ms: 9,
            stale_before_ms: 0,
            epoch: Epoch(1),
            time: Time(2),
            observed_ms: 3,
            term_since_ms: 4,
            term: 5,
            stale_ms: 6,
            nodes: 7,
            disks: 8,
            fill_epoch: Epoch(9),
        };
        check(&cluster, expect!["0101020304050607080909"]);
        let process = NodeRecord {
            reported: vec![DiskId(7)],
            leads: vec![GroupId(8)],
            report_checksum: Some(Checksum(9)),
            address: "a".into(),
            disks_added: 9,
            started: Time(1),
            last_seen: Time(2),
            seen_ms: 300,
        };
        check(&process, expect!["010161090102ac02010701080109"]);
        let disk_id = DiskRecord {
            node,
            domain: FailureDomainId(1),
            class: StorageClass::Flash,
            condition: DiskStanding {
                manual: Some(DiskState::NoWrite),
                io_errors: 10,
                ..DiskStanding::default()
            },
            capacity_bytes: 2,
            available_bytes: 3,
            used_bytes: 4,
            blocks: 5,
            last_seen: Time(6),
            seen_ms: 7,
            published_bytes: 8,
            published_capacity_bytes: 9,
        };
        check(
            &disk_id,
            expect!["018280808010010101020000000a0203040506070809"],
        );
        let group = GroupRecord {
            replicas: vec![node],
            leader: Some(node),
        };
        check(&group, expect!["01018280808010018280808010"]);
        let members = MembersRecord {
            version: 1,
            voters: vec![node],
        };
        check(&members, expect!["0101018280808010"]);
        let identity = IncarnationRecord {
            incarnation: 1,
            state: IncarnationState::Retired,
        };
        check(&identity, expect!["010101"]);
        let successor = SuccessorRecord {
            node,
            incarnation: 1,
            since: Time(2),
        };
        check(&successor, expect!["0182808080100102"]);
        check(
            &SchemeRecord {
                last_used: Time(300),
            },
            expect!["01ac02"],
        );
        let metrics = MetricsRecord {
            address: "a".into(),
        };
        check(&metrics, expect!["010161"]);
        let quota = QuotaRecord {
            limits: QuotaLimits {
                bytes_max: Some(300),
                files_max: None,
                counts_old: false,
            },
        };
        check(&quota, expect!["0101ac020000"]);
        let identity = ClientIdentityRecord {
            issued: IssuedIdentity {
                identity: ClientIdentity {
                    name: "a".into(),
                    serial: 1,
                    roots: Vec::new(),
                    uids: vec![2],
                    gids: Vec::new(),
                    renewal: RenewalRule::ByOperator,
                    expires: Time(3),
                },
                valid_from: 4,
            },
            expires_max: Time(5),
            expires_steady: Time(6),
        };
        check(&identity, expect!["01016101000102000003040506"]);
        let space = SpaceRecord {
            report: SpaceReport {
                level: SpaceLevel::Critical,
                available_bytes: 3,
                capacity_bytes: 4,
            },
            since: Time(5),
        };
        check(&space, expect!["0102030405"]);
    }
}
