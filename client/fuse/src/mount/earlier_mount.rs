//! Finds the mount that an earlier daemon has left with the supervisor, and takes it over.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};

use anyhow::Context;
use eggs_client::Client;
use fuser::InitFlags;

use super::{DescriptorStore, UnansweredRequests};
use crate::file_system::FileSystem;
use crate::kernel::device::FuseDevice;
use crate::kernel::link::KernelLink;
use crate::ledger::{Ledger, LedgerRecord, MountHeader};
use crate::mount::point::abort_mount;
use crate::mount::{Mount, MountPlan};
use crate::settings::MountSettings;
use crate::takeover::StateFile;

/// The names in the store. That of the device ends with the generation that has opened it.
const DEVICE_NAME: &str = "fuse-";
const STATE_NAME: &str = "state";
const LEDGER_NAME: &str = "ledger";

/// What the supervisor has passed to this process.
pub enum Inheritance {
    /// No mount that it can serve. It has to mount.
    Nothing,
    /// A mount that was unmounted while it had no daemon.
    Unmounted,
    /// A mount whose programs are waiting.
    Mount(Box<EarlierMount>),
}

/// A mount without a daemon.
pub struct EarlierMount {
    store: DescriptorStore,
    device: FuseDevice,
    ledger: Ledger,
    header: MountHeader,
    state_file: StateFile,
}

impl Inheritance {
    /// Looks at the descriptors that this process was started with. Ends a mount that no daemon of
    /// this version can take over.
    pub fn receive(plan: &MountPlan) -> anyhow::Result<Self> {
        let (mut store, mut received) =
            DescriptorStore::receive().context(DescriptorStore::UNUSABLE)?;
        if received.is_empty() {
            return Ok(Self::Nothing);
        }
        let mut take = |wanted: &str| {
            let found = received.iter().position(|(name, _)| name == wanted)?;
            Some(File::from(received.swap_remove(found).1))
        };
        let files = take(LEDGER_NAME).zip(take(STATE_NAME));
        let Some(device) = newest_device(received).filter(FuseDevice::is_connected) else {
            store.remove(|_| true);
            return Ok(Self::Unmounted);
        };
        let (ledger, header, state_file) = match read_files(files) {
            Ok(read) => read,
            Err(error) => {
                tracing::warn!(%error, "cannot take the mount over, so its programs get errors; mounting again");
                store.remove(|_| true);
                abort_mount(&plan.point);
                return Ok(Self::Nothing);
            }
        };
        anyhow::ensure!(
            header.terms == plan.terms(),
            "cannot take over a mount with another --mount, --root, --subdirectory, --read-only or \
             --gateway: use the same options, or unmount first"
        );
        ledger.put(|| LedgerRecord::Header(header.clone()));
        Ok(Self::Mount(Box::new(EarlierMount {
            store,
            device,
            ledger,
            header,
            state_file,
        })))
    }
}

/// There are several if a daemon was killed while it replaced one.
fn newest_device(received: Vec<(String, OwnedFd)>) -> Option<FuseDevice> {
    let devices = received.into_iter().filter_map(|(name, device)| {
        let generation: u32 = name.strip_prefix(DEVICE_NAME)?.parse().ok()?;
        Some((generation, FuseDevice(device)))
    });
    Some(devices.max_by_key(|(generation, _)| *generation)?.1)
}

/// Returns the header of the next generation.
fn read_files(files: Option<(File, File)>) -> io::Result<(Ledger, MountHeader, StateFile)> {
    let missing = || io::Error::other("its daemon has left no ledger");
    let (ledger, state) = files.ok_or_else(missing)?;
    let ledger = Ledger::load(ledger)?;
    let mut header = ledger.header().ok_or_else(missing)?;
    header.generation += 1;
    Ok((ledger, header, StateFile::new(state)))
}

impl DescriptorStore {
    /// Gives the supervisor the descriptors of a new mount. The ledger comes last and completes it.
    pub(crate) fn keep_mount(
        &mut self,
        device: &FuseDevice,
        ledger: &Ledger,
        state_file: Option<&StateFile>,
    ) -> io::Result<()> {
        self.keep(&format!("{DEVICE_NAME}0"), device.as_fd())?;
        if let Some((ledger, state_file)) = ledger.descriptor()?.zip(state_file) {
            self.keep(STATE_NAME, state_file.as_fd())?;
            self.keep(LEDGER_NAME, ledger.as_fd())?;
        }
        Ok(())
    }
}

impl EarlierMount {
    /// Serves the mount. That needs no answer of the cluster.
    pub async fn take_over(
        mut self: Box<Self>,
        client: Client,
        settings: MountSettings,
        plan: &MountPlan,
    ) -> io::Result<Mount> {
        let fs = FileSystem::new(client, self.header.root, settings, self.ledger.clone());
        let state = self.state_file.load().await;
        let unanswered = match &state {
            Ok(state) => UnansweredRequests::LockWaits(state.waiters.clone()),
            Err(reason) => {
                tracing::warn!(reason, "taking over after a crash of the earlier daemon");
                self.recover_requests()?
            }
        };
        fs.set_kernel(KernelLink::new(&self.device, &plan.point)?);
        fs.takeover.restore(state.ok(), &self.state_file).await;
        self.state_file.erase()?;
        let offer = self.header.offer;
        let mut mount = Mount::serve(fs.clone(), plan, &self.device, offer, unanswered)?;
        (mount.store, mount.state_file) = (self.store, Some(self.state_file));
        mount.device = self.header.device;
        tokio::spawn(fs.takeover.clone().drop_inherited_pages());
        Ok(mount)
    }

    /// Decides on the requests that the dead daemon has read and not answered. An older kernel
    /// cannot repeat them. There they fail with `ECONNABORTED` when their device is closed.
    fn recover_requests(&mut self) -> io::Result<UnansweredRequests> {
        let offered = InitFlags::from_bits_retain(self.header.offer.capabilities);
        if offered.contains(InitFlags::FUSE_HAS_RESEND) {
            return Ok(UnansweredRequests::KeptByKernel);
        }
        let name = format!("{DEVICE_NAME}{}", self.header.generation);
        self.device = self.device.clone_connection()?;
        self.store.keep(&name, self.device.as_fd())?;
        (self.store).remove(|other| other.starts_with(DEVICE_NAME) && other != name);
        Ok(UnansweredRequests::NONE)
    }
}
