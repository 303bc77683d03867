//! Failure detection: which block services the client avoids for a while.

mod probe;
mod services;

pub(crate) use probe::{NO_BLOCK, probe_service};
pub(crate) use services::{AvoidedServices, ServiceFault, ServiceHealth, ServiceStatus};
