//! Kinesis's ARNs, numbers, errors and record aggregation, which the readers of streams use. The rest of the codec is in the service's crate.

pub mod aggregated;
pub mod channel_settings;
pub mod error;
pub mod number;
pub mod pattern;
pub mod stream_reference;

pub use channel_settings::{ChannelBucket, ChannelEncryption, ChannelLogging, RecordConfiguration};
pub use error::{KinesisError, KinesisErrorKind};
pub use number::{HashKey, SequenceNumber, ShardId};
pub use stream_reference::{ConsumerArn, StreamArn};
