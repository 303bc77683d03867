//! Filters and pages of the dashboard's lists. They keep an answer small, whatever the size of the
//! cluster.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

pub(crate) const PAGE_ROWS: usize = 25;
/// Most words of a filter that count.
const WORDS_MAX: usize = 8;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ListQuery {
    /// Words that a row has to contain, in any case and order.
    pub filter: String,
    /// From 0.
    pub page: usize,
    /// For disks: only those of the host with this id.
    pub host: Option<String>,
    /// For events: only those with a lower number.
    pub before: Option<u64>,
}

#[derive(Debug, Serialize)]
pub(crate) struct ListPage<T> {
    /// Rows that match the filter, on all pages.
    pub total: usize,
    pub page: usize,
    pub page_rows: usize,
    pub rows: Vec<T>,
}

impl ListQuery {
    /// Returns true if the text contains all words of the filter. Makes the text only if needed.
    pub(super) fn matches_filter(&self, text: impl FnOnce() -> String) -> bool {
        let mut words = self.filter.split_whitespace().take(WORDS_MAX).peekable();
        if words.peek().is_none() {
            return true;
        }
        let text = text().to_lowercase();
        words.all(|word| contains_word(&text, &word.to_lowercase()))
    }

    /// Shows the rows of the page that was asked for, or of the last page if the list has shrunk.
    pub(super) fn select_page<T, U>(&self, all: Vec<T>, show: impl FnMut(T) -> U) -> ListPage<U> {
        let total = all.len();
        let page = self.page.min(total.saturating_sub(1) / PAGE_ROWS);
        let rows = all.into_iter().skip(page * PAGE_ROWS).take(PAGE_ROWS);
        ListPage {
            total,
            page,
            page_rows: PAGE_ROWS,
            rows: rows.map(show).collect(),
        }
    }
}

/// A word matches a part of the text. Only an IP address has to match as a whole, or `10.0.0.1`
/// would find `10.0.0.12`.
fn contains_word(text: &str, word: &str) -> bool {
    match word.parse::<IpAddr>() {
        Ok(_) => text.split([' ', '(', ')']).any(|whole| whole == word),
        Err(_) => text.contains(word),
    }
}

/// Orders names as people do: `store9` comes before `store10`.
pub(super) fn natural_key(name: &str) -> Vec<(usize, Vec<u8>)> {
    let bytes = name.as_bytes();
    let runs = bytes.chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    let key = |run: &[u8]| {
        let is_number = run.first().is_some_and(u8::is_ascii_digit);
        (if is_number { run.len() } else { 0 }, run.to_vec())
    };
    runs.map(key).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_needs_all_words_and_a_page_beyond_the_end_is_the_last() {
        let query = ListQuery {
            filter: " stale  ZL2 ".into(),
            page: usize::MAX,
            ..ListQuery::default()
        };
        assert!(query.matches_filter(|| "hdd zl2A9 Stale".into()));
        assert!(!query.matches_filter(|| "hdd zl2A9 active".into()));
        let last = query.select_page((0..=PAGE_ROWS).collect(), |row| row);
        assert_eq!((last.page, last.rows), (1, vec![PAGE_ROWS]));
    }

    #[test]
    fn an_address_matches_as_a_whole() {
        assert!(contains_word("store 10.0.0.1 ok", "10.0.0.1"));
        assert!(!contains_word("store 10.0.0.12 ok", "10.0.0.1"));
        assert!(contains_word("store 10.0.0.12 ok", "10.0.0."));
    }

    #[test]
    fn numbers_in_names_are_ordered_by_value() {
        let mut names = ["store10", "meta2", "store9"];
        names.sort_by_key(|name| natural_key(name));
        assert_eq!(names, ["meta2", "store9", "store10"]);
    }
}
