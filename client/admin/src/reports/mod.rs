//! Reports on the state of the cluster and its files.

pub mod copies;
pub mod damage;
pub mod file;
pub mod history;
pub mod listing;
pub mod load;
pub(crate) mod named_file;
pub mod policy;
pub mod quota;
pub mod rows;
pub mod snapshot;
pub mod status;
pub mod unused;
