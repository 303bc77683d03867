//! A whole state as text, for golden files. Each line has a table, a key and a value, in
//! hexadecimal.
//!
//! `golden/` keeps the states that each release wrote. Every later release has to read them.

use std::fmt::Write as _;

use crate::{MemoryStore, Store as _, Table};

/// Stands for an empty key or value.
const EMPTY: &str = "-";

/// Writes a state as text.
pub fn dump(store: &MemoryStore) -> String {
    let mut text = String::new();
    for (table, key, value) in store.iter() {
        writeln!(text, "{} {} {}", table.0, hex(key), hex(value)).expect("a string takes all");
    }
    text
}

/// Reads the text of [`dump`]. Skips empty lines and lines that start with `#`. Panics on malformed
/// text, because only tests call it.
pub fn load(text: &str) -> MemoryStore {
    let mut store = MemoryStore::default();
    for line in text.lines() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let mut words = line.split(' ');
        let (Some(table), Some(key), Some(value), None) =
            (words.next(), words.next(), words.next(), words.next())
        else {
            panic!("not a table, a key and a value: {line}");
        };
        let table = Table(table.parse().expect("a table is a number"));
        store.put(table, &bytes(key), &bytes(value));
    }
    store
}

fn hex(bytes: &[u8]) -> String {
    if bytes.is_empty() {
        return EMPTY.to_owned();
    }
    eggs_proto::hex::to_hex(bytes)
}

fn bytes(word: &str) -> Vec<u8> {
    if word == EMPTY {
        return Vec::new();
    }
    eggs_proto::hex::from_hex(word).expect("hexadecimal digits")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_dump_round_trips() {
        let mut store = MemoryStore::default();
        store.put(Table(16), b"", b"\x00\xff");
        store.put(Table(17), b"key", b"");
        let text = dump(&store);
        assert_eq!(text, "16 - 00ff\n17 6b6579 -\n");
        assert_eq!(load(&format!("# a comment\n\n{text}")), store);
    }
}
