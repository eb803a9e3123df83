//! `DeleteQueue`.

use levada_wire::error::AwsError;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::json;
use serde::Deserialize;

use super::{Shape, SqsError, validate};

/// Deletes a queue and all its messages.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DeleteQueueRequest {
    /// The queue.
    #[serde(default, deserialize_with = "json::text")]
    pub queue_url: String,
}

impl Shape for DeleteQueueRequest {
    fn from_form(form: &Form) -> Result<Self, AwsError> {
        Ok(Self {
            queue_url: form.text("QueueUrl"),
        })
    }

    fn check(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)
    }

    fn queue(&self) -> Option<&str> {
        Some(&self.queue_url)
    }
}
