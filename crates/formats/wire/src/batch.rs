//! Validation that SQS and SNS batches share: the number of entries and their IDs. Each service has its own error
//! messages.

use levada_types::limits::{BATCH_ENTRIES_MAX, BATCH_ENTRY_ID_LEN_MAX};
use serde::Serialize;

use crate::protocol::xml::XmlWriter;
use crate::sqs::SqsError;

/// An error that invalidates a whole batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchError<'a> {
    /// The batch has no entries.
    Empty,
    /// The batch has too many entries. Contains the count.
    TooMany(usize),
    /// This id is empty, too long, or has other characters than letters, digits, `-` and `_`.
    InvalidId(&'a str),
    /// Two entries have this id.
    Repeated(&'a str),
}

/// Checks the number of the entries and their ids.
pub fn check<'a>(ids: impl ExactSizeIterator<Item = &'a str>) -> Result<(), BatchError<'a>> {
    match ids.len() {
        0 => return Err(BatchError::Empty),
        1..=BATCH_ENTRIES_MAX => {}
        count => return Err(BatchError::TooMany(count)),
    }
    let mut seen: Vec<&str> = Vec::with_capacity(BATCH_ENTRIES_MAX);
    for id in ids {
        let ok = (1..=BATCH_ENTRY_ID_LEN_MAX).contains(&id.len())
            && id
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b == b'_' || b == b'-');
        if !ok {
            return Err(BatchError::InvalidId(id));
        }
        if seen.contains(&id) {
            return Err(BatchError::Repeated(id));
        }
        seen.push(id);
    }
    Ok(())
}

/// A failed entry of a batch. Other entries may have succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct BatchResultErrorEntry {
    /// The entry's ID.
    pub id: String,
    /// Whether the caller is at fault.
    pub sender_fault: bool,
    /// The Query protocol's code, in both protocols.
    pub code: String,
    /// A human-readable message.
    pub message: String,
}

impl BatchResultErrorEntry {
    /// Creates an entry that was rejected with `error`.
    pub fn from_error(id: impl Into<String>, error: &SqsError) -> Self {
        Self {
            id: id.into(),
            sender_fault: true,
            code: error.kind.query_code().to_owned(),
            message: error.message.clone().into_owned(),
        }
    }

    /// Creates an entry that failed with an internal error and can be retried.
    pub fn internal(id: impl Into<String>) -> Self {
        let error = crate::AwsError::internal_failure();
        Self {
            id: id.into(),
            sender_fault: false,
            code: "InternalError".to_owned(),
            message: error.message.into_owned(),
        }
    }

    /// Writes the entry's members as XML.
    pub fn write(&self, xml: &mut XmlWriter) {
        xml.text_element("Id", &self.id);
        xml.text_element("Code", &self.code);
        xml.text_element("Message", &self.message);
        xml.plain_element("SenderFault", self.sender_fault);
    }
}
