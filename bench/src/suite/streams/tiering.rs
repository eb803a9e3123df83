//! Replays a stream of which nine tenths are tiered, and compares that with downloading its objects directly.
//!
//! Both use the same store and the same number of connections. `TIERING_MB` sets the stream's size.

use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use super::super::seaweedfs::{self, BUCKET, KEY, SeaweedFs};
use super::super::server::Server;
use super::super::table::Measurement;
use super::super::{Bench, MESSAGE_BYTES, outage};
use super::{backlog, create};
use crate::http::{CallError, Connection};
use crate::load::drain::{self, Encoding};
use crate::usage;

const STREAM_MB: u32 = 10_000;
const STREAM_MB_QUICK: u32 = 1_000;
/// The stream is this many times larger than the limit of local blocks.
const SIZE_TO_LIMIT: u64 = 10;
const SHARDS: u32 = 6;
/// The newest records of a shard are in neither a block nor an object.
const TAIL_BYTES_MAX: u64 = 256 << 10;
/// The target, as a fraction of the direct download rate.
const RATE_TARGET: f64 = 0.60;
const MEMORY_TARGET_MIB: f64 = 512.0;
/// The scenario fails if no upload completes for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(in super::super) async fn tiering(bench: &mut Bench) -> Result<(), String> {
    let default_mb = if bench.quick {
        STREAM_MB_QUICK
    } else {
        STREAM_MB
    };
    let size = u64::from(outage::set("TIERING_MB", default_mb)?) * 1_000_000;
    let limit = size / SIZE_TO_LIMIT;
    let store = SeaweedFs::start(&bench.scenario_dir("tiering/s3")).await?;
    let mut node = [start_node(bench, &store, limit).await?];
    let shards = create(&node[0].http, "backlog", SHARDS).await?;
    let records = backlog::fill(bench, &node, size / MESSAGE_BYTES as u64).await?;
    let data_bytes = records * MESSAGE_BYTES as u64;
    wait_tiered(&node[0], data_bytes, limit).await?;
    let (fill_mib, mut replay_mib) = (usage::resident_max_mib(node[0].pid()), 0.0_f64);
    for (encoding, name) in [(Encoding::Json, "JSON"), (Encoding::Cbor, "CBOR")] {
        // The restart empties the node's caches, and resets its counters and peak memory.
        node[0].stop()?;
        let direct = download_mb_s(&store).await?;
        node[0].restart()?;
        node[0].ready().await?;
        let plan = bench.plan("", &node, "backlog");
        let replay = drain::run(&plan, &shards, encoding).await;
        let replay = replay.map_err(|error| format!("GetRecords in {name}: {error}"))?;
        if replay.records != records {
            return Err(format!(
                "read {} of {records} records in {name}",
                replay.records
            ));
        }
        replay_mib = replay_mib.max(usage::resident_max_mib(node[0].pid()));
        let downloaded = metric(&node[0], "downloaded_bytes_total").await?;
        let rate = mb(data_bytes) / replay.time.as_secs_f64();
        bench.table.measurement(Measurement {
            name: format!(
                "one node, GetRecords of {:.0} MB with at most {:.0} MB local, {SHARDS} shards, {name}",
                mb(data_bytes), mb(limit)
            ),
            measured: format!(
                "{rate:.0} MB/s, direct download {direct:.0} MB/s ({:.1} %); {:.0} MB read from the store",
                100.0 * rate / direct, mb(downloaded)
            ),
            target: format!("{:.0} % of the direct download", 100.0 * RATE_TARGET),
            met: Some(rate >= RATE_TARGET * direct),
            ratio: None,
        });
    }
    bench.table.measurement(Measurement {
        name: "one node, peak memory while replaying a tiered stream".to_owned(),
        measured: format!("{replay_mib:.0} MiB; {fill_mib:.0} MiB while writing and uploading"),
        target: format!("under {MEMORY_TARGET_MIB:.0} MiB"),
        met: Some(replay_mib < MEMORY_TARGET_MIB),
        ratio: None,
    });
    Ok(())
}

async fn start_node(bench: &Bench, store: &SeaweedFs, limit: u64) -> Result<Server, String> {
    let (url, limit) = (format!("s3://{BUCKET}/tier"), limit.to_string());
    let endpoint = format!("http://{}", store.address());
    let settings = [
        ("LEVADA_TIERING_URL", url.as_str()),
        ("LEVADA_TIERING_ENDPOINT", endpoint.as_str()),
        ("LEVADA_TIERING_REGION", "us-east-1"),
        ("LEVADA_TIERING_ACCESS_KEY", KEY),
        ("LEVADA_TIERING_SECRET_KEY", KEY),
        ("LEVADA_TIERING_LOCAL_BYTES", limit.as_str()),
    ];
    bench.node_with("tiering/node", &settings).await
}

/// Waits until the node is within its limit and the rest of the stream is in the store.
async fn wait_tiered(node: &Server, data_bytes: u64, limit: u64) -> Result<(), String> {
    let required = data_bytes.saturating_sub(limit + u64::from(SHARDS) * TAIL_BYTES_MAX);
    let (mut previous, mut progress_at) = (0, Instant::now());
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let tiered = metric(node, "object_bytes").await?;
        if tiered != previous {
            (previous, progress_at) = (tiered, Instant::now());
        } else if tiered > required && metric(node, "local_bytes").await? <= limit {
            return Ok(());
        } else if progress_at.elapsed() > STALL_TIMEOUT {
            return Err(format!("uploads stalled at {tiered} of {required} bytes"));
        }
    }
}

/// Downloads every object with one GET each, and returns the rate.
async fn download_mb_s(store: &SeaweedFs) -> Result<f64, String> {
    let keys = store.keys().await?;
    let (mut readers, started) = (JoinSet::new(), Instant::now());
    for first in 0..SHARDS as usize {
        let share = keys.iter().skip(first).step_by(SHARDS as usize);
        readers.spawn(download(
            store.address().to_owned(),
            share.cloned().collect(),
        ));
    }
    let bytes: Result<u64, CallError> = readers.join_all().await.into_iter().sum();
    let bytes = bytes.map_err(|error| format!("failed to download an object: {error}"))?;
    Ok(mb(bytes) / started.elapsed().as_secs_f64())
}

async fn download(address: String, keys: Vec<String>) -> Result<u64, CallError> {
    let (mut connection, mut bytes) = (Connection::open(&address).await?, 0);
    for key in keys {
        let request = seaweedfs::request(&address, "GET", &format!("/{BUCKET}/{key}"));
        bytes += connection.call(&request).await?.len() as u64;
    }
    Ok(bytes)
}

async fn metric(node: &Server, name: &str) -> Result<u64, String> {
    let page = seaweedfs::fetch(&node.http, "GET", "/metrics").await?;
    let prefix = format!("levada_tiering_{name} ");
    let value = page
        .lines()
        .find_map(|line| line.strip_prefix(&prefix)?.parse::<u64>().ok());
    value.ok_or_else(|| format!("the node does not export levada_tiering_{name}"))
}

fn mb(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}
