//! An object store is down for an hour while records continue to arrive. Measures the node's resource usage and how
//! fast it catches up, and checks that each record ends up in exactly one object.
//!
//! Records are numbered, and the store parses the numbers from its objects. The rate is limited so that the backlog
//! fits on a disk: `OUTAGE_MINUTES` and `OUTAGE_MB_S` set the duration and the rate.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;
use tokio::time::{MissedTickBehavior, interval};

use super::delivery::{
    BATCH, FIREHOSE, RATE_MIN_MB, Store, create_streams, mb, request, settings_of,
};
use super::server::Server;
use super::table::Measurement;
use super::{Bench, MESSAGE_BYTES};
use crate::http::Connection;
use crate::usage;

const MINUTES_DEFAULT: u32 = 60;
/// The default rate, which amounts to 11 GB in an hour.
const MB_S_DEFAULT: u32 = 3;
/// The length of the number at the start of a record.
const NUMBER_LEN: usize = 15;
/// The time limit for catching up. The node retries the store at least every two minutes, and then uploads its backlog.
const CAUGHT_UP_MAX: Duration = Duration::from_secs(600);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(60);
/// The allowed memory growth after the first minute of the outage.
const MORE_MIB_MAX: f64 = 64.0;

/// The record numbers in each object. Writing an object again replaces it.
#[derive(Clone, Default)]
pub(super) struct Objects(Arc<Mutex<HashMap<String, Vec<u32>>>>);

impl Objects {
    /// Records an object. Fails if any of its records is corrupt.
    pub(super) fn take(&self, key: String, body: &[u8]) -> Result<(), String> {
        let (records, []) = body.as_chunks::<MESSAGE_BYTES>() else {
            return Err(format!("{key} ends with a truncated record"));
        };
        let number = |data: &[u8; MESSAGE_BYTES]| {
            let number: u32 = std::str::from_utf8(&data[..NUMBER_LEN])
                .ok()?
                .parse()
                .ok()?;
            (*data == record(number as usize)).then_some(number)
        };
        let numbers: Option<Vec<u32>> = records.iter().map(number).collect();
        let numbers = numbers.ok_or_else(|| format!("{key} has a record that was never put"))?;
        let mut objects = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        objects.insert(key, numbers);
        Ok(())
    }

    fn count(&self) -> usize {
        let objects = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        objects.values().map(Vec::len).sum()
    }

    /// Of the first `count` records, returns how many are missing and how many are duplicated.
    fn count_lost_and_duplicated(&self, count: usize) -> (usize, usize) {
        let objects = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut times = vec![0_u8; count];
        for number in objects.values().flatten() {
            if let Some(times) = times.get_mut(*number as usize) {
                *times = times.saturating_add(1);
            }
        }
        let lost = times.iter().filter(|times| **times == 0).count();
        let doubled = times.iter().filter(|times| **times > 1).count();
        (lost, doubled)
    }
}

/// A record: its number, followed by incompressible bytes that depend only on the number.
fn record(number: usize) -> [u8; MESSAGE_BYTES] {
    let mut data = [0; MESSAGE_BYTES];
    StdRng::seed_from_u64(number as u64).fill(&mut data[..]);
    data[..NUMBER_LEN].copy_from_slice(format!("{number:0NUMBER_LEN$}").as_bytes());
    data
}

/// Puts the next batch, and returns the next record number.
async fn put(connection: &mut Connection, host: &str, first: usize) -> Result<usize, String> {
    let entry = |number: usize| json!({ "Data": STANDARD.encode(record(number)) });
    let records: Vec<_> = (first..first + BATCH).map(entry).collect();
    let body = json!({ "DeliveryStreamName": "outage", "Records": records });
    let request = request(host, &format!("{FIREHOSE}.PutRecordBatch"), &body);
    let response = connection.call(&request).await;
    let response = String::from_utf8_lossy(response.map_err(|error| error.to_string())?);
    if response.contains("\"FailedPutCount\":0") {
        Ok(first + BATCH)
    } else {
        Err(format!("a record was rejected: {response:.200}"))
    }
}

/// Samples of a node's resource usage, one per minute.
struct Samples {
    started: Instant,
    due: Duration,
    mib: Vec<f64>,
    cpu_s: f64,
}

impl Samples {
    fn start(node: &Server) -> Self {
        Self {
            started: Instant::now(),
            due: SAMPLE_INTERVAL,
            mib: Vec::new(),
            cpu_s: usage::cpu_s(&[node.pid()]),
        }
    }

    fn sample(&mut self, node: &Server, waiting: usize) {
        if self.started.elapsed() < self.due {
            return;
        }
        let mib = usage::resident_mib(node.pid());
        let percent = self.percent(node);
        let (minutes, waiting) = (
            self.due.as_secs() / 60,
            mb((waiting * MESSAGE_BYTES) as u64),
        );
        eprintln!(
            "   {minutes} min: {waiting:.0} MB backlog, {mib:.0} MiB, {percent:.1} % of a core"
        );
        self.mib.push(mib);
        self.due += SAMPLE_INTERVAL;
    }

