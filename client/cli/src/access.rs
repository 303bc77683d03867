//! Finds the cluster and its secret.

use std::net::{SocketAddr, TcpStream, ToSocketAddrs as _};
use std::path::PathBuf;
use std::time::Duration;

use eggs_admin::ErrorContext as _;
use eggs_client::{Client, ClientConfig, ReadCache, credentials};
use eggs_cluster::ClusterClient;
use eggs_rpc::{ClientLimits, Credentials, PeerRole};

use crate::args::GlobalOptions;
use crate::failure::{ExitStatus, VerbFailure};
use crate::known_registry::KnownRegistry;

/// Longest check whether any process listens.
const PROBE: Duration = Duration::from_secs(2);

/// The addresses of the registry, and the credentials.
fn resolve_access(args: &GlobalOptions) -> Result<(Vec<SocketAddr>, Credentials), VerbFailure> {
    let mut registry = parse_addresses(&args.registry)?;
    let credentials = load_credentials(args, &registry)?;
    let known = KnownRegistry::for_address(registry[0]);
    for address in known.read_addresses() {
        if !registry.contains(&address) {
            registry.push(address);
        }
    }
    Ok((registry, credentials))
}

/// Prepares requests to single processes, which need no leader of the registry.
pub(crate) fn connect_without_leader(args: &GlobalOptions) -> Result<ClusterClient, VerbFailure> {
    let (registry, credentials) = resolve_access(args)?;
    let rpc = eggs_rpc::Client::new(credentials, "eggscli", ClientLimits::default());
    Ok(ClusterClient::new(rpc, registry))
}

/// Connects with the options of the command line.
pub(crate) async fn connect(args: &GlobalOptions) -> Result<Client, VerbFailure> {
    let (registry, credentials) = resolve_access(args)?;
    let known = KnownRegistry::for_address(registry[0]);
    let mut config = ClientConfig::new(registry, credentials, "eggscli");
    config.read_from = args.read_from;
    config.timeout = Duration::from_secs(args.timeout);
    config.connect_timeout = config.connect_timeout.min(config.timeout);
    config.cache = open_cache(args)?;
    let connected = Client::connect(config).await;
    let client = connected.context(format!("connect to the cluster at {}", args.registry))?;
    known.write_addresses(&client.map());
    Ok(client)
}

fn open_cache(args: &GlobalOptions) -> Result<Option<ReadCache>, VerbFailure> {
    let Some(dir) = &args.cache else {
        return Ok(None);
    };
    let failed = |error| {
        VerbFailure::new(
            ExitStatus::Failed,
            format!("--cache cannot be used: {error}"),
        )
    };
    ReadCache::open_unless_in_use(dir, args.cache_size).map_err(failed)
}

pub(crate) fn parse_addresses(text: &str) -> Result<Vec<SocketAddr>, VerbFailure> {
    let mut all = Vec::new();
    for part in text
        .split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty())
    {
        let found = part.to_socket_addrs().map_err(|error| {
            VerbFailure::usage(format!(
                "'{part}' is not an address such as 127.0.0.1:10001: {error}"
            ))
        })?;
        all.extend(found);
    }
    if all.is_empty() {
        return Err(VerbFailure::usage(
            "no registry address is given; use --registry HOST:PORT",
        ));
    }
    Ok(all)
}

fn load_credentials(
    args: &GlobalOptions,
    registry: &[SocketAddr],
) -> Result<Credentials, VerbFailure> {
    let (path, role) = match (&args.cluster_secret_file, &args.secret_file) {
        (Some(path), _) => (path.clone(), PeerRole::Server),
        (None, Some(path)) => (path.clone(), PeerRole::Client),
        (None, None) => (default_secret(args, registry)?, PeerRole::Client),
    };
    Ok(Credentials::from_file(&path, role)?)
}

/// The secret that `eggsrun` published. Without one, the error says whether a cluster runs at all.
fn default_secret(args: &GlobalOptions, registry: &[SocketAddr]) -> Result<PathBuf, VerbFailure> {
    let paths: Vec<PathBuf> = registry
        .iter()
        .filter_map(|address| credentials::default_secret_path(*address))
        .collect();
    if let Some(found) = paths.iter().find(|path| path.exists()) {
        return Ok(found.clone());
    }
    let listening = |address: &SocketAddr| TcpStream::connect_timeout(address, PROBE).is_ok();
    if !registry.iter().any(listening) {
        let start = if std::path::Path::new("/etc/eggsfs").is_dir() {
            "`systemctl start --all 'eggsshuckle@*'` on that host"
        } else {
            "`eggsrun --dir ~/eggsfs`"
        };
        let sentence = format!(
            "cannot reach the cluster at {}: no process listens on that address; give --registry, or start it: {start}",
            args.registry
        );
        return Err(VerbFailure::new(ExitStatus::Unreachable, sentence));
    }
    let place = paths
        .first()
        .map_or("~/.config/eggsfs".into(), |path| path.display().to_string());
    let sentence = format!(
        "no secret for the cluster at {}: {place} does not exist; give the client secret with --secret-file",
        args.registry
    );
    Err(VerbFailure::new(ExitStatus::Failed, sentence))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_split() {
        assert_eq!(
            parse_addresses("127.0.0.1:1, 127.0.0.1:2").unwrap().len(),
            2
        );
        assert!(matches!(
            parse_addresses("nonsense"),
            Err(VerbFailure::Message {
                exit: ExitStatus::Usage,
                ..
            })
        ));
        assert!(matches!(
            parse_addresses(""),
            Err(VerbFailure::Message {
                exit: ExitStatus::Usage,
                ..
            })
        ));
    }
}
