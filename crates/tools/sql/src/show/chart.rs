//! Draws time series in a terminal with Braille characters, which have two by four dots each.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use levada_flink::{Change, Column, Row};
use levada_types::calendar::utc;

use super::{Size, value_text};
use crate::limits::{POINTS_MAX, SERIES_MAX};
use crate::time::Form;

/// Lines of a chart; higher ones are harder to read.
const HEIGHT_MAX: usize = 20;
/// The ANSI color codes of the series.
const COLOURS: [u8; SERIES_MAX] = [36, 33, 35, 32, 31, 34, 37, 90];
/// The bits of a character's dots, by column and line.
const DOTS: [[u8; 4]; 2] = [[0x01, 0x02, 0x04, 0x40], [0x08, 0x10, 0x20, 0x80]];

/// The points so far, by series and by milliseconds since 1970.
#[derive(Debug, Default)]
pub(super) struct Chart {
    series: BTreeMap<String, BTreeMap<i64, f64>>,
    /// The number of lines that the next frame overwrites.
    drawn: usize,
}

/// The roles of the columns.
struct Axes {
    /// The first time column. Without one, the arrival time is used.
    time: Option<usize>,
    /// The last numeric column.
    value: Option<usize>,
    /// The string columns, which identify a series.
    names: Vec<usize>,
}

impl Axes {
    fn of(columns: &[Column]) -> Self {
        let is = |column: &Column, kinds: &[&str]| {
            kinds.iter().any(|kind| column.kind.starts_with(kind))
        };
        let numbers = [
            "TINYINT", "SMALLINT", "INT", "BIGINT", "FLOAT", "DOUBLE", "DECIMAL",
        ];
        let is_name =
            |(_, column): &(usize, &Column)| is(column, &["CHAR", "VARCHAR", "STRING", "BOOLEAN"]);
        Self {
            time: columns.iter().position(|column| is(column, &["TIMESTAMP"])),
            value: columns
                .iter()
                .rposition(|column| is(column, &numbers) && !is(column, &["INTERVAL"])),
            names: columns
                .iter()
                .enumerate()
                .filter(is_name)
                .map(|(at, _)| at)
                .collect(),
        }
    }
}

impl Chart {
    pub(super) fn take(&mut self, columns: &[Column], rows: &[Row], now_ms: i64) {
        let axes = Axes::of(columns);
        for row in rows
            .iter()
            .filter(|row| matches!(row.change, Change::Insert | Change::UpdateAfter))
        {
            let value_column = axes.value.and_then(|at| row.fields.get(at)?.as_f64());
            let time = match axes.time {
                Some(at) => row.fields.get(at).and_then(|value| Form::Text.ms(value)),
                None => Some(now_ms),
            };
            let (Some(value_column), Some(time)) = (value_column, time) else {
                continue;
            };
            let names: Vec<String> = axes
                .names
                .iter()
                .filter_map(|at| row.fields.get(*at))
                .map(value_text)
                .collect();
            let name = names.join(" ");
            if self.series.len() >= SERIES_MAX && !self.series.contains_key(&name) {
                continue;
            }
            let points = self.series.entry(name).or_default();
            points.insert(time, value_column);
            if points.len() > POINTS_MAX {
                points.pop_first();
            }
        }
    }

