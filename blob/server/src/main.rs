//! `eggsblocks`: serves the disks of one failure domain.

use std::process::ExitCode;

fn main() -> ExitCode {
    eggs_blob_server::main()
}
