//! Shreds JSON rows into Parquet columns with definition and repetition levels.
//!
//! Source: the Parquet format's README, "Nested Encoding".

use std::collections::HashSet;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_host::time_zones::Database;
use levada_types::calendar::EPOCH;
use parquet::column::writer::ColumnWriter;
use parquet::data_type::{AsBytes as _, ByteArray};
use parquet::errors::ParquetError;
use parquet::file::writer::SerializedFileWriter;

use super::deserializer::Deserializer;
use super::numbers::{decimal, float};
use super::timestamps::{self, Format};
use super::types::{Schema, Type};
use crate::json::{self, Json};

/// Maximum memory for the column values of one record. It can far exceed the record's size, because a `null` in a list
/// of structs adds an entry to each of the struct's columns.
const RECORD_BYTES_MAX: usize = 32 << 20;
/// Memory for the definition level and the repetition level of one entry.
const LEVELS_BYTES: usize = 4;
/// Digits of the largest 64-bit integer.
const LONG_DIGITS: u32 = 19;

/// Values of one column.
#[derive(Debug)]
enum Values {
    Boolean(Vec<bool>),
    Int(Vec<i32>),
    Long(Vec<i64>),
    Float(Vec<f32>),
    Double(Vec<f64>),
    Bytes(Vec<ByteArray>),
}

#[derive(Debug)]
struct Column {
    values: Values,
    /// Definition levels: how many optional fields on each value's path are present.
    definitions: Vec<i16>,
    /// Repetition levels: the depth of the list that each value continues, or 0 for a new row.
    repetitions: Vec<i16>,
}

/// A single value.
enum Cell {
    Boolean(bool),
    Int(i32),
    Long(i64),
    Float(f32),
    Double(f64),
    Bytes(Vec<u8>),
}

impl Cell {
    fn as_bytes(&self) -> &[u8] {
        match self {
            Self::Boolean(value) => value.as_bytes(),
            Self::Int(value) => value.as_bytes(),
            Self::Long(value) => value.as_bytes(),
            Self::Float(value) => value.as_bytes(),
            Self::Double(value) => value.as_bytes(),
            Self::Bytes(value) => value,
        }
    }
}

#[derive(Clone, Copy)]
struct Levels {
    definition: i16,
    repetition: i16,
    /// The number of enclosing lists and maps.
    lists: i16,
}

/// The rows of the current row group.
pub(super) struct Rows<'s> {
    schema: &'s Schema,
    columns: Vec<Column>,
    deserializer: &'s Deserializer,
    zones: &'s Database,
    /// The memory of the values and their levels.
    pub(super) bytes: usize,
}

impl Values {
    fn for_type(kind: &Type) -> Self {
        match kind {
            Type::Boolean => Self::Boolean(Vec::new()),
            Type::Integer(64) | Type::Timestamp => Self::Long(Vec::new()),
            Type::Integer(_) | Type::Date => Self::Int(Vec::new()),
            Type::Float => Self::Float(Vec::new()),
            Type::Double => Self::Double(Vec::new()),
            _ => Self::Bytes(Vec::new()),
        }
    }

    fn len(&self) -> usize {
        match self {
            Self::Boolean(values) => values.len(),
            Self::Int(values) => values.len(),
            Self::Long(values) => values.len(),
            Self::Float(values) => values.len(),
            Self::Double(values) => values.len(),
            Self::Bytes(values) => values.len(),
        }
    }

    fn truncate(&mut self, len: usize) {
        match self {
            Self::Boolean(values) => roll_back(values, len),
            Self::Int(values) => roll_back(values, len),
            Self::Long(values) => roll_back(values, len),
            Self::Float(values) => roll_back(values, len),
            Self::Double(values) => roll_back(values, len),
            Self::Bytes(values) => roll_back(values, len),
        }
    }

    fn push(&mut self, cell: Cell) {
        match (self, cell) {
            (Self::Boolean(values), Cell::Boolean(value)) => values.push(value),
            (Self::Int(values), Cell::Int(value)) => values.push(value),
            (Self::Long(values), Cell::Long(value)) => values.push(value),
            (Self::Float(values), Cell::Float(value)) => values.push(value),
            (Self::Double(values), Cell::Double(value)) => values.push(value),
            (Self::Bytes(values), Cell::Bytes(value)) => values.push(value.into()),
            // Unreachable: a cell is built from its column's type.
            _ => {}
        }
    }
}

/// Removes the entries of a rejected record, and frees their memory.
fn roll_back<T>(entries: &mut Vec<T>, len: usize) {
    entries.truncate(len);
    entries.shrink_to(2 * len);
}

