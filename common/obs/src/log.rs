//! The log: one line per event on standard error.

use std::io::IsTerminal;
use std::panic::PanicHookInfo;
use std::time::Duration;

use eggs_proto::units::parse_duration;
use eggs_trace::{SLOW_MS, SPAN_TARGET};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::{Layer as _, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::traced_format::TracedFormat;

/// openraft logs every message at INFO, every late reply at WARN, and at ERROR each request that
/// meets the end of a group, although the caller gets an error, too. fuser warns of each request
/// without a reply, which is normal when a process is killed. s3s logs each refusal at ERROR, even
/// for a missing key.
const DEFAULT_FILTER: &str =
    "info,openraft=error,openraft::raft::raft_inner=off,fuser::reply=error,s3s=off";

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum LogFormat {
    Text,
    Json,
}

/// The options for the log of a program that serves requests.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct LogOptions {
    /// Log requests that take at least this long, with their trace ids; at most ten in ten seconds
    #[arg(long, value_name = "DURATION", default_value = "1s", env = "EGGS_SLOW_AFTER", value_parser = parse_duration)]
    slow_after: Duration,
    #[command(flatten)]
    format: LogFormatOption,
}

/// The only option for the log of a program that logs no requests.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct LogFormatOption {
    /// Format of the log: `text`, or `json` for one object per line
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    #[arg(hide_possible_values = true)]
    log_format: LogFormat,
}

impl From<LogFormatOption> for LogOptions {
    fn from(format: LogFormatOption) -> Self {
        let slow_after = Duration::from_millis(SLOW_MS);
        Self { slow_after, format }
    }
}

/// Starts logging, and logs panics as ERROR. The filter comes from `EGGS_LOG`, else from
/// `RUST_LOG`, else it is `info`. It is a list of [`Targets`], such as `info,eggs_raft=debug`.
/// Further calls have no effect.
pub fn start_log(program: &'static str, options: LogOptions) {
    eggs_trace::set_slow_threshold(options.slow_after);
    let (filter, complaint) = read_filter();
    let is_terminal = std::io::stderr().is_terminal();
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(std::io::stderr)
        .with_ansi(is_terminal);
    let lines = match options.format.log_format {
        LogFormat::Text => lines
            .map_event_format(|format| TracedFormat(format.with_ansi(is_terminal)))
            .boxed(),
        LogFormat::Json => lines
            .json()
            .flatten_event(true)
            .map_event_format(TracedFormat)
            .boxed(),
    };
    // A line shows the trace id and no spans, so that it looks the same in every request.
    let subscriber = tracing_subscriber::registry()
        .with(eggs_trace::span_layer(program))
        .with(lines.with_filter(filter.with_target(SPAN_TARGET, LevelFilter::OFF)));
    if subscriber.try_init().is_err() {
        return;
    }
    std::panic::set_hook(Box::new(log_panic));
    if let Some(complaint) = complaint {
        tracing::warn!(complaint, "log filter ignored");
    }
    let (version, pid) = (crate::version_text(), std::process::id());
    tracing::info!(program, version, pid, "starting");
}

fn read_filter() -> (Targets, Option<String>) {
    let default = DEFAULT_FILTER.parse().expect("the default filter is valid");
    let wanted = ["EGGS_LOG", "RUST_LOG"]
        .into_iter()
        .find_map(|name| Some((name, std::env::var(name).ok().filter(|v| !v.is_empty())?)));
    let Some((name, wanted)) = wanted else {
        return (default, None);
    };
    match wanted.parse() {
        Ok(filter) => (filter, None),
        Err(error) => {
            let complaint = format!("{name}={wanted}: {error}");
            (default, Some(complaint))
        }
    }
}

/// Logs a panic. The thread then unwinds as usual.
fn log_panic(info: &PanicHookInfo<'_>) {
    let thread = std::thread::current();
    let thread = thread.name().unwrap_or("unnamed");
    let location = info.location().map(ToString::to_string).unwrap_or_default();
    let reason = info.payload_as_str().unwrap_or("(not a text)");
    // No backtrace is captured unless `RUST_BACKTRACE` is set.
    let backtrace = std::backtrace::Backtrace::capture();
    match backtrace.status() {
        std::backtrace::BacktraceStatus::Captured => {
            tracing::error!(thread, location, reason, %backtrace, "panic");
        }
        _ => tracing::error!(thread, location, reason, "panic"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_have_names() {
        let parse = |name| <LogFormat as clap::ValueEnum>::from_str(name, false).ok();
        assert_eq!(
            ["text", "json", "xml"].map(parse),
            [Some(LogFormat::Text), Some(LogFormat::Json), None]
        );
    }
}
