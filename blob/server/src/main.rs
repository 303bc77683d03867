//! `eggsblocks`: serves the disks of one failure domain.

use std::process::ExitCode;

fn main() -> ExitCode {
    let args = eggs_obs::parse_options("eggsblocks");
    eggs_obs::exit_code("eggsblocks", eggs_blob_server::main(args))
}
