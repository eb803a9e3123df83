//! Detects the delimiter of a CSV file, and splits the file into its non-empty rows.

use std::collections::BTreeMap;

use csv::{ReaderBuilder, StringRecord};

use super::diagnostic::Diagnostic;
use crate::limits::{COLUMNS_MAX, REFERENCE_CELLS_MAX, REFERENCE_ROWS_MAX, SAMPLE_RECORDS};

/// In ascending order of preference.
const DELIMITERS: [u8; 4] = *b"|;,\t";

pub(super) struct Row {
    pub(super) line: usize,
    pub(super) cells: StringRecord,
}

impl Row {
    /// A cell without its padding. A missing cell is empty.
    pub(super) fn cell(&self, index: usize) -> &str {
        self.cells
            .get(index)
            .unwrap_or_default()
            .trim_matches(|c: char| c.is_whitespace() || c == '\0')
    }

    /// The non-empty cells.
    pub(super) fn values(&self) -> impl Iterator<Item = &str> {
        (0..self.cells.len())
            .map(|index| self.cell(index))
            .filter(|cell| !cell.is_empty())
    }

    /// The number of cells up to the last non-empty one.
    pub(super) fn width(&self) -> usize {
        (0..self.cells.len())
            .rfind(|index| !self.cell(*index).is_empty())
            .map_or(0, |index| index + 1)
    }
}

/// Returns the rows and their delimiter.
pub(super) fn split(
    text: &str,
    delimiter: Option<u8>,
    declared_width: usize,
) -> Result<(Vec<Row>, u8), Diagnostic> {
    // Excel's first line `sep=;`. Its line break stays, to preserve line numbers.
    let (text, stated) = match text.as_bytes() {
        [b's', b'e', b'p', b'=', stated, b'\n', ..] => (&text[5..], Some(*stated)),
        _ => (text, None),
    };
    let delimiter = delimiter
        .or(stated)
        .unwrap_or_else(|| detect_delimiter(text, declared_width));
    let (text, open_quote) = unpad_quotes(text, delimiter);
    if let Some(line) = open_quote {
        return Err(Diagnostic::new(line, "a quoted value has no closing quote"));
    }
    let (mut rows, mut cells) = (Vec::new(), 0);
    for row in read(&text, delimiter) {
        let row = row?;
        cells += row.cells.len();
        if cells > REFERENCE_CELLS_MAX
            || rows.len() > REFERENCE_ROWS_MAX
            || row.width() > COLUMNS_MAX
        {
            return Err(too_large(row.line));
        }
        rows.push(row);
    }
    Ok((rows, delimiter))
}

pub(super) fn too_large(line: usize) -> Diagnostic {
    let message = format!(
        "the file exceeds {REFERENCE_ROWS_MAX} rows, {COLUMNS_MAX} columns or {REFERENCE_CELLS_MAX} cells"
    );
    Diagnostic {
        is_limit: true,
        ..Diagnostic::new(line, message)
    }
}

/// The most frequent number, preceded by its frequency.
pub(super) fn mode(numbers: impl Iterator<Item = usize>) -> (usize, usize) {
    let mut counts = BTreeMap::<usize, usize>::new();
    numbers.for_each(|number| *counts.entry(number).or_default() += 1);
    counts
        .into_iter()
        .map(|(number, count)| (count, number))
        .max()
        .unwrap_or_default()
}

/// Selects the delimiter that gives the most rows the same number of fields.
fn detect_delimiter(text: &str, declared_width: usize) -> u8 {
    let lines = text.split_inclusive('\n').take(SAMPLE_RECORDS);
    let sample = &text[..lines.map(str::len).sum::<usize>()];
    let last = sample
        .trim_end()
        .rsplit('\n')
        .next()
        .unwrap_or_default()
        .as_bytes();
    let mut commas = last.windows(3).filter(|bytes| bytes[1] == b',');
    let has_decimal_commas =
        commas.all(|bytes| bytes[0].is_ascii_digit() && bytes[2].is_ascii_digit());
    let candidates = DELIMITERS.into_iter().filter_map(|delimiter| {
        let sample = unpad_quotes(sample, delimiter).0;
        let widths: Vec<usize> = read(&sample, delimiter)
            .flatten()
            .map(|row| row.cells.len())
            .collect();
        let (rows, width) = mode(widths.iter().copied().filter(|width| *width > 1));
        let score = (
            rows,
            delimiter != b',' || !has_decimal_commas,
            width == declared_width,
            width,
        );
        // An occasional delimiter is part of the values of a single column.
        (rows * 3 > widths.len()).then_some((score, delimiter))
    });
    candidates
        .max_by_key(|(score, _)| *score)
        .map_or(b',', |(_, delimiter)| delimiter)
}

fn read(text: &str, delimiter: u8) -> impl Iterator<Item = Result<Row, Diagnostic>> {
    let reader = ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .delimiter(delimiter)
        .from_reader(text.as_bytes());
    let rows = reader.into_records().map(move |record| {
        let cells = record.map_err(|error| Diagnostic::new(1, error.to_string()))?;
        // A record's position is that of the blank lines before it.
        let line = cells.position().map_or(1, |position| {
            let rest = text.as_bytes().iter().skip(position.byte() as usize);
            position.line() as usize + rest.take_while(|byte| **byte == b'\n').count()
        });
        Ok(Row { line, cells })
    });
    let is_filler =
        |row: &Row| row.width() == 0 || (row.cells.len() == 1 && row.cell(0).starts_with("```"));
    rows.filter(move |row: &Result<Row, Diagnostic>| !row.as_ref().is_ok_and(is_filler))
}

/// Removes spaces before opening quotes, and returns the line of an unclosed quote. The `csv` crate detects neither.
fn unpad_quotes(text: &str, delimiter: u8) -> (String, Option<usize>) {
    let mut unpadded = String::with_capacity(text.len());
    let (mut line, mut open_quote) = (1, None);
    // The offset of the current field, while it contains only spaces.
    let mut blank_from = Some(0);
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        line += usize::from(c == '\n');
        match (c, open_quote, blank_from) {
            ('"', Some(_), _) => match chars.next_if_eq(&'"') {
                Some(quote) => unpadded.push(quote),
                None => open_quote = None,
            },
            (_, Some(_), _) => {}
            ('"', None, Some(start)) => {
                unpadded.truncate(start);
                (open_quote, blank_from) = (Some(line), None);
            }
            _ if c == '\n' || c == char::from(delimiter) => {
                blank_from = Some(unpadded.len() + c.len_utf8())
            }
            (' ', ..) => {}
            _ => blank_from = None,
        }
        unpadded.push(c);
    }
    (unpadded, open_quote)
}
