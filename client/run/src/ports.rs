//! Chooses free ports on the loopback interface.
//!
//! The ports are below the range for outgoing connections. So a restarted process finds its port
//! free.
//!
//! A port is free between its choice and the start of its process, and while that process is dead.
//! So `eggsrun` claims it by binding the UDP port of the same number, which other clusters respect.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};

use anyhow::{Result, anyhow, bail};

const FIRST: u16 = 11_000;
const LAST: u16 = 32_000;

/// Returns each free port only once.
pub struct FreePorts {
    next: u16,
    given: Vec<u16>,
}

pub fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

fn is_free(port: u16) -> bool {
    TcpListener::bind(loopback(port)).is_ok()
}

/// Claims a port until this process ends. Returns false if it is claimed already.
fn claim_port(port: u16) -> bool {
    UdpSocket::bind(loopback(port))
        .map(std::mem::forget)
        .is_ok()
}

impl FreePorts {
    /// Starts at a random port.
    pub fn new() -> Result<Self> {
        let random = getrandom::u32().map_err(|error| anyhow!("ask for randomness: {error}"))?;
        let next = FIRST + (random % u32::from(LAST - FIRST)) as u16;
        Ok(Self {
            next,
            given: Vec::new(),
        })
    }

    /// Returns this port, or an error that names `option`. Port 0 asks for any free port.
    pub fn claim_exact(&mut self, port: u16, option: &str) -> Result<SocketAddr> {
        if port == 0 {
            return self.claim_any();
        }
        if !is_free(port) || self.given.contains(&port) {
            bail!(
                "port {port} on 127.0.0.1 is in use by another program: stop it, or give another {option}"
            );
        }
        self.given.push(port);
        Ok(loopback(port))
    }

    /// Returns the port that is `steps` after `first` if it is free, otherwise another one. If
    /// `first` is 0, any free port will do.
    pub fn claim_after(&mut self, first: u16, steps: u16) -> Result<SocketAddr> {
        if first != 0
            && let Ok(address) = self.claim_exact(first.saturating_add(steps), "")
        {
            return Ok(address);
        }
        self.claim_any()
    }

    pub fn claim_any(&mut self) -> Result<SocketAddr> {
        for _ in FIRST..LAST {
            let port = self.next;
            self.next = if port + 1 < LAST { port + 1 } else { FIRST };
            // The claim comes first. The test of a port would disturb a process that binds it.
            if !self.given.contains(&port) && claim_port(port) && is_free(port) {
                self.given.push(port);
                return Ok(loopback(port));
            }
        }
        bail!("no port between {FIRST} and {LAST} on 127.0.0.1 is free")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_free_and_given_once() {
        let mut ports = FreePorts::new().unwrap();
        let taken = TcpListener::bind(loopback(0))
            .unwrap()
            .local_addr()
            .unwrap()
            .port();
        let holder = TcpListener::bind(loopback(taken));
        assert!(holder.is_err() || ports.claim_exact(taken, "--http-port").is_err());
        let first = ports.claim_any().unwrap();
        assert!(ports.claim_exact(first.port(), "--http-port").is_err());
        assert_ne!(ports.claim_any().unwrap(), first);
        assert!(ports.claim_exact(0, "--http-port").unwrap().port() >= FIRST);
        assert_ne!(ports.claim_after(first.port() - 1, 1).unwrap(), first);
    }

    #[test]
    fn another_cluster_does_not_get_a_port_whose_process_is_not_running() {
        let chosen = FreePorts::new().unwrap().claim_any().unwrap();
        let mut other = FreePorts::new().unwrap();
        other.next = chosen.port();
        assert_ne!(other.claim_any().unwrap(), chosen);
    }
}
