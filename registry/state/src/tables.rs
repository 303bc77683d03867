//! Tables of the registry, their keys, and how values are stored.
//!
//! Keys are ids in big-endian order.

use std::ops::ControlFlow;

use eggs_machine::{
    Fault, Scan, ScanDirection, Store, StoreRead, Stored, Table, TableSpec, from_bytes, to_bytes,
};
use eggs_proto::registry::SchemeInUse;
use eggs_proto::sign_in::TokenHash;
use eggs_proto::{BlockServiceId, Checksum, Epoch, GroupId, InodeId, NodeId, Scheme, StorageClass};

/// One [`crate::record::ClusterRecord`] under the empty key.
pub(crate) const CLUSTER: Table = Table(16);
/// Process → [`crate::record::NodeRecord`].
pub(crate) const NODES: Table = Table(17);
/// Disk → [`crate::record::ServiceRecord`].
pub(crate) const SERVICES: Table = Table(18);
/// Group → [`crate::record::GroupRecord`].
pub(crate) const GROUPS: Table = Table(19);
/// Disk → [`crate::record::KeyRecord`].
pub(crate) const KEYS: Table = Table(20);

/// Group → [`crate::record::MembersRecord`].
pub(crate) const MEMBERS: Table = Table(21);
/// Process → [`crate::record::IdentityRecord`].
pub(crate) const IDENTITIES: Table = Table(22);
/// Process with little space for metadata → [`crate::record::SpaceRecord`].
pub(crate) const SPACE: Table = Table(23);
/// Disk with reported latencies → [`crate::disk_latency::DiskLatency`].
pub(crate) const LATENCIES: Table = Table(24);

/// Process that lost its directory → [`crate::record::SuccessorRecord`].
pub(crate) const SUCCESSORS: Table = Table(25);

/// Erasure scheme in use → [`crate::record::SchemeRecord`].
pub(crate) const SCHEMES: Table = Table(26);

/// Process → [`crate::record::MetricsRecord`].
pub(crate) const METRICS: Table = Table(27);

/// Directory with a quota → [`crate::record::QuotaRecord`].
pub(crate) const QUOTAS: Table = Table(28);

/// Process → [`crate::record::ProgramRecord`].
pub(crate) const PROGRAMS: Table = Table(29);

/// One [`crate::record::LevelRecord`] under the empty key, once the level was raised.
pub(crate) const LEVEL: Table = Table(30);

/// Checksum of the name of a client identity → [`crate::record::ClientIdentityRecord`].
pub(crate) const CLIENT_IDENTITIES: Table = Table(31);

/// One [`crate::record::SettingsRecord`] under the empty key, once a setting was changed.
pub(crate) const SETTINGS: Table = Table(32);

/// Shard with damaged files → [`crate::data::DamageRecord`].
pub(crate) const DAMAGE: Table = Table(36);
/// One [`crate::data::DataRecord`] under the empty key.
pub(crate) const DATA: Table = Table(37);

/// Process → [`crate::inventory::HostRecord`].
pub(crate) const HOSTS: Table = Table(40);
/// Disk → [`crate::inventory::DeviceRecord`].
pub(crate) const DEVICES: Table = Table(41);
/// One [`crate::activity::ActivityRecord`] under the empty key.
pub(crate) const ACTIVITY: Table = Table(42);
/// Number of an event → [`crate::events::LoggedEvent`].
pub(crate) const EVENTS: Table = Table(43);
/// Process, disk or health code → [`crate::events::NotedCondition`].
pub(crate) const NOTED: Table = Table(44);

/// Checksum of the name of a holder → its newest certificate.
pub(crate) const CERTIFICATES: Table = Table(45);
/// One record of all revoked names under the empty key.
pub(crate) const REVOCATIONS: Table = Table(46);
/// Join token → the attempt that has used it.
pub(crate) const USED_TOKENS: Table = Table(47);

/// Process → [`crate::replicas::ReplicasRecord`].
pub(crate) const REPLICAS: Table = Table(56);
/// Group between two leaders → [`crate::replicas::HandoverRecord`].
pub(crate) const HANDOVERS: Table = Table(57);
/// One [`crate::replicas::DifferingRecord`] under the empty key.
pub(crate) const DIFFERING: Table = Table(58);

/// Process → the location that has its name.
pub(crate) const PROCESS_LOCATIONS: Table = Table(50);
/// Disk → the location that has its name, and its mark.
pub(crate) const DISK_LOCATIONS: Table = Table(51);
/// One list of [`crate::NameContender`]s under the empty key.
pub(crate) const CONTENDERS: Table = Table(52);
/// Disk under review → [`eggs_proto::location::DiskReview`].
pub(crate) const REVIEWS: Table = Table(53);

/// One record of the processes that recoveries have left out, under the empty key.
pub(crate) const RECOVERY: Table = Table(60);

/// Hash of a token → what it grants on the dashboard.
pub(crate) const GRANTS: Table = Table(62);

/// Recent epoch → the [`crate::map_log::MapEntries`] that it has changed.
pub(crate) const MAP_LOG: Table = Table(63);
/// The same for recent versions of the fill levels.
pub(crate) const FILL_LOG: Table = Table(64);

