//! The processors of a `ProcessingConfiguration`, and the format check of channels.

pub(crate) mod decompression;
pub(crate) mod function;
pub(crate) mod partition;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use serde::de::IgnoredAny;

use self::decompression::Decompression;
use self::function::Function;
use crate::error_record::RecordError;
use crate::query::Query;
use crate::record::Record;
use crate::shapes::{
    ProcessingConfiguration, Processor, ProcessorParameterName as Parameter, ProcessorType,
};

/// Maximum number of subrecords in a record. As on AWS, a record with more is not split.
pub(crate) const SUBRECORDS_MAX: usize = 500;

/// The processing steps, in the order in which they run.
#[derive(Default)]
pub(crate) struct Processors {
    pub(crate) decompression: Option<Decompression>,
    pub(crate) split: Option<Deaggregation>,
    pub(crate) format: Option<RecordFormat>,
    pub(crate) function: Option<Function>,
    pub(crate) query: Option<Query>,
    /// Whether a line feed separates the records of an object.
    pub(crate) delimits: bool,
}

impl Processors {
    pub(crate) fn new(configuration: Option<&ProcessingConfiguration>) -> Result<Self, String> {
        let enabled = configuration.filter(|configuration| configuration.enabled == Some(true));
        let (mut steps, mut seen) = (Self::default(), Vec::new());
        let mut extracts_messages = false;
        for processor in enabled
            .iter()
            .flat_map(|enabled| &enabled.processors)
            .flatten()
        {
            let kind = processor.r#type;
            if seen.contains(&kind) {
                return Err(format!("Only one {kind} processor is allowed."));
            }
            seen.push(kind);
            match kind {
                ProcessorType::AppendDelimiterToRecord => {
                    // The AWS console sends the newline delimiter as the two characters `\n`.
                    if !matches!(
                        processor.parameter(Parameter::Delimiter),
                        None | Some("\\n" | "\n")
                    ) {
                        return Err(format!("The Delimiter of {kind} must be \\n."));
                    }
                    steps.delimits = true;
                }
                ProcessorType::Lambda => steps.function = Some(Function::new(processor)?),
                ProcessorType::MetadataExtraction => {
                    let query = processor.parameter(Parameter::MetadataExtractionQuery);
                    steps.query = Some(Query::parse(query.unwrap_or_default())?);
                }
                ProcessorType::RecordDeAggregation => {
                    steps.split = Some(Deaggregation::new(processor)?)
                }
                ProcessorType::Decompression => {
                    let format = processor.parameter(Parameter::CompressionFormat);
                    if format.is_some_and(|format| !format.eq_ignore_ascii_case("GZIP")) {
                        return Err(format!("The CompressionFormat of {kind} must be GZIP."));
                    }
                }
                ProcessorType::CloudWatchLogProcessing => {
                    let value = processor
                        .parameter(Parameter::DataMessageExtraction)
                        .unwrap_or_default()
                        .to_ascii_lowercase();
                    extracts_messages = value.parse().map_err(|_| {
                        format!("The DataMessageExtraction of {kind} must be true or false.")
                    })?;
                }
            }
        }
        if seen.contains(&ProcessorType::Decompression) {
            steps.decompression = Some(Decompression { extracts_messages });
        } else if extracts_messages {
            return Err("CloudWatchLogProcessing requires the Decompression processor.".to_owned());
        }
        Ok(steps)
    }

    /// Decompresses and splits a source record. A record that cannot be decompressed is unchanged, and marked as corrupt.
    /// Returns the number of decompressed bytes.
    pub(crate) fn unpack(&self, mut record: Record, records: &mut Vec<Record>) -> usize {
        let mut bytes = 0;
        match self.decompression.map(|step| step.apply(&record.data)) {
            None => {}
            Some(Ok(Some(data))) => (bytes, record.data) = (data.len(), data),
            Some(Ok(None)) => return 0,
            Some(Err(_)) => record.is_corrupt = true,
        }
        match &self.split {
            Some(split) if !record.is_corrupt => records.extend(split.apply(record)),
            _ => records.push(record),
        }
        bytes
    }

    /// Why [`Self::unpack`] marked a record as corrupt. Errors are not stored in records, to limit a batch's memory.
    pub(crate) fn unpack_error(&self, record: &Record) -> Option<RecordError> {
        self.decompression
            .filter(|_| record.is_corrupt)?
            .apply(&record.data)
            .err()
    }
}

