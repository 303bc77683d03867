//! Liveness and readiness of a process.

use std::sync::Arc;

use parking_lot::Mutex;
use sd_notify::NotifyState;

/// Tells systemd that the process has accepted its options and listens. Does nothing elsewhere.
///
/// This does not wait for peers, because operators start one host after the other. The status line
/// of the unit follows [`Health`].
pub fn notify_started() {
    notify_systemd(NotifyState::Ready);
}

/// Asks systemd to wait so long from now for the end of the process, whatever its unit says.
pub fn notify_stopping(within: std::time::Duration) {
    let micros = u32::try_from(within.as_micros()).unwrap_or(u32::MAX);
    notify_systemd(NotifyState::ExtendTimeoutUsec(micros));
}

fn notify_systemd(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!(%error, "cannot notify systemd");
    }
}

/// Health of a process. Clones share one state. A new process is live, but not ready.
#[derive(Clone, Debug)]
pub struct Health(Arc<Mutex<HealthState>>);

#[derive(Debug)]
struct HealthState {
    not_ready: Option<String>,
    is_dead: bool,
}

impl Default for Health {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(HealthState {
            not_ready: Some("starting".to_owned()),
            is_dead: false,
        })))
    }
}

impl Health {
    /// Marks the process as ready for requests.
    pub fn set_ready(&self) {
        self.set_readiness(None);
    }

    /// Marks the process as not ready. Any host can read `reason`, so it must not contain an
    /// address or a path.
    pub fn set_not_ready(&self, reason: impl Into<String>) {
        self.set_readiness(Some(reason.into()));
    }

    fn set_readiness(&self, not_ready: Option<String>) {
        let before = std::mem::replace(&mut self.0.lock().not_ready, not_ready.clone());
        if before != not_ready {
            notify_systemd(NotifyState::Status(
                not_ready.as_deref().unwrap_or("serving"),
            ));
        }
    }

    /// Marks the process as dead: only a restart helps. The caller logs the fault, whose text may
    /// contain paths and addresses.
    pub fn set_dead(&self) {
        self.0.lock().is_dead = true;
    }

    /// Returns the reason if the process should be restarted.
    pub fn check_live(&self) -> Result<(), String> {
        if self.0.lock().is_dead {
            return Err("the process has a fault; see its log".into());
        }
        Ok(())
    }

    /// Returns the reason if the process should get no requests.
    pub fn check_ready(&self) -> Result<(), String> {
        self.check_live()?;
        self.0.lock().not_ready.clone().map_or(Ok(()), Err)
    }
}
