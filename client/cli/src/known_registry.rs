//! Remembers all registry addresses of a cluster, next to its secret. So one address on the command
//! line is enough, even if its process is dead.

use std::net::SocketAddr;
use std::path::PathBuf;

use eggs_client::credentials::default_secret_path;
use eggs_proto::{ClusterMap, ProcessRole};

const ADDRESSES_MAX: usize = 16;

pub(crate) struct KnownRegistry {
    /// `None` without a home directory.
    path: Option<PathBuf>,
    /// The addresses on the command line.
    given: Vec<SocketAddr>,
}

impl KnownRegistry {
    /// The remembered addresses for a cluster, by the first address on the command line.
    pub(crate) fn for_addresses(given: &[SocketAddr]) -> Self {
        let secret = given.first().copied().and_then(default_secret_path);
        Self {
            path: secret.map(|path| path.with_extension("registry")),
            given: given.to_vec(),
        }
    }

    /// Reads the addresses. Empty if none are known.
    pub(crate) fn read_addresses(&self) -> Vec<SocketAddr> {
        let text = self
            .path
            .as_ref()
            .and_then(|path| std::fs::read_to_string(path).ok());
        parse_lines(&text.unwrap_or_default())
    }

    /// Stores the addresses of the map if they are new. Errors are ignored, because a missing file
    /// does no harm.
    pub(crate) fn write_addresses(&self, map: &ClusterMap) {
        let Some(path) = self
            .path
            .as_ref()
            .filter(|path| path.parent().is_some_and(|dir| dir.is_dir()))
        else {
            return;
        };
        let addresses = registry_addresses(map);
        // Otherwise each temporary cluster of `eggsrun exec` would leave a file.
        let is_needless = !path.exists() && addresses.iter().all(|it| self.given.contains(it));
        if addresses.is_empty() || is_needless || addresses == self.read_addresses() {
            return;
        }
        let lines: String = addresses
            .iter()
            .map(|address| format!("{address}\n"))
            .collect();
        let temporary = path.with_extension(format!("registry-{}", std::process::id()));
        if std::fs::write(&temporary, lines).is_ok() && std::fs::rename(&temporary, path).is_err() {
            let _ = std::fs::remove_file(&temporary);
        }
    }
}

fn parse_lines(text: &str) -> Vec<SocketAddr> {
    text.lines()
        .filter_map(|line| line.parse().ok())
        .take(ADDRESSES_MAX)
        .collect()
}

fn registry_addresses(map: &ClusterMap) -> Vec<SocketAddr> {
    let nodes = map
        .nodes
        .iter()
        .filter(|info| info.node.role() == ProcessRole::Registry);
    nodes
        .filter_map(|info| info.address.parse().ok())
        .take(ADDRESSES_MAX)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use eggs_proto::{NodeId, NodeInfo, Time};

    #[test]
    fn saved_addresses_round_trip_and_garbage_is_skipped() {
        let dir = tempfile::tempdir().unwrap();
        let path = Some(dir.path().join("a.registry"));
        let given = Vec::new();
        let mut known = KnownRegistry { path, given };
        assert_eq!(known.read_addresses(), []);
        let node = |role, index, address: &str| NodeInfo {
            node: NodeId::new(role, index),
            address: address.to_owned(),
            last_seen: Time(0),
            started: Time(0),
        };
        let map = ClusterMap {
            nodes: vec![
                node(ProcessRole::Registry, 0, "127.0.0.1:1"),
                node(ProcessRole::Registry, 1, "127.0.0.1:2"),
                node(ProcessRole::Shard, 0, "127.0.0.1:3"),
            ],
            ..ClusterMap::default()
        };
        let expected: Vec<SocketAddr> = ["127.0.0.1:1", "127.0.0.1:2"]
            .map(|a| a.parse().unwrap())
            .into();
        known.given = expected.clone();
        known.write_addresses(&map);
        assert_eq!(known.read_addresses(), [], "the command line has them all");
        known.given.pop();
        known.write_addresses(&map);
        assert_eq!(known.read_addresses(), expected);
        assert_eq!(
            std::fs::read_dir(dir.path()).unwrap().count(),
            1,
            "nothing else is left"
        );
        assert_eq!(parse_lines("x\n127.0.0.1:1\n\n"), expected[..1]);
    }
}
