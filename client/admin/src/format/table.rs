//! Aligns columns.

use std::fmt::{self, Display};

use super::to_strings;

/// Text in columns. It prints with two spaces between columns, and a newline after each row.
#[derive(Clone, Debug)]
pub struct TextTable {
    align: Vec<ColumnAlign>,
    rows: Vec<Vec<String>>,
}

impl TextTable {
    /// Starts a table from titles such as `NAME|>SIZE`, where `>` aligns a column to the right.
    /// If all titles are empty, as in `|>`, the table has no heading.
    pub fn new(titles: &str) -> Self {
        let parse_title = |title: &str| match title.strip_prefix('>') {
            Some(title) => (ColumnAlign::Right, title.to_owned()),
            None => (ColumnAlign::Left, title.to_owned()),
        };
        let (align, heading): (_, Vec<_>) = titles.split('|').map(parse_title).unzip();
        let has_heading = heading.iter().any(|title| !title.is_empty());
        let rows = Vec::from_iter(has_heading.then_some(heading));
        Self { align, rows }
    }

    /// Replaces a table that has only its heading by a message.
    pub fn or_message(self, message: &str) -> String {
        match self.rows.len() {
            0 | 1 => format!("{message}\n"),
            _ => self.to_string(),
        }
    }

    /// Appends a row. Cells beyond the last column are not printed.
    pub fn add_row(&mut self, cells: &[&dyn Display]) {
        self.rows.push(to_strings(cells));
    }
}

impl Display for TextTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines = lines(&self.align, &self.rows);
        lines.iter().try_for_each(|line| writeln!(f, "{line}"))
    }
}

/// Alignment of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnAlign {
    /// For text.
    Left,
    /// For numbers.
    Right,
}

/// Formats rows with two spaces between columns, and no trailing spaces.
pub fn lines(align: &[ColumnAlign], rows: &[Vec<String>]) -> Vec<String> {
    let width = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column));
        cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..align.len()).map(width).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(align).zip(&widths);
        let padded = cells.map(|((cell, align), width)| match align {
            ColumnAlign::Left => format!("{cell:<width$}"),
            ColumnAlign::Right => format!("{cell:>width$}"),
        });
        padded.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up() {
        let rows = vec![
            vec!["a".into(), "1".into()],
            vec!["long".into(), "1000".into()],
        ];
        assert_eq!(
            lines(&[ColumnAlign::Left, ColumnAlign::Right], &rows),
            ["a        1", "long  1000"]
        );
    }
}
