//! Runs each server in its own network namespace, so that tests can drop, duplicate and refuse real
//! packets.
//!
//! The test runs in a namespace called the *hub*, which has only a loopback interface
//! ([`enter_hub`]). Each server gets a namespace with one link to the hub. The hub forwards all
//! packets, so the chain `faults` of its table `eggs` sees each of them. Addresses stay 127.0.0.1
//! with a port. Each namespace sends packets for foreign ports to the hub, which finds the receiver
//! by port.
//!
//! **Invariant:** nothing is left behind. The namespaces have no names, so the kernel removes them
//! with their last process. They have no link to the outside.

mod client_host;
mod hub;
mod rules;
mod tools;

pub use client_host::ClientHost;
pub use hub::{NetworkHub, enter_hub};
pub use rules::{PacketFault, PacketRule};
