//! Gets the mount larger requests than the kernel allows by default (`docs/design/performance.md`).
//!
//! If a `read` spans more pages than one request, Linux takes it for the start of a stream, and
//! fetches two further requests. By default, that happens to each unaligned record of 1 MiB.
//!
//! Since Linux 6.13, the limit is a setting of the host, which a connection reads once, when it is
//! mounted. So the mount raises the setting for just that moment. Only root may do that.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::time::{Duration, Instant};

use rustix::fs::{FlockOperation, flock};

use crate::ops::REQUEST_BYTES_MAX;

const SETTING: &str = "/proc/sys/fs/fuse/max_pages_limit";
/// The default of Linux. Any other value is the choice of an operator, and stays.
const DEFAULT_PAGES: &str = "256";
const LOCK_WAIT: Duration = Duration::from_secs(2);

/// The raised setting. Dropping this restores it.
pub(super) struct RaisedRequestLimit(File);

impl RaisedRequestLimit {
    /// Returns `None` if the setting stays as it is. Reading works all the same.
    pub(super) fn try_raise() -> Option<Self> {
        let raised = Self::raise();
        let log = |error: &io::Error| tracing::debug!(%error, SETTING, "a limit stays as it is");
        raised.inspect_err(log).ok().flatten()
    }

    fn raise() -> io::Result<Option<Self>> {
        let mut file = File::options().read(true).write(true).open(SETTING)?;
        // Another daemon must not restore the setting while this one mounts. Any user can take this
        // lock, so the wait has a limit.
        let began = Instant::now();
        while let Err(error) = flock(&file, FlockOperation::NonBlockingLockExclusive) {
            if began.elapsed() > LOCK_WAIT {
                return Err(error.into());
            }
            std::thread::sleep(LOCK_WAIT / 100);
        }
        let mut pages = String::new();
        file.read_to_string(&mut pages)?;
        if pages.trim() != DEFAULT_PAGES {
            return Ok(None);
        }
        let wanted = REQUEST_BYTES_MAX as usize / eggs_proto::PAGE_BYTES;
        file.write_all_at(wanted.to_string().as_bytes(), 0)?;
        Ok(Some(Self(file)))
    }
}

impl Drop for RaisedRequestLimit {
    fn drop(&mut self) {
        if let Err(error) = self.0.write_all_at(DEFAULT_PAGES.as_bytes(), 0) {
            tracing::warn!(%error, SETTING, "cannot restore a setting of the kernel");
        }
    }
}
