//! The producer: batches, aggregates and retries records, in order for each key.
//!
//! [`Producer::put`] passes a record to a background task (`pump.rs`) and waits only while the buffer is full. The
//! [`Receipt`] reports the result.

mod call;
mod pump;
mod queues;
#[cfg(test)]
mod queues_tests;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use aws_sdk_kinesis::Client;
use bytes::Bytes;
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::error::CallError;
use crate::limits::{
    AGGREGATE_BYTES, BUFFER_BYTES, ENTRY_BYTES, KEY_CHARS_MAX, MESSAGES_MAX, RECORD_BYTES,
    RECORD_BYTES_MAX,
};
use pump::{Message, Pump, UserRecord};

/// Producer settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProducerSettings {
    /// The stream's name.
    pub stream: String,
    /// Whether to aggregate several user records into one Kinesis record. Consumers must
    /// deaggregate them, as this library and KCL do.
    pub aggregate: bool,
    /// The maximum size of an aggregated record, capped at [`record_bytes`](Self::record_bytes).
    pub aggregate_bytes: usize,
    /// How long to buffer a user record so that it can be batched with others.
    pub linger: Duration,
    /// How long to retry a user record before reporting a failure.
    pub try_for: Duration,
    /// The buffer size in bytes, including keys and overhead. [`Producer::put`] waits while the
    /// buffer is full.
    pub buffer_bytes: usize,
    /// The maximum size of a user record including its key. Set it to the stream's limit, up to
    /// [`RECORD_BYTES_MAX`].
    pub record_bytes: usize,
}

impl ProducerSettings {
    /// Creates the default settings: aggregate records, linger for 100 ms, and retry for one
    /// minute.
    pub fn new(stream: impl Into<String>) -> Self {
        Self {
            stream: stream.into(),
            aggregate: true,
            aggregate_bytes: AGGREGATE_BYTES,
            linger: Duration::from_millis(100),
            try_for: Duration::from_secs(60),
            buffer_bytes: BUFFER_BYTES,
            record_bytes: RECORD_BYTES,
        }
    }
}

/// The location of a stored user record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Placed {
    /// The shard ID.
    pub shard_id: Arc<str>,
    /// The sequence number of the Kinesis record that contains the user record.
    pub sequence_number: Arc<str>,
    /// The index within the aggregated record, or `None` if the record was not aggregated.
    pub sub_sequence_number: Option<u64>,
}

/// The reason why a user record was not acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PutError {
    /// The partition key is not 1 to 256 characters long.
    #[error("a partition key must have 1 to {KEY_CHARS_MAX} characters, not {0}")]
    KeyLength(usize),
    /// The key and the data are longer than [`ProducerSettings::record_bytes`].
    #[error("the record and its key are {bytes} bytes, which exceeds the limit of {bytes_max}")]
    TooLarge {
        /// The size of the key and data.
        bytes: usize,
        /// The configured limit.
        bytes_max: usize,
    },
    /// The producer is closed, or its runtime shut down. If a [`Receipt`] returns this error, the
    /// record may have been stored.
    #[error("the producer is closed")]
    Closed,
    /// The service rejected the record with an error that is not retryable.
    #[error("the record was rejected: {0}")]
    Refused(CallError),
    /// Retries exceeded [`ProducerSettings::try_for`]. The record may have been stored if a
    /// response was lost.
    #[error("failed to put the record within {after:?}; last error: {last}")]
    GivenUp {
        /// How long the record was retried.
        after: Duration,
        /// The last error message.
        last: String,
    },
}

/// A future that resolves to a user record's location once it is stored. Dropping the receipt does
/// not cancel the write.
#[derive(Debug)]
#[must_use = "await the receipt to find out whether the record was stored"]
pub struct Receipt(oneshot::Receiver<Result<Placed, PutError>>);

impl Future for Receipt {
    type Output = Result<Placed, PutError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let result = Pin::new(&mut self.0).poll(context);
        result.map(|result| result.unwrap_or(Err(PutError::Closed)))
    }
}

/// Writes user records to a stream. Clones share the same buffer and ordering.
///
/// Buffered records are still sent after the last clone is dropped. Call [`close`](Self::close) to
/// wait for them.
#[derive(Debug, Clone)]
pub struct Producer {
    messages: mpsc::Sender<Message>,
    capacity: Arc<Semaphore>,
    buffer_bytes: usize,
    record_bytes: usize,
}

impl Producer {
    /// Starts a producer. Must be called within a Tokio runtime.
    ///
    /// The SDK client's retries are not used; the producer retries only the records that failed.
    pub fn start(client: Client, settings: ProducerSettings) -> Self {
        let (messages, inbox) = mpsc::channel(MESSAGES_MAX);
        let record_bytes = settings.record_bytes.min(RECORD_BYTES_MAX);
        // One record always fits.
        let buffer_bytes = settings.buffer_bytes.max(record_bytes + ENTRY_BYTES);
        let buffer_bytes = buffer_bytes.min(u32::MAX as usize);
        tokio::spawn(Pump::new(client, settings).run(inbox));
        Self {
            messages,
            capacity: Arc::new(Semaphore::new(buffer_bytes)),
            buffer_bytes,
            record_bytes,
        }
    }

    /// Buffers a user record, waiting if the buffer is full. Records with the same partition key
    /// are written in the order of the calls.
    pub async fn put(
        &self,
        partition_key: impl Into<String>,
        data: impl Into<Bytes>,
    ) -> Result<Receipt, PutError> {
        let (key, data) = (partition_key.into(), data.into());
        let characters = key.chars().count();
        if !(1..=KEY_CHARS_MAX).contains(&characters) {
            return Err(PutError::KeyLength(characters));
        }
        let bytes = key.len() + data.len();
        if bytes > self.record_bytes {
            return Err(PutError::TooLarge {
                bytes,
                bytes_max: self.record_bytes,
            });
        }
        let cost = (bytes + ENTRY_BYTES).min(self.buffer_bytes);
        let cost = u32::try_from(cost).unwrap_or(u32::MAX);
        let capacity = Arc::clone(&self.capacity).acquire_many_owned(cost).await;
        let capacity = capacity.map_err(|_| PutError::Closed)?;
        let (reply, receipt) = oneshot::channel();
        let record = UserRecord {
            key,
            data,
            reply,
            capacity,
        };
        self.send(Message::Put(record)).await?;
        Ok(Receipt(receipt))
    }

    /// Sends buffered records immediately, and waits until every earlier record has succeeded or
    /// failed.
    pub async fn flush(&self) -> Result<(), PutError> {
        let (reply, done) = oneshot::channel();
        self.send(Message::Flush(reply)).await?;
        done.await.map_err(|_| PutError::Closed)
    }

    /// Stops accepting records and sends those still buffered. Waits for at most
    /// [`ProducerSettings::try_for`] plus one request.
    pub async fn close(self) -> Result<(), PutError> {
        let (reply, done) = oneshot::channel();
        self.send(Message::Close(reply)).await?;
        done.await.map_err(|_| PutError::Closed)
    }

    async fn send(&self, message: Message) -> Result<(), PutError> {
        let sent = self.messages.send(message).await;
        sent.map_err(|_| PutError::Closed)
    }
}
