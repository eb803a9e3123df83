//! What batches of messages have in common, whichever the service: how many entries there may be, and what their
//! ids are. Each service has its own words for what is wrong.

use levada_types::limits::{BATCH_ENTRIES_MAX, BATCH_ENTRY_ID_LEN_MAX};
use serde::Serialize;

use crate::protocol::xml::XmlWriter;
use crate::sqs::SqsError;

/// What is wrong with a batch as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchFault<'a> {
    /// It has no entries.
    Empty,
    /// It has this many, which is too many.
    TooMany(usize),
    /// This id is empty, too long, or has other characters than letters, digits, `-` and `_`.
    InvalidId(&'a str),
    /// Two entries have this id.
    Repeated(&'a str),
}

/// Checks the number of the entries and their ids.
pub fn check<'a>(ids: impl ExactSizeIterator<Item = &'a str>) -> Result<(), BatchFault<'a>> {
    match ids.len() {
        0 => return Err(BatchFault::Empty),
        1..=BATCH_ENTRIES_MAX => {}
        count => return Err(BatchFault::TooMany(count)),
    }
    let mut seen: Vec<&str> = Vec::with_capacity(BATCH_ENTRIES_MAX);
    for id in ids {
        let ok = (1..=BATCH_ENTRY_ID_LEN_MAX).contains(&id.len())
            && id
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b == b'_' || b == b'-');
        if !ok {
            return Err(BatchFault::InvalidId(id));
        }
        if seen.contains(&id) {
            return Err(BatchFault::Repeated(id));
        }
        seen.push(id);
    }
    Ok(())
}

/// An entry of a batch that failed, while others may not have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct BatchResultErrorEntry {
    /// The entry.
    pub id: String,
    /// Whether the caller did wrong.
    pub sender_fault: bool,
    /// The Query protocol's code, in both protocols.
    pub code: String,
    /// For people.
    pub message: String,
}

impl BatchResultErrorEntry {
    /// An entry that was refused.
    pub fn refused(id: impl Into<String>, error: &SqsError) -> Self {
        Self {
            id: id.into(),
            sender_fault: true,
            code: error.kind.query_code().to_owned(),
            message: error.message.clone().into_owned(),
        }
    }

    /// An entry that failed through a fault of ours, and may be sent again.
    pub fn internal(id: impl Into<String>) -> Self {
        let error = crate::AwsError::internal_failure();
        Self {
            id: id.into(),
            sender_fault: false,
            code: "InternalError".to_owned(),
            message: error.message.into_owned(),
        }
    }

    /// Writes its members.
    pub fn write(&self, xml: &mut XmlWriter) {
        xml.text_element("Id", &self.id);
        xml.text_element("Code", &self.code);
        xml.text_element("Message", &self.message);
        xml.plain_element("SenderFault", self.sender_fault);
    }
}
