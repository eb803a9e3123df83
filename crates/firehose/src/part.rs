//! Delivers a sealed part: its copy, what fails on the way, and then itself. Each has one key, so that to do all again does no harm.

use bytes::Bytes;
use levada_broker::{Broker, Counted, DeliveredTo};
use levada_delivery::NO_FUNCTION_HERE;
use tokio::task::spawn_blocking;
use tracing::warn;

use crate::destination::{Compression, Destination};
use crate::receivers::Batch;
use crate::rows::{HOW_MARK, Place, Progress, Sealed};
use crate::source::{Arrived, Source};
use crate::ways::{BYTES_AT_ONCE, RECORDS_AT_ONCE, Ways, now_ms};
use crate::{channel, function, object, parquet, partition};

/// Delivers a sealed part, and counts how that went.
pub(crate) async fn deliver(
    ways: &Ways,
    place: &Place,
    source: &Source,
    progress: &Progress,
    (sealed, destination): (&Sealed, &Destination),
    counted_as: Option<DeliveredTo>,
) -> Result<(), String> {
    let count = |counted: fn(DeliveredTo) -> Counted, value| {
        if let Some(to) = counted_as {
            ways.broker.count_at(counted(to), place, value);
        }
    };
    // What an earlier version has sealed does not say it.
    if sealed.oldest_ms > 0 {
        let age_ms = now_ms().saturating_sub(sealed.oldest_ms);
        count(Counted::DeliveryAge, age_ms / 1_000);
    }
    let delivered = deliver_once(ways, place, source, progress, (sealed, destination)).await;
    count(Counted::DeliveryTried, u64::from(delivered.is_ok()));
    let records = delivered?;
    count(Counted::Delivered, records);
    count(Counted::DeliveredBytes, sealed.bytes);
    Ok(())
}

/// Answers how many records there were.
async fn deliver_once(
    ways: &Ways,
    place: &Place,
    source: &Source,
    progress: &Progress,
    (sealed, destination): (&Sealed, &Destination),
) -> Result<u64, String> {
    let steps = &destination.processing;
    let is_for_program =
        sealed.request_id.is_some() || steps.function.is_some() || destination.loader.is_some();
    let _room = ways.room(sealed.bytes, is_for_program).await?;
    let arrived = read(&ways.broker, source, progress, sealed).await?;
    if arrived.is_empty() {
        warn!(stream = %place, "records have waited for longer than they are kept, and are lost");
        return Ok(0);
    }
    let count = arrived.len() as u64;
    if let Some(copy) = &sealed.copy {
        let to = (&*copy.bucket, &*copy.key, &*copy.compression);
        write(ways, to, false, data_of(&arrived)).await?;
    }
    let arrived = match &steps.split {
        Some(split) => split.all(arrived),
        None => arrived,
    };
    let failed = |how, lines: Vec<u8>| async move {
        match &sealed.failed_key {
            Some(key) if !lines.is_empty() => {
                let bucket = sealed.failed_bucket.as_ref().unwrap_or(&sealed.bucket);
                put_plain(ways, bucket, &key.replace(HOW_MARK, how), lines).await
            }
            _ => Ok(()),
        }
    };
    let arrived = match steps.form {
        Some(form) => {
            let (fits, lines) = form.sort(arrived);
            failed(channel::FAILED, lines).await?;
            fits
        }
        None => arrived,
    };
    let records = match &steps.function {
        Some(function) if sealed.failed_key.is_some() => {
            if !ways.functions.has(function.arn()) {
                return Err(NO_FUNCTION_HERE.to_owned());
            }
            let by = &ways.functions;
            let done = function.transform(by, place, sealed.at_ms, &arrived).await;
            failed(function::FAILED, done.failed).await?;
            done.records
        }
        _ => arrived,
    };
    if records.is_empty() {
        return Ok(count);
    }
    let Some(id) = &sealed.request_id else {
        let (query, key) = (steps.query.clone(), sealed.key.clone());
        let objects = if partition::has_marks(&key) {
            let found =
                spawn_blocking(move || partition::partition(&records, query.as_ref(), &key));
            let found = found.await.map_err(|error| error.to_string())??;
            failed(partition::FAILED, found.failed).await?;
            found.objects
        } else {
            [(key, data_of(&records))].into()
        };
        if let Some(conversion) = &destination.conversion {
            let schema = conversion.schema(&ways.broker, place)?;
            let (conversion, at_ms) = (conversion.clone(), sealed.at_ms);
            let converted = spawn_blocking(move || conversion.convert_all(&schema, objects, at_ms));
            let converted = converted.await.map_err(|error| error.to_string())??;
            failed(parquet::FAILED, converted.failed).await?;
            for (key, file) in converted.files {
                ways.stores
                    .put(&sealed.bucket, &key, file.into(), None)
                    .await?;
            }
            return Ok(count);
        }
        for (key, records) in objects {
            let to = (&*sealed.bucket, &*key, &*sealed.compression);
            write(ways, to, sealed.delimits, records).await?;
            if let Some(loader) = &destination.loader {
                loader.load(ways, place, sealed, &key).await?;
            }
        }
        return Ok(count);
    };
    let receiver = destination.receiver.as_ref();
    let receiver = receiver.ok_or("the destination is a bucket now")?;
    let batch = Batch {
        id,
        place,
        records: &records,
        at_ms: sealed.at_ms,
    };
    let failed = receiver.send(ways, &batch).await;
    if failed.is_empty() {
        return Ok(count);
    }
    put_plain(ways, &sealed.bucket, &sealed.key, failed).await?;
    Ok(count)
}