/// The tables of the registry.
pub const TABLES: [TableSpec; 38] = [
    TableSpec {
        table: CLUSTER,
        name: "registry_cluster",
    },
    TableSpec {
        table: NODES,
        name: "registry_nodes",
    },
    TableSpec {
        table: SERVICES,
        name: "registry_services",
    },
    TableSpec {
        table: GROUPS,
        name: "registry_groups",
    },
    TableSpec {
        table: KEYS,
        name: "registry_keys",
    },
    TableSpec {
        table: MEMBERS,
        name: "registry_members",
    },
    TableSpec {
        table: IDENTITIES,
        name: "registry_identities",
    },
    TableSpec {
        table: SPACE,
        name: "registry_space",
    },
    TableSpec {
        table: LATENCIES,
        name: "registry_paces",
    },
    TableSpec {
        table: SUCCESSORS,
        name: "registry_successors",
    },
    TableSpec {
        table: SCHEMES,
        name: "registry_schemes",
    },
    TableSpec {
        table: METRICS,
        name: "registry_metrics",
    },
    TableSpec {
        table: QUOTAS,
        name: "registry_quotas",
    },
    TableSpec {
        table: PROGRAMS,
        name: "registry_programs",
    },
    TableSpec {
        table: LEVEL,
        name: "registry_level",
    },
    TableSpec {
        table: CLIENT_IDENTITIES,
        name: "registry_client_identities",
    },
    TableSpec {
        table: SETTINGS,
        name: "registry_settings",
    },
    TableSpec {
        table: DAMAGE,
        name: "registry_damage",
    },
    TableSpec {
        table: DATA,
        name: "registry_data",
    },
    TableSpec {
        table: HOSTS,
        name: "registry_hosts",
    },
    TableSpec {
        table: DEVICES,
        name: "registry_devices",
    },
    TableSpec {
        table: ACTIVITY,
        name: "registry_activity",
    },
    TableSpec {
        table: EVENTS,
        name: "registry_events",
    },
    TableSpec {
        table: NOTED,
        name: "registry_noted",
    },
    TableSpec {
        table: CERTIFICATES,
        name: "registry_certificates",
    },
    TableSpec {
        table: REVOCATIONS,
        name: "registry_revocations",
    },
    TableSpec {
        table: USED_TOKENS,
        name: "registry_used_tokens",
    },
    TableSpec {
        table: REPLICAS,
        name: "registry_replicas",
    },
    TableSpec {
        table: HANDOVERS,
        name: "registry_handovers",
    },
    TableSpec {
        table: DIFFERING,
        name: "registry_differing",
    },
    TableSpec {
        table: PROCESS_LOCATIONS,
        name: "registry_process_locations",
    },
    TableSpec {
        table: DISK_LOCATIONS,
        name: "registry_disk_locations",
    },
    TableSpec {
        table: CONTENDERS,
        name: "registry_contenders",
    },
    TableSpec {
        table: REVIEWS,
        name: "registry_reviews",
    },
    TableSpec {
        table: RECOVERY,
        name: "registry_recovery",
    },
    TableSpec {
        table: GRANTS,
        name: "registry_grants",
    },
    TableSpec {
        table: MAP_LOG,
        name: "registry_map_log",
    },
    TableSpec {
        table: FILL_LOG,
        name: "registry_fill_log",
    },
];

/// An id that is the key of a table.
pub(crate) trait TableKey: Copy {
    /// Encodes the id; the order of bytes is the order of ids.
    fn bytes(self) -> Vec<u8>;
    /// Decodes an id; `None` if the bytes are no such id.
    fn parse(bytes: &[u8]) -> Option<Self>;
}

impl TableKey for () {
    fn bytes(self) -> Vec<u8> {
        Vec::new()
    }
    fn parse(bytes: &[u8]) -> Option<Self> {
        bytes.is_empty().then_some(())
    }
}

impl TableKey for NodeId {
    fn bytes(self) -> Vec<u8> {
        self.get().to_be_bytes().to_vec()
    }
    fn parse(bytes: &[u8]) -> Option<Self> {
        Self::from_u64(u64::from_be_bytes(bytes.try_into().ok()?))
    }
}

impl TableKey for BlockServiceId {
    fn bytes(self) -> Vec<u8> {
        self.0.to_be_bytes().to_vec()
    }
    fn parse(bytes: &[u8]) -> Option<Self> {
        Some(Self(u64::from_be_bytes(bytes.try_into().ok()?)))
    }
}

impl TableKey for Epoch {
    fn bytes(self) -> Vec<u8> {
        self.0.to_be_bytes().to_vec()
    }
    fn parse(bytes: &[u8]) -> Option<Self> {
        Some(Self(u64::from_be_bytes(bytes.try_into().ok()?)))
    }
}

impl TableKey for GroupId {
    fn bytes(self) -> Vec<u8> {
        self.0.to_be_bytes().to_vec()
    }
    fn parse(bytes: &[u8]) -> Option<Self> {
        Some(Self(u16::from_be_bytes(bytes.try_into().ok()?)))
    }
}

