//! Makes the credentials of the cluster, and publishes the client secret for `eggscli`.

use std::fs::DirBuilder;
use std::net::SocketAddr;
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use eggs_proto::credential::CertificateSubject;
use eggs_rpc::{CertifiedKey, ExistingFile};

use crate::files;
use crate::layout::ClusterLayout;

/// Makes the cluster secret if it is missing. Gives the clients and each of these processes a
/// credential, unless they have a valid one.
pub fn ensure_credentials(layout: &ClusterLayout, processes: &[String]) -> Result<()> {
    create_private_dir(&layout.secrets_dir())?;
    let write = |key: CertifiedKey, path: &Path| {
        key.write_file(path, ExistingFile::Replace)
            .with_context(|| format!("write {}", path.display()))
    };
    if !layout.cluster_secret().exists() {
        write(CertifiedKey::found_cluster()?, &layout.cluster_secret())?;
    }
    let authority = CertifiedKey::read_file(&layout.cluster_secret())?;
    let trust = authority.trust();
    for name in processes.iter().map(String::as_str).chain(["client"]) {
        // The mount is a client.
        let Ok(holder) = name.parse::<CertificateSubject>() else {
            continue;
        };
        let path = layout.secrets_dir().join(name);
        let is_valid = CertifiedKey::read_file(&path).is_ok_and(|key| {
            let serial = key.claims().serial;
            key.trust().cluster == trust.cluster
                && (trust.has_authority(key.claims().authority) || authority.is_behind(key.trust()))
                && !trust.has_revoked(name, serial)
        });
        if !is_valid {
            write(authority.issue(holder)?, &path)?;
        }
    }
    Ok(())
}

/// Links the default path of `eggscli` to the client secret, so that both get each renewal. Returns
/// this path, which `stop` removes. `None` without a home directory.
pub fn link_default(layout: &ClusterLayout, registry: SocketAddr) -> Result<Option<PathBuf>> {
    let Some(path) = eggs_client::credentials::default_secret_path(registry) else {
        return Ok(None);
    };
    create_private_dir(path.parent().unwrap_or(&path))?;
    files::remove_if_exists(&path)?;
    let linked = symlink(std::path::absolute(layout.client_secret())?, &path);
    linked.with_context(|| format!("create {}", path.display()))?;
    Ok(Some(path))
}

fn create_private_dir(dir: &Path) -> Result<()> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    created.with_context(|| format!("create {}", dir.display()))
}
