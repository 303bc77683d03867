//! Reports on the state of the cluster and its files.
