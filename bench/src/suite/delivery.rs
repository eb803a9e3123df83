//! Firehose delivery streams: their throughput into an object store compared with a Kinesis stream's, and their cost
//! when idle.
//!
//! The store is a server in this process that discards objects, so that it is never the bottleneck.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::idle::sample;
use super::outage::Objects;
use super::server::Server;
use super::streams::create;
use super::table::Measurement;
use super::{Bench, MESSAGE_BYTES};
use crate::http::Connection;
use crate::reference::STREAM_SHARDS;
use crate::template::random_base64;
use crate::usage;

pub(super) const FIREHOSE: &str = "Firehose_20150804";
const KINESIS: &str = "Kinesis_20131202";
/// The number of connections that put records, and the records per request.
const CALLERS: usize = 16;
pub(super) const BATCH: usize = 500;
/// Accepted records must reach the store within this time.
const ARRIVAL_MAX: Duration = Duration::from_secs(120);
pub(super) const RATE_MIN_MB: f64 = 100.0;
/// The target, as a fraction of a Kinesis stream's ingest rate.
const RATIO_MIN: f64 = 0.5;
const IDLE_STREAMS: usize = 1_000;
const IDLE_PERCENT_MAX: f64 = 2.0;

/// The allowed memory growth while the store is down. The backlog must stay on disk.
const OUTAGE_MIB_MAX: f64 = 64.0;

/// An object store that discards what it receives.
#[derive(Clone, Default)]
pub(super) struct Store {
    /// The total size of the received objects.
    bytes: Arc<AtomicU64>,
    /// While this is set, all requests fail.
    is_down: Arc<AtomicBool>,
    /// If set, tracks the records of each object.
    objects: Option<Objects>,
}

impl Store {
    /// Creates a store that tracks the received records.
    pub(super) fn reading(objects: Objects) -> Self {
        Self {
            objects: Some(objects),
            ..Self::default()
        }
    }

    pub(super) fn set_down(&self, is_down: bool) {
        self.is_down.store(is_down, Ordering::Relaxed);
    }

    /// Starts serving until the runtime is dropped. Returns the address.
    pub(super) async fn open(&self) -> Result<String, String> {
        let listener = TcpListener::bind("127.0.0.1:0").await;
        let listener = listener.map_err(|error| error.to_string())?;
        let address = listener.local_addr().map_err(|error| error.to_string())?;
        let store = self.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let store = store.clone();
                tokio::spawn(async move { store.serve(stream).await });
            }
        });
        Ok(address.to_string())
    }

    async fn serve(&self, stream: TcpStream) -> std::io::Result<()> {
        const OK_RESPONSE: &[u8] = b"HTTP/1.1 200 OK\r\nETag: \"a\"\r\nContent-Length: 0\r\n\r\n";
        const ERROR_RESPONSE: &[u8] = b"HTTP/1.1 503 Away\r\nContent-Length: 0\r\n\r\n";
        let mut stream = BufReader::with_capacity(1 << 20, stream);
        // One buffer for all objects, so that the store is not the bottleneck.
        let mut content = Vec::new();
        loop {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await?);
            }
            let head = String::from_utf8_lossy(&head);
            let key = head.split(' ').nth(1).unwrap_or_default().to_owned();
            let head = head.to_ascii_lowercase();
            let length = head.split_once("content-length: ").map(|(_, rest)| rest);
            let length = length.and_then(|rest| rest.split("\r\n").next()?.parse().ok());
            let length = length.unwrap_or(0);
            let mut body = (&mut stream).take(length);
            if self.objects.is_some() {
                content.clear();
                body.read_to_end(&mut content).await?;
            } else {
                tokio::io::copy_buf(&mut body, &mut tokio::io::sink()).await?;
            }
            if self.is_down.load(Ordering::Relaxed) {
                stream.write_all(ERROR_RESPONSE).await?;
                continue;
            }
            if let Some(objects) = &self.objects {
                let taken = objects.take(key, &content);
                taken.map_err(std::io::Error::other)?;
            }
            self.bytes.fetch_add(length, Ordering::Relaxed);
            stream.write_all(OK_RESPONSE).await?;
        }
    }
}