impl TableKey for InodeId {
    fn bytes(self) -> Vec<u8> {
        self.get().to_be_bytes().to_vec()
    }
    fn parse(bytes: &[u8]) -> Option<Self> {
        Self::try_from(u64::from_be_bytes(bytes.try_into().ok()?)).ok()
    }
}

impl TableKey for Checksum {
    fn bytes(self) -> Vec<u8> {
        self.0.to_be_bytes().to_vec()
    }
    fn parse(bytes: &[u8]) -> Option<Self> {
        Some(Self(u64::from_be_bytes(bytes.try_into().ok()?)))
    }
}

impl TableKey for TokenHash {
    fn bytes(self) -> Vec<u8> {
        self.0.to_vec()
    }
    fn parse(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }
}

/// Class, data blocks, parity blocks: one byte each.
impl TableKey for SchemeInUse {
    fn bytes(self) -> Vec<u8> {
        let class = match self.class {
            StorageClass::Hdd => 0,
            StorageClass::Flash => 1,
        };
        vec![class, self.scheme.data, self.scheme.parity]
    }
    fn parse(bytes: &[u8]) -> Option<Self> {
        let [class, data, parity] = bytes.try_into().ok()?;
        let class = match class {
            0 => StorageClass::Hdd,
            1 => StorageClass::Flash,
            _ => return None,
        };
        let scheme = Scheme::new(data, parity)?;
        Some(Self { class, scheme })
    }
}

/// Reads a value.
pub(crate) fn get<K: TableKey, V: Stored>(
    store: &dyn StoreRead,
    table: Table,
    key: K,
) -> Result<Option<V>, Fault> {
    let value = store.get(table, &key.bytes())?;
    value.map(|bytes| from_bytes(&bytes)).transpose()
}

/// Writes a value.
pub(crate) fn put<K: TableKey, V: Stored>(store: &mut dyn Store, table: Table, key: K, value: &V) {
    store.put(table, &key.bytes(), &to_bytes(value));
}

/// Removes a value.
pub(crate) fn remove<K: TableKey>(store: &mut dyn Store, table: Table, key: K) {
    store.delete(table, &key.bytes());
}

/// Reads a whole table in key order.
pub(crate) fn list<K: TableKey, V: Stored>(
    store: &dyn StoreRead,
    table: Table,
) -> Result<Vec<(K, V)>, Fault> {
    let scan = Scan {
        table,
        from: &[],
        until: None,
        direction: ScanDirection::Forward,
    };
    let mut entries = Vec::new();
    let mut failed = None;
    store.scan(
        scan,
        &mut |key, value| match read_entry(table, key, value) {
            Ok(entry) => {
                entries.push(entry);
                ControlFlow::Continue(())
            }
            Err(fault) => {
                failed = Some(fault);
                ControlFlow::Break(())
            }
        },
    )?;
    failed.map_or(Ok(entries), Err)
}

pub(crate) fn read_entry<K: TableKey, V: Stored>(
    table: Table,
    key: &[u8],
    value: &[u8],
) -> Result<(K, V), Fault> {
    let parsed = K::parse(key).ok_or_else(|| {
        Fault::Damaged(format!("a key of registry table {} is malformed", table.0))
    })?;
    Ok((parsed, from_bytes(value)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::GroupRecord;
    use eggs_machine::MemoryStore;
    use eggs_proto::ProcessRole;

    #[test]
    fn keys_are_big_endian_ids() {
        assert_eq!(
            NodeId::new(ProcessRole::Blocks, 2).bytes(),
            [0, 0, 0, 3, 0, 0, 0, 2]
        );
        assert_eq!(BlockServiceId(258).bytes(), [0, 0, 0, 0, 0, 0, 1, 2]);
        assert_eq!(GroupId(256).bytes(), [1, 0]);
        assert_eq!(GroupId::parse(&[1, 0]), Some(GroupId(256)));
        assert_eq!(GroupId::parse(&[1]), None);
        let used = SchemeInUse {
            class: StorageClass::Flash,
            scheme: Scheme {
                data: 10,
                parity: 4,
            },
        };
        assert_eq!(used.bytes(), [1, 10, 4]);
        assert_eq!(SchemeInUse::parse(&[1, 10, 4]), Some(used));
        for bad in [&[2, 10, 4][..], &[1, 0, 4], &[1, 10, 17], &[1, 10]] {
            assert_eq!(SchemeInUse::parse(bad), None);
        }
    }

    #[test]
    fn damage_is_a_fault() {
        let mut store = MemoryStore::default();
        let mut read = |value: &[u8]| {
            store.put(GROUPS, &[0, 1], value);
            list::<GroupId, GroupRecord>(&store, GROUPS)
        };
        assert!(matches!(read(&[]), Err(Fault::Damaged(_))));
        assert!(matches!(read(&[1]), Err(Fault::Damaged(_))));
        assert!(matches!(read(&[2, 1]), Err(Fault::Newer(_))));
    }
}
