//! Parses Hive column types, and maps them to a Parquet schema.

use std::sync::Arc;

use parquet::basic::{LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::errors::ParquetError;
use parquet::schema::types::Type as ParquetType;
use serde::Deserialize;

/// Maximum nesting depth of a column type.
const TYPE_DEPTH_MAX: usize = 16;
/// Maximum precision of a decimal.
const DECIMAL_PRECISION_MAX: u32 = 38;
/// Maximum number of columns in a file, counting each field of a struct.
const COLUMNS_MAX: usize = 10_000;
/// Maximum length of a column or field name, as in Glue. A file repeats a struct's name for each of its fields.
const NAME_CHARS_MAX: usize = 255;
const PUNCTUATION: [char; 6] = ['<', '>', '(', ')', ',', ':'];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Type {
    Boolean,
    /// An integer with this width in bits.
    Integer(u32),
    Float,
    Double,
    /// A decimal with this precision and scale.
    Decimal(u32, u32),
    Text,
    Bytes,
    Date,
    Timestamp,
    List(Box<Type>),
    Map(Box<Type>, Box<Type>),
    Struct(Vec<(String, Type)>),
}

/// A column of a Glue table.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) r#type: String,
}

#[derive(Clone, Debug)]
pub(crate) struct Schema {
    pub(super) columns: Type,
    pub(super) message: Arc<ParquetType>,
}

impl Schema {
    pub(crate) fn new(columns: Vec<Column>) -> Result<Self, String> {
        let mut fields = Vec::new();
        for Column { name, r#type: kind } in columns {
            let kind = Type::parse(&kind)
                .ok_or_else(|| format!("the column {name} has the unsupported type {kind}"))?;
            fields.push((name, kind));
        }
        if fields.is_empty() {
            return Err("the table has no columns".to_owned());
        }
        let message = declare_fields(&fields).and_then(|fields| {
            ParquetType::group_type_builder("record")
                .with_fields(fields)
                .build()
        });
        let message = Arc::new(message.map_err(|error| error.to_string())?);
        let columns = Type::Struct(fields);
        if columns.width() > COLUMNS_MAX {
            return Err(format!(
                "the table has more than {COLUMNS_MAX} columns and fields: remove some"
            ));
        }
        Ok(Self { columns, message })
    }
}

fn declare_fields(fields: &[(String, Type)]) -> Result<Vec<Arc<ParquetType>>, ParquetError> {
    let converted = fields.iter().map(|(name, kind)| {
        if !(1..=NAME_CHARS_MAX).contains(&name.chars().count()) {
            let reason = format!(
                "the names of columns and fields must have 1 to {NAME_CHARS_MAX} characters"
            );
            return Err(ParquetError::General(reason));
        }
        kind.to_parquet(Repetition::OPTIONAL, &name.to_lowercase())
    });
    converted.collect()
}

impl Type {
    /// The number of leaf columns.
    pub(super) fn width(&self) -> usize {
        match self {
            Self::List(element) => element.width(),
            Self::Map(key, value) => key.width() + value.width(),
            Self::Struct(fields) => fields.iter().map(|(_, kind)| kind.width()).sum(),
            _ => 1,
        }
    }

    fn parse(text: &str) -> Option<Self> {
        // Removes whitespace around punctuation, but not inside a field's name.
        let mut compact = String::new();
        for (at, piece) in text.split_inclusive('`').enumerate() {
            if at % 2 == 1 {
                compact.push_str(piece);
                continue;
            }
            for token in piece.split_inclusive(PUNCTUATION) {
                let word = token.trim_end_matches(PUNCTUATION);
                compact.extend([word.trim(), &token[word.len()..]]);
            }
        }
        let (kind, rest) = Self::parse_prefix(&compact, 0)?;
        rest.is_empty().then_some(kind)
    }

