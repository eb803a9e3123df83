//! `CancelMessageMoveTask`.

use levada_wire::error::AwsError;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::xml::XmlWriter;
use levada_wire::protocol::{Output, json};
use serde::{Deserialize, Serialize};

use super::{Shape, SqsError, validate};

/// Cancels a move task. Messages that were already moved are not moved back.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct CancelMessageMoveTaskRequest {
    /// From `StartMessageMoveTask`; see [`super::paging::TaskHandle`].
    #[serde(default, deserialize_with = "json::text")]
    pub task_handle: String,
}

impl Shape for CancelMessageMoveTaskRequest {
    fn from_form(form: &Form) -> Result<Self, AwsError> {
        Ok(Self {
            task_handle: form.text("TaskHandle"),
        })
    }

    fn check(&self) -> Result<(), SqsError> {
        validate::required(&self.task_handle, "TaskHandle")
    }
}

/// The response to `CancelMessageMoveTask`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct CancelMessageMoveTaskResponse {
    /// The number of messages moved so far.
    pub approximate_number_of_messages_moved: u64,
}

impl Output for CancelMessageMoveTaskResponse {
    fn write_xml(&self, xml: &mut XmlWriter) {
        xml.plain_element(
            "ApproximateNumberOfMessagesMoved",
            self.approximate_number_of_messages_moved,
        );
    }
}
