//! Sizes in bytes, with binary suffixes, and numbers of files.

const UNITS: [(char, u32); 5] = [('K', 10), ('M', 20), ('G', 30), ('T', 40), ('P', 50)];

/// Shows a size with at most one decimal: `4K`, `1.5G`.
pub fn show_size(bytes: u64) -> String {
    let fitting = UNITS.iter().rev().find(|(_, shift)| bytes >= 1 << shift);
    let Some((letter, shift)) = fitting else {
        return format!("{bytes}B");
    };
    if bytes.is_multiple_of(1 << shift) {
        return format!("{}{letter}", bytes >> shift);
    }
    format!("{:.1}{letter}", bytes as f64 / f64::from(*shift).exp2())
}

/// Shows bytes per second: `50M/s`.
pub fn show_rate(bytes: u64) -> String {
    show_size(bytes) + "/s"
}

/// Parses a number of files, as in 500K or 1M. These suffixes are decimal.
pub fn parse_count(text: &str) -> Result<u64, &'static str> {
    let units = [('K', 1_000), ('M', 1_000_000), ('G', 1_000_000_000)];
    let unit = units.iter().find(|(letter, _)| text.ends_with(*letter));
    let digits = unit.map_or(text, |_| text.get(..text.len() - 1).unwrap_or(text));
    let number: Option<u64> = digits.parse().ok();
    let number = number.and_then(|number| number.checked_mul(unit.map_or(1, |(_, unit)| *unit)));
    number.ok_or("give a number such as 500, 20K or 1M")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_have_decimal_suffixes() {
        for (text, count) in [("0", 0), ("500", 500), ("20K", 20_000), ("1M", 1_000_000)] {
            assert_eq!(parse_count(text), Ok(count));
        }
        for bad in ["", "K", "-1", "1T", "1.5M", "99999999999999999999"] {
            assert!(parse_count(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn sizes_are_short() {
        for (bytes, text) in [
            (0, "0B"),
            (1023, "1023B"),
            (1024, "1K"),
            (20 << 20, "20M"),
            ((3 << 30) / 2, "1.5G"),
        ] {
            assert_eq!(show_size(bytes), text);
        }
    }
}
