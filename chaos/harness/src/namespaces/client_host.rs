//! A host for clients, with a link of its own to the hub.

use std::fs::File;
use std::io::Read as _;
use std::os::fd::AsFd as _;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::NetworkHub;

/// A network namespace. It has a process that ends with its input, so also with this process.
pub struct ClientHost(Child);

impl ClientHost {
    /// The hub knows its link by this name.
    pub const NAME: &str = "laptop";

    pub fn start(hub: &NetworkHub) -> Result<Self> {
        let mut unshare = Command::new("unshare");
        unshare.args(["-n", "sh", "-c", "echo; exec cat"]);
        let mut host = Self(
            unshare
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()?,
        );
        let output = host.0.stdout.as_mut().context("an output")?;
        output
            .read_exact(&mut [0])
            .context("wait for the namespace")?;
        hub.link(Self::NAME, host.0.id().try_into()?, &[])?;
        Ok(host)
    }

    /// Runs `work` on this host. The processes and threads that it starts stay there.
    pub fn run<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        let namespace = File::open(format!("/proc/{}/ns/net", self.0.id()))?;
        let inside = || {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
            work()
        };
        let ended = std::thread::scope(|scope| scope.spawn(inside).join());
        ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

impl Drop for ClientHost {
    fn drop(&mut self) {
        let _has_closed_its_input = self.0.wait();
    }
}
