//! Runs the simulator. `make test STAGES=mount-bugs` shows that it can fail.

use std::process::Command;

fn simulate(arguments: &[&str]) -> String {
    // The shell around rustc drops the variable with this path, because its name has hyphens.
    let test = std::env::current_exe().expect("the test has a path");
    let mut places = test.ancestors().map(|dir| dir.join("eggs-mount-sim"));
    let program = places.find(|path| path.is_file()).expect("it is built");
    let output = Command::new(program)
        .args(arguments)
        .output()
        .expect("it starts");
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(
        output.status.success(),
        "{said}{}",
        output.stderr.escape_ascii()
    );
    said
}

/// Each search also tries the seeds that have ever failed.
#[test]
fn two_mounts_keep_their_promises() {
    simulate(&["search", "150"]);
}

#[test]
fn two_mounts_keep_their_promises_in_a_long_search() {
    simulate(&["search", "1500"]);
}

#[test]
fn a_seed_repeats_its_run() {
    for seed in 0..30 {
        let trace = || simulate(&["run", &seed.to_string()]);
        let first = trace();
        assert!(first.lines().count() > 10);
        assert!(first == trace(), "seed {seed} has run in two ways");
    }
}

#[test]
fn a_long_outage_loses_no_append_and_no_lock_silently() {
    simulate(&["outages"]);
}

#[test]
fn no_refusal_at_any_step_drops_accepted_bytes_in_a_long_search() {
    simulate(&["refusals"]);
}
