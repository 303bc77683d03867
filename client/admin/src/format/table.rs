//! Aligns columns.

use std::fmt::{self, Alignment, Display};

use super::to_strings;

/// Text in columns. It prints with two spaces between columns, and a newline after each row.
#[derive(Clone, Debug)]
pub struct TextTable {
    align: Vec<Alignment>,
    rows: Vec<Vec<String>>,
}

impl TextTable {
    /// Starts a table from titles such as `NAME|>SIZE`, where `>` aligns a column to the right.
    /// If all titles are empty, as in `|>`, the table has no heading.
    pub fn new(titles: &str) -> Self {
        let parse_title = |title: &str| match title.strip_prefix('>') {
            Some(title) => (Alignment::Right, title.to_owned()),
            None => (Alignment::Left, title.to_owned()),
        };
        let (align, heading): (_, Vec<_>) = titles.split('|').map(parse_title).unzip();
        let has_heading = heading.iter().any(|title| !title.is_empty());
        let rows = Vec::from_iter(has_heading.then_some(heading));
        Self { align, rows }
    }

    /// Appends a row. Cells beyond the last column are not printed.
    pub fn add_row(&mut self, cells: &[&dyn Display]) {
        self.rows.push(to_strings(cells));
    }
}

impl Display for TextTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut widths = vec![0; self.align.len()];
        for row in &self.rows {
            for (width, cell) in widths.iter_mut().zip(row) {
                *width = cell.chars().count().max(*width);
            }
        }
        self.rows.iter().try_for_each(|row| {
            let cells = row.iter().zip(&self.align).zip(&widths);
            let line = String::from_iter(cells.map(|((cell, align), width)| match align {
                Alignment::Right => format!("{cell:>width$}  "),
                _ => format!("{cell:<width$}  "),
            }));
            writeln!(f, "{}", line.trim_end())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up() {
        let mut table = TextTable::new("|>");
        table.add_row(&[&"a", &1]);
        table.add_row(&[&"long", &1000]);
        assert_eq!(table.to_string(), "a        1\nlong  1000\n");
    }
}
