//! The log: one line per event on standard error.

use std::fmt;
use std::io::IsTerminal;
use std::panic::PanicHookInfo;
use std::str::FromStr;

use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::traced_format::TracedFormat;

/// openraft logs every message at INFO, every late reply at WARN, and at ERROR each request that
/// meets the end of a group, although the caller gets an error, too. fuser warns of each request
/// without a reply, which is normal when a process is killed. s3s logs each refusal at ERROR, even
/// for a missing key.
const DEFAULT_FILTER: &str =
    "info,openraft=error,openraft::raft::raft_inner=off,fuser::reply=error,s3s=off";

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogFormat {
    /// Readable text.
    #[default]
    Text,
    /// For log collectors: one JSON object per line.
    Json,
}

/// The text names no log format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a log format is `text` or `json`")]
pub struct BadLogFormat;

impl FromStr for LogFormat {
    type Err = BadLogFormat;

    fn from_str(text: &str) -> Result<Self, BadLogFormat> {
        match text {
            "text" => Ok(Self::Text),
            "json" => Ok(Self::Json),
            _ => Err(BadLogFormat),
        }
    }
}

impl fmt::Display for LogFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Text => "text",
            Self::Json => "json",
        })
    }
}

/// Starts logging, and logs panics as ERROR. The filter comes from `EGGS_LOG`, else from
/// `RUST_LOG`, else it is `info`. It is a list of [`Targets`], such as `info,eggs_raft=debug`.
/// Further calls have no effect.
pub fn init(program: &str, format: LogFormat) {
    let (filter, complaint) = filter();
    let is_terminal = std::io::stderr().is_terminal();
    let builder = tracing_subscriber::fmt()
        .with_max_level(LevelFilter::TRACE)
        .with_writer(std::io::stderr)
        .with_ansi(is_terminal);
    let started = match format {
        LogFormat::Text => builder
            .map_event_format(|format| TracedFormat(format.with_ansi(is_terminal)))
            .finish()
            .with(filter)
            .try_init(),
        LogFormat::Json => builder
            .json()
            .flatten_event(true)
            .map_event_format(TracedFormat)
            .finish()
            .with(filter)
            .try_init(),
    };
    if started.is_err() {
        return;
    }
    std::panic::set_hook(Box::new(log_panic));
    if let Some(complaint) = complaint {
        tracing::warn!(complaint, "log filter ignored");
    }
    let (version, pid) = (env!("CARGO_PKG_VERSION"), std::process::id());
    tracing::info!(program, version, pid, "starting");
}

fn filter() -> (Targets, Option<String>) {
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
        for format in [LogFormat::Text, LogFormat::Json] {
            assert_eq!(format.to_string().parse(), Ok(format));
        }
        assert_eq!("xml".parse::<LogFormat>(), Err(BadLogFormat));
    }
}
