//! Reports on the state of the cluster and its files.

pub mod damage;
pub mod status;
