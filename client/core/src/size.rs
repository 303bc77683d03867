//! Sizes on command lines, with binary suffixes.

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