fn data_of(arrived: &[Arrived]) -> Vec<Bytes> {
    arrived.iter().map(|record| record.data.clone()).collect()
}

async fn put_plain(ways: &Ways, bucket: &str, key: &str, body: Vec<u8>) -> Result<(), String> {
    ways.stores.put(bucket, key, body.into(), None).await
}

/// Writes an object of records.
async fn write(
    ways: &Ways,
    (bucket, key, compression): (&str, &str, &str),
    delimits: bool,
    records: Vec<Bytes>,
) -> Result<(), String> {
    let compression = Compression::named(compression)
        .ok_or_else(|| format!("{compression} is not known to this version"))?;
    let name = key.rsplit('/').next().unwrap_or_default().to_owned();
    let made = spawn_blocking(move || object::make(&records, compression, delimits, &name));
    let made = made.await.map_err(|error| error.to_string())?;
    let body = made.map_err(|error| error.to_string())?;
    let encoding = compression.encoding();
    ways.stores.put(bucket, key, body.into(), encoding).await
}

/// The records of a part, shard by shard.
async fn read(
    broker: &Broker,
    source: &Source,
    progress: &Progress,
    sealed: &Sealed,
) -> Result<Vec<Arrived>, String> {
    let mut records = Vec::new();
    for shard in source.stream.shards() {
        let Some(end) = sealed.ends.get(&shard.number).copied() else {
            continue;
        };
        let mut at = source.next(progress, shard.number);
        while at < end {
            let wanted = usize::try_from(end - at).unwrap_or(usize::MAX);
            // Another node may have sealed the part, and this one's copy be behind.
            let read =
                broker.read_shard_current(shard, at, wanted.min(RECORDS_AT_ONCE), BYTES_AT_ONCE);
            let read = read.await.map_err(|error| error.to_string())?;
            if read.next <= at {
                break;
            }
            at = read.next;
            let own = read.records.into_iter();
            let own = own.filter(|record| record.position < end);
            records.extend(own.flat_map(|record| {
                let at_ms = record.sent_at;
                let unpacked = source.unpacked(record).into_iter();
                unpacked.map(move |data| Arrived::new(data, at_ms))
            }));
        }
    }
    Ok(records)
}
