//! The `peers-bulk` scenario: the maximum rate from producer to consumer with batches. Queues are compared with NATS, and
//! streams with Kafka.

use super::clusters::{self, Cluster};
use super::driver::{self, Load, Round};
use crate::suite::Bench;
use crate::suite::table::Measurement;

/// Levada's rate as a multiple of that of default and of synced NATS.
const NATS_TARGETS: [f64; 2] = [2.0, 1.0];
/// Levada's rate as a multiple of that of synced and of default Kafka.
const KAFKA_TARGETS: [f64; 2] = [1.5, 1.0];
/// Server CPU time per message with production settings, as a multiple of that without them.
const PRODUCTION_CPU_TARGET: f64 = 1.25;
/// Bytes that a replica writes per byte of stream payload, for JSON and for random payloads.
const WRITE_AMPLIFICATION_TARGETS: [(bool, f64); 2] = [(true, 0.45), (false, 1.2)];
/// The long round consists of runs of this length. Each deletes its stream, so that the data fits on a small disk.
const LONG_RUN_SECS: u64 = 20;
const LONG_ROUND_SECS: u64 = 300;
/// The records that Kafka processes before it is measured. The JVM compiles code by its number of calls, so a fixed
/// duration would leave Kafka colder on a slower machine.
const WARM_UP_RECORDS: u64 = 10_000_000;
const WARM_UP_ROUNDS_MAX: usize = 20;

/// A cluster and the client settings to use with it.
struct Case<'a> {
    cluster: &'a Cluster,
    protocol: &'static str,
    batch: usize,
    in_flight: usize,
}

impl<'a> Case<'a> {
    const fn stream(cluster: &'a Cluster, protocol: &'static str) -> Self {
        Self {
            cluster,
            protocol,
            batch: 500,
            in_flight: 6_000,
        }
    }

    fn name(&self, workload: &str) -> String {
        format!("{}, {}, {workload}", self.cluster.name, self.protocol)
    }

    async fn run(&self, bench: &Bench, is_json: bool, seconds: u64) -> Result<Round, String> {
        let options = [
            format!("-protocol={}", self.protocol),
            format!("-batch={}", self.batch),
            format!("-json={is_json}"),
            format!("-duration={seconds}s"),
        ];
        let load = Load {
            in_flight: self.in_flight,
            offered_per_s: None,
        };
        let round = driver::run_with(bench, self.cluster, load, &options).await?;
        eprintln!(
            "   {}: {:.0} messages/s, {:.2} bytes written per byte",
            self.name(payload(is_json)),
            round.messages_per_s,
            round.write_amplification
        );
        Ok(round)
    }
}

const fn payload(is_json: bool) -> &'static str {
    if is_json { "JSON" } else { "random" }
}

pub(in crate::suite) async fn bulk(bench: &mut Bench) -> Result<(), String> {
    let plain = clusters::levada(bench, "peers-bulk/levada").await?;
    let production = clusters::production(bench, "peers-bulk/production").await?;
    {
        let nats = clusters::nats(&bench.scenario_dir("peers-bulk/nats"), false)?;
        let synced = clusters::nats(&bench.scenario_dir("peers-bulk/nats-synced"), true)?;
        let cases = [(&plain, 10), (&production, 10), (&nats, 1), (&synced, 1)];
        let cases = cases.map(|(cluster, batch)| Case {
            cluster,
            protocol: cluster.protocol,
            batch,
            in_flight: 1_024,
        });
        for is_json in [true, false] {
            compare(bench, &cases, NATS_TARGETS, is_json).await?;
        }
    }
    let kafka = clusters::kafka(&bench.scenario_dir("peers-bulk/kafka"))?;
    let cases = [
        (&plain, "kinesis"),
        (&production, "kinesis"),
        (&kafka, "kafka-synced"),
        (&kafka, "kafka"),
    ];
    let cases = cases.map(|(cluster, protocol)| Case::stream(cluster, protocol));
    warm_up(bench, &cases[2]).await?;
    for (is_json, target) in WRITE_AMPLIFICATION_TARGETS {
        let round = compare(bench, &cases, KAFKA_TARGETS, is_json).await?;
        let name = format!(
            "bytes written per byte of {} stream payload, per replica",
            payload(is_json)
        );
        report_at_most(bench, name, round.write_amplification, target);
    }
    Ok(())
}

