//! Restrictions on topics whose `MaximumMessageSize` exceeds 256 KiB: AWS allows only SQS, Lambda and Firehose
//! subscriptions.
//!
//! Source: "Publishing large messages with Amazon SNS". The page gives only the error code; the error messages are
//! Levada's.

use levada_broker::{Broker, Topic};
use levada_types::limits::{SNS_LIST_RESULTS, TOPIC_MESSAGE_BYTES_DEFAULT};

use crate::codec::{SnsError, SubscriptionProtocol, TopicAttributes};
use crate::topic::attributes_for_publishing;

fn allows_large_messages(attributes: &TopicAttributes) -> bool {
    let longest = attributes.maximum_message_size_bytes;
    longest.is_some_and(|bytes| bytes > TOPIC_MESSAGE_BYTES_DEFAULT)
}

/// Checks that the topic can have a subscription with this protocol.
pub(super) fn check_protocol(
    topic: &Topic,
    protocol: SubscriptionProtocol,
) -> Result<(), SnsError> {
    if protocol.supports_large_messages()
        || !allows_large_messages(&attributes_for_publishing(&topic.row))
    {
        return Ok(());
    }
    let reason = format!(
        "{} subscriptions are not supported by topics with a MaximumMessageSize above {TOPIC_MESSAGE_BYTES_DEFAULT} bytes",
        protocol.as_str()
    );
    Err(SnsError::invalid_because("Protocol", reason))
}

/// Checks that an attribute change is compatible with the topic's existing subscriptions.
pub(super) fn check_change(
    broker: &Broker,
    topic: &Topic,
    changes: &TopicAttributes,
) -> Result<(), SnsError> {
    if !allows_large_messages(changes) {
        return Ok(());
    }
    let mut after = 0;
    loop {
        let page = broker
            .topics()
            .subscriptions_of_topic(topic.row.topic, after, SNS_LIST_RESULTS);
        let Some(last) = page.last() else {
            return Ok(());
        };
        after = last.number;
        let protocols = page.iter().map(|row| &*row.protocol);
        let mut others = protocols.filter(|name| {
            SubscriptionProtocol::from_name(name)
                .is_some_and(|known| !known.supports_large_messages())
        });
        if let Some(protocol) = others.next() {
            let reason = format!(
                "the topic has a subscription with the protocol {protocol}, which does not support messages larger than {TOPIC_MESSAGE_BYTES_DEFAULT} bytes"
            );
            return Err(SnsError::invalid_because("MaximumMessageSize", reason));
        }
    }
}
