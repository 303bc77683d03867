//! The everyday commands of `eggscli` on single files.

use anyhow::Result;

use crate::mirror_fixture::{run_bash, start_cluster};

#[test]
fn commands_and_mount_read_each_others_files() -> Result<()> {
    run_bash(&start_cluster()?, include_str!("command_line/files.sh")).map(drop)
}

#[test]
fn commands_report_in_json_and_by_exit_codes() -> Result<()> {
    run_bash(&start_cluster()?, include_str!("command_line/reports.sh")).map(drop)
}
