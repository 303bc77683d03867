//! Reports that are a list of rows.

use std::fmt::{self, Display};

use serde::Serialize;

use crate::format::table::TextTable;

/// One row of a [`TableReport`].
pub trait ReportRow: Serialize {
    /// The columns, in the form of [`TextTable::new`].
    const TITLES: &str;
    /// The text of a report without rows.
    const IF_EMPTY: &str = "";

    fn add_to(&self, table: &mut TextTable);
}

/// A table as text, and an array as JSON.
#[derive(Serialize)]
pub struct TableReport<R>(pub Vec<R>);

impl<R: ReportRow> Display for TableReport<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str(R::IF_EMPTY);
        }
        let mut table = TextTable::new(R::TITLES);
        self.0.iter().for_each(|row| row.add_to(&mut table));
        table.fmt(f)
    }
}
