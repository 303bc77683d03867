//! `eggscli`: the command line for people.
//!
//! [`args`] defines the command line. `verbs` has one file per verb, `meta` the verbs for metadata
//! replicas, and `format` reads and prints values. Verbs use only [`eggs_client`].
//!
//! Exit codes: 0 fine, 1 failed, 2 usage, 3 partly done, 4 the cluster is degraded (`status` only),
//! 5 the cluster cannot be reached.

mod access;
pub mod args;
mod context;
mod failure;
mod format;
mod host_cluster;
mod kernel;
mod known_registry;
mod meta;
mod output;
mod partial_file;
mod progress;
mod request_trace;
mod tree_copy;
mod upload_parts;
mod verbs;

use std::process::ExitCode;

pub use failure::{ExitStatus, VerbFailure};

/// Runs one command line.
pub async fn run(args: args::Args) -> ExitCode {
    let code = match Box::pin(verbs::run(args)).await {
        Ok(exit) => exit,
        Err(VerbFailure::BrokenPipe) => ExitStatus::Fine, // the reader has seen enough
        Err(VerbFailure::Said { exit, sentence }) => {
            eprintln!("eggscli: {sentence}");
            exit
        }
    };
    ExitCode::from(code as u8)
}
