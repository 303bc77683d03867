//! Decides how a volume is mounted, from the access mode and the mount options of a request.

pub(crate) use eggs_obs::mount_table::MountFlags;
use tonic::Status;

use crate::calls::CallResult;
use crate::spec::VolumeCapability;
use crate::spec::volume_capability::AccessType;
use crate::spec::volume_capability::access_mode::Mode;

/// The only type of file system that a volume may name.
const FS_TYPE: &str = "eggsfs";

/// Reads the capability of a request that must have one.
pub(crate) fn require_capability(capability: Option<&VolumeCapability>) -> CallResult<MountFlags> {
    let capability = capability.ok_or("volume_capability is missing");
    let flags = capability.and_then(parse_capability);
    flags.map_err(Status::invalid_argument)
}

/// Checks all capabilities of a volume. The error says which is not supported.
pub(crate) fn check_capabilities(all: &[VolumeCapability]) -> Result<(), &'static str> {
    let flags = all.iter().map(parse_capability);
    let flags = flags.collect::<Result<Vec<_>, _>>()?;
    let first = flags.first().ok_or("volume_capabilities is missing")?;
    if first.is_read_only && flags.iter().any(|other| !other.is_read_only) {
        return Err(
            "kubelet passes only the first access mode, so no pod could write to this volume; \
             list the mode for writing first",
        );
    }
    Ok(())
}

fn parse_capability(capability: &VolumeCapability) -> Result<MountFlags, &'static str> {
    let Some(AccessType::Mount(mount)) = &capability.access_type else {
        return Err("a volume is a file system; use volumeMode Filesystem");
    };
    if !["", FS_TYPE].contains(&mount.fs_type.as_str()) {
        return Err("the file system of a volume is eggsfs; leave fsType out");
    }
    // kubelet sends `readonly: false` for ReadOnlyMany, so the mode has to decide.
    let is_read_only = match capability.access_mode.unwrap_or_default().mode() {
        Mode::Unknown => return Err("the access mode is missing or unknown"),
        Mode::SingleNodeReaderOnly | Mode::MultiNodeReaderOnly => true,
        Mode::SingleNodeWriter | Mode::MultiNodeSingleWriter | Mode::MultiNodeMultiWriter => false,
    };
    let mut flags = MountFlags {
        is_read_only,
        is_noexec: false,
    };
    for flag in mount.mount_flags.iter().flat_map(|flags| flags.split(',')) {
        match flag {
            "ro" => flags.is_read_only = true,
            "noexec" => flags.is_noexec = true,
            "nosuid" | "nodev" | "noatime" => {}
            // The specification forbids showing an option, which may contain a secret.
            _ => return Err("the only mount options are ro, noexec, nosuid, nodev and noatime"),
        }
    }
    Ok(flags)
}
