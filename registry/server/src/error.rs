//! Errors that prevent a start or stop the process. Each message says what to do where that is
//! known.

use std::io;
use std::net::SocketAddr;

use eggs_host::HostError;

/// Why the process does not start, or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// `--id` is missing in `--peers`.
    #[error(
        "--id {id} is not among --peers ({peers}); every process has to be named there, this one included"
    )]
    NotAPeer {
        id: u32,
        /// The processes in `--peers`.
        peers: String,
    },
    /// A port is not available.
    #[error("cannot listen on {address} ({option}): {}", advice_for(.cause))]
    Listen {
        option: &'static str,
        address: SocketAddr,
        cause: io::Error,
    },
    /// The replica does not start, or another data directory acts as this process.
    #[error(transparent)]
    Host(#[from] HostError),
    /// A fault that only a restart may repair.
    #[error("stopped because of a fault: {0}")]
    Fault(eggs_raft::FatalFault),
    /// The self-signed certificate cannot be made or stored.
    #[error(
        "cannot store a certificate for the dashboard in --dir: {0}; free some space, or pass --tls-certificate"
    )]
    Certificate(io::Error),
}

fn advice_for(cause: &io::Error) -> String {
    match cause.kind() {
        io::ErrorKind::AddrInUse => {
            "another process uses this port; stop it or choose another port".into()
        }
        io::ErrorKind::PermissionDenied => {
            "not permitted; ports below 1024 need privileges, choose another port".into()
        }
        io::ErrorKind::AddrNotAvailable => "this machine does not have that address".into(),
        _ => cause.to_string(),
    }
}
