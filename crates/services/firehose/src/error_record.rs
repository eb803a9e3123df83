//! The lines of the error output: one JSON document for each failed record, in AWS's format.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::Serialize;

use crate::record::Record;

/// Maximum size of an error message, because it is repeated for each failed record.
const MESSAGE_BYTES_MAX: usize = 1_024;

/// Why a record was not delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecordError {
    pub(crate) attempts: u32,
    pub(crate) code: Cow<'static, str>,
    pub(crate) message: Arc<str>,
    /// The delay that the destination requested.
    pub(crate) retry_after: Option<Duration>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Line<'a> {
    attempts_made: u32,
    arrival_timestamp: u64,
    error_code: &'a str,
    error_message: &'a str,
    attempt_ending_timestamp: u64,
    raw_data: String,
    #[serde(flatten)]
    details: Option<Details<'a>>,
}

/// The members of a line that are specific to its error type.
#[derive(Serialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
pub(crate) enum Details<'a> {
    Lambda {
        #[serde(rename = "lambdaARN")]
        arn: &'a str,
    },
    Conversion {
        last_error_code: &'a str,
        last_error_message: &'a str,
        sequence_number: Option<String>,
        sub_sequence_number: Option<usize>,
        data_catalog_table: &'a CatalogTable,
    },
    HttpEndpoint {
        subsequence_number: usize,
        data_id: String,
    },
    OpenSearch {
        es_document_id: Option<String>,
        es_index_name: String,
        es_type_name: Option<&'a str>,
    },
    Splunk {
        #[serde(rename = "EventId")]
        event_id: String,
    },
}

/// The Glue table of a format conversion.
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CatalogTable {
    pub(crate) catalog_id: String,
    pub(crate) database_name: String,
    pub(crate) table_name: String,
    pub(crate) region: String,
    pub(crate) version_id: &'static str,
}

impl RecordError {
    pub(crate) fn new(code: impl Into<Cow<'static, str>>, message: &str) -> Self {
        Self {
            attempts: 1,
            retry_after: None,
            code: code.into(),
            message: message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)].into(),
        }
    }

    pub(crate) fn write_line(
        &self,
        out: &mut Vec<u8>,
        record: &Record,
        now_ms: u64,
        details: Option<Details<'_>>,
    ) -> serde_json::Result<()> {
        let line = Line {
            attempts_made: self.attempts,
            arrival_timestamp: record.at_ms,
            error_code: &self.code,
            error_message: &self.message,
            attempt_ending_timestamp: now_ms,
            raw_data: BASE64_STANDARD.encode(&record.data),
            details,
        };
        serde_json::to_writer(&mut *out, &line)?;
        out.push(b'\n');
        Ok(())
    }
}
