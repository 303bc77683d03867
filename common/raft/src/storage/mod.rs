//! The two stores of a process: one for the logs of all groups, and one for their states.

pub(crate) mod blocking;
pub(crate) mod codec;
pub(crate) mod kv;
pub(crate) mod log;
#[cfg(not(feature = "sim"))]
mod manifest;
pub(crate) mod rocks;
pub(crate) mod state;
pub(crate) mod system_entry;
#[cfg(test)]
#[cfg(not(feature = "sim"))]
mod tests;
