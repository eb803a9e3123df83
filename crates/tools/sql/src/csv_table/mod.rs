//! Parses a CSV file, as spreadsheets and editors save it, into typed columns. This module performs no I/O.
//!
//! An assumption that can change the result is reported as a warning, and an ambiguous number is an error.

mod column;
mod decode;
mod diagnostic;
mod header;
mod rows;
#[cfg(test)]
mod tests;
mod value;

use self::column::Cells;
pub(crate) use self::column::{Column, Type};
pub(crate) use self::diagnostic::Diagnostic;
use self::header::Layout;
use self::rows::Row;
pub(crate) use self::value::Format;
use crate::limits::REFERENCE_CELLS_MAX;

/// Properties of a file that the user specified. The others are detected.
#[derive(Debug, Default)]
pub(crate) struct Options {
    /// A WHATWG encoding label.
    pub(crate) encoding: Option<String>,
    pub(crate) delimiter: Option<u8>,
    pub(crate) numbers: Option<Format>,
    /// The declared columns. If there are none, the header defines them.
    pub(crate) columns: Vec<(String, Type)>,
}

/// The content of a file.
#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) columns: Vec<Column>,
    pub(crate) row_count: usize,
    pub(crate) warnings: Vec<Diagnostic>,
}

/// Parses a file. A column whose header resembles one of the query's `identifiers` gets that spelling.
pub(crate) fn parse(
    bytes: &[u8],
    options: &Options,
    identifiers: &[String],
) -> Result<Table, Diagnostic> {
    let mut warnings = Vec::new();
    let text = decode::decode(bytes, options.encoding.as_deref(), &mut warnings)?;
    let (rows, delimiter) = rows::split(&text, options.delimiter, options.columns.len())?;
    let layout = if options.columns.is_empty() {
        Layout::infer(&rows, identifiers, &mut warnings)?
    } else {
        Layout::declared(&rows, &options.columns, &mut warnings)?
    };
    let rows = &rows[layout.first_row..];
    check_rows(rows, layout.width, &mut warnings)?;

    let cells = |index| Cells { rows, index };
    let numbers = options
        .numbers
        .or_else(|| column::number_format((0..layout.width).map(cells)));
    // Spreadsheets use another delimiter in the locales where a point separates thousands.
    let has_decimal_points =
        options.numbers.is_none() && (delimiter == b',' || options.delimiter.is_some());
    let mut columns = Vec::new();
    for field in layout.fields {
        let cells = cells(field.index);
        let numbers = if has_decimal_points && !cells.contain(',') {
            if delimiter != b',' && numbers == Some(Format::DecimalComma) && cells.contain('.') {
                let message = format!(
                    "points in column {} are not read as thousands separators, although the file has decimal commas; set 'csv.decimal-separator' to choose",
                    field.name
                );
                warnings.push(Diagnostic::new(
                    rows.first().map_or(1, |row| row.line),
                    message,
                ));
            }
            Some(Format::DecimalPoint)
        } else {
            numbers
        };
        columns.push(match field.declared {
            Some(kind) => cells.convert(field.name, kind, numbers)?,
            None => cells.infer(field.name, numbers, &mut warnings)?,
        });
    }
    Ok(Table {
        columns,
        row_count: rows.len(),
        warnings,
    })
}

fn check_rows(
    rows: &[Row],
    width: usize,
    warnings: &mut Vec<Diagnostic>,
) -> Result<(), Diagnostic> {
    if let Some(row) = rows.get(REFERENCE_CELLS_MAX / width.max(1)) {
        return Err(rows::too_large(row.line));
    }
    if let Some(row) = rows.iter().find(|row| row.width() > width) {
        let message = format!(
            "expected {width} fields, found {}; enclose values that contain the delimiter in double quotes",
            row.width()
        );
        return Err(Diagnostic::new(row.line, message));
    }
    if let Some(row) = rows.iter().find(|row| row.cells.len() < width) {
        let message = format!(
            "expected {width} fields, found {}; missing fields are read as empty",
            row.cells.len()
        );
        warnings.push(Diagnostic::new(row.line, message));
    }
    if let Some(row) = rows.first().filter(|row| row.values().all(value::is_null)) {
        warnings.push(Diagnostic::new(
            row.line,
            "this row contains only placeholders, but is read as data",
        ));
    }
    let is_total = |row: &&Row| {
        matches!(
            &*header::fold(row.cell(0)),
            "total" | "totals" | "grandtotal" | "sum"
        )
    };
    if let Some(row) = rows.last().filter(is_total) {
        warnings.push(Diagnostic::new(
            row.line,
            "this row appears to contain totals, but is read as data",
        ));
    }
    Ok(())
}