/// Waits until the store has received `bytes` bytes.
async fn wait_for_arrival(store: &Store, bytes: u64) -> Result<(), String> {
    let started = Instant::now();
    while store.bytes.load(Ordering::Relaxed) < bytes {
        if started.elapsed() > ARRIVAL_MAX {
            let there = mb(store.bytes.load(Ordering::Relaxed));
            return Err(format!("{there:.0} of {:.0} MB have arrived", mb(bytes)));
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

pub(super) fn request(host: &str, target: &str, body: &Value) -> Vec<u8> {
    let body = body.to_string();
    let length = body.len();
    format!(
        "POST / HTTP/1.1\r\nHost: {host}\r\nContent-Type: application/x-amz-json-1.1\r\nX-Amz-Target: {target}\r\nContent-Length: {length}\r\n\r\n{body}"
    )
    .into_bytes()
}

/// Puts records for the given time. Returns the number of accepted bytes, and their rate.
async fn put(host: &str, target: &str, body: &Value, time: Duration) -> Result<(u64, f64), String> {
    let request: Arc<[u8]> = request(host, target, body).into();
    let started = Instant::now();
    let mut callers = JoinSet::new();
    for _ in 0..CALLERS {
        let (request, host) = (request.clone(), host.to_owned());
        callers.spawn(async move {
            let mut connection = Connection::open(&host).await?;
            let mut batches = 0;
            while started.elapsed() < time {
                connection.call(&request).await?;
                batches += 1;
            }
            Ok(batches)
        });
    }
    let done: Result<Vec<u64>, crate::http::CallError> =
        callers.join_all().await.into_iter().collect();
    let batches = done.map_err(|error| format!("{target}: {error}"))?;
    let bytes = batches.iter().sum::<u64>() * (BATCH * MESSAGE_BYTES) as u64;
    Ok((bytes, mb(bytes) / started.elapsed().as_secs_f64()))
}

pub(super) fn mb(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}

pub(super) async fn create_streams(
    node: &Server,
    names: impl Iterator<Item = String>,
) -> Result<(), String> {
    let mut connection = Connection::open(&node.http).await;
    let connection = connection.as_mut().map_err(|error| error.to_string())?;
    for name in names {
        let destination = json!({
            "RoleARN": "arn:aws:iam::000000000000:role/any",
            "BucketARN": "arn:aws:s3:::bench",
            "BufferingHints": { "SizeInMBs": 64, "IntervalInSeconds": 1 },
        });
        let body = json!({ "DeliveryStreamName": name, "S3DestinationConfiguration": destination });
        let request = request(
            &node.http,
            &format!("{FIREHOSE}.CreateDeliveryStream"),
            &body,
        );
        let created = connection.call(&request).await;
        created.map_err(|error| format!("CreateDeliveryStream {name}: {error}"))?;
    }
    Ok(())
}

/// The settings that point a node at the store.
pub(super) fn settings_of(address: &str) -> [(&str, &str); 4] {
    [
        ("AWS_ENDPOINT_URL_S3", address),
        ("AWS_ACCESS_KEY_ID", "bench"),
        ("AWS_SECRET_ACCESS_KEY", "bench"),
        ("AWS_REGION", "us-east-1"),
    ]
}

pub(super) async fn delivery(bench: &mut Bench) -> Result<(), String> {
    let store = Store::default();
    let address = format!("http://{}", store.open().await?);
    let settings = settings_of(&address);
    let node = bench.node_with("delivery/node", &settings).await?;
    let time = bench.seconds(10, 3);
    let data = || random_base64(MESSAGE_BYTES);
    create(&node.http, "bench", STREAM_SHARDS).await?;
    let records: Vec<Value> = (0..BATCH)
        .map(|number| json!({ "Data": data(), "PartitionKey": number.to_string() }))
        .collect();
    let body = json!({ "StreamName": "bench", "Records": records });
    let (_, taken_mb_s) = put(&node.http, &format!("{KINESIS}.PutRecords"), &body, time).await?;
    create_streams(&node, ["bench".to_owned()].into_iter()).await?;
    let records: Vec<Value> = (0..BATCH).map(|_| json!({ "Data": data() })).collect();
    let body = json!({ "DeliveryStreamName": "bench", "Records": records });
    let before_mib = usage::resident_mib(node.pid());
    let started = Instant::now();
    let target = format!("{FIREHOSE}.PutRecordBatch");
    let (bytes, put_mb_s) = put(&node.http, &target, &body, time).await?;
    wait_for_arrival(&store, bytes).await?;
    let arrived_mb_s = mb(bytes) / started.elapsed().as_secs_f64();
    let more_mib = usage::resident_max_mib(node.pid()) - before_mib;
    bench.table.measurement(Measurement {
        name: format!("one node, PutRecordBatch of {BATCH}, delivered to the object store"),
        measured: format!(
            "{arrived_mb_s:.0} MB/s (accepted at {put_mb_s:.0} MB/s; {more_mib:.0} MiB more memory)"
        ),
        target: format!("≥ {RATE_MIN_MB:.0} MB/s"),
        met: Some(arrived_mb_s >= RATE_MIN_MB),
        ratio: None,
    });
    let ratio = arrived_mb_s / taken_mb_s;
    bench.table.measurement(Measurement {
        name: format!("delivery rate relative to PutRecords of {BATCH}"),
        measured: format!("{:.0} % of {taken_mb_s:.0} MB/s", ratio * 100.0),
        target: format!("≥ {:.0} %", RATIO_MIN * 100.0),
        met: Some(ratio >= RATIO_MIN),
        ratio: None,
    });
    measure_outage(bench, &node, &store, (&target, &body)).await?;
    idle(bench, &settings).await
}

/// Measures the node while the store is down, and as it catches up afterwards.
async fn measure_outage(
    bench: &mut Bench,
    node: &Server,
    store: &Store,
    (target, body): (&str, &Value),
) -> Result<(), String> {
    let time = bench.seconds(30, 3);
    let there = store.bytes.load(Ordering::Relaxed);
    let before_mib = usage::resident_mib(node.pid());
    store.set_down(true);
    let (bytes, _) = put(&node.http, target, body, time).await?;
    let more_mib = usage::resident_mib(node.pid()) - before_mib;
    store.set_down(false);
    let started = Instant::now();
    // Otherwise the next attempt could be two minutes away.
    let query = json!({ "access_key": "any", "region": "us-east-1", "name": "bench" }).to_string();
    let flush = format!(
        "POST /_levada/firehose/flush HTTP/1.1\r\nHost: {}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{query}",
        node.http,
        query.len()
    );
    let connection = Connection::open(&node.http).await;
    let mut connection = connection.map_err(|error| error.to_string())?;
    let flushed = connection.call(flush.as_bytes()).await.map(drop);
    flushed.map_err(|error| format!("flush: {error}"))?;
    wait_for_arrival(store, there + bytes).await?;
    let caught_up_mb_s = mb(bytes) / started.elapsed().as_secs_f64();
    bench.table.measurement(Measurement {
        name: format!("recovery from an object store outage of {} s", time.as_secs()),
        measured: format!(
            "{:.0} MB backlog, {more_mib:.0} MiB more memory; delivered at {caught_up_mb_s:.0} MB/s",
            mb(bytes)
        ),
        target: format!("≤ {OUTAGE_MIB_MAX:.0} MiB, ≥ {RATE_MIN_MB:.0} MB/s"),
        met: Some(more_mib <= OUTAGE_MIB_MAX && caught_up_mb_s >= RATE_MIN_MB),
        ratio: None,
    });
    Ok(())
}

async fn idle(bench: &mut Bench, settings: &[(&str, &str)]) -> Result<(), String> {
    let node = bench.node_with("delivery/idle", settings).await?;
    let count = if bench.quick {
        IDLE_STREAMS / 10
    } else {
        IDLE_STREAMS
    };
    create_streams(&node, (0..count).map(|number| format!("idle-{number}"))).await?;
    tokio::time::sleep(Duration::from_secs(3)).await;
    let percent = sample(&[node], bench.seconds(20, 5)).await;
    bench.table.measurement(Measurement {
        name: format!("one node, {count} idle delivery streams"),
        measured: format!("{percent:.1} % of a core"),
        target: format!("< {IDLE_PERCENT_MAX} %"),
        met: Some(percent < IDLE_PERCENT_MAX),
        ratio: None,
    });
    Ok(())
}
