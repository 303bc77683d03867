//! Sizes and durations, as all command lines and configuration files spell them.

use std::ops::RangeInclusive;
use std::time::Duration;

/// Parses a size in bytes such as `4096`, `64K`, `20M` or `1.5G`. Suffixes are powers of 1,024.
///
/// # Errors
/// A message for the user if the text is not a size.
pub fn parse_size(text: &str) -> Result<u64, String> {
    let size = parse_size::Config::new()
        .with_binary()
        .parse_size(text)
        .ok();
    // A fraction without a suffix is probably a mistake.
    let lacks_suffix = text.contains('.') && text.ends_with(|last: char| last.is_ascii_digit());
    size.filter(|_| !lacks_suffix)
        .ok_or_else(|| format!("'{text}' is not a size such as 4096, 64K or 20M"))
}

/// Parses a duration such as `500ms`, `10m` or `1d12h`, of at most 1,000 years.
///
/// # Errors
/// A message for the user if the text is not a duration. Only `0` needs no unit.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    const LONGEST: Duration = Duration::from_secs(365_250 * 86_400);
    // The library would read `10M` as months.
    let span = humantime::parse_duration(text)
        .ok()
        .filter(|span| *span <= LONGEST && !text.contains('M'));
    span.ok_or_else(|| format!("'{text}' is not a duration such as 10s, 5m, 12h or 30d"))
}

/// Like [`parse_duration`], in milliseconds.
pub fn parse_span(text: &str) -> Result<u64, String> {
    parse_duration(text).map(|span| span.as_millis() as u64)
}

/// Restricts a parser to a range, whose ends are spelled like its values.
pub fn parse_within<T: PartialOrd>(
    parse: fn(&str) -> Result<T, String>,
    range: RangeInclusive<&'static str>,
) -> impl Fn(&str) -> Result<T, String> + Clone {
    let (least, most) = range.into_inner();
    move |text| {
        let (value, range) = (parse(text)?, parse(least)?..=parse(most)?);
        range
            .contains(&value)
            .then_some(value)
            .ok_or_else(|| format!("give a value from {least} to {most}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_round_trip() {
        for (text, bytes) in [
            ("0", 0),
            ("4096", 4096),
            ("64K", 65_536),
            ("20M", 20 << 20),
            ("1g", 1 << 30),
            ("1.5M", 3 << 19),
            ("4KiB", 4096),
        ] {
            assert_eq!(parse_size(text), Ok(bytes), "{text}");
        }
        for text in ["", "K", "-1", "1X", "1.5", "99999999P", "NaNK"] {
            assert!(parse_size(text).is_err(), "{text}");
        }
    }
}
