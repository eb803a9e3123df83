//! `ListTopics`.

use levada_wire::protocol::xml::XmlWriter;

use super::shape::ResponseShape;

page_request! {
    /// Lists the account's topics.
    ListTopicsRequest, "NextToken"
}

/// A page of topics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListTopicsResponse {
    /// The topic ARNs.
    pub topic_arns: Vec<String>,
    /// The token for the next page, if there is one.
    pub next_token: Option<String>,
}

impl ResponseShape for ListTopicsResponse {
    fn size_hint(&self) -> usize {
        64 + self.topic_arns.iter().map(|a| a.len() + 48).sum::<usize>()
    }

    fn write_xml(&self, xml: &mut XmlWriter<'_>) {
        xml.list("Topics", &self.topic_arns, |xml, arn| {
            xml.text_element("TopicArn", arn);
        });
        xml.optional_element("NextToken", self.next_token.as_deref());
    }
}
