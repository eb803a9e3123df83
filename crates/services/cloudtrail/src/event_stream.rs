//! The Kinesis stream that stores audit records: appends to it, and reads it backwards.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{RecordOutcome, ShardEnds, Stream, StreamRecord};
use levada_host::{Caller, Failure, Host};
use levada_wire::kinesis::KinesisErrorKind;
use levada_worker::RetryPolicy;
use tokio::sync::mpsc;
use tracing::{error, warn};

/// Records per write.
const WRITE_RECORDS_MAX: usize = 500;
const RETRY: RetryPolicy = RetryPolicy::new(Duration::from_millis(250), Duration::from_secs(1));
/// Records per read.
const READ_RECORDS_MAX: u64 = 200;
const READ_BYTES_MAX: usize = 1 << 20;
/// How long to wait for a new stream to become active.
const STREAM_READY_TIMEOUT: Duration = Duration::from_secs(5);

/// A pagination cursor: the shard and position of the last record that was examined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cursor {
    shard: u32,
    position: u64,
}

impl Cursor {
    pub(crate) fn to_token(self) -> String {
        format!("{}:{}", self.shard, self.position)
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (shard, position) = text.split_once(':')?;
        Some(Self {
            shard: shard.parse().ok()?,
            position: position.parse().ok()?,
        })
    }
}

/// Appends audit records to the stream until the channel closes. A batch is retried until it is stored.
pub(crate) async fn write_events(host: &Host, name: &str, mut events: mpsc::Receiver<Bytes>) {
    let mut batch = Vec::with_capacity(WRITE_RECORDS_MAX);
    while events.recv_many(&mut batch, WRITE_RECORDS_MAX).await > 0 {
        let mut failures = 0_u32;
        while let Err(error) = put_events(host, name, &mut batch).await {
            warn!(
                stream = name,
                error, "failed to write audit records; retrying"
            );
            failures = failures.saturating_add(1);
            tokio::time::sleep(RETRY.delay(failures)).await;
        }
    }
}

async fn put_events(host: &Host, name: &str, batch: &mut Vec<Bytes>) -> Result<(), String> {
    let stream = find_or_create_stream(host, name).await?;
    let record = |data: &Bytes| StreamRecord {
        span: None,
        hash: 0,
        partition_key: "event".to_owned(),
        data: data.clone(),
    };
    // Administration is rejected while its audit records cannot be stored.
    let broker = host
        .broker()
        .with_quota_mode(levada_broker::QuotaMode::Exempt);
    let put = broker
        .streams()
        .put_records(&stream, batch.iter().map(record).collect())
        .await;
    let mut results = put.map_err(|e| e.to_string())?.into_iter();
    batch.retain(|_| !matches!(results.next(), Some(RecordOutcome::Stored { .. })));
    if batch.is_empty() {
        Ok(())
    } else {
        Err(format!("failed to store {} audit events", batch.len()))
    }
}

async fn find_or_create_stream(host: &Host, name: &str) -> Result<Arc<Stream>, String> {
    let find = async || {
        find_audit_stream(host, name)
            .await
            .map_err(|e| format!("{e:?}"))
    };
    if let Some(stream) = find().await? {
        return Ok(stream);
    }
    let caller = Caller::internal(
        host.options.default_account,
        host.options.default_region.clone(),
    );
    match host
        .ports
        .streams()
        .map_err(|e| e.to_string())?
        .create(host, &caller, name)
        .await
    {
        Err(Failure::Route(e)) => return Err(e.to_string()),
        // Another node may have created the stream first.
        Err(Failure::Aws(e))
            if !e
                .json_type
                .ends_with(KinesisErrorKind::ResourceInUse.name()) =>
        {
            error!(stream = name, error = %e.message, "failed to create the audit stream");
            return Err(e.message.into_owned());
        }
        _ => {}
    }
    let broker = host.broker();
    let ready = async {
        loop {
            // Read the catalog's change counter before checking the stream, so that no change is missed.
            let generation = broker.catalog().generation();
            match find().await.transpose() {
                Some(found) => return found,
                None => broker.catalog().changed(generation).await,
            }
        }
    };
    let found = tokio::time::timeout(STREAM_READY_TIMEOUT, ready).await;
    found.unwrap_or_else(|_| Err("the audit stream is not ready".to_owned()))
}

async fn find_audit_stream(host: &Host, name: &str) -> Result<Option<Arc<Stream>>, Failure> {
    let (account, region) = (host.options.default_account, &host.options.default_region);
    let found = host.broker().streams().find(account, region, name).await?;
    let streams = host.ports.streams()?;
    Ok(found.filter(|stream| streams.is_usable(stream)))
}

/// Calls `visit` with the arrival time and data of each record, newest first, until it returns true or `scanned_max` is
/// reached. Returns the cursor from which to continue.
pub(crate) async fn scan_backwards(
    host: &Host,
    name: &str,
    before: Option<Cursor>,
    scanned_max: u64,
    mut visit: impl FnMut(u64, &[u8]) -> bool,
) -> Result<Option<Cursor>, Failure> {
    let Some(stream) = find_audit_stream(host, name).await? else {
        return Ok(None);
    };
    let broker = host.broker();
    let mut scanned = 0;
    let mut shards: Vec<_> = stream.shards().collect();
    shards.sort_by_key(|shard| std::cmp::Reverse(shard.number));
    for shard in shards {
        let from = match before {
            Some(before) if before.shard < shard.number => continue,
            Some(before) if before.shard == shard.number => Some(before.position),
            _ => None,
        };
        let ShardEnds { horizon, next, .. } = broker.streams().shard_ends(shard, None).await?;
        let mut end = from.unwrap_or(next).min(next);
        while end > horizon {
            let start = end.saturating_sub(READ_RECORDS_MAX).max(horizon);
            let mut records = Vec::new();
            let mut at = start;
            while at < end {
                let count = usize::try_from(end - at).unwrap_or(usize::MAX);
                let read = broker
                    .streams()
                    .read_shard_current(shard, at, count, READ_BYTES_MAX)
                    .await?;
                if read.next <= at {
                    break;
                }
                at = read.next;
                records.extend(read.records);
            }
            for record in records.iter().rev() {
                let cursor = Cursor {
                    shard: shard.number,
                    position: record.position,
                };
                scanned += 1;
                if visit(record.sent_at, &record.payload) || scanned >= scanned_max {
                    return Ok(Some(cursor));
                }
            }
            end = start;
        }
    }
    Ok(None)
}