/// The `peers-sustained` scenario: five minutes of random records each for synced Kafka and Levada.
pub(in crate::suite) async fn sustained(bench: &mut Bench) -> Result<(), String> {
    let levada = clusters::levada(bench, "peers-sustained/levada").await?;
    let kafka = clusters::kafka(&bench.scenario_dir("peers-sustained/kafka"))?;
    let (ours, theirs) = (
        Case::stream(&levada, "kinesis"),
        Case::stream(&kafka, "kafka-synced"),
    );
    warm_up(bench, &theirs).await?;
    let their_per_s = long_round(bench, &theirs).await?.messages_per_s;
    let report = long_round(bench, &ours)
        .await?
        .report(ours.name("five minutes"));
    bench.rate_ratio(
        &report,
        (&theirs.name("five minutes"), their_per_s),
        KAFKA_TARGETS[0],
    );
    Ok(())
}

/// Loads Kafka with both kinds of payload until it has processed [`WARM_UP_RECORDS`]. With `--quick`, each runs once.
async fn warm_up(bench: &Bench, kafka: &Case<'_>) -> Result<(), String> {
    eprintln!("   warming up the JVMs");
    let mut records = 0;
    for _ in 0..WARM_UP_ROUNDS_MAX {
        for is_json in [false, true] {
            let seconds = bench.seconds(LONG_RUN_SECS, 10).as_secs();
            records += kafka.run(bench, is_json, seconds).await?.messages;
        }
        if bench.quick || records >= WARM_UP_RECORDS {
            return Ok(());
        }
    }
    Err(format!(
        "Kafka processed only {records} of {WARM_UP_RECORDS} warm-up records; use a faster or idle machine"
    ))
}

fn report_at_most(bench: &mut Bench, name: String, value: f64, target: f64) {
    bench.table.measurement(Measurement {
        name,
        measured: format!("{value:.2}"),
        target: format!("at most {target}"),
        met: Some(value <= target),
        ratio: None,
    });
}

/// The cases are Levada, Levada with production settings, and the two peers that `targets` refer to. Their runs are
/// interleaved. Returns Levada's median round.
async fn compare(
    bench: &mut Bench,
    cases: &[Case<'_>; 4],
    targets: [f64; 2],
    is_json: bool,
) -> Result<Round, String> {
    let (mut rounds, mut order) = ([const { Vec::new() }; 4], [0, 1, 2, 3]);
    for _ in 0..bench.rounds() {
        for index in order {
            rounds[index].push(
                cases[index]
                    .run(bench, is_json, bench.seconds(5, 3).as_secs())
                    .await?,
            );
        }
        order.reverse();
    }
    let medians = rounds.map(|mut rounds: Vec<Round>| {
        rounds.sort_by(|a, b| a.messages_per_s.total_cmp(&b.messages_per_s));
        rounds[rounds.len() / 2]
    });
    let reports: [_; 4] =
        std::array::from_fn(|index| medians[index].report(cases[index].name(payload(is_json))));
    let [plain, production, peers @ ..] = &reports;
    for (peer, target) in peers.iter().zip(targets) {
        bench.rate_ratio(plain, (&peer.name, peer.messages_per_s), target);
    }
    report_at_most(
        bench,
        format!("{}: server CPU per message, against plain", production.name),
        medians[1].server_cpu_s_per_message() / medians[0].server_cpu_s_per_message(),
        PRODUCTION_CPU_TARGET,
    );
    reports
        .into_iter()
        .for_each(|report| bench.table.load(report));
    Ok(medians[0])
}

/// Loads one cluster for long enough that its checkpoints and write-back count. Only the result's rate covers all runs.
async fn long_round(bench: &Bench, case: &Case<'_>) -> Result<Round, String> {
    let runs = LONG_ROUND_SECS / LONG_RUN_SECS;
    let mut round = case.run(bench, false, LONG_RUN_SECS).await?;
    for _ in 1..runs {
        round.messages_per_s += case.run(bench, false, LONG_RUN_SECS).await?.messages_per_s;
    }
    round.messages_per_s /= runs as f64;
    Ok(round)
}
