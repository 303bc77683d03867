//! Ports for servers that a test stops and starts again. The tests of the registry include this
//! file.
//!
//! `eggsrun` can choose free ports itself, but its claim on them ends when it stops. The cluster of
//! another test could then take them.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};

/// Ports in a row: one for each replica of the registry, and some to spare.
const ROW: u16 = 8;

/// Returns the first of some free ports in a row, below the range of outgoing connections.
///
/// As `eggsrun` does, this process claims the UDP ports of the same numbers until it ends. So no
/// other cluster takes the ports, even while this one is stopped.
pub(crate) fn claim_ports() -> u16 {
    let claim = |port| {
        let claim = UdpSocket::bind((Ipv4Addr::LOCALHOST, port))?;
        TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map(|_| claim)
    };
    // Tests begin at different rows, so that a late client of one does not meet the next cluster.
    let rows = (12_000..32_000).step_by(ROW.into());
    let skipped = std::process::id() as usize % rows.len();
    let first = rows.clone().skip(skipped).chain(rows).find(|first| {
        let claims: Result<Vec<_>, _> = (*first..first + ROW).map(claim).collect();
        claims.map(std::mem::forget).is_ok()
    });
    first.expect("some ports between 12000 and 32000 are free")
}
