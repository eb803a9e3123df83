//! A stream that is written once, and read only at the end of the scrub workload.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{Broker, RecordOutcome, Stream, StreamRecord};
use levada_engine::proto::StreamRow;
use levada_types::{AccountId, Region};

use crate::workload::Shared;
use crate::world::FIRST_MEMBERS;

pub(crate) const NAME: &str = "cold";
/// Enough for about six blocks.
const RECORDS: u64 = 40;
const RECORD_BYTES: usize = 48 << 10;
const RETRY_DELAY: Duration = Duration::from_millis(100);

fn payload(number: u64) -> Bytes {
    number.to_be_bytes().repeat(RECORD_BYTES / 8).into()
}

async fn find(broker: &Broker) -> Option<Arc<Stream>> {
    let region = Region::us_east_1();
    let found = broker
        .streams()
        .find(AccountId::DEFAULT, &region, NAME)
        .await;
    found.ok().flatten()
}

/// Creates and fills the stream, and returns the ID of its shard's log.
pub(super) async fn write(shared: Arc<Shared>) -> u64 {
    let (mut number, mut log) = (0, 0);
    while number < RECORDS {
        match shared
            .access
            .call(0, move |broker| put(broker, number))
            .await
        {
            Some(Some(shard_log)) => (number, log) = (number + 1, shard_log),
            _ => tokio::time::sleep(RETRY_DELAY).await,
        }
    }
    log
}

async fn put(broker: Broker, number: u64) -> Option<u64> {
    let Some(stream) = find(&broker).await else {
        let row = StreamRow {
            account: AccountId::DEFAULT.to_string(),
            region: Region::us_east_1().to_string(),
            name: NAME.to_owned(),
            retention_hours: 24,
            ..StreamRow::default()
        };
        broker.streams().create(row, 1).await.ok();
        return None;
    };
    let record = StreamRecord {
        span: None,
        hash: 0,
        partition_key: number.to_string(),
        data: payload(number),
    };
    let put = broker
        .streams()
        .put_records(&stream, vec![record])
        .await
        .ok()?
        .pop();
    let log = stream.shards().next()?.log;
    matches!(put, Some(RecordOutcome::Stored { .. })).then_some(log)
}

/// Returns when every node has returned every record intact.
pub(super) async fn read(shared: Arc<Shared>) {
    for machine in 0..FIRST_MEMBERS {
        while shared.access.call(machine, is_complete).await != Some(Some(true)) {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

async fn is_complete(broker: Broker) -> Option<bool> {
    let stream = find(&broker).await?;
    let shard = stream.shards().next()?;
    let (mut missing, mut from): (BTreeSet<u64>, _) = ((0..RECORDS).collect(), 0);
    loop {
        let read = broker
            .streams()
            .read_shard(shard, from, 1_000, 1 << 20)
            .await
            .ok()?;
        if read.records.is_empty() {
            return Some(missing.is_empty());
        }
        for record in &read.records {
            let number = record.group.parse().ok()?;
            if record.payload == payload(number) {
                missing.remove(&number);
            }
        }
        from = read.next;
    }
}
