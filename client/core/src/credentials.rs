//! Default location of a user's client secret.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

/// Returns the file that holds the client secret of the cluster with this registry address.
///
/// The file is `$XDG_CONFIG_HOME/eggsfs/<host>_<port>.secret`, or in `~/.config` if that variable
/// is not set. `eggsrun` writes it there. Returns `None` if the user has no home directory.
pub fn default_secret_path(registry: SocketAddr) -> Option<PathBuf> {
    let absolute = |name: &str| {
        let value = std::env::var_os(name).map(PathBuf::from);
        value.filter(|path| path.is_absolute())
    };
    let base = absolute("XDG_CONFIG_HOME").or_else(|| Some(absolute("HOME")?.join(".config")))?;
    Some(secret_path_below(&base, registry))
}

/// Returns the first [`default_secret_path`] of these addresses that exists, or else the first one.
pub fn find_default_secret(registry: &[SocketAddr]) -> Option<PathBuf> {
    registry
        .iter()
        .copied()
        .filter_map(default_secret_path)
        .min_by_key(|path| !path.exists())
}

fn secret_path_below(base: &Path, registry: SocketAddr) -> PathBuf {
    let file = format!("{}_{}.secret", registry.ip(), registry.port());
    base.join("eggsfs").join(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_names_host_and_port() {
        let path = secret_path_below(Path::new("/c"), "127.0.0.1:10001".parse().unwrap());
        assert_eq!(path, Path::new("/c/eggsfs/127.0.0.1_10001.secret"));
    }
}
