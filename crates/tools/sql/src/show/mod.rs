//! Displays a query's results as they arrive: as a live table, a chart, or JSON lines.

mod chart;
mod rows;
mod table;

use std::io::{self, Write};
use std::time::{Duration, Instant};

use levada_flink::{Change, Column, Row};
use serde_json::Value;

use self::chart::Chart;
use self::table::Table;

/// The minimum time between two frames.
const DRAW_INTERVAL: Duration = Duration::from_millis(100);

/// How results are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// One JSON object per line, for each new or changed row.
    Json,
    /// Rows in columns.
    Table,
    /// A time series chart.
    Chart,
}

/// Columns and lines of a terminal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Size {
    pub(crate) width: usize,
    pub(crate) height: usize,
}

impl Size {
    /// The size of the output terminal.
    fn now() -> Self {
        let size = rustix::termios::tcgetwinsize(io::stdout());
        let known = size.ok().filter(|size| size.ws_col > 0 && size.ws_row > 0);
        known.map_or(
            Self {
                width: 120,
                height: 40,
            },
            |size| Self {
                width: usize::from(size.ws_col),
                height: usize::from(size.ws_row),
            },
        )
    }
}

enum Picture {
    Json,
    Table(Table),
    Chart(Chart),
}

/// Shows the results of one query.
pub(crate) struct Show<W> {
    out: W,
    columns: Vec<Column>,
    picture: Picture,
    /// Whether rows have arrived since the last frame.
    is_new: bool,
    drawn: Option<Instant>,
}

impl<W: Write> Show<W> {
    pub(crate) fn new(form: Form, out: W) -> Self {
        let picture = match form {
            Form::Json => Picture::Json,
            Form::Table => Picture::Table(Table::default()),
            Form::Chart => Picture::Chart(Chart::default()),
        };
        Self {
            out,
            columns: Vec::new(),
            picture,
            is_new: false,
            drawn: None,
        }
    }

    /// Adds newly received rows.
    pub(crate) fn take(
        &mut self,
        columns: &[Column],
        rows: Vec<Row>,
        now_ms: i64,
    ) -> io::Result<()> {
        if self.columns.is_empty() {
            self.columns = columns.to_vec();
        }
        if rows.is_empty() {
            return self.draw(false);
        }
        self.is_new = true;
        match &mut self.picture {
            Picture::Json => {
                for row in &rows {
                    if let Some(line) = json_line(&self.columns, row) {
                        writeln!(self.out, "{line}")?;
                    }
                }
                self.out.flush()
            }
            Picture::Table(table) => {
                table.take(&self.columns, rows);
                self.draw(false)
            }
            Picture::Chart(chart) => {
                chart.take(&self.columns, &rows, now_ms);
                self.draw(false)
            }
        }
    }

    /// Draws a frame if there are new rows and the draw interval has passed, or if this is the last frame.
    pub(crate) fn draw(&mut self, is_last: bool) -> io::Result<()> {
        let is_fresh = self
            .drawn
            .is_some_and(|drawn| drawn.elapsed() < DRAW_INTERVAL);
        if !self.is_new || (is_fresh && !is_last) {
            return Ok(());
        }
        let text = match &mut self.picture {
            Picture::Json => return Ok(()),
            Picture::Table(table) => table.draw(&self.columns, Size::now()),
            Picture::Chart(chart) => chart.draw(Size::now()),
        };
        (self.is_new, self.drawn) = (false, Some(Instant::now()));
        self.out.write_all(text.as_bytes())?;
        self.out.flush()
    }
}

/// Formats a row as a JSON object. The old value of an update is skipped, and a deleted row is marked.
fn json_line(columns: &[Column], row: &Row) -> Option<String> {
    if row.change == Change::UpdateBefore {
        return None;
    }
    let members = columns.iter().zip(&row.fields);
    let mut members: Vec<String> = members
        .map(|(column, value)| format!("{}:{value}", Value::from(column.name.as_str())))
        .collect();
    if row.change == Change::Delete {
        members.push("\"_deleted\":true".to_owned());
    }
    Some(format!("{{{}}}", members.join(",")))
}

/// Formats a value on one line, without characters that could control the terminal.
fn value_text(value: &Value) -> String {
    let text = match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let is_harmful = |c: char| {
        c.is_control()
            || matches!(c, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    if !text.contains(is_harmful) {
        return text;
    }
    text.chars().fold(String::new(), |mut text, c| {
        if is_harmful(c) {
            text.extend(c.escape_default());
        } else {
            text.push(c);
        }
        text
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::json;

    use super::*;

    pub(crate) fn columns(columns: &[(&str, &str)]) -> Vec<Column> {
        let column = |(name, kind): &(&str, &str)| Column {
            name: (*name).to_owned(),
            kind: (*kind).to_owned(),
        };
        columns.iter().map(column).collect()
    }

    pub(crate) fn row(change: Change, fields: Value) -> Row {
        Row {
            change,
            fields: fields.as_array().unwrap().clone(),
        }
    }

    #[test]
    fn json_has_a_line_for_each_change() {
        let mut out = Vec::new();
        let mut show = Show::new(Form::Json, &mut out);
        let rows = vec![
            row(Change::Insert, json!(["a\n", 1])),
            row(Change::UpdateBefore, json!(["a\n", 1])),
            row(Change::UpdateAfter, json!(["a\n", 2])),
            row(Change::Delete, json!(["a\n", 2])),
        ];
        show.take(&columns(&[("z", "STRING"), ("count", "BIGINT")]), rows, 0)
            .unwrap();
        let expected = "{\"z\":\"a\\n\",\"count\":1}\n{\"z\":\"a\\n\",\"count\":2}\n{\"z\":\"a\\n\",\"count\":2,\"_deleted\":true}\n";
        assert_eq!(String::from_utf8(out).unwrap(), expected);
    }

    #[test]
    fn control_characters_are_not_printed() {
        assert_eq!(value_text(&json!("a\u{1b}[2J\né")), "a\\u{1b}[2J\\né");
    }
}
