//! Reads a shard by GetRecords.

use std::time::{Duration, SystemTime};

use aws_sdk_kinesis::Client;
use tokio::time::Instant;
use tracing::warn;

use super::reader::{Batch, From, children};
use crate::backoff::Backoff;
use crate::error::{CallError, within};
use crate::limits::CALL_TIMEOUT;
use crate::shards;

/// The polling state of a shard.
#[derive(Debug)]
pub(crate) struct Poll {
    client: Client,
    stream: String,
    shard: String,
    from: From,
    iterator: Option<String>,
    pause: Duration,
    records_max: i32,
    backoff: Backoff,
    not_before: Instant,
}

impl Poll {
    pub(crate) fn new(
        client: Client,
        stream: &str,
        shard: &str,
        from: From,
        pause: Duration,
        records_max: i32,
    ) -> Self {
        Self {
            client,
            stream: stream.to_owned(),
            shard: shard.to_owned(),
            from,
            iterator: None,
            pause,
            records_max,
            backoff: Backoff::default(),
            not_before: Instant::now(),
        }
    }

    /// Returns the next batch. Waits for the polling interval, and retries while the service is unavailable.
    pub(crate) async fn next(&mut self) -> Batch {
        loop {
            tokio::time::sleep_until(self.not_before).await;
            match self.call().await {
                Ok(batch) => {
                    self.backoff.reset();
                    return batch;
                }
                Err(error) => {
                    self.not_before = Instant::now() + self.backoff.next();
                    warn!(shard = self.shard, %error, "failed to read the shard; retrying");
                }
            }
        }
    }

    async fn call(&mut self) -> Result<Batch, CallError> {
        const ACTION: &str = "GetRecords";
        let iterator = match &self.iterator {
            Some(iterator) => iterator.clone(),
            None => match self.get_iterator().await {
                Err(error) if error.is("ResourceNotFoundException") => {
                    return self.handle_missing_shard(error).await;
                }
                iterator => iterator?,
            },
        };
        self.not_before = Instant::now() + self.pause;
        let call = self.client.get_records();
        let call = call.shard_iterator(iterator).limit(self.records_max).send();
        let response = match within(ACTION, CALL_TIMEOUT, call).await {
            Ok(response) => response,
            Err(error) => {
                if error.is("ExpiredIteratorException") || !error.may_pass {
                    self.iterator = None;
                }
                return Err(error);
            }
        };
        let end = if response.next_shard_iterator.is_none() {
            let child_shards = children(response.child_shards());
            Some(child_shards.ok_or_else(|| {
                CallError::malformed(ACTION, "valid hash key range for a child shard")
            })?)
        } else {
            None
        };
        if let Some(last) = response.records.last() {
            self.from = From::After(last.sequence_number.clone());
        }
        self.iterator = response.next_shard_iterator;
        Ok(Batch {
            records: response.records,
            behind_ms: response.millis_behind_latest.unwrap_or(0),
            end,
        })
    }

    async fn get_iterator(&mut self) -> Result<String, CallError> {
        const ACTION: &str = "GetShardIterator";
        let call = self
            .client
            .get_shard_iterator()
            .stream_name(&self.stream)
            .shard_id(&self.shard)
            .shard_iterator_type(self.from.kind())
            .set_starting_sequence_number(self.from.number())
            .set_timestamp(self.from.time());
        let now = SystemTime::now();
        let response = within(ACTION, CALL_TIMEOUT, call.send()).await?;
        let iterator = response.shard_iterator;
        let iterator = iterator.ok_or_else(|| CallError::malformed(ACTION, "iterator"))?;
        if self.from == From::Latest {
            // If this iterator expires before it returns a record, its replacement must not start later.
            self.from = From::AtTimestamp(now);
        }
        self.iterator = Some(iterator.clone());
        Ok(iterator)
    }

    /// Handles a missing shard: it has expired with all its records, unless the stream itself was deleted.
    async fn handle_missing_shard(&self, error: CallError) -> Result<Batch, CallError> {
        let listed = shards::list(&self.client, &self.stream, None).await?;
        if listed.iter().any(|shard| *shard.id == *self.shard) {
            return Err(error);
        }
        Ok(Batch {
            records: Vec::new(),
            behind_ms: 0,
            end: Some(followers(listed, &self.shard)),
        })
    }
}

/// The children of `parent`.
pub(crate) fn followers(shards: Vec<shards::Shard>, parent: &str) -> Vec<shards::Shard> {
    let follows = |shard: &shards::Shard| shard.parents.iter().any(|id| id == parent);
    shards.into_iter().filter(follows).collect()
}
