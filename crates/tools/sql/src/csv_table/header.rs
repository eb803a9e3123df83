//! Finds the header of a CSV file, and maps its fields to columns.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::column::Type;
use super::diagnostic::Diagnostic;
use super::rows::{Row, mode};
use super::value::{is_null, is_text};
use crate::limits::SAMPLE_RECORDS;

/// Rows that are searched for the header.
const HEADER_ROWS_MAX: usize = 20;

pub(super) struct Layout {
    /// The index of the first data row.
    pub(super) first_row: usize,
    /// The number of fields in a row.
    pub(super) width: usize,
    pub(super) fields: Vec<Field>,
}

pub(super) struct Field {
    pub(super) name: String,
    pub(super) index: usize,
    pub(super) declared: Option<Type>,
}

/// The form in which names are compared, so that `Truck ID` matches `truck_id`.
pub(super) fn fold(name: &str) -> String {
    name.chars()
        .filter(|c| c.is_alphanumeric())
        .flat_map(char::to_lowercase)
        .collect()
}

impl Layout {
    /// Derives the columns from the header.
    pub(super) fn infer(
        rows: &[Row],
        identifiers: &[String],
        warnings: &mut Vec<Diagnostic>,
    ) -> Result<Self, Diagnostic> {
        let spellings: BTreeMap<_, _> = identifiers
            .iter()
            .map(|name| (fold(name), name.as_str()))
            .collect();
        let at = find_header(rows, &spellings);
        let header = rows.get(at).ok_or_else(|| {
            Diagnostic::new(1, "the file is empty; expected a header with column names")
        })?;
        if !header.values().all(is_text) {
            let message = "this line is read as the header; if the file has no header, declare its columns with CREATE TABLE";
            warnings.push(Diagnostic::new(header.line, message));
        }
        let (mut fields, mut names) = (Vec::new(), BTreeSet::new());
        let used = rows[at..].iter().map(Row::width).max().unwrap_or_default();
        for index in 0..header.cells.len().min(used) {
            let title = header.cell(index);
            let is_exact = |name: &str| header.values().any(|title| title == name);
            let name = match spellings.get(&fold(title)) {
                _ if title.is_empty() => format!("column{}", index + 1),
                Some(name) if !is_exact(name) && !identifiers.iter().any(|name| name == title) => {
                    (*name).to_owned()
                }
                _ => title.split_whitespace().collect::<Vec<_>>().join(" "),
            };
            if !names.insert(name.clone()) {
                return Err(Diagnostic::new(
                    header.line,
                    format!("two columns are named {name:?}; rename one of them"),
                ));
            }
            fields.push(Field {
                name,
                index,
                declared: None,
            });
        }
        Ok(Self::with_header(rows, at, fields, warnings))
    }

    /// Matches declared columns to the header by name, or else to the fields by position.
    pub(super) fn declared(
        rows: &[Row],
        columns: &[(String, Type)],
        warnings: &mut Vec<Diagnostic>,
    ) -> Result<Self, Diagnostic> {
        let field = |index, (name, kind): &(String, Type)| Field {
            name: name.clone(),
            index,
            declared: Some(*kind),
        };
        for (at, row) in rows.iter().enumerate().take(HEADER_ROWS_MAX) {
            let named = columns
                .iter()
                .map(|column| Some(field(position(row, &column.0)?, column)));
            if let Some(fields) = named.collect() {
                return Ok(Self::with_header(rows, at, fields, warnings));
            }
        }
        let fields: Vec<Field> = columns
            .iter()
            .enumerate()
            .map(|(index, column)| field(index, column))
            .collect();
        let is_title = |row: &Row, field: &Field| {
            field.declared != Some(Type::String)
                && field.declared != Some(Type::Time)
                && !is_null(row.cell(field.index))
        };
        let header = rows.first().filter(|row| {
            row.values().all(is_text)
                && fields
                    .iter()
                    .any(|field| is_title(row, field) || position(row, &field.name).is_some())
        });
        if let Some(row) = header {
            let is_moved = |field: &Field| {
                position(row, &field.name).is_some_and(|index| index != field.index)
            };
            if let Some(missing) = fields
                .iter()
                .find(|field| position(row, &field.name).is_none())
                && (row.width() != fields.len() || fields.iter().any(is_moved))
            {
                return Err(Diagnostic::new(
                    row.line,
                    format!("the header has no column {:?}", missing.name),
                ));
            }
            let message = "this line is read as a header; its names differ from the declaration, so columns are matched by position";
            warnings.push(Diagnostic::new(row.line, message));
        }
        Ok(Self {
            first_row: usize::from(header.is_some()),
            width: fields.len(),
            fields,
        })
    }

    fn with_header(
        rows: &[Row],
        at: usize,
        fields: Vec<Field>,
        warnings: &mut Vec<Diagnostic>,
    ) -> Self {
        if at > 0 {
            warnings.push(Diagnostic::new(
                rows[at].line,
                "this line is read as the header; the lines above it are skipped",
            ));
        }
        Self {
            first_row: at + 1,
            width: rows[at].cells.len(),
            fields,
        }
    }
}

fn position(header: &Row, name: &str) -> Option<usize> {
    let (width, folded) = (header.width(), fold(name));
    let exact = (0..width).find(|index| match header.cell(*index) {
        "" => name == format!("column{}", index + 1),
        title => title == name,
    });
    exact.or_else(|| (0..width).find(|index| fold(header.cell(*index)) == folded))
}

/// Skips titles and export details, which have fewer cells than the table and none of the query's column names.
fn find_header(rows: &[Row], identifiers: &BTreeMap<String, &str>) -> usize {
    let (_, width) = mode(
        rows.iter()
            .rev()
            .take(SAMPLE_RECORDS)
            .map(Row::width)
            .filter(|width| *width > 1),
    );
    // The header of an exported data frame leaves the index column unnamed.
    let filled = |row: &Row| row.values().count() + usize::from(row.cell(0).is_empty());
    let first_full = rows.iter().position(|row| filled(row) >= width);
    let candidates = rows
        .iter()
        .enumerate()
        .take(HEADER_ROWS_MAX)
        .filter_map(|(at, row)| {
            let known = row
                .values()
                .filter(|cell| identifiers.contains_key(&fold(cell)))
                .count();
            let is_candidate = known > 1 || first_full.is_none_or(|full| at <= full);
            is_candidate.then(|| {
                (
                    filled(row) * 2 > width,
                    known,
                    row.values().all(is_text),
                    filled(row),
                    Reverse(at),
                )
            })
        });
    candidates.max().map_or(0, |(.., Reverse(at))| at)
}
