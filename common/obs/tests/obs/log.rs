//! The log as a process writes it: this test runs itself with something to say.

use std::process::Command;

use clap::Parser;

#[derive(Parser)]
struct TeapotArgs {
    #[command(flatten)]
    log: eggs_obs::LogOptions,
}

const ROLE: &str = "EGGS_TEST_LOG_ROLE";

/// Only does something in the child process.
#[test]
fn child() {
    let Ok(role) = std::env::var(ROLE) else {
        return;
    };
    let args = TeapotArgs::parse_from(["teapot", "--log-format", &role]);
    eggs_obs::start_log("teapot", args.log);
    tracing::debug!(secret = 1, "not shown by default");
    tracing::warn!(disk = 7, "disk is slow");
    let id = eggs_trace::new_id();
    eggs_trace::TraceContext::new(id).run(|| tracing::warn!(%id, "disk is slow for one"));
    // No log filter may hide the steps of a traced request.
    let (context, recorder) = eggs_trace::TraceContext::recording(id, None, 1);
    context.run(|| eggs_trace::note_event(|| "boil".to_owned()));
    assert_eq!(recorder.steps()[0].name, "boil");
    let panicked = std::thread::spawn(|| panic!("lid missing")).join();
    assert!(panicked.is_err());
}

fn log_of(format: &str, filter: &str) -> String {
    let out = Command::new(std::env::current_exe().unwrap())
        .args(["log::child", "--exact", "--nocapture"])
        .env(ROLE, format)
        .env("EGGS_LOG", filter)
        .env_remove("RUST_LOG")
        .output()
        .unwrap();
    assert!(out.status.success());
    String::from_utf8(out.stderr).unwrap()
}

#[test]
fn log_has_one_line_per_event_without_colours() {
    let log = log_of("text", "");
    assert!(!log.contains('\x1b'), "{log}");
    let line = |part: &str| log.lines().find(|l| l.contains(part)).map(str::to_owned);
    assert!(
        line("starting").unwrap().contains("program=\"teapot\""),
        "{log}"
    );
    assert!(line("disk is slow").unwrap().contains("disk=7"), "{log}");
    let panic = line("lid missing").unwrap();
    assert!(
        panic.contains("ERROR") && panic.contains("log.rs:"),
        "{log}"
    );
    assert_eq!(line("not shown"), None);
}

#[test]
fn the_filter_and_json_work() {
    let log = log_of("json", "debug");
    assert_eq!(log_of("json", "off"), "");
    let line = log.lines().find(|l| l.contains("not shown")).unwrap();
    assert!(
        line.starts_with('{') && line.contains("\"secret\":1"),
        "{log}"
    );
}

/// The text between two others.
fn between<'a>(line: &'a str, start: &str, end: &str) -> &'a str {
    let (_, rest) = line.split_once(start).unwrap();
    rest.split_once(end).unwrap().0
}

#[test]
fn lines_of_a_request_have_its_id() {
    let line = |log: &str| {
        log.lines()
            .find(|l| l.contains("for one"))
            .unwrap()
            .to_owned()
            + "\n"
    };
    let text = line(&log_of("text", ""));
    assert_eq!(between(&text, " id=", " "), between(&text, " trace=", "\n"));
    let json = line(&log_of("json", ""));
    assert_eq!(
        between(&json, "\"id\":", ","),
        between(&json, ",\"trace\":", "}\n")
    );
}

#[test]
fn a_bad_filter_is_not_fatal() {
    let log = log_of("text", "=/=nonsense=");
    assert!(log.contains("log filter ignored"), "{log}");
    assert!(log.contains("disk is slow"), "{log}");
}
