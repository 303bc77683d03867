//! `eggscli kernel`: the part of the kernel client that runs in user space (ADR 84).

mod options;
mod order;
mod serve;
mod tls;

use clap::Subcommand;

use crate::args::GlobalOptions;
use crate::output::VerbResult;

/// What `mount.eggsfs` needs for the kernel module.
#[derive(Debug, Subcommand)]
pub enum KernelVerb {
    /// Check the credential, and print the mount options that follow from it.
    Options {
        /// Which root of the identity to mount, if it has several.
        #[arg(long, value_name = "NAME")]
        root: Option<String>,
    },
    /// Open connections for one mount until it is unmounted. Standard input must be the mount's
    /// descriptor of /dev/eggsfs.
    Serve,
}

pub(crate) async fn run(args: &GlobalOptions, verb: &KernelVerb) -> VerbResult {
    match verb {
        KernelVerb::Options { root } => options::run(args, root.as_deref()).await,
        KernelVerb::Serve => serve::run(args).await,
    }
}
