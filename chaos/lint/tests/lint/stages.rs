//! `scripts/stages.sh` reports success only if each stage has run and passed.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::root;

const MAKEFILE: &str = "\
good: ; @echo good >>ignored-runs
flaky: ; @echo flaky >>ignored-runs; test -e ignored-mended
bad deps: ; @false
skips: ; @echo 'skipped: it needs root'
skips-in-report: ; @mkdir -p target/nextest/a; sleep 0.1; echo '    skipped: why' >target/nextest/a/junit.xml
retries: ; @echo 'retried: a wait' >&2
edits: ; @echo >>source
";
const SETUP: &str = "
mkdir -p docs/develop; cp -r \"$0/scripts\" .; mv Makefile scripts/make/stages.mk; printf 'ignored*\\n__pycache__' >.gitignore
commit() { git add -A; git -c user.name=a -c user.email=a@example.org commit -qm a; }
git init -q; commit
run() { scripts/stages.sh title \"$@\" >ignored-said; }
record() { SEED=7 scripts/stages.sh --record 'good flaky skips edits' title \"$@\"; }
fails() { ! \"$@\"; }
ran() { test \"$(xargs <ignored-runs)\" = \"$*\"; : >ignored-runs; }
page() { grep \"$1\" docs/develop/test-results.md; }
";

/// Runs shell lines in a repository with the scripts and a small Makefile.
fn run_lines(lines: &str) -> Result<()> {
    let dir = tempfile::tempdir()?;
    fs::write(dir.path().join("Makefile"), MAKEFILE)?;
    let mut shell = Command::new("bash");
    shell.args(["-exc", &[SETUP, lines].concat()]).arg(root());
    shell.env_clear().env("PATH", std::env::var("PATH")?);
    let output = shell.current_dir(&dir).output()?;
    let trace = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{trace}");
    Ok(())
}

#[test]
fn stage_that_fails_or_does_not_run_fails_the_run() -> Result<()> {
    run_lines(
        "fails run bad good; ran good
        fails run +bad good; ran good
        fails run deps good; ran; grep 'good.*DID NOT FINISH' ignored-said",
    )
}

#[test]
fn skipped_test_fails_ci_and_recorded_runs() -> Result<()> {
    run_lines(
        "run skips; CI=true fails run skips; fails record skips; page 'skips.*failed'
        CI=true fails run skips-in-report",
    )
}

#[test]
fn summary_names_a_retry_from_the_standard_error() -> Result<()> {
    run_lines("run retries; sed 1,/Summary/d ignored-said | grep 'retried: a wait'")
}

#[test]
fn recorded_run_repeats_what_has_not_passed_on_this_source() -> Result<()> {
    run_lines(
        "fails record good flaky; ran good flaky; page 'good | passed'; page 'flaky.*failed.*seed 7'
        commit; touch ignored-mended; record good flaky; ran flaky
        touch source; record good flaky; ran good flaky
        fails record edits; page 'edits.*none'",
    )
}

#[test]
fn no_profile_of_nextest_repeats_a_test() -> Result<()> {
    let profiles = fs::read_to_string(root().join(".config/nextest.toml"))?;
    let mut retries = profiles.lines().filter(|line| line.starts_with("retries"));
    ensure!(retries.all(|line| line.starts_with("retries = 0")));
    Ok(())
}