    /// Renders the current chart.
    pub(super) fn draw(&mut self, size: Size) -> String {
        let mut out = String::new();
        if self.drawn > 0 {
            let _ = write!(out, "\x1b[{}A\x1b[J", self.drawn);
        }
        let points = || self.series.values().flatten();
        let times = || points().map(|(time, _)| *time);
        let (Some(first), Some(last)) = (times().min(), times().max()) else {
            out.push_str("cannot draw a chart: the result has no numeric column\n");
            self.drawn = 1;
            return out;
        };
        let lowest = points()
            .map(|(_, value_column)| *value_column)
            .fold(0.0, f64::min);
        let highest = points()
            .map(|(_, value_column)| *value_column)
            .fold(lowest, f64::max);
        let highest = if highest > lowest {
            highest
        } else {
            lowest + 1.0
        };
        let (top, bottom) = (format_value(highest), format_value(lowest));
        let margin = top.chars().count().max(bottom.chars().count()) + 1;
        let width = size.width.saturating_sub(margin + 1).max(10);
        let height = size
            .height
            .saturating_sub(self.series.len() + 3)
            .clamp(4, HEIGHT_MAX);

        let mut cells = vec![vec![(0_u8, 0_u8); width]; height];
        let x = |time: i64| match last - first {
            0 => 0,
            span => ((time - first) as f64 / span as f64 * (2 * width - 1) as f64) as usize,
        };
        let y = |value: f64| {
            ((highest - value) / (highest - lowest) * (4 * height - 1) as f64) as usize
        };
        for (points, colour) in self.series.values().zip(COLOURS) {
            let mut dot = |x: usize, y: usize| {
                if let Some(cell) = cells.get_mut(y / 4).and_then(|line| line.get_mut(x / 2)) {
                    *cell = (cell.0 | DOTS[x % 2][y % 4], colour);
                }
            };
            let mut before: Option<(usize, usize)> = None;
            for (time, value) in points {
                let (x, y) = (x(*time), y(*value));
                let (x0, y0) = before.unwrap_or((x, y));
                // A line from the point before, without holes where it is steep.
                let steps = (x - x0).max(y.abs_diff(y0)).max(1);
                for step in 0..=steps {
                    let part = |from: usize, to: usize| {
                        (from as f64 + (to as f64 - from as f64) * step as f64 / steps as f64)
                            .round() as usize
                    };
                    dot(part(x0, x), part(y0, y));
                }
                before = Some((x, y));
            }
        }
        for (at, line) in cells.iter().enumerate() {
            let label = match at {
                0 => top.as_str(),
                _ if at == height - 1 => &bottom,
                _ => "",
            };
            let _ = write!(out, "{label:>width$} ", width = margin - 1);
            let mut colour = 0;
            for (dots, requested) in line {
                if *requested != colour && *dots != 0 {
                    colour = *requested;
                    let _ = write!(out, "\x1b[{colour}m");
                }
                out.push(char::from_u32(0x2800 + u32::from(*dots)).unwrap_or(' '));
            }
            out.push_str("\x1b[0m\n");
        }
        let (first, last) = (clock(first), clock(last));
        let gap = (width + margin).saturating_sub(margin + first.len() + last.len());
        let _ = writeln!(out, "{:margin$}{first}{:gap$}{last}", "", "");
        for ((name, points), colour) in self.series.iter().zip(COLOURS) {
            let latest = points
                .last_key_value()
                .map_or(0.0, |(_, value_column)| *value_column);
            let name: String = name.chars().take(size.width.saturating_sub(24)).collect();
            let _ = writeln!(
                out,
                "{:margin$}\x1b[{colour}m●\x1b[0m {name} {}",
                "",
                format_value(latest)
            );
        }
        self.drawn = height + 1 + self.series.len();
        out
    }
}

/// Formats a value compactly.
fn format_value(value: f64) -> String {
    let size = value.abs();
    let (value, unit) = match size {
        _ if size >= 1e9 => (value / 1e9, "G"),
        _ if size >= 1e6 => (value / 1e6, "M"),
        _ if size >= 1e4 => (value / 1e3, "k"),
        _ => (value, ""),
    };
    let text = format!("{value:.2}");
    format!("{}{unit}", text.trim_end_matches('0').trim_end_matches('.'))
}

/// A time of the day, with its date.
fn clock(ms: i64) -> String {
    utc(ms).strftime("%m-%d %T").to_string()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::tests::{columns, row};
    use super::*;

    const SIZE: Size = Size {
        width: 44,
        height: 9,
    };

    fn drawn(chart: &mut Chart) -> String {
        let mut text = chart.draw(SIZE);
        for colour in [0, 33, 36] {
            text = text.replace(&format!("\x1b[{colour}m"), "");
        }
        text
    }

    #[test]
    fn line_rises_with_values() {
        let columns = columns(&[("window_end", "TIMESTAMP(3)"), ("n", "BIGINT")]);
        let mut chart = Chart::default();
        let at = |second: i64| {
            row(
                Change::Insert,
                json!([format!("2023-11-14T22:13:{second:02}"), second * 10]),
            )
        };
        chart.take(&columns, &[at(0), at(30)], 0);
        let text = drawn(&mut chart);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines.len(), 7, "{text}");
        assert!(
            lines[0].starts_with("300 ") && lines[0].ends_with('⠉'),
            "{text}"
        );
        assert!(lines[4].starts_with("  0 ⣀"), "{text}");
        assert!(
            lines[5].starts_with("    11-14 22:13:00") && lines[5].ends_with("11-14 22:13:30"),
            "{text}"
        );
        assert_eq!(lines[6], "    ●  300");
        assert!(drawn(&mut chart).starts_with("\x1b[7A\x1b[J"));
    }

    #[test]
    fn strings_name_series_and_unplottable_results_are_reported() {
        let mut chart = Chart::default();
        chart.take(
            &columns(&[("k", "VARCHAR")]),
            &[row(Change::Insert, json!(["a"]))],
            5,
        );
        assert!(drawn(&mut chart).contains("has no numeric column"));
        let columns = columns(&[("k", "VARCHAR"), ("n", "DOUBLE")]);
        for n in 0..SERIES_MAX + 3 {
            chart.take(
                &columns,
                &[row(Change::Insert, json!([n.to_string(), 12_345_678.9]))],
                5,
            );
        }
        assert_eq!(chart.series.len(), SERIES_MAX);
        assert!(drawn(&mut chart).contains("● 0 12.35M"));
    }
}
