//! Tables of the registry, their keys, and how values are stored.
//!
//! Keys are ids in big-endian order.

use std::ops::ControlFlow;

use eggs_machine::{Fault, Scan, Store, StoreRead, Stored, Table, TableSpec, from_bytes, to_bytes};
use eggs_proto::registry::SchemeInUse;
use eggs_proto::sign_in::TokenHash;
use eggs_proto::{Checksum, DiskId, Epoch, GroupId, InodeId, NodeId, Scheme, StorageClass};

macro_rules! declare_tables {
    ($($(#[$doc:meta])* $table:ident = $number:literal, $name:literal;)*) => {
        $($(#[$doc])* pub(crate) const $table: Table = Table($number);)*

        pub const TABLES: [TableSpec; [$($number),*].len()] =
            [$(TableSpec { table: $table, name: $name }),*];
    };
}

declare_tables! {
    /// One [`crate::record::ClusterRecord`] under the empty key.
    CLUSTER = 16, "registry_cluster";
    /// Process → [`crate::record::NodeRecord`].
    NODES = 17, "registry_nodes";
    /// Disk → [`crate::record::DiskRecord`].
    DISKS = 18, "registry_disks";
    /// Group → [`crate::record::GroupRecord`].
    GROUPS = 19, "registry_groups";
    /// Disk → [`crate::record::KeyRecord`].
    KEYS = 20, "registry_keys";
    /// Group → [`crate::record::MembersRecord`].
    MEMBERS = 21, "registry_members";
    /// Process → [`crate::record::IncarnationRecord`].
    INCARNATIONS = 22, "registry_incarnations";
    /// Process with little space for metadata → [`crate::record::SpaceRecord`].
    SPACE = 23, "registry_space";
    /// Disk with reported latencies → [`crate::disk_latency::DiskLatency`].
    LATENCIES = 24, "registry_latencies";
    /// Process that lost its directory → [`crate::record::SuccessorRecord`].
    SUCCESSORS = 25, "registry_successors";
    /// Erasure scheme in use → [`crate::record::SchemeRecord`].
    SCHEMES = 26, "registry_schemes";
    /// Process → [`crate::record::MetricsRecord`].
    METRICS = 27, "registry_metrics";
    /// Directory with a quota → [`crate::record::QuotaRecord`].
    QUOTAS = 28, "registry_quotas";
    /// Process → [`crate::record::ProgramRecord`].
    PROGRAMS = 29, "registry_programs";
    /// One [`crate::record::LevelRecord`] under the empty key, once the level was raised.
    LEVEL = 30, "registry_level";
    /// Checksum of the name of a client identity → [`crate::record::ClientIdentityRecord`].
    CLIENT_IDENTITIES = 31, "registry_client_identities";
    /// One [`crate::record::SettingsRecord`] under the empty key, once a setting was changed.
    SETTINGS = 32, "registry_settings";
    /// Shard with damaged files → [`crate::data::DamageRecord`].
    DAMAGE = 36, "registry_damage";
    /// One [`crate::data::DataRecord`] under the empty key.
    DATA = 37, "registry_data";
    /// Process → [`crate::inventory::HostRecord`].
    HOSTS = 40, "registry_hosts";
    /// Disk → [`crate::inventory::DeviceRecord`].
    DEVICES = 41, "registry_devices";
    /// One [`crate::activity::ActivityRecord`] under the empty key.
    ACTIVITY = 42, "registry_activity";
    /// Number of an event → [`crate::events::LoggedEvent`].
    EVENTS = 43, "registry_events";
    /// Process, disk or health code → [`crate::events::NotedCondition`].
    NOTED = 44, "registry_noted";
    /// Checksum of the name of a holder → its newest certificate.
    CERTIFICATES = 45, "registry_certificates";
    /// One record of all revoked names under the empty key.
    REVOCATIONS = 46, "registry_revocations";
    /// Join token → the attempt that has used it.
    USED_TOKENS = 47, "registry_used_tokens";
    /// Process → [`crate::replicas::ReplicasRecord`].
    REPLICAS = 56, "registry_replicas";
    /// Group between two leaders → [`crate::replicas::HandoverRecord`].
    HANDOVERS = 57, "registry_handovers";
    /// One [`crate::replicas::DifferingRecord`] under the empty key.
    DIFFERING = 58, "registry_differing";
    /// Process → the location that has its name.
    PROCESS_LOCATIONS = 50, "registry_process_locations";
    /// Disk → the location that has its name, and its mark.
    DISK_LOCATIONS = 51, "registry_disk_locations";
    /// One list of [`crate::NameContender`]s under the empty key.
    CONTENDERS = 52, "registry_contenders";
    /// Disk under review → [`eggs_proto::location::DiskReview`].
    REVIEWS = 53, "registry_reviews";
    /// One record of the processes that recoveries have left out, under the empty key.
    RECOVERY = 60, "registry_recovery";
    /// Hash of a token → what it grants on the dashboard.
    TOKENS = 62, "registry_tokens";
    /// Recent epoch → the [`crate::map_log::MapEntries`] that it has changed.
    MAP_LOG = 63, "registry_map_log";
    /// The same for recent versions of the fill levels.
    FILL_LOG = 64, "registry_fill_log";
    /// Checksum of a schedule or mirror → its last report.
    JOBS = 65, "registry_jobs";
    /// Directory → its policy on use.
    TRACKED_TREES = 66, "registry_tracked_trees";
    /// [`crate::record::ClusterRecord::stale_before_ms`] under the empty key, from level 2 on.
    STALE_BEFORE = 67, "registry_stale_before";
}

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

macro_rules! integer_keys {
    ($($key:ident($integer:ty)),*) => {$(
        impl TableKey for $key {
            fn bytes(self) -> Vec<u8> {
                self.0.to_be_bytes().to_vec()
            }
            fn parse(bytes: &[u8]) -> Option<Self> {
                Some(Self(<$integer>::from_be_bytes(bytes.try_into().ok()?)))
            }
        }
    )*};
}

integer_keys!(DiskId(u64), Checksum(u64), Epoch(u64), GroupId(u16));

impl TableKey for InodeId {
    fn bytes(self) -> Vec<u8> {
        self.get().to_be_bytes().to_vec()
    }
    fn parse(bytes: &[u8]) -> Option<Self> {
        Self::try_from(u64::from_be_bytes(bytes.try_into().ok()?)).ok()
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

pub(crate) fn put<K: TableKey, V: Stored>(store: &mut dyn Store, table: Table, key: K, value: &V) {
    store.put(table, &key.bytes(), &to_bytes(value));
}

pub(crate) fn remove<K: TableKey>(store: &mut dyn Store, table: Table, key: K) {
    store.delete(table, &key.bytes());
}

/// Reads a whole table in key order.
pub(crate) fn list<K: TableKey, V: Stored>(
    store: &dyn StoreRead,
    table: Table,
) -> Result<Vec<(K, V)>, Fault> {
    let scan = Scan::forward(table, &[], None);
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
        assert_eq!(DiskId(258).bytes(), [0, 0, 0, 0, 0, 0, 1, 2]);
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
