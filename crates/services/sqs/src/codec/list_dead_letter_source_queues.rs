//! `ListDeadLetterSourceQueues`.

use levada_wire::error::AwsError;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::xml::XmlWriter;
use levada_wire::protocol::{Output, json};
use serde::{Deserialize, Serialize};

use super::{QUEUE_URLS, Shape, SqsError, validate};

/// Lists the queues that use this one as their dead-letter queue.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListDeadLetterSourceQueuesRequest {
    /// The dead-letter queue.
    #[serde(default, deserialize_with = "json::text")]
    pub queue_url: String,
    /// The token from the previous page; see [`super::paging`].
    #[serde(default, deserialize_with = "json::opt_text")]
    pub next_token: Option<String>,
    /// 1 to 1000.
    #[serde(default, deserialize_with = "json::opt_int")]
    pub max_results: Option<i64>,
}

impl Shape for ListDeadLetterSourceQueuesRequest {
    fn from_form(form: &Form) -> Result<Self, AwsError> {
        Ok(Self {
            queue_url: form.text("QueueUrl"),
            next_token: form.opt_text("NextToken"),
            max_results: form.opt_int("MaxResults")?,
        })
    }

    fn check(&self) -> Result<(), SqsError> {
        validate::queue_url(&self.queue_url)?;
        validate::max_results(self.max_results)
    }

    fn queue(&self) -> Option<&str> {
        Some(&self.queue_url)
    }
}

/// A page of source queues.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct ListDeadLetterSourceQueuesResponse {
    /// The queue URLs. In the API model, this member is required and its name starts in lower case.
    #[serde(rename = "queueUrls")]
    pub queue_urls: Vec<String>,
    /// The token for the next page, if there is one.
    #[serde(rename = "NextToken", skip_serializing_if = "Option::is_none")]
    pub next_token: Option<String>,
}

impl Output for ListDeadLetterSourceQueuesResponse {
    fn write_xml(&self, xml: &mut XmlWriter) {
        xml.flat_texts(QUEUE_URLS, &self.queue_urls);
        xml.optional_element("NextToken", self.next_token.as_deref());
    }
}