/// The format that a channel requires of its records.
#[derive(Clone, Copy)]
pub(crate) enum RecordFormat {
    Json,
    Text,
}

impl RecordFormat {
    pub(crate) const ERROR_TYPE: &str = "record-format-failed";

    pub(crate) fn check(self, data: &[u8]) -> Result<(), RecordError> {
        let result = match self {
            Self::Json => serde_json::from_slice::<IgnoredAny>(data)
                .map(drop)
                .map_err(|error| format!("The record is not JSON: {error}")),
            Self::Text => str::from_utf8(data)
                .map(drop)
                .map_err(|error| format!("The record is not UTF-8: {error}")),
        };
        result.map_err(|message| RecordError::new("InvalidRecordFormat", &message))
    }
}

pub(crate) enum Deaggregation {
    /// Concatenated JSON documents.
    Json,
    Delimited(Vec<u8>),
}

impl Deaggregation {
    fn new(processor: &Processor) -> Result<Self, &'static str> {
        let delimiter = processor
            .parameter(Parameter::Delimiter)
            .unwrap_or_default();
        match (
            processor.parameter(Parameter::SubRecordType),
            BASE64_STANDARD.decode(delimiter),
        ) {
            (Some("JSON"), _) => Ok(Self::Json),
            (Some("DELIMITED"), Ok(delimiter)) if !delimiter.is_empty() => {
                Ok(Self::Delimited(delimiter))
            }
            (Some("DELIMITED"), _) => {
                Err("The Delimiter of RecordDeAggregation must be in base64: Cg== is a line feed.")
            }
            _ => Err("The SubRecordType of RecordDeAggregation must be JSON or DELIMITED."),
        }
    }

    /// The subrecords of a record, or the record itself if it cannot be split.
    pub(crate) fn apply(&self, whole: Record) -> Vec<Record> {
        let Some(pieces) = self.pieces(&whole.data) else {
            return vec![whole];
        };
        pieces
            .into_iter()
            .map(|data| Record {
                data,
                ..whole.clone()
            })
            .collect()
    }

    fn pieces(&self, data: &Bytes) -> Option<Vec<Bytes>> {
        let mut pieces = Vec::new();
        match self {
            Self::Json => {
                let mut documents =
                    serde_json::Deserializer::from_slice(data).into_iter::<IgnoredAny>();
                let mut start = 0;
                while let Some(document) = documents.next()
                    && pieces.len() <= SUBRECORDS_MAX
                {
                    document.ok()?;
                    let end = documents.byte_offset();
                    pieces.push(data.slice_ref(data[start..end].trim_ascii()));
                    start = end;
                }
            }
            Self::Delimited(delimiter) => {
                let mut rest = &data[..];
                while !rest.is_empty() && pieces.len() <= SUBRECORDS_MAX {
                    let end = rest.windows(delimiter.len()).position(|at| at == delimiter);
                    pieces.push(data.slice_ref(&rest[..end.unwrap_or(rest.len())]));
                    rest = end.map_or(&[], |end| &rest[end + delimiter.len()..]);
                }
            }
        }
        (1..=SUBRECORDS_MAX)
            .contains(&pieces.len())
            .then_some(pieces)
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn deaggregation_splits_well_formed_records() {
        let many = "{}".repeat(SUBRECORDS_MAX + 1);
        for (split, whole, expected) in [
            (
                Deaggregation::Json,
                r#"{"a":1}{"a":2} [3]"#,
                &[r#"{"a":1}"#, r#"{"a":2}"#, "[3]"][..],
            ),
            (Deaggregation::Json, "{\"a\":1}\n{", &["{\"a\":1}\n{"]),
            (Deaggregation::Json, &*many, &[&*many]),
            (Deaggregation::Json, "", &[""]),
            (
                Deaggregation::Delimited(b"--".to_vec()),
                "a--b----c--",
                &["a", "b", "", "c"],
            ),
        ] {
            let whole = Record::new(Bytes::copy_from_slice(whole.as_bytes()), 1);
            let pieces = split.apply(whole);
            let pieces: Vec<&[u8]> = pieces.iter().map(|piece| &*piece.data).collect();
            let expected: Vec<&[u8]> = expected.iter().map(|piece| piece.as_bytes()).collect();
            assert_eq!(pieces, expected);
        }
    }
}
