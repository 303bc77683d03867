//! Liveness and readiness of a process.

use std::sync::Arc;

use parking_lot::Mutex;
use sd_notify::NotifyState;

/// Tells systemd that the process has accepted its options and listens. Does nothing elsewhere.
///
/// This does not wait for peers, because operators start one host after the other. The status line
/// of the unit follows [`Health`].
pub fn notify_started() {
    notify(NotifyState::Ready);
}

fn notify(state: NotifyState<'_>) {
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
    dead: Option<String>,
}

impl Default for Health {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(HealthState {
            not_ready: Some("starting".to_owned()),
            dead: None,
        })))
    }
}

impl Health {
    /// Marks the process as ready for requests.
    pub fn set_ready(&self) {
        self.set_readiness(None);
    }

    /// Marks the process as not ready. `reason` is a phrase for the operator.
    pub fn set_not_ready(&self, reason: impl Into<String>) {
        self.set_readiness(Some(reason.into()));
    }

    fn set_readiness(&self, not_ready: Option<String>) {
        let before = std::mem::replace(&mut self.0.lock().not_ready, not_ready.clone());
        if before != not_ready {
            notify(NotifyState::Status(
                not_ready.as_deref().unwrap_or("serving"),
            ));
        }
    }

    /// Marks the process as dead: only a restart helps.
    pub fn set_dead(&self, reason: impl Into<String>) {
        self.0.lock().dead = Some(reason.into());
    }

    /// Returns the reason if the process should be restarted.
    pub fn live(&self) -> Result<(), String> {
        self.0.lock().dead.clone().map_or(Ok(()), Err)
    }

    /// Returns the reason if the process should get no requests.
    pub fn ready(&self) -> Result<(), String> {
        let state = self.0.lock();
        let reason = state.dead.as_ref().or(state.not_ready.as_ref());
        reason.cloned().map_or(Ok(()), Err)
    }
}
