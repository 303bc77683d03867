//! Finds the cluster and its secret.

use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::time::Duration;

use eggs_client::{Client, ClientConfig, ClientError, ReadCache, credentials};
use eggs_cluster::ClusterClient;
use eggs_rpc::{AddressError, ClientLimits, Credentials, HostAddress, PeerRole};

use crate::args::GlobalOptions;
use crate::failure::{ExitStatus, VerbFailure};
use crate::known_registry::KnownRegistry;

/// Longest check whether any process listens.
const PROBE: Duration = Duration::from_secs(2);

/// The addresses of the registry, and the credentials.
fn resolve_access(
    args: &GlobalOptions,
) -> Result<(Vec<HostAddress>, Credentials, KnownRegistry), VerbFailure> {
    let mut registry = HostAddress::parse_list(&args.registry)?;
    let addresses = HostAddress::resolve_any(&registry)?;
    let known = KnownRegistry::for_addresses(&addresses);
    registry.extend(known.read_addresses().into_iter().map(HostAddress::from));
    Ok((registry, load_credentials(args, &addresses)?, known))
}

/// Prepares requests to single processes, which need no leader of the registry.
pub(crate) fn connect_without_leader(args: &GlobalOptions) -> Result<ClusterClient, VerbFailure> {
    let (registry, credentials, _) = resolve_access(args)?;
    let rpc = eggs_rpc::Client::new(credentials, "eggscli", ClientLimits::default());
    Ok(ClusterClient::new(rpc, registry))
}

/// Connects with the options of the command line.
pub(crate) async fn connect(args: &GlobalOptions) -> Result<Client, VerbFailure> {
    let (registry, credentials, known) = resolve_access(args)?;
    let mut config = ClientConfig::new(registry, credentials, "eggscli");
    config.read_from = args.read_from;
    config.reports_reads = args.reports_reads;
    config.timeout = args.timeout;
    config.connect_timeout = config.connect_timeout.min(config.timeout);
    config.cache = open_cache(args)?;
    let client = Client::connect(config).await.map_err(|error| match error {
        ClientError::Unreachable { .. } | ClientError::Deadline { .. } => {
            let sentence = format!(
                "cannot connect to the cluster at {}: {error}; check --registry and the network. \
                 If the registry does not run on its hosts: `systemctl start eggsshuckle@0`",
                args.registry
            );
            VerbFailure::new(ExitStatus::Unreachable, sentence)
        }
        refusal => VerbFailure::remote("use the cluster at", &args.registry, &refusal),
    })?;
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
    ReadCache::open(dir, args.cache_size)
        .map(Some)
        .map_err(failed)
}

pub(crate) fn parse_addresses(text: &str) -> Result<Vec<SocketAddr>, VerbFailure> {
    Ok(HostAddress::resolve_any(&HostAddress::parse_list(text)?)?)
}

impl From<AddressError> for VerbFailure {
    fn from(error: AddressError) -> Self {
        let exit = match error {
            AddressError::Unknown { .. } => ExitStatus::Unreachable,
            AddressError::Malformed(_) | AddressError::Loopback(_) => ExitStatus::Usage,
        };
        Self::new(exit, format!("--registry: {error}"))
    }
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
    let path = credentials::find_default_secret(registry);
    if let Some(found) = path.as_ref().filter(|path| path.exists()) {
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
    let place = path.map_or("~/.config/eggsfs".into(), |path| path.display().to_string());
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
