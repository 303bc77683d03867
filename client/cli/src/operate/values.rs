//! Argument values that several operator verbs share.

use eggs_client::RunMode;
use eggs_proto::settings::BYTE_RATE_MIN;
use eggs_proto::units::parse_size;

/// A limit per second. `None` removes the limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RateArgument(pub(super) Option<u64>);

/// Parses bytes per second, or the word `unset`.
pub(super) fn parse_bandwidth(text: &str, unset: &str) -> Result<RateArgument, String> {
    match parse_size(text.trim_end_matches("/s")) {
        Ok(rate @ BYTE_RATE_MIN..) => Ok(RateArgument(Some(rate))),
        _ if text == unset => Ok(RateArgument(None)),
        _ => Err(format!("expected a rate of at least 100K, or `{unset}`")),
    }
}

/// Without its confirming option, a verb is a dry run.
pub(crate) const fn run_mode(yes: bool) -> RunMode {
    if yes { RunMode::Do } else { RunMode::Plan }
}