    /// The CPU usage since the start, in percent of a core.
    fn percent(&self, node: &Server) -> f64 {
        let used_s = usage::cpu_s(&[node.pid()]) - self.cpu_s;
        100.0 * used_s / self.started.elapsed().as_secs_f64()
    }
}

/// Reads a positive number from an environment variable.
pub(super) fn set(name: &str, default: u32) -> Result<u32, String> {
    match std::env::var(name) {
        Ok(text) => match text.parse() {
            Ok(number) if number > 0 => Ok(number),
            _ => Err(format!("{name} is {text}: expected a positive integer")),
        },
        Err(_) => Ok(default),
    }
}

pub(super) async fn outage(bench: &mut Bench) -> Result<(), String> {
    let minutes = set(
        "OUTAGE_MINUTES",
        if bench.quick { 2 } else { MINUTES_DEFAULT },
    )?;
    let time = SAMPLE_INTERVAL * minutes;
    let batch_mb = mb((BATCH * MESSAGE_BYTES) as u64);
    let every_s = batch_mb / f64::from(set("OUTAGE_MB_S", MB_S_DEFAULT)?);
    let objects = Objects::default();
    let store = Store::reading(objects.clone());
    let address = format!("http://{}", store.open().await?);
    let settings = settings_of(&address);
    let node = bench.node_with("delivery-outage/node", &settings).await?;
    create_streams(&node, ["outage".to_owned()].into_iter()).await?;
    let connection = Connection::open(&node.http).await;
    let mut connection = connection.map_err(|error| error.to_string())?;
    let mut ticks = interval(Duration::from_secs_f64(every_s));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    let mut count = 0;
    // Wait for the first object before the outage starts.
    while objects.count() == 0 {
        ticks.tick().await;
        count = put(&mut connection, &node.http, count).await?;
    }
    store.set_down(true);
    let mut samples = Samples::start(&node);
    while samples.started.elapsed() < time {
        ticks.tick().await;
        count = put(&mut connection, &node.http, count).await?;
        samples.sample(&node, count - objects.count());
    }
    let percent = samples.percent(&node);
    let waited = count - objects.count();
    let back = Instant::now();
    store.set_down(false);
    let started = loop {
        if count - objects.count() < waited {
            break Instant::now();
        }
        late(back, count - objects.count())?;
        tokio::time::sleep(Duration::from_millis(10)).await;
    };
    let first = count - objects.count();
    while objects.count() < count {
        late(back, count - objects.count())?;
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let rate_mb_s = mb((first * MESSAGE_BYTES) as u64) / started.elapsed().as_secs_f64();
    let (lost, doubled) = objects.count_lost_and_duplicated(count);
    let first_mib = samples.mib.first().copied().unwrap_or(f64::NAN);
    let most_mib = samples.mib.iter().copied().fold(f64::NAN, f64::max);
    bench.table.measurement(Measurement {
        name: format!(
            "object store outage of {minutes} min, {:.1} MB/s put",
            mb((waited * MESSAGE_BYTES) as u64) / time.as_secs_f64()
        ),
        measured: format!(
            "{:.0} MB backlog; {first_mib:.0} MiB after a minute, at most {most_mib:.0} MiB; {percent:.1} % of a core",
            mb((waited * MESSAGE_BYTES) as u64),
        ),
        target: format!("≤ {MORE_MIB_MAX:.0} MiB more"),
        met: Some(most_mib - first_mib <= MORE_MIB_MAX),
        ratio: None,
    });
    bench.table.measurement(Measurement {
        name: "recovery after the object store outage".to_owned(),
        measured: format!(
            "retried after {:.0} s, then delivered at {rate_mb_s:.0} MB/s; of {count} records {lost} lost, {doubled} duplicated; {:.0} MiB at most",
            (started - back).as_secs_f64(),
            usage::resident_max_mib(node.pid()),
        ),
        target: format!("≥ {RATE_MIN_MB:.0} MB/s, no loss or duplicates"),
        met: Some(rate_mb_s >= RATE_MIN_MB && lost + doubled == 0),
        ratio: None,
    });
    Ok(())
}

fn late(back: Instant, missing: usize) -> Result<(), String> {
    if back.elapsed() > CAUGHT_UP_MAX {
        return Err(format!(
            "{missing} records are missing {CAUGHT_UP_MAX:?} after the store came back"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_and_duplicated_records_are_counted() {
        let objects = Objects::default();
        let body =
            |numbers: &[usize]| -> Vec<u8> { numbers.iter().copied().flat_map(record).collect() };
        objects.take("a".into(), &body(&[0, 1])).unwrap();
        objects.take("b".into(), &body(&[2])).unwrap();
        // The same object again, as after a lost response.
        objects.take("b".into(), &body(&[2])).unwrap();
        assert_eq!(
            (objects.count(), objects.count_lost_and_duplicated(3)),
            (3, (0, 0))
        );
        objects.take("c".into(), &body(&[1, 4])).unwrap();
        assert_eq!(objects.count_lost_and_duplicated(5), (1, 1));
        let wrong = body(&[5])[1..].to_vec();
        assert!(objects.take("d".into(), &wrong).is_err());
        let other = [&wrong[..], b"y"].concat();
        assert!(objects.take("d".into(), &other).is_err());
    }
}