/// Appends the leaf columns of a type, in file order.
fn append_leaf_columns(kind: &Type, columns: &mut Vec<Column>) {
    match kind {
        Type::List(of) => append_leaf_columns(of, columns),
        Type::Map(key, value) => {
            append_leaf_columns(key, columns);
            append_leaf_columns(value, columns);
        }
        Type::Struct(fields) => fields
            .iter()
            .for_each(|(_, kind)| append_leaf_columns(kind, columns)),
        _ => columns.push(Column {
            values: Values::for_type(kind),
            definitions: Vec::new(),
            repetitions: Vec::new(),
        }),
    }
}

impl<'s> Rows<'s> {
    pub(super) fn new(
        schema: &'s Schema,
        deserializer: &'s Deserializer,
        zones: &'s Database,
    ) -> Self {
        let mut columns = Vec::new();
        append_leaf_columns(&schema.columns, &mut columns);
        Self {
            schema,
            columns,
            deserializer,
            zones,
            bytes: 0,
        }
    }

    /// Adds a row for each document of a record, or none if any of them is invalid.
    pub(super) fn push(&mut self, record: &[u8]) -> Result<(), String> {
        let lengths = self.columns.iter();
        let lengths: Vec<_> = lengths
            .map(|column| (column.values.len(), column.definitions.len()))
            .collect();
        let mut shredder = Shredder {
            zones: self.zones,
            deserializer: self.deserializer,
            bytes: 0,
        };
        let pushed = shredder.push_record(&mut self.columns, &self.schema.columns, record);
        if pushed.is_err() {
            for (column, (values, levels)) in self.columns.iter_mut().zip(lengths) {
                column.values.truncate(values);
                roll_back(&mut column.definitions, levels);
                roll_back(&mut column.repetitions, levels);
            }
            return pushed;
        }
        self.bytes += shredder.bytes;
        Ok(())
    }

    /// Moves the rows, if there are any, into a row group.
    pub(super) fn write_group(
        &mut self,
        writer: &mut SerializedFileWriter<Vec<u8>>,
    ) -> Result<(), ParquetError> {
        if self.bytes == 0 {
            return Ok(());
        }
        let rows = std::mem::replace(self, Self::new(self.schema, self.deserializer, self.zones));
        let mut group = writer.next_row_group()?;
        for column in rows.columns {
            let Some(mut out) = group.next_column()? else {
                break;
            };
            let (definitions, repetitions) =
                (Some(&*column.definitions), Some(&*column.repetitions));
            match (&column.values, out.untyped()) {
                (Values::Boolean(values), ColumnWriter::BoolColumnWriter(out)) => {
                    out.write_batch(values, definitions, repetitions)
                }
                (Values::Int(values), ColumnWriter::Int32ColumnWriter(out)) => {
                    out.write_batch(values, definitions, repetitions)
                }
                (Values::Long(values), ColumnWriter::Int64ColumnWriter(out)) => {
                    out.write_batch(values, definitions, repetitions)
                }
                (Values::Float(values), ColumnWriter::FloatColumnWriter(out)) => {
                    out.write_batch(values, definitions, repetitions)
                }
                (Values::Double(values), ColumnWriter::DoubleColumnWriter(out)) => {
                    out.write_batch(values, definitions, repetitions)
                }
                (Values::Bytes(values), ColumnWriter::ByteArrayColumnWriter(out)) => {
                    out.write_batch(values, definitions, repetitions)
                }
                _ => Err(ParquetError::General(
                    "a column's values do not match its type".to_owned(),
                )),
            }?;
            out.close()?;
        }
        group.close()?;
        Ok(())
    }
}

type Columns<'c> = std::slice::IterMut<'c, Column>;

/// Splits one record into columns, within [`RECORD_BYTES_MAX`].
struct Shredder<'d> {
    zones: &'d Database,
    deserializer: &'d Deserializer,
    bytes: usize,
}

