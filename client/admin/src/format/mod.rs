//! Parses and formats the values in reports and on command lines.

pub mod disk;
pub mod mode;
pub mod size;
pub mod table;
pub mod time;

use std::fmt::Display;

use eggs_proto::Name;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use serde::Serializer;

/// Formats each item.
pub fn to_strings(items: impl IntoIterator<Item: Display>) -> Vec<String> {
    items.into_iter().map(|item| item.to_string()).collect()
}

/// Formats a list with commas: `shard0, shard1`.
pub fn show_list(items: impl IntoIterator<Item: Display>) -> String {
    to_strings(items).join(", ")
}

/// Formats a value, or `-` if there is none.
pub fn show_optional(value: Option<impl Display>) -> String {
    value.map_or_else(|| "-".into(), |value| value.to_string())
}

/// Replaces the control characters of a name, which must not reach a terminal.
pub fn show_printable(name: impl AsRef<[u8]>) -> String {
    String::from_utf8_lossy(name.as_ref()).replace(char::is_control, "?")
}

/// Formats a file name with [`show_printable`].
pub fn show_name(name: &Name) -> String {
    show_printable(name.as_bytes())
}

/// Percent-encodes a path or name as in a URL, so that JSON can carry any bytes.
pub fn encode_path(path: &[u8]) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'/')
        .remove(b'-')
        .remove(b'_')
        .remove(b'.')
        .remove(b'~');
    percent_encode(path, ESCAPED).to_string()
}

/// For `serialize_with`: serializes an id as people see it, not as the number on the wire.
pub fn as_text<S: Serializer>(value: &impl Display, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(value)
}
