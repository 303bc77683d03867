//! `eggscsi`: volumes for Kubernetes.

use std::process::ExitCode;

use clap::{CommandFactory as _, Parser as _};
use eggs_csi::DriverArguments;

// What is shipped has no deliberate bugs.
const _: () = assert!(!eggs_client::BUGS);

fn main() -> ExitCode {
    eggs_obs::generate_if_asked(DriverArguments::command);
    eggs_csi::run_driver(DriverArguments::parse())
}
