//! SNS's ARNs, errors and notification envelopes, which other services use. The rest of the codec is in the service's crate.

pub mod arn;
pub mod error;
pub mod notification;
mod stored;

use crate::message::MessageAttributeMap;

pub use arn::TopicArn;
pub use error::{SnsError, SnsErrorKind};
pub use notification::{Notification, Signature, timestamp};

/// A message's sequence number in a FIFO topic. As at AWS, it differs from the number that a subscribed queue assigns.
pub fn sequence_number(position: u64) -> String {
    (10_000_000_000_000_000_000 + u128::from(position)).to_string()
}
