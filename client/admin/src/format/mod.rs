//! Parses and formats the values in reports and on command lines.

pub mod disk;
pub mod mode;
pub mod size;
pub mod table;
pub mod time;

use std::fmt::Display;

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
