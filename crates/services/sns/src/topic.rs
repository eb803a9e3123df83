//! Parses a topic's stored attributes.

use levada_engine::proto::TopicRow;

use crate::codec::TopicAttributes;

/// The key of the data protection policy in a topic's row. It is not an SNS attribute.
pub(crate) const DATA_PROTECTION: &str = "DataProtectionPolicy";

/// The attributes that publishing needs.
const PUBLISH_ATTRIBUTES: &[&str] = &[
    "ArchivePolicy",
    "ContentBasedDeduplication",
    "FifoTopic",
    "MaximumMessageSize",
    "SignatureVersion",
];

/// Parses the attributes that each publish needs. Policies are excluded, because they are slow to parse.
pub(crate) fn attributes_for_publishing(row: &TopicRow) -> TopicAttributes {
    let attributes = row.attributes.iter();
    TopicAttributes::from_stored(
        attributes.filter(|(name, _)| PUBLISH_ATTRIBUTES.contains(&name.as_str())),
    )
}

/// A topic's attributes, parsed.
pub(crate) fn attributes_of(row: &TopicRow) -> TopicAttributes {
    let attributes = row.attributes.iter();
    TopicAttributes::from_stored(attributes.filter(|(name, _)| *name != DATA_PROTECTION))
}
