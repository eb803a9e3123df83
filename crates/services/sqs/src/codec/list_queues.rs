//! `ListQueues`.

use levada_wire::error::AwsError;
use levada_wire::protocol::form::Form;
use levada_wire::protocol::xml::XmlWriter;
use levada_wire::protocol::{Output, json};
use serde::{Deserialize, Serialize};

use super::{QUEUE_URLS, Shape, SqsError, validate};

/// Lists the caller's queues, sorted by name.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListQueuesRequest {
    /// Selects only queues whose names start with this prefix.
    #[serde(default, deserialize_with = "json::opt_text")]
    pub queue_name_prefix: Option<String>,
    /// The token from the previous page; see [`super::paging`].
    #[serde(default, deserialize_with = "json::opt_text")]
    pub next_token: Option<String>,
    /// 1 to 1000. Without it there is no next token, and at most 1000 queues.
    #[serde(default, deserialize_with = "json::opt_int")]
    pub max_results: Option<i64>,
}

impl Shape for ListQueuesRequest {
    fn from_form(form: &Form) -> Result<Self, AwsError> {
        Ok(Self {
            queue_name_prefix: form.opt_text("QueueNamePrefix"),
            next_token: form.opt_text("NextToken"),
            max_results: form.opt_int("MaxResults")?,
        })
    }

    fn check(&self) -> Result<(), SqsError> {
        validate::max_results(self.max_results)
    }
}

/// A page of queues.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListQueuesResponse {
    /// The queue URLs. Omitted from the response if empty.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub queue_urls: Vec<String>,
    /// The token for the next page, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_token: Option<String>,
}

impl Output for ListQueuesResponse {
    fn size_hint(&self) -> usize {
        64 + self
            .queue_urls
            .iter()
            .map(|url| url.len() + 24)
            .sum::<usize>()
    }

    fn write_xml(&self, xml: &mut XmlWriter) {
        xml.flat_texts(QUEUE_URLS, &self.queue_urls);
        xml.optional_element("NextToken", self.next_token.as_deref());
    }
}
