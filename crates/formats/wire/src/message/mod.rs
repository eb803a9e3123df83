//! The stored message format that SQS and SNS share, with its attributes and digests.

mod attribute;
pub mod deduplication;
pub mod digest;
mod id;
mod stored;
mod text;

pub use attribute::base_type;
pub use attribute::{MessageAttributeMap, MessageAttributeValue};
pub use digest::Md5;
pub use id::{Uuid, UuidText};
pub use stored::{StoredAttribute, StoredMessage, StoredNotification};
pub use text::{VALID_CHARACTERS, is_message_text, is_number};
