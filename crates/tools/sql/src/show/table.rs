//! Displays rows as a table. New rows are appended; once a row is updated, the table is redrawn in place.

use std::fmt::Write as _;

use levada_flink::{Change, Column, Row};
use serde_json::Value;

use super::rows::Rows;
use super::{Size, value_text};

/// Between two columns.
const GAP: &str = "  ";
/// Columns are never made narrower than this.
const WIDTH_MIN: usize = 6;

/// The rows so far.
#[derive(Debug, Default)]
pub(super) struct Table {
    rows: Rows,
    /// New ones that are not printed yet.
    waiting: Vec<Vec<Value>>,
    /// Whether rows change.
    moves: bool,
    widths: Vec<usize>,
    /// The number of lines that the next frame overwrites.
    drawn: usize,
}

impl Table {
    pub(super) fn take(&mut self, columns: &[Column], rows: Vec<Row>) {
        self.widths.resize(columns.len(), 0);
        for row in rows {
            self.moves |= row.change != Change::Insert;
            if !self.moves {
                self.waiting.push(row.fields.clone());
            }
            self.rows.apply(row);
        }
    }

    /// Renders the current rows.
    pub(super) fn draw(&mut self, columns: &[Column], size: Size) -> String {
        let mut out = String::new();
        let waiting = std::mem::take(&mut self.waiting);
        if !self.moves {
            let is_first = self.widths.iter().all(|width| *width == 0);
            self.widen(columns, waiting.iter());
            let widths = self.fitting(size);
            if is_first {
                head(&mut out, columns, &widths);
            }
            for row in &waiting {
                line(&mut out, columns, &widths, row);
            }
            return out;
        }
        let visible_rows = size.height.saturating_sub(3).max(1);
        let shown: Vec<Vec<Value>> = self.rows.iter().rev().take(visible_rows).cloned().collect();
        let count = self.rows.iter().count();
        self.widen(columns, shown.iter());
        let widths = self.fitting(size);
        if self.drawn > 0 {
            // Move the cursor to the table's first line, and erase everything below.
            let _ = write!(out, "\x1b[{}A\x1b[J", self.drawn);
        }
        head(&mut out, columns, &widths);
        for row in shown.iter().rev() {
            line(&mut out, columns, &widths, row);
        }
        self.drawn = shown.len() + 1;
        if count > shown.len() {
            let _ = writeln!(out, "the last {} of {count} rows", shown.len());
            self.drawn += 1;
        }
        out
    }

    fn widen<'a>(&mut self, columns: &[Column], rows: impl Iterator<Item = &'a Vec<Value>>) {
        let mut widen = |at: usize, text: &str| {
            if let Some(width) = self.widths.get_mut(at) {
                *width = (*width).max(text.chars().count());
            }
        };
        for (at, column) in columns.iter().enumerate() {
            widen(at, &column.name);
        }
        for row in rows {
            for (at, value) in row.iter().enumerate() {
                widen(at, &value_text(value));
            }
        }
    }

    /// The column widths that fit the terminal. The widest columns shrink first.
    fn fitting(&self, size: Size) -> Vec<usize> {
        let mut widths = self.widths.clone();
        let gaps = GAP.len() * widths.len().saturating_sub(1);
        while widths.iter().sum::<usize>() + gaps > size.width
            && let Some(widest) = widths.iter_mut().max()
            && *widest > WIDTH_MIN
        {
            *widest -= 1;
        }
        widths
    }
}

fn is_number(column: &Column) -> bool {
    let kinds = [
        "TINYINT", "SMALLINT", "INT", "BIGINT", "FLOAT", "DOUBLE", "DECIMAL",
    ];
    kinds
        .iter()
        .any(|kind| column.kind.starts_with(kind) && !column.kind.starts_with("INTERVAL"))
}

fn head(out: &mut String, columns: &[Column], widths: &[usize]) {
    let names: Vec<Value> = columns
        .iter()
        .map(|column| Value::from(column.name.as_str()))
        .collect();
    line(out, columns, widths, &names);
}

fn line(out: &mut String, columns: &[Column], widths: &[usize], row: &[Value]) {
    let begin = out.len();
    for (at, (value, width)) in row.iter().zip(widths).enumerate() {
        if at > 0 {
            out.push_str(GAP);
        }
        let mut text = value_text(value);
        if text.chars().count() > *width {
            text = text
                .chars()
                .take(width.saturating_sub(1))
                .chain(['…'])
                .collect();
        }
        let _ = match columns.get(at).is_some_and(is_number) {
            true => write!(out, "{text:>width$}"),
            false => write!(out, "{text:<width$}"),
        };
    }
    out.truncate(out[begin..].trim_end().len() + begin);
    out.push('\n');
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::{columns, row};
    use super::*;

    const SIZE: Size = Size {
        width: 20,
        height: 5,
    };

    #[test]
    fn new_rows_are_appended() {
        let columns = columns(&[("truck", "VARCHAR"), ("n", "BIGINT")]);
        let mut table = Table::default();
        table.take(&columns, vec![row(Change::Insert, json!(["a", 10]))]);
        assert_eq!(table.draw(&columns, SIZE), "truck   n\na      10\n");
        table.take(
            &columns,
            vec![row(Change::Insert, json!(["a long name that ends", 7]))],
        );
        assert_eq!(table.draw(&columns, SIZE), "a long name tha…   7\n");
    }

    #[test]
    fn updated_rows_are_redrawn_in_place() {
        let columns = columns(&[("k", "VARCHAR"), ("n", "BIGINT")]);
        let mut table = Table::default();
        let changes = [
            (Change::Insert, "a", 1),
            (Change::Insert, "b", 1),
            (Change::UpdateBefore, "a", 1),
            (Change::UpdateAfter, "a", 2),
        ];
        table.take(
            &columns,
            changes
                .map(|(change, k, n)| row(change, json!([k, n])))
                .to_vec(),
        );
        assert_eq!(table.draw(&columns, SIZE), "k  n\na  2\nb  1\n");
        table.take(&columns, vec![row(Change::Insert, json!(["c", 5]))]);
        assert_eq!(
            table.draw(&columns, SIZE),
            "\x1b[3A\x1b[Jk  n\nb  1\nc  5\nthe last 2 of 3 rows\n"
        );
    }
}
