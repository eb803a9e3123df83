//! Infers the type and notation of a CSV column from all of its values, and converts them.

use super::diagnostic::Diagnostic;
use super::rows::Row;
use super::value::{Format, is_code, is_null};
use crate::limits::MISMATCH_CHARS_MAX;

/// A family of SQL types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Type {
    String,
    Integer {
        bits: u32,
    },
    Number,
    Boolean,
    Date,
    /// A time or a timestamp. It is never inferred, and Flink parses its values.
    Time,
}

impl Type {
    const BIGINT: Self = Self::Integer { bits: 64 };

    /// The family of a declared type. Nested and binary types have none.
    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Some(match &*name.to_ascii_uppercase() {
            "STRING" | "VARCHAR" | "CHAR" => Self::String,
            "TINYINT" => Self::Integer { bits: 8 },
            "SMALLINT" => Self::Integer { bits: 16 },
            "INT" | "INTEGER" => Self::Integer { bits: 32 },
            "BIGINT" => Self::BIGINT,
            "DOUBLE" | "FLOAT" | "DECIMAL" | "DEC" | "NUMERIC" => Self::Number,
            "BOOLEAN" => Self::Boolean,
            "DATE" => Self::Date,
            "TIME" | "TIMESTAMP" | "TIMESTAMP_LTZ" => Self::Time,
            _ => return None,
        })
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::String => "STRING",
            Self::Integer { bits: 8 } => "TINYINT",
            Self::Integer { bits: 16 } => "SMALLINT",
            Self::Integer { bits: 32 } => "INT",
            Self::Integer { .. } => "BIGINT",
            Self::Number => "DOUBLE",
            Self::Boolean => "BOOLEAN",
            Self::Date => "DATE",
            Self::Time => "TIMESTAMP",
        }
    }

    const fn formats(self) -> &'static [Format] {
        match self {
            Self::String | Self::Time => &[],
            Self::Integer { .. } | Self::Number => &[Format::DecimalPoint, Format::DecimalComma],
            Self::Boolean => &[Format::Boolean],
            Self::Date => &[Format::DayFirst, Format::MonthFirst],
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) kind: Type,
    /// One for each row, in SQL's notation.
    pub(crate) values: Vec<Option<String>>,
}

/// The cells of one column.
#[derive(Clone, Copy)]
pub(super) struct Cells<'a> {
    pub(super) rows: &'a [Row],
    pub(super) index: usize,
}

/// The notation of a file's numbers, if the columns that allow only one notation agree.
pub(super) fn number_format<'a>(columns: impl Iterator<Item = Cells<'a>>) -> Option<Format> {
    let mut formats = columns.filter_map(|cells| match cells.valid_formats(Type::Number)[..] {
        [format] => Some(format),
        _ => None,
    });
    let first = formats.next()?;
    formats.all(|format| format == first).then_some(first)
}

impl<'a> Cells<'a> {
    /// The cells that are not NULL, with their lines.
    fn values(self) -> impl Iterator<Item = (usize, &'a str)> {
        self.rows
            .iter()
            .map(move |row| (row.line, row.cell(self.index)))
            .filter(|(_, text)| !is_null(text))
    }

    pub(super) fn contain(self, c: char) -> bool {
        self.values().any(|(_, text)| text.contains(c))
    }

    fn valid_formats(self, kind: Type) -> Vec<Format> {
        let is_valid =
            |format: &Format| self.values().all(|(_, text)| format.parse(text).is_some());
        kind.formats().iter().copied().filter(is_valid).collect()
    }

    /// The notation that fits the most values, and the number of those values.
    fn best_format(self, kind: Type) -> Option<(Format, usize)> {
        let count = |format: Format| {
            self.values()
                .filter_map(|(_, text)| format.parse(text))
                .count()
        };
        kind.formats()
            .iter()
            .rev()
            .map(|format| (*format, count(*format)))
            .max_by_key(|(_, count)| *count)
    }

    /// Uses the narrowest type that fits all values.
    pub(super) fn infer(
        self,
        name: String,
        numbers: Option<Format>,
        warnings: &mut Vec<Diagnostic>,
    ) -> Result<Column, Diagnostic> {
        let total = self.values().count();
        let has_codes = self.values().any(|(_, text)| is_code(text));
        let likely = [Type::Number, Type::Boolean, Type::Date]
            .into_iter()
            .find_map(|kind| {
                let (_, count) = self.best_format(kind)?;
                (!has_codes && count > 0 && count * 2 >= total).then_some((kind, count))
            });
        if let Some((kind, count)) = likely {
            match self.convert(name.clone(), kind, numbers) {
                Ok(mut column) => {
                    if column
                        .values
                        .iter()
                        .flatten()
                        .all(|value| value.parse::<i64>().is_ok())
                    {
                        column.kind = Type::BIGINT;
                    }
                    return Ok(column);
                }
                // Flink would cast the strings implicitly, and could be wrong by a factor of 1,000.
                Err(ambiguous) if kind == Type::Number && count == total => return Err(ambiguous),
                Err(mut warning) => {
                    warning.message += "; the column is read as STRING";
                    warnings.push(warning);
                }
            }
        }
        self.convert(name, Type::String, numbers)
    }

    /// Converts the values to `kind`. `numbers` decides if both notations of numbers are valid.
    pub(super) fn convert(
        self,
        name: String,
        kind: Type,
        numbers: Option<Format>,
    ) -> Result<Column, Diagnostic> {
        let error = |line, text: &str, problem: &str| {
            let text: String = text.chars().take(MISMATCH_CHARS_MAX).collect();
            Diagnostic::new(
                line,
                format!("the value {text:?} of column {name:?} {problem}"),
            )
        };
        let valid = self.valid_formats(kind);
        let preferred = numbers.filter(|format| valid.contains(format));
        if let (None, [one, other]) = (preferred, &valid[..])
            && let Some((line, text)) = self
                .values()
                .find(|(_, text)| one.parse(text) != other.parse(text))
        {
            return Err(error(
                line,
                text,
                match kind {
                    Type::Date => "is ambiguous (write dates as YYYY-MM-DD)",
                    _ => "is ambiguous; set the table option 'csv.decimal-separator' to '.' or ','",
                },
            ));
        }
        let format = preferred
            .or(valid.first().copied())
            .or_else(|| Some(self.best_format(kind)?.0));
        let values = self.rows.iter().map(|row| {
            let text = row.cell(self.index);
            if kind != Type::String && is_null(text) {
                return Ok(None);
            }
            let value = match (format, kind) {
                (None, _) => Some(text.to_owned()),
                (Some(format), Type::Integer { bits }) => {
                    format.parse(text).and_then(|number| integer(&number, bits))
                }
                (Some(format), _) => format.parse(text),
            };
            let expected = if kind == Type::Number {
                "number"
            } else {
                kind.name()
            };
            value
                .map(Some)
                .ok_or_else(|| error(row.line, text, &format!("is not a valid {expected}")))
        });
        let values = values.collect::<Result<_, _>>()?;
        Ok(Column { name, kind, values })
    }
}

/// Accepts `12.0`, which is how data frames save integer columns that have missing values.
fn integer(number: &str, bits: u32) -> Option<String> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let value: i64 = whole.parse().ok()?;
    let fits = matches!(value >> (bits - 1), -1 | 0);
    (fits && fraction.bytes().all(|digit| digit == b'0')).then(|| value.to_string())
}
