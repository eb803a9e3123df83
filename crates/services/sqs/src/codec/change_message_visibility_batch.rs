//! `ChangeMessageVisibilityBatch`.

use levada_wire::error::AwsError;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::json::JsonStructure;
use levada_wire::protocol::xml::{FlatList, XmlWriter};
use levada_wire::protocol::{Output, json};
use serde::{Deserialize, Serialize};

use super::batch::{IdEntry, check_ids, split_valid_entries, write_failed};
use super::{BatchResultErrorEntry, SqsError, validate};

const ENTRY_SHAPE_NAME: &str = "ChangeMessageVisibilityBatchRequestEntry";

/// Changes when 1 to 10 claimed messages become visible again.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ChangeMessageVisibilityBatchRequest {
    /// The queue.
    #[serde(default, deserialize_with = "json::text")]
    pub queue_url: String,
    /// The changes.
    #[serde(default, deserialize_with = "json::list")]
    pub entries: Vec<ChangeMessageVisibilityBatchRequestEntry>,
}

/// One change of a batch.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ChangeMessageVisibilityBatchRequestEntry {
    /// Identifies the entry in the response.
    #[serde(default, deserialize_with = "json::text")]
    pub id: String,
    /// The receipt handle; see [`super::receipt`].
    #[serde(default, deserialize_with = "json::text")]
    pub receipt_handle: String,
    /// The new visibility timeout, in seconds from now.
    #[serde(default, deserialize_with = "json::opt_int")]
    pub visibility_timeout: Option<i64>,
}

impl JsonStructure for ChangeMessageVisibilityBatchRequestEntry {}

impl ChangeMessageVisibilityBatchRequestEntry {
    /// Validates this entry, whose 1-based index is `nth`. An error fails only this entry.
    fn check(&self, nth: usize) -> Result<(), SqsError> {
        validate::required(&self.receipt_handle, "ReceiptHandle")?;
        match self.visibility_timeout {
            None => Err(SqsError::missing_parameter(&format!(
                "{ENTRY_SHAPE_NAME}.{nth}.VisibilityTimeout"
            ))),
            Some(seconds) => validate::changed_visibility_timeout(seconds),
        }
    }

    /// Returns the visibility timeout in seconds. Call it only after validation.
    pub fn visibility_timeout_secs(&self) -> u32 {
        u32::try_from(self.visibility_timeout.unwrap_or(0)).unwrap_or(0)
    }

    fn from_form(form: &Form) -> Result<Self, AwsError> {
        Ok(Self {
            id: form.text("Id"),
            receipt_handle: form.text("ReceiptHandle"),
            visibility_timeout: form.opt_int("VisibilityTimeout")?,
        })
    }
}

impl ChangeMessageVisibilityBatchRequest {
    /// Splits the entries into valid and failed ones. Call `validate` first.
    pub fn split_valid_entries(
        self,
    ) -> (
        Vec<ChangeMessageVisibilityBatchRequestEntry>,
        Vec<BatchResultErrorEntry>,
    ) {
        split_valid_entries(self.entries, |e| e.id.clone(), |e, nth| e.check(nth))
    }

    pub(super) fn from_form(form: &Form) -> Result<Self, AwsError> {
        let entries = form
            .list(ENTRY_SHAPE_NAME)
            .into_iter()
            .map(ChangeMessageVisibilityBatchRequestEntry::from_form)
            .collect::<Result<_, _>>()?;
        Ok(Self {
            queue_url: form.text("QueueUrl"),
            entries,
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
pub struct ChangeMessageVisibilityBatchResponse {
    /// The IDs of the successful entries.
    pub successful: Vec<IdEntry>,
    /// The failed entries.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed: Vec<BatchResultErrorEntry>,
}

impl Output for ChangeMessageVisibilityBatchResponse {
    fn write_xml(&self, xml: &mut XmlWriter) {
        let names = FlatList {
            member: "Successful",
            element: "ChangeMessageVisibilityBatchResultEntry",
        };
        xml.flat_list(names, &self.successful, |xml, entry| {
            xml.text_element("Id", &entry.id);
        });
        write_failed(&self.failed, xml);
    }
}
