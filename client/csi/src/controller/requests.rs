//! Reads the parts of requests: parameters, capacities, sources and pages.

use std::collections::BTreeMap;

use eggs_admin::format::size::parse_count;
use eggs_proto::EditPolicy;
use serde::{Deserialize, Serialize};
use tonic::Status;

use crate::calls::{CallResult, quote_input, require_field};
use crate::ids::{SnapshotHandle, VolumeId};
use crate::spec::volume_content_source::{SnapshotSource, Type, VolumeSource};
use crate::spec::{CapacityRange, VolumeContentSource};

/// The capacity of a volume whose request names none.
const DEFAULT_BYTES: u64 = 1 << 30;
/// Sidecars add parameters with this prefix, such as the name of the claim.
pub(super) const SIDECAR_PREFIX: &str = "csi.storage.k8s.io/";
const TOKEN_PREFIX: &str = "from:";

/// The parameters of a StorageClass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct VolumeSettings {
    pub(super) edit: EditPolicy,
    pub(super) mode: u32,
    pub(super) uid: u32,
    pub(super) gid: u32,
    pub(super) files_max: Option<u64>,
}

impl VolumeSettings {
    pub(super) fn parse_parameters(parameters: &BTreeMap<String, String>) -> CallResult<Self> {
        // Pods expect an ordinary file system, to which any of their users may write.
        let mut settings = Self {
            edit: EditPolicy::On,
            mode: 0o777,
            uid: 0,
            gid: 0,
            files_max: None,
        };
        for (key, value) in parameters {
            settings.set_parameter(key, value).map_err(|remedy| {
                let key = quote_input(key);
                Status::invalid_argument(format!("the parameter {key} is invalid: {remedy}"))
            })?;
        }
        Ok(settings)
    }

    fn set_parameter(&mut self, key: &str, value: &str) -> Result<(), &'static str> {
        let parse_owner = || {
            let id = value.parse().ok().filter(|id| *id != u32::MAX);
            id.ok_or("give a number")
        };
        match (key, value) {
            ("edit", "off") => self.edit = EditPolicy::Off,
            ("edit", "append") => self.edit = EditPolicy::Append,
            ("edit", "on") => self.edit = EditPolicy::On,
            ("edit", _) => return Err("give \"off\", \"append\" or \"on\""),
            ("mode", _) => {
                let mode = u32::from_str_radix(value, 8).ok();
                let mode = mode.filter(|mode| *mode <= 0o7777);
                self.mode = mode.ok_or("give an octal mode such as 0770")?;
            }
            ("uid", _) => self.uid = parse_owner()?,
            ("gid", _) => self.gid = parse_owner()?,
            ("files", _) => self.files_max = Some(parse_count(value)?),
            _ if key.starts_with(SIDECAR_PREFIX) => {}
            _ => return Err("the only parameters are edit, mode, uid, gid and files"),
        }
        Ok(())
    }
}

/// The capacities that a request accepts.
#[derive(Clone, Copy, Debug)]
pub(super) struct WantedCapacity {
    pub(super) bytes_min: u64,
    pub(super) bytes_max: u64,
}

impl WantedCapacity {
    pub(super) fn parse_range(range: CapacityRange) -> CallResult<Self> {
        let [Ok(bytes_min), Ok(limit)] =
            [range.required_bytes, range.limit_bytes].map(u64::try_from)
        else {
            return Err(Status::invalid_argument("a capacity may not be negative"));
        };
        let bytes_max = if limit == 0 { u64::MAX } else { limit };
        if bytes_min > bytes_max {
            return Err(Status::invalid_argument(
                "required_bytes exceeds limit_bytes",
            ));
        }
        Ok(Self {
            bytes_min,
            bytes_max,
        })
    }

    /// The capacity of a new volume.
    pub(super) fn choose_bytes(self) -> u64 {
        match self.bytes_min {
            0 => DEFAULT_BYTES.min(self.bytes_max),
            required => required,
        }
    }

    pub(super) fn accepts_bytes(self, bytes: u64) -> bool {
        (self.bytes_min..=self.bytes_max).contains(&bytes)
    }
}

/// Where the first content of a volume comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum ContentOrigin {
    Snapshot(String),
    Volume(VolumeId),
}

impl ContentOrigin {
    pub(super) fn parse_source(source: VolumeContentSource) -> CallResult<Self> {
        match source.r#type {
            Some(Type::Snapshot(SnapshotSource { snapshot_id })) => {
                require_field("snapshot_id", &snapshot_id)?;
                Ok(Self::Snapshot(snapshot_id))
            }
            Some(Type::Volume(source)) => require_volume(&source.volume_id).map(Self::Volume),
            None => Err(Status::invalid_argument("volume_content_source is empty")),
        }
    }

    pub(super) fn into_source(self) -> VolumeContentSource {
        let source = match self {
            Self::Snapshot(snapshot_id) => Type::Snapshot(SnapshotSource { snapshot_id }),
            Self::Volume(id) => Type::Volume(VolumeSource {
                volume_id: id.to_string(),
            }),
        };
        let r#type = Some(source);
        VolumeContentSource { r#type }
    }
}

/// Reads the id of a volume that must exist.
pub(super) fn require_volume(id: &str) -> CallResult<VolumeId> {
    VolumeId::parse_id(require_field("volume_id", id)?).ok_or_else(|| missing_volume(id))
}

/// Reads the id of a snapshot that must exist.
pub(super) fn require_snapshot(id: &str) -> CallResult<SnapshotHandle> {
    SnapshotHandle::parse_id(id).ok_or_else(|| missing_snapshot(id))
}

pub(super) fn missing_volume(id: &str) -> Status {
    Status::not_found(format!("the controller has no volume {}", quote_input(id)))
}

pub(super) fn missing_snapshot(id: &str) -> Status {
    Status::not_found(format!("there is no snapshot {}", quote_input(id)))
}

/// Returns one page of a listing by id, and the token of the next. A token names the next id, so
/// entries may come and go between two pages.
pub(super) fn select_page<T>(
    mut all: BTreeMap<String, T>,
    token: &str,
    entries_max: i32,
) -> CallResult<(Vec<T>, String)> {
    let count = match usize::try_from(entries_max) {
        Ok(0) => usize::MAX,
        Ok(count) => count,
        Err(_) => return Err(Status::invalid_argument("max_entries may not be negative")),
    };
    let first = token.strip_prefix(TOKEN_PREFIX);
    let first = first.or(token.is_empty().then_some(""));
    let first = first.ok_or_else(|| Status::aborted("starting_token is invalid; begin again"))?;
    let rest = all.split_off(first);
    let next = rest.keys().nth(count);
    let next = next.map_or_else(String::new, |id| format!("{TOKEN_PREFIX}{id}"));
    Ok((rest.into_values().take(count).collect(), next))
}