    /// Parses a type at the start of `text`, and returns the rest.
    fn parse_prefix(text: &str, depth: usize) -> Option<(Self, &str)> {
        if depth > TYPE_DEPTH_MAX {
            return None;
        }
        let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let (name, rest) = text.split_at(end.unwrap_or(text.len()));
        let simple = match name.to_ascii_lowercase().as_str() {
            "boolean" => Self::Boolean,
            "tinyint" => Self::Integer(8),
            "smallint" => Self::Integer(16),
            "int" | "integer" => Self::Integer(32),
            "bigint" => Self::Integer(64),
            "float" => Self::Float,
            "double" => Self::Double,
            "string" => Self::Text,
            "binary" => Self::Bytes,
            "date" => Self::Date,
            "timestamp" => Self::Timestamp,
            "char" | "varchar" => {
                let (_, rest) = rest.strip_prefix('(')?.split_once(')')?;
                return Some((Self::Text, rest));
            }
            "decimal" => {
                let Some(within) = rest.strip_prefix('(') else {
                    return Some((Self::Decimal(10, 0), rest));
                };
                let (digits, rest) = within.split_once(')')?;
                let (precision, scale) = digits.split_once(',').unwrap_or((digits, "0"));
                let (precision, scale) = (precision.parse().ok()?, scale.parse().ok()?);
                let is_valid =
                    (1..=DECIMAL_PRECISION_MAX).contains(&precision) && scale <= precision;
                return is_valid.then_some((Self::Decimal(precision, scale), rest));
            }
            "array" => {
                let (kind, rest) = Self::parse_prefix(rest.strip_prefix('<')?, depth + 1)?;
                return Some((Self::List(kind.into()), rest.strip_prefix('>')?));
            }
            "map" => {
                let (key, rest) = Self::parse_prefix(rest.strip_prefix('<')?, depth + 1)?;
                let (value, rest) = Self::parse_prefix(rest.strip_prefix(',')?, depth + 1)?;
                let is_simple = !matches!(key, Self::List(_) | Self::Map(..) | Self::Struct(_));
                let rest = rest.strip_prefix('>').filter(|_| is_simple)?;
                return Some((Self::Map(key.into(), value.into()), rest));
            }
            "struct" => {
                let mut rest = rest.strip_prefix('<')?;
                let mut fields = Vec::new();
                loop {
                    let (name, tail) = match rest.strip_prefix('`') {
                        Some(quoted) => quoted.split_once("`:")?,
                        None => rest.split_once(':')?,
                    };
                    let (kind, tail) = Self::parse_prefix(tail, depth + 1)?;
                    fields.push((name.to_owned(), kind));
                    match tail.strip_prefix(',') {
                        Some(more) => rest = more,
                        None => return Some((Self::Struct(fields), tail.strip_prefix('>')?)),
                    }
                }
            }
            _ => return None,
        };
        Some((simple, rest))
    }

    fn to_parquet(
        &self,
        repetition: Repetition,
        name: &str,
    ) -> Result<Arc<ParquetType>, ParquetError> {
        let plain = |physical, logical| {
            ParquetType::primitive_type_builder(name, physical)
                .with_repetition(repetition)
                .with_logical_type(logical)
        };
        let group = |name, repetition, logical, fields| {
            let builder = ParquetType::group_type_builder(name).with_repetition(repetition);
            builder
                .with_logical_type(logical)
                .with_fields(fields)
                .build()
                .map(Arc::new)
        };
        let builder = match self {
            Self::Boolean => plain(Physical::BOOLEAN, None),
            Self::Integer(64) => plain(Physical::INT64, None),
            Self::Integer(32) => plain(Physical::INT32, None),
            Self::Integer(bits) => plain(
                Physical::INT32,
                Some(LogicalType::integer(*bits as i8, true)),
            ),
            Self::Float => plain(Physical::FLOAT, None),
            Self::Double => plain(Physical::DOUBLE, None),
            Self::Decimal(precision, scale) => {
                let (precision, scale) = (*precision as i32, *scale as i32);
                plain(
                    Physical::BYTE_ARRAY,
                    Some(LogicalType::decimal(scale, precision)),
                )
                .with_precision(precision)
                .with_scale(scale)
            }
            Self::Text => plain(Physical::BYTE_ARRAY, Some(LogicalType::String)),
            Self::Bytes => plain(Physical::BYTE_ARRAY, None),
            Self::Date => plain(Physical::INT32, Some(LogicalType::Date)),
            Self::Timestamp => plain(
                Physical::INT64,
                Some(LogicalType::timestamp(true, TimeUnit::MICROS)),
            ),
            Self::List(kind) => {
                let element = kind.to_parquet(Repetition::OPTIONAL, "element")?;
                let list = group("list", Repetition::REPEATED, None, vec![element])?;
                return group(name, repetition, Some(LogicalType::List), vec![list]);
            }
            Self::Map(key, value) => {
                let pair = vec![
                    key.to_parquet(Repetition::REQUIRED, "key")?,
                    value.to_parquet(Repetition::OPTIONAL, "value")?,
                ];
                let pairs = group("key_value", Repetition::REPEATED, None, pair)?;
                return group(name, repetition, Some(LogicalType::Map), vec![pairs]);
            }
            Self::Struct(fields) => return group(name, repetition, None, declare_fields(fields)?),
        };
        builder.build().map(Arc::new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_hive_types_are_accepted_and_invalid_ones_rejected() {
        for (text, expected) in [
            ("STRING", Some(Type::Text)),
            ("varchar(10)", Some(Type::Text)),
            ("decimal(10, 2)", Some(Type::Decimal(10, 2))),
            (
                "map<string, array<int>>",
                Some(Type::Map(
                    Type::Text.into(),
                    Type::List(Type::Integer(32).into()).into(),
                )),
            ),
            (
                "struct<a:int,b:double>",
                Some(Type::Struct(vec![
                    ("a".into(), Type::Integer(32)),
                    ("b".into(), Type::Double),
                ])),
            ),
            ("map<array<int>,int>", None),
            ("decimal(50,2)", None),
            ("array<string", None),
            ("text", None),
            ("", None),
        ] {
            assert_eq!(Type::parse(text), expected, "{text}");
        }
        assert_eq!(Type::parse(&"array<".repeat(100_000)), None);
    }
}
