//! Reads a stream with any number of workers, which share its shards by leases in a table, as Amazon's client library does.
//!
//! ```text
//! worker.rs     scans the leases, takes its share (decide.rs), creates missing ones (lineage.rs)
//!   runner.rs   one shard: reader, processor, checkpoints
//!     reader.rs   poll.rs or fan_out.rs
//!     renewer.rs   renews, checkpoints and releases the lease
//! table.rs      every call to the table; item.rs its items
//! ```

mod checkpointer;
mod decide;
#[cfg(test)]
mod decide_tests;
mod fan_out;
mod item;
mod lease;
mod lineage;
mod poll;
mod processor;
mod reader;
mod renewer;
mod runner;
mod table;
mod worker;

use std::time::{Duration, SystemTime};

use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::error::CallError;
use crate::limits::LEASE_DURATION_MIN;

pub use checkpointer::{CheckpointError, Checkpointer};
pub use processor::{Processor, ProcessorError, ProcessorFactory, Record, Records, ShardStart};
pub use renewer::LeaseLost;

/// The initial position of an application that has no leases yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StartAt {
    /// Start at the oldest retained record.
    TrimHorizon,
    /// Read only new records. Until a shard's first checkpoint, each worker that acquires the shard
    /// starts at its current end.
    Latest,
    /// Start at the first record that arrived at or after this time.
    Timestamp(SystemTime),
}

/// How shards are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Read {
    /// Poll with GetRecords. On AWS, all applications share five calls per second per shard.
    Polling {
        /// The interval between calls.
        pause: Duration,
    },
    /// Use enhanced fan-out (SubscribeToShard), with a consumer named after the application.
    FanOut,
}

/// Consumer settings. All workers of an application should use the same settings, except for
/// `worker`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerSettings {
    /// The application name, also used for the lease table and the enhanced fan-out consumer.
    pub application: String,
    /// The stream's name.
    pub stream: String,
    /// This worker's name, which must be unique among running workers.
    pub worker: String,
    /// The initial position of an application that has no leases yet.
    pub start: StartAt,
    /// How shards are read.
    pub read: Read,
    /// The time after which a lease expires unless renewed; at least one second. Leases are renewed
    /// three times per period.
    pub lease_duration: Duration,
    /// The maximum number of shards that this worker reads.
    pub leases_max: usize,
    /// The maximum number of leases to take from another worker at a time.
    pub steals_max: usize,
    /// How often to list the stream's shards. Readers detect splits and merges independently of
    /// this interval.
    pub sync_every: Duration,
    /// How long to wait for processors during shutdown.
    pub shutdown_timeout: Duration,
}

impl ConsumerSettings {
    /// Creates settings with KCL's defaults: start at the latest record, poll every second, and use
    /// ten-second leases. The worker name is generated.
    pub fn new(application: impl Into<String>, stream: impl Into<String>) -> Self {
        Self {
            application: application.into(),
            stream: stream.into(),
            worker: format!("{:032x}", fastrand::u128(..)),
            start: StartAt::Latest,
            read: Read::Polling {
                pause: Duration::from_secs(1),
            },
            lease_duration: Duration::from_secs(10),
            leases_max: 1_000,
            steals_max: 1,
            sync_every: Duration::from_secs(60),
            shutdown_timeout: Duration::from_secs(30),
        }
    }
}

/// An error that stopped a consumer or prevented a clean shutdown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConsumerError {
    /// Startup failed with an error that is not retryable.
    #[error("failed to start the consumer: {0}")]
    SetUp(#[from] CallError),
    /// Some processors exceeded the shutdown timeout. Their leases will expire, and other workers
    /// will resume from their last checkpoints.
    #[error("{left} processors did not shut down within {after:?} and were aborted")]
    HurriedEnd {
        /// The number of aborted processors.
        left: usize,
        /// The shutdown timeout.
        after: Duration,
    },
    /// The consumer's task panicked, or its runtime shut down.
    #[error("the consumer's task panicked or its runtime shut down")]
    Gone,
}

/// One worker of an application. It runs until [`shutdown`](Self::shutdown) is called. Dropping it
/// starts a shutdown without waiting.
#[derive(Debug)]
pub struct Consumer {
    stopping: watch::Sender<bool>,
    task: JoinHandle<Result<(), ConsumerError>>,
    /// The result, once the worker has stopped.
    outcome: Option<Result<(), ConsumerError>>,
}

impl Consumer {
    /// Starts a worker. Must be called within a Tokio runtime.
    pub fn start<F: ProcessorFactory>(
        kinesis: aws_sdk_kinesis::Client,
        dynamodb: aws_sdk_dynamodb::Client,
        mut settings: ConsumerSettings,
        factory: F,
    ) -> Self {
        settings.lease_duration = settings.lease_duration.max(LEASE_DURATION_MIN);
        let (stopping, stops) = watch::channel(false);
        let table = table::Table::new(dynamodb, &settings.application, &settings.worker);
        let task = tokio::spawn(worker::work(kinesis, table, settings, factory, stops));
        Self {
            stopping,
            task,
            outcome: None,
        }
    }

    /// Waits until the consumer stops on its own, which happens only if startup fails.
    pub async fn ended(&mut self) -> Result<(), ConsumerError> {
        if let Some(outcome) = &self.outcome {
            return outcome.clone();
        }
        let ended = (&mut self.task).await;
        let outcome = ended.unwrap_or(Err(ConsumerError::Gone));
        self.outcome = Some(outcome.clone());
        outcome
    }

    /// Shuts down all processors and releases their leases, so that other workers can take over
    /// immediately.
    pub async fn shutdown(mut self) -> Result<(), ConsumerError> {
        self.stopping.send_replace(true);
        self.ended().await
    }
}
