//! The manifest of a cluster: format, shape, and whether its registry was bootstrapped.
//!
//! **Invariant:** the shape never changes. A start with other options for it fails, because an
//! option cannot make replicas or disks appear.

use std::path::Path;

use anyhow::{Result, bail};
use serde::{Deserialize, Serialize};

use crate::args::ClusterArgs;
use crate::files;

/// Version of the whole directory. Other versions are refused.
const FORMAT: u32 = 1;

/// Number of replicas, failure domains and disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterShape {
    pub meta_replicas: u32,
    pub failure_domains: u32,
    pub hdd_per_domain: u32,
    pub flash_per_domain: u32,
}

impl Default for ClusterShape {
    fn default() -> Self {
        Self {
            meta_replicas: 3,
            failure_domains: 16,
            hdd_per_domain: 1,
            flash_per_domain: 1,
        }
    }
}

/// Whether the registry has ever served. If so, only `--force-new-registry` bootstraps another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RegistryState {
    /// It has not served, as far as we know.
    New,
    Bootstrapped,
}

#[derive(Debug, Serialize, Deserialize)]
struct ClusterManifest {
    format: u32,
    shape: ClusterShape,
    registry: RegistryState,
}

impl ClusterShape {
    /// The shape in the options. `base` fills the gaps.
    fn from_args(args: &ClusterArgs, base: Self) -> Self {
        let replicas = args
            .meta_replicas
            .as_deref()
            .and_then(|text| text.parse().ok());
        Self {
            meta_replicas: replicas.unwrap_or(base.meta_replicas),
            failure_domains: args.failure_domains.unwrap_or(base.failure_domains),
            hdd_per_domain: args.hdd_per_domain.unwrap_or(base.hdd_per_domain),
            flash_per_domain: args.flash_per_domain.unwrap_or(base.flash_per_domain),
        }
    }
}

/// Reads the manifest, or writes one into a new directory.
pub fn open_or_create(path: &Path, args: &ClusterArgs) -> Result<(ClusterShape, RegistryState)> {
    let Some(manifest) = read_whole(path)? else {
        let shape = ClusterShape::from_args(args, ClusterShape::default());
        if shape.hdd_per_domain + shape.flash_per_domain == 0 {
            bail!("a failure domain needs a disk: give --hdd-per-domain or --flash-per-domain");
        }
        write(path, shape, RegistryState::New)?;
        return Ok((shape, RegistryState::New));
    };
    let stored = manifest.shape;
    let asked = ClusterShape::from_args(args, stored);
    if asked != stored {
        bail!(
            "{} holds a cluster of another shape ({stored:?}): omit these options to start it, \
             or give another --dir for a new one",
            path.parent().unwrap_or(path).display()
        );
    }
    Ok((stored, manifest.registry))
}

/// Records that the registry serves.
pub fn mark_bootstrapped(path: &Path) -> Result<()> {
    match read_whole(path)? {
        Some(manifest) if manifest.registry == RegistryState::New => {
            write(path, manifest.shape, RegistryState::Bootstrapped)
        }
        Some(_) | None => Ok(()),
    }
}

fn write(path: &Path, shape: ClusterShape, registry: RegistryState) -> Result<()> {
    let manifest = ClusterManifest {
        format: FORMAT,
        shape,
        registry,
    };
    files::write_json(path, &manifest)
}

/// Reads the shape, if there is a manifest.
pub fn read_shape(path: &Path) -> Result<Option<ClusterShape>> {
    Ok(read_whole(path)?.map(|manifest| manifest.shape))
}

fn read_whole(path: &Path) -> Result<Option<ClusterManifest>> {
    const REMEDY: &str = "restore it or use another --dir";
    let Some(value) = files::read_json::<serde_json::Value>(path, REMEDY)? else {
        return Ok(None);
    };
    let format = value.get("format").and_then(serde_json::Value::as_u64);
    if format != Some(u64::from(FORMAT)) {
        bail!(
            "{} was written by another version of EggsFS (format {}, this one reads {FORMAT}): \
             use that version, or another --dir",
            path.display(),
            format.map_or("unknown".into(), |n| n.to_string()),
        );
    }
    files::read_json(path, REMEDY)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn manifest_records_the_generation() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("label.json");
        mark_bootstrapped(&path).unwrap();
        assert!(!path.exists(), "only of a cluster that there is");
        fs::write(
            &path,
            r#"{"format":1,"shape":{"meta_replicas":1,"failure_domains":2,"hdd_per_domain":1,"flash_per_domain":0},"registry":"new"}"#,
        )
        .unwrap();
        let old = read_whole(&path).unwrap().unwrap();
        assert_eq!(old.registry, RegistryState::New);
        mark_bootstrapped(&path).unwrap();
        let manifest = read_whole(&path).unwrap().unwrap();
        assert_eq!(
            (manifest.shape, manifest.registry),
            (old.shape, RegistryState::Bootstrapped)
        );
    }
}
