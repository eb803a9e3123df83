//! `DeleteMessageBatch`.

use levada_wire::error::AwsError;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::json::JsonStructure;
use levada_wire::protocol::xml::{FlatList, XmlWriter};
use levada_wire::protocol::{Output, json};
use serde::{Deserialize, Serialize};

use super::batch::{IdEntry, check_ids, split_valid_entries, write_failed};
use super::{BatchResultErrorEntry, SqsError, validate};

const ENTRY_SHAPE_NAME: &str = "DeleteMessageBatchRequestEntry";

/// Deletes 1 to 10 claimed messages.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DeleteMessageBatchRequest {
    /// The queue.
    #[serde(default, deserialize_with = "json::text")]
    pub queue_url: String,
    /// The messages to delete.
    #[serde(default, deserialize_with = "json::list")]
    pub entries: Vec<DeleteMessageBatchRequestEntry>,
}

/// One message to delete.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DeleteMessageBatchRequestEntry {
    /// Identifies the entry in the response.
    #[serde(default, deserialize_with = "json::text")]
    pub id: String,
    /// The receipt handle; see [`super::receipt`].
    #[serde(default, deserialize_with = "json::text")]
    pub receipt_handle: String,
}

impl JsonStructure for DeleteMessageBatchRequestEntry {}

impl DeleteMessageBatchRequest {
    /// Splits the entries into valid and failed ones. Call `validate` first.
    pub fn split_valid_entries(
        self,
    ) -> (
        Vec<DeleteMessageBatchRequestEntry>,
        Vec<BatchResultErrorEntry>,
    ) {
        let check = |e: &DeleteMessageBatchRequestEntry, _| {
            validate::required(&e.receipt_handle, "ReceiptHandle")
        };
        split_valid_entries(self.entries, |e| e.id.clone(), check)
    }

    pub(super) fn from_form(form: &Form) -> Result<Self, AwsError> {
        let entry = |form: &Form| DeleteMessageBatchRequestEntry {
            id: form.text("Id"),
            receipt_handle: form.text("ReceiptHandle"),
        };
        Ok(Self {
            queue_url: form.text("QueueUrl"),
            entries: form.list(ENTRY_SHAPE_NAME).into_iter().map(entry).collect(),
        })
    }

    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)?;
        check_ids(self.entries.iter().map(|e| &*e.id), ENTRY_SHAPE_NAME)
    }
}

/// The result of each entry.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct DeleteMessageBatchResponse {
    /// The IDs of the successful entries.
    pub successful: Vec<IdEntry>,
    /// The failed entries.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed: Vec<BatchResultErrorEntry>,
}

impl Output for DeleteMessageBatchResponse {
    fn write_xml(&self, xml: &mut XmlWriter) {
        let names = FlatList {
            member: "Successful",
            element: "DeleteMessageBatchResultEntry",
        };
        xml.flat_list(names, &self.successful, |xml, entry| {
            xml.text_element("Id", &entry.id);
        });
        write_failed(&self.failed, xml);
    }
}
