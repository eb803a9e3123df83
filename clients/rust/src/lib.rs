//! A Kinesis producer and consumer built on the AWS SDK, for any Kinesis-compatible endpoint.
//!
//! [`Producer`] uses the aggregation format of the Kinesis Producer Library (KPL), and [`Consumer`]
//! uses the lease table format of the Kinesis Client Library (KCL). You supply the SDK clients,
//! which determine the endpoint, credentials, TLS and HTTP settings.
//!
//! The library does not depend on the Levada server.

mod backoff;
mod consumer;
mod error;
mod hash;
mod kpl;
pub mod limits;
mod position;
mod producer;
mod shards;

pub use consumer::{
    CheckpointError, Checkpointer, Consumer, ConsumerError, ConsumerSettings, LeaseLost, Processor,
    ProcessorError, ProcessorFactory, Read, Record, Records, ShardStart, StartAt,
};
pub use error::CallError;
pub use hash::{HashKey, HashRange};
pub use kpl::{Packer, UserRecord, unpack};
pub use position::{Checkpoint, Position, SequenceNumber};
pub use producer::{Placed, Producer, ProducerSettings, PutError, Receipt};
