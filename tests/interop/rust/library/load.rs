//! A load generator that uses the `levada-streams` producer. It puts numbered records with many keys until its standard
//! input closes or the count is reached. For each receipt it prints a line: shard, sequence number, sub-sequence number
//! or `-`, and data.
//!
//! `load ENDPOINT STREAM aggregated|single RECORDS|- RECORDS_A_SECOND|-`

use std::io::{BufWriter, Read as _, Write as _};
use std::sync::mpsc;
use std::time::Duration;

use levada_streams::{Producer, ProducerSettings, Receipt};

#[path = "clients.rs"]
mod clients;

const KEYS: u64 = 60;
/// Records between two pauses.
const BURST: u64 = 30;

#[tokio::main]
async fn main() {
    let args: Vec<String> = std::env::args().collect();
    let [_, endpoint, stream, mode, records, rate] = &args[..] else {
        panic!("load ENDPOINT STREAM aggregated|single RECORDS|- RECORDS_A_SECOND|-");
    };
    let mut settings = ProducerSettings::new(stream);
    settings.aggregate = mode == "aggregated";
    // Long enough for a node to be killed and restarted.
    settings.try_for = Duration::from_secs(180);
    let producer = Producer::start(clients::kinesis(endpoint), settings);
    let total: u64 = records.parse().unwrap_or(u64::MAX);
    let rate: Option<u64> = rate.parse().ok();
    let (receipts, pending) = mpsc::channel::<(Receipt, String)>();
    let runtime = tokio::runtime::Handle::current();
    let telling = std::thread::spawn(move || {
        let mut out = BufWriter::new(std::io::stdout().lock());
        for (receipt, data) in pending {
            let placed = runtime.block_on(receipt).expect("failed to put a record");
            let sub = placed
                .sub_sequence_number
                .map_or("-".to_owned(), |sub| sub.to_string());
            writeln!(
                out,
                "{}\t{}\t{sub}\t{data}",
                placed.shard_id, placed.sequence_number
            )
            .expect("a standard output");
        }
        out.flush().expect("a standard output");
    });
    let mut ended = tokio::task::spawn_blocking(|| {
        // Standard input gets no data. It ends when the test closes it or exits.
        let _ = std::io::stdin().read(&mut [0]);
    });
    for number in 0..total {
        let (key, data) = (
            format!("key-{}", number % KEYS),
            format!("key-{}:{number}", number % KEYS),
        );
        let receipt = producer
            .put(key, data.clone())
            .await
            .expect("the producer rejected a record");
        receipts
            .send((receipt, data))
            .expect("the reporting thread panicked");
        if ended.is_finished() {
            break;
        }
        if let Some(rate) = rate.filter(|_| number % BURST == BURST - 1) {
            let pause = Duration::from_secs_f64(BURST as f64 / rate as f64);
            // Waits for the pause, or until standard input closes.
            let _ = tokio::time::timeout(pause, &mut ended).await;
            if ended.is_finished() {
                break;
            }
        }
    }
    producer
        .close()
        .await
        .expect("failed to close the producer");
    drop(receipts);
    tokio::task::spawn_blocking(|| telling.join().expect("all receipts"))
        .await
        .expect("all receipts");
    std::process::exit(0);
}
