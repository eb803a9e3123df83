//! The traits that an application implements to process each shard.

use std::error::Error;
use std::future::Future;
use std::time::SystemTime;

use bytes::Bytes;

use super::checkpointer::Checkpointer;
use crate::position::{Checkpoint, Position};

/// Any error returned by a processor.
pub type ProcessorError = Box<dyn Error + Send + Sync>;

/// A user record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The record's position in its shard.
    pub position: Position,
    /// The partition key.
    pub partition_key: String,
    /// The explicit hash key, if the record was aggregated and has one.
    pub explicit_hash_key: Option<String>,
    /// The payload.
    pub data: Bytes,
    /// The approximate time at which the service received the record.
    pub arrived: Option<SystemTime>,
}

/// A batch of user records from one shard, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Records {
    /// The records; never empty.
    pub records: Vec<Record>,
    /// How far this batch is behind the shard's newest record, in milliseconds.
    pub behind_ms: i64,
}

/// The shard and position at which a processor starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardStart {
    /// The shard ID.
    pub shard_id: String,
    /// The stored checkpoint. The processor receives the records after it.
    pub checkpoint: Checkpoint,
}

/// Processes the records of one shard, starting after its checkpoint. Methods are never called
/// concurrently.
///
/// Delivery is at least once: a worker that takes over a shard resumes after the last checkpoint.
/// If a method fails or panics, the processor is dropped, and after a delay a new one resumes from
/// that checkpoint. No record is skipped.
pub trait Processor: Send + 'static {
    /// Called once, before the first batch.
    fn initialize(
        &mut self,
        start: &ShardStart,
    ) -> impl Future<Output = Result<(), ProcessorError>> + Send {
        let _ = start;
        async { Ok(()) }
    }

    /// Processes a batch. The lease is renewed in the background, however long this takes.
    fn process(
        &mut self,
        records: Records,
        checkpointer: &mut Checkpointer,
    ) -> impl Future<Output = Result<(), ProcessorError>> + Send;

    /// Called when the lease is lost. Checkpointing is no longer possible, and the new owner
    /// resumes after the last checkpoint.
    fn lease_lost(&mut self) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Called after the last record of a closed shard. On success, the shard is checkpointed as
    /// finished and its child shards can be read.
    fn shard_ended(
        &mut self,
        checkpointer: &mut Checkpointer,
    ) -> impl Future<Output = Result<(), ProcessorError>> + Send {
        let _ = checkpointer;
        async { Ok(()) }
    }

    /// Called when the consumer shuts down. This is the last chance to checkpoint before the lease
    /// is released.
    fn shutdown_requested(
        &mut self,
        checkpointer: &mut Checkpointer,
    ) -> impl Future<Output = Result<(), ProcessorError>> + Send;
}

/// Creates a processor for each shard that the worker acquires. Implemented for closures that take
/// the shard ID.
pub trait ProcessorFactory: Send + Sync + 'static {
    /// The type of processor to create.
    type Processor: Processor;

    /// Creates a processor for a shard.
    fn make(&self, shard_id: &str) -> Self::Processor;
}

impl<F, P> ProcessorFactory for F
where
    F: Fn(&str) -> P + Send + Sync + 'static,
    P: Processor,
{
    type Processor = P;

    fn make(&self, shard_id: &str) -> P {
        self(shard_id)
    }
}
