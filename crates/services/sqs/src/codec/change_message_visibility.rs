//! `ChangeMessageVisibility`.

use levada_wire::error::AwsError;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::json;
use serde::Deserialize;

use super::{SqsError, validate};

/// Changes when a claimed message becomes visible again.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ChangeMessageVisibilityRequest {
    /// The queue.
    #[serde(default, deserialize_with = "json::text")]
    pub queue_url: String,
    /// The receipt handle; see [`super::receipt`].
    #[serde(default, deserialize_with = "json::text")]
    pub receipt_handle: String,
    /// The new visibility timeout, in seconds from now.
    #[serde(default, deserialize_with = "json::opt_int")]
    pub visibility_timeout: Option<i64>,
}

impl ChangeMessageVisibilityRequest {
    /// Returns the visibility timeout in seconds. Call it only after validation.
    pub fn visibility_timeout_secs(&self) -> u32 {
        u32::try_from(self.visibility_timeout.unwrap_or(0)).unwrap_or(0)
    }

    pub(super) fn from_form(form: &Form) -> Result<Self, AwsError> {
        Ok(Self {
            queue_url: form.text("QueueUrl"),
            receipt_handle: form.text("ReceiptHandle"),
            visibility_timeout: form.opt_int("VisibilityTimeout")?,
        })
    }

    /// Runs the checks that do not depend on the queue, in AWS's order.
    pub fn validate(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)?;
        validate::required(&self.receipt_handle, "ReceiptHandle")?;
        match self.visibility_timeout {
            None => Err(SqsError::missing_parameter("VisibilityTimeout")),
            Some(seconds) => validate::changed_visibility_timeout(seconds),
        }
    }
}