impl Shredder<'_> {
    fn charge(&mut self, bytes: usize) -> Result<(), String> {
        self.bytes += bytes;
        if self.bytes > RECORD_BYTES_MAX {
            let mib = RECORD_BYTES_MAX >> 20;
            return Err(format!(
                "the record expands to more than {mib} MiB of column values: send smaller records"
            ));
        }
        Ok(())
    }

    fn push_record(
        &mut self,
        columns: &mut [Column],
        kind: &Type,
        record: &[u8],
    ) -> Result<(), String> {
        // The root is required, so it adds no definition level.
        let root = Levels {
            definition: -1,
            repetition: 0,
            lists: 0,
        };
        for document in json::documents(record)? {
            let row @ Json::Object(_) = document? else {
                return Err("The record is not a JSON object.".to_owned());
            };
            self.push(&mut columns.iter_mut(), kind, &row, root)?;
        }
        if self.bytes == 0 {
            return Err("The record is not JSON: it is empty".to_owned());
        }
        Ok(())
    }

    /// Pushes a value that may be missing.
    fn push(
        &mut self,
        columns: &mut Columns<'_>,
        kind: &Type,
        value: &Json<'_>,
        at: Levels,
    ) -> Result<(), String> {
        let present = Levels {
            definition: at.definition + 1,
            ..at
        };
        match (kind, value) {
            (_, Json::Null) => self.push_null(columns, kind, at),
            (Type::Struct(fields), Json::Object(members)) => {
                let members = self.deserializer.index(members);
                fields.iter().try_for_each(|(name, kind)| {
                    let member = members.get(name, present.definition > 0);
                    let pushed = member.and_then(|member| {
                        self.push(columns, kind, member.unwrap_or(&Json::Null), present)
                    });
                    pushed.map_err(|reason| format!("{name}: {reason}"))
                })
            }
            (Type::List(of), Json::Array(items)) => {
                self.push_items(columns, kind, items, present, |this, columns, item, at| {
                    this.push(columns, of, item, at)
                })
            }
            (Type::Map(key, of), Json::Object(members)) => {
                let mut seen = HashSet::new();
                self.push_items(
                    columns,
                    kind,
                    members,
                    present,
                    |this, columns, (name, item), at| {
                        let is_text = **key == Type::Text;
                        let name = Json::String(if is_text {
                            this.deserializer.map_key(name)
                        } else {
                            name.clone()
                        });
                        let cell = this.cell(key, &name)?;
                        if !seen.insert(cell.as_bytes().to_vec()) {
                            return Err(format!("the key {} occurs twice", excerpt(&name)));
                        }
                        this.push_cell(columns, cell, at)?;
                        this.push(columns, of, item, at)
                    },
                )
            }
            (Type::List(_), _) => Err(format!("expected an array, found {}", excerpt(value))),
            (Type::Struct(_) | Type::Map(..), _) => {
                Err(format!("expected an object, found {}", excerpt(value)))
            }
            _ => self.push_cell(columns, self.cell(kind, value)?, present),
        }
    }

    /// Pushes the items of a list or a map.
    fn push_items<T>(
        &mut self,
        columns: &mut Columns<'_>,
        kind: &Type,
        items: &[T],
        at: Levels,
        mut push: impl FnMut(&mut Self, &mut Columns<'_>, &T, Levels) -> Result<(), String>,
    ) -> Result<(), String> {
        if items.is_empty() {
            return self.push_null(columns, kind, at);
        }
        // Every item is written to the same columns.
        let (own, rest) = std::mem::take(columns)
            .into_slice()
            .split_at_mut(kind.width());
        *columns = rest.iter_mut();
        let mut at = Levels {
            definition: at.definition + 1,
            lists: at.lists + 1,
            ..at
        };
        for item in items {
            push(self, &mut own.iter_mut(), item, at)?;
            at.repetition = at.lists;
        }
        Ok(())
    }

    fn push_null(
        &mut self,
        columns: &mut Columns<'_>,
        kind: &Type,
        at: Levels,
    ) -> Result<(), String> {
        let width = kind.width();
        for column in columns.take(width) {
            column.definitions.push(at.definition);
            column.repetitions.push(at.repetition);
        }
        self.charge(width * LEVELS_BYTES)
    }

    fn push_cell(
        &mut self,
        columns: &mut Columns<'_>,
        cell: Cell,
        at: Levels,
    ) -> Result<(), String> {
        let header = if matches!(cell, Cell::Bytes(_)) {
            size_of::<ByteArray>()
        } else {
            0
        };
        self.charge(LEVELS_BYTES + header + cell.as_bytes().len())?;
        if let Some(column) = columns.next() {
            column.values.push(cell);
            column.definitions.push(at.definition);
            column.repetitions.push(at.repetition);
        }
        Ok(())
    }

    fn cell(&self, kind: &Type, value: &Json<'_>) -> Result<Cell, String> {
        cell(kind, value, &self.deserializer.formats, self.zones)
            .ok_or_else(|| format!("expected {kind:?}, found {}", excerpt(value)))
    }
}

