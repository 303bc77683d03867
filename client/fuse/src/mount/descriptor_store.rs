//! The descriptors that a supervisor keeps for the next daemon, by the protocol of sd_notify(3).

#![allow(unsafe_code)]

use std::io;
use std::os::fd::{BorrowedFd, FromRawFd, OwnedFd};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use sd_notify::NotifyState;

/// The names under which the supervisor has descriptors of this mount.
#[derive(Default)]
pub(crate) struct DescriptorStore(Vec<String>);

impl DescriptorStore {
    pub(crate) const UNUSABLE: &str = "cannot use the descriptor store at $NOTIFY_SOCKET";

    /// Returns true if a supervisor listens. `sd-notify` cannot reach an abstract socket.
    pub(crate) fn exists() -> bool {
        std::env::var_os("NOTIFY_SOCKET").is_some_and(|path| Path::new(&path).is_absolute())
    }

    /// Takes the descriptors that this process was started with. Only the first call finds any.
    pub(crate) fn receive() -> io::Result<(Self, Vec<(String, OwnedFd)>)> {
        static IS_RECEIVED: AtomicBool = AtomicBool::new(false);
        if IS_RECEIVED.swap(true, Ordering::Relaxed) {
            return Ok(Default::default());
        }
        // SAFETY: the supervisor has opened them for this process, which takes each of them once.
        let own = |(number, name)| (name, unsafe { OwnedFd::from_raw_fd(number) });
        let received: Vec<(String, OwnedFd)> =
            sd_notify::listen_fds_with_names()?.map(own).collect();
        let names = received.iter().map(|(name, _)| name.clone());
        Ok((Self(names.collect()), received))
    }

    /// Gives the supervisor a copy of a descriptor.
    pub(crate) fn keep(&mut self, name: &str, descriptor: BorrowedFd<'_>) -> io::Result<()> {
        if !Self::exists() {
            return Ok(());
        }
        let message = [NotifyState::FdStore, NotifyState::FdName(name)];
        sd_notify::notify_with_fds(&message, &[descriptor])?;
        self.0.push(name.to_owned());
        Ok(())
    }

    /// Makes the supervisor close the descriptors whose names `is_meant` selects.
    pub(crate) fn remove(&mut self, is_meant: impl Fn(&str) -> bool) {
        for name in self.0.extract_if(.., |name| is_meant(name)) {
            let message = [NotifyState::FdStoreRemove, NotifyState::FdName(&name)];
            if let Err(error) = sd_notify::notify(&message) {
                tracing::warn!(name, %error, "cannot make the supervisor close a descriptor");
            }
        }
    }
}
