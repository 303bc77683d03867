//! Addresses that people give: a host name or an IP address, with a port (ADR 114).
//!
//! **Invariant:** no request waits for DNS. A name keeps its last addresses until it has new ones.

use std::net::{SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use derive_more::Display;
use parking_lot::Mutex;

const ADDRESSES_MAX: usize = 16;
/// The least time between two lookups of a name, and the time after which one counts as stuck.
const LOOKUP_PAUSE: Duration = Duration::from_secs(1);
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(60);

/// `HOST:PORT`, with the addresses that the host had at its last lookup. Clones share these.
#[derive(Clone, Debug, Display)]
#[display("{text}")]
pub struct HostAddress {
    text: Arc<str>,
    lookup: Arc<Mutex<LastLookup>>,
}

#[derive(Debug)]
struct LastLookup {
    addresses: Vec<SocketAddr>,
    /// Selects the address to try. Each failure advances it.
    turn: usize,
    /// When the next lookup may begin. `None` for an IP address.
    next: Option<Instant>,
}

/// Why an address is unusable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// The text has another form.
    #[error("'{0}' is not an address such as storage1:7000, 10.0.0.1:7000 or [fd00::1]:7000")]
    Malformed(String),
    #[error("cannot resolve {name}: {cause}; check its spelling, and DNS or /etc/hosts")]
    Unknown {
        /// `HOST:PORT`.
        name: String,
        cause: String,
    },
    /// Other hosts could not reach this process. Debian gives a host's own name such an address.
    #[error(
        "the name of this host resolves to the loopback address {0}, but other servers are elsewhere; remove that line from /etc/hosts, or give an IP address"
    )]
    Loopback(SocketAddr),
}

impl FromStr for HostAddress {
    type Err = AddressError;

    /// Checks only the form.
    fn from_str(text: &str) -> Result<Self, AddressError> {
        if let Ok(address) = text.parse::<SocketAddr>() {
            return Ok(address.into());
        }
        let is_in_names = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        match text.split_once(':') {
            Some((host, port))
                if (1..=254).contains(&host.len())
                    && host.bytes().all(is_in_names)
                    && port.parse::<u16>().is_ok() =>
            {
                Ok(Self::new(text, Vec::new()))
            }
            Some(_) | None => Err(AddressError::Malformed(text.to_owned())),
        }
    }
}

impl From<SocketAddr> for HostAddress {
    fn from(address: SocketAddr) -> Self {
        Self::new(&address.to_string(), vec![address])
    }
}

impl HostAddress {
    fn new(text: &str, addresses: Vec<SocketAddr>) -> Self {
        let next = addresses.is_empty().then(Instant::now);
        Self {
            text: text.into(),
            lookup: Mutex::new(LastLookup {
                addresses,
                turn: 0,
                next,
            })
            .into(),
        }
    }

    /// Reads at least one address. Commas separate them.
    pub fn parse_list(text: &str) -> Result<Vec<Self>, AddressError> {
        text.trim_matches(',')
            .split(',')
            .map(|part| part.trim().parse())
            .collect()
    }

    /// Reads `NUMBER=HOST:PORT`, as in `--peers`.
    pub fn parse_peer(text: &str) -> Result<(u32, Self), String> {
        let parts = text
            .split_once('=')
            .and_then(|(number, address)| Some((number.parse().ok()?, address)));
        let (number, address) = parts.ok_or_else(|| format!("'{text}' is not NUMBER=HOST:PORT"))?;
        Ok((
            number,
            address
                .parse()
                .map_err(|error: AddressError| error.to_string())?,
        ))
    }

    /// Reads and [resolves](Self::resolve_own) an address of this process.
    pub fn parse_own(text: &str) -> Result<SocketAddr, AddressError> {
        text.parse::<Self>()?.resolve_own()
    }

    /// The first address that this host has, or else the first one. It blocks like
    /// [`Self::resolve`].
    pub fn resolve_own(&self) -> Result<SocketAddr, AddressError> {
        let all = self.resolve()?;
        Ok(*all
            .iter()
            .find(|it| UdpSocket::bind((it.ip(), 0)).is_ok())
            .unwrap_or(&all[0]))
    }

    /// Returns at least one address, those of IPv4 first. Until a lookup has succeeded, it blocks
    /// in getaddrinfo(3).
    pub fn resolve(&self) -> Result<Vec<SocketAddr>, AddressError> {
        Some(self.known_addresses())
            .filter(|it| !it.is_empty())
            .map_or_else(|| self.look_up(), Ok)
    }

    /// [Resolves](Self::resolve) a list. One name is enough, because a host that is down may have
    /// none.
    pub fn resolve_any(all: &[Self]) -> Result<Vec<SocketAddr>, AddressError> {
        let (mut found, mut failure) = (Vec::new(), AddressError::Malformed(String::new()));
        for host in all {
            match host.resolve() {
                Ok(addresses) => found.extend(addresses),
                Err(error) => failure = error,
            }
        }
        if found.is_empty() {
            Err(failure)
        } else {
            Ok(found)
        }
    }

    /// Checks the options of a server that others reach at `own`. At its first start, each name
    /// must exist. Later, a retired host must not keep it from starting.
    pub fn check_servers(
        own: SocketAddr,
        servers: &[Self],
        dir: &std::path::Path,
    ) -> Result<(), AddressError> {
        if !dir
            .read_dir()
            .is_ok_and(|mut entries| entries.next().is_some())
        {
            servers.iter().try_for_each(|it| it.resolve().map(drop))?;
        }
        let is_elsewhere = |it: &SocketAddr| UdpSocket::bind((it.ip(), 0)).is_err();
        if Self::resolve_any(servers)?
            .iter()
            .any(|it| !it.ip().is_loopback() && is_elsewhere(it))
            && own.ip().is_loopback()
        {
            return Err(AddressError::Loopback(own));
        }
        Ok(())
    }

    /// The result of the last lookup that has succeeded.
    pub fn known_addresses(&self) -> Vec<SocketAddr> {
        self.lookup.lock().addresses.clone()
    }

    /// The address to try next, if the name stands for one process and has been resolved.
    pub fn choose_address(&self) -> Option<SocketAddr> {
        let last = self.lookup.lock();
        last.turn
            .checked_rem(last.addresses.len())
            .map(|at| last.addresses[at])
    }

    /// Turns to the next address, and looks the name up again on another thread.
    pub fn note_failure(&self) {
        let (mut last, now, this) = (self.lookup.lock(), Instant::now(), self.clone());
        if last.next.is_some_and(|next| next <= now) {
            (last.next, last.turn) = (Some(now + LOOKUP_TIME_MAX), last.turn.wrapping_add(1));
            // A task of tokio would delay the end of the process.
            let _or_at_a_later_failure = std::thread::Builder::new().spawn(move || this.look_up());
        }
    }

    fn look_up(&self) -> Result<Vec<SocketAddr>, AddressError> {
        let found = self
            .text
            .to_socket_addrs()
            .map(std::collections::BTreeSet::from_iter);
        let mut last = self.lookup.lock();
        last.next = Some(Instant::now() + LOOKUP_PAUSE);
        let cause = match found {
            Ok(all) if !all.is_empty() => {
                last.addresses = all.into_iter().take(ADDRESSES_MAX).collect();
                return Ok(last.addresses.clone());
            }
            Ok(_) => "it has no address".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(AddressError::Unknown {
            name: self.to_string(),
            cause,
        })
    }
}