/// The beginning of a value, for an error message.
fn excerpt(value: &Json<'_>) -> String {
    value.to_string().chars().take(100).collect()
}

/// Converts a value to a column's type. Numeric columns accept strings, and string columns accept any value.
fn cell(kind: &Type, value: &Json<'_>, formats: &[Format], zones: &Database) -> Option<Cell> {
    let text = json::text(value);
    let trimmed = text.trim();
    Some(match kind {
        Type::Boolean => match trimmed.to_ascii_lowercase().as_str() {
            "true" => Cell::Boolean(true),
            "false" => Cell::Boolean(false),
            _ => return None,
        },
        Type::Integer(bits) => {
            let number = i64::try_from(decimal(trimmed, LONG_DIGITS, 0)?).ok()?;
            match bits {
                8 => Cell::Int(i8::try_from(number).ok()?.into()),
                16 => Cell::Int(i16::try_from(number).ok()?.into()),
                32 => Cell::Int(i32::try_from(number).ok()?),
                _ => Cell::Long(number),
            }
        }
        Type::Float => Cell::Float(float(trimmed)?),
        Type::Double => Cell::Double(float(trimmed)?),
        Type::Decimal(precision, scale) => {
            Cell::Bytes(decimal(trimmed, *precision, *scale)?.to_be_bytes().to_vec())
        }
        Type::Text => Cell::Bytes(text.as_bytes().to_vec()),
        Type::Bytes => Cell::Bytes(
            BASE64_STANDARD
                .decode(&*text)
                .unwrap_or_else(|_| text.as_bytes().to_vec()),
        ),
        Type::Date => {
            let date = timestamps::parse_date(trimmed, formats, zones)?;
            Cell::Int(i32::try_from(date.duration_since(EPOCH.date()).as_hours() / 24).ok()?)
        }
        Type::Timestamp => {
            let is_number = matches!(value, Json::Number(_));
            Cell::Long(timestamps::parse(trimmed, is_number, formats, zones)?)
        }
        Type::List(_) | Type::Map(..) | Type::Struct(_) => return None,
    })
}

#[cfg(test)]
mod tests {
    use parquet::file::reader::{FileReader as _, SerializedFileReader};
    use serde_json::json;

    use super::*;

    #[test]
    fn nested_rows_round_trip() {
        let columns = json!([
            { "Name": "id", "Type": "bigint" },
            { "Name": "Tags", "Type": "array<string>" },
            { "Name": "sums", "Type": "map<string,array<int>>" },
            { "Name": "at", "Type": "struct<day:date,price:decimal(6,2)>" },
        ]);
        let schema = Schema::new(serde_json::from_value(columns).unwrap()).unwrap();
        let deserializer = Deserializer::default();
        let zones = Database::embedded();
        let mut rows = Rows::new(&schema, &deserializer, &zones);
        for (row, reason) in [
            (
                json!({ "id": 1, "tags": ["a", null, "b"], "sums": { "x": [1, 2], "y": [] } }),
                "",
            ),
            (json!({ "id": "no number", "tags": ["c"] }), "id: "),
            (
                json!({ "ID": "2", "tags": [], "at": { "day": "1970-01-03", "price": -1.5 } }),
                "",
            ),
            (json!({ "id": 3, "tags": ["d"], "sums": 1 }), "sums: "),
            (json!({}), ""),
        ] {
            let pushed = rows.push(row.to_string().as_bytes());
            assert_eq!(pushed.is_err(), !reason.is_empty(), "{pushed:?}");
            assert!(pushed.err().unwrap_or_default().starts_with(reason));
        }
        let mut writer =
            SerializedFileWriter::new(Vec::new(), schema.message.clone(), Default::default())
                .unwrap();
        rows.write_group(&mut writer).unwrap();
        let file = writer.into_inner().unwrap();
        let reader = SerializedFileReader::new(bytes::Bytes::from(file)).unwrap();
        let read: Vec<String> = reader
            .get_row_iter(None)
            .unwrap()
            .map(|row| row.unwrap().to_string())
            .collect();
        assert_eq!(read.len(), 3);
        assert!(
            read[0].contains("tags: [\"a\", null, \"b\"]"),
            "{}",
            read[0]
        );
        assert!(
            read[0].contains("\"x\" -> [1, 2]") && read[0].contains("\"y\" -> []"),
            "{}",
            read[0]
        );
        assert!(
            read[1].starts_with("{id: 2, tags: [], sums: null, at: {day: 1970-01-03"),
            "{}",
            read[1]
        );
        assert_eq!(read[2], "{id: null, tags: null, sums: null, at: null}");
    }
}
