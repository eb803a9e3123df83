//! The suite behind `scripts/bench`: measures all of the project's performance targets in one run on one machine,
//! alongside the reference server.
//!
//! Each scenario starts and stops its own servers. The suite's directory is removed at the end, even after Ctrl-C. A
//! scenario that fails is reported, and the others still run.

mod backlog;
mod backup;
mod backup_latency;
mod builds;
mod delivery;
pub(crate) mod events;
mod failover;
mod fifo;
mod functions;
mod idle;
mod metrics;
mod outage;
mod peers;
mod quotas;
mod ratio;
mod receipt;
mod repair;
mod seaweedfs;
mod security;
mod server;
mod slow_disk;
pub(crate) mod streams;
mod table;
mod throughput;
pub(crate) mod topics;
mod tracing;
mod video;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::json;

use crate::http::{self, Api};
use crate::load::{Plan, Report};
use crate::usage;
use server::Server;
use table::{Measurement, Table, ms};

/// The number of sending connections in throughput measurements.
const CONNECTIONS: usize = 64;

/// The message size of all measurements.
const MESSAGE_BYTES: usize = 1024;

/// These run only when specified by name: six need other programs, and one takes an hour.
const BY_NAME: [&str; 7] = [
    "tiering",
    "builds",
    "peers",
    "peers-queues",
    "peers-bulk",
    "peers-sustained",
    "delivery-outage",
];

/// All scenarios, in the order in which they run.
pub(crate) const SCENARIOS: &[(&str, &str)] = &[
    (
        "one",
        "one node: SendMessage and SendMessageBatch at 64 connections, against the reference",
    ),
    ("latency", "one node: one client's SendMessage"),
    (
        "three",
        "three nodes: SendMessage and SendMessageBatch at 64 connections, against the reference",
    ),
    (
        "builds",
        "one and three nodes: sends, batches and receives, against the build in LEVADA_BIN_OLD",
    ),
    (
        "slow-disk",
        "three nodes: SendMessage with added fsync latency",
    ),
    (
        "keys",
        "one node: SendMessage by a user with a policy, against a node without authentication",
    ),
    ("tracing", "three nodes: the cost of message tracing"),
    (
        "quotas",
        "three nodes: a quiet account beside one that sends ten times its quota",
    ),
    (
        "encryption",
        "one and three nodes: SendMessage on encrypted disks, against unencrypted disks",
    ),
    (
        "peer-secret",
        "three nodes: queue batches with a peer secret, against plaintext between nodes",
    ),
    ("steady", "three nodes: send, receive and delete at once"),
    (
        "consume",
        "three nodes: receive and delete in batches of ten, against sends",
    ),
    (
        "receipt",
        "three nodes: from send to receipt at light load, against a send alone",
    ),
    (
        "fifo",
        "three nodes: a high-throughput FIFO queue with 1,000 groups, against a standard queue",
    ),
    ("backlog", "one node: a queue of 5,000,000 waiting messages"),
    (
        "fifo-backlog",
        "one node: a FIFO queue of 1,000,000 waiting messages in 1,000 groups",
    ),
    (
        "backup",
        "one node: an incremental backup after 1 % new data, against a full backup",
    ),
    (
        "backup-latency",
        "three nodes: SendMessage p99 with a continuous backup, against without",
    ),
    (
        "idle",
        "three nodes: CPU when idle, and with 1,000 waiting long polls",
    ),
    (
        "start",
        "one and three nodes: startup time with an empty data directory",
    ),
    (
        "repair",
        "five nodes: client latency while a dead node's replicas are rebuilt",
    ),
    (
        "failover",
        "three nodes: each killed and paused under load, standard and FIFO",
    ),
    (
        "streams",
        "one node: PutRecord and PutRecords at 64 connections, against the reference",
    ),
    (
        "streams-three",
        "three nodes: PutRecord and PutRecords at 64 connections, against the reference",
    ),
    (
        "streams-backlog",
        "one node: GetRecords of 10 GB of uncached data, against reading its files",
    ),
    (
        "tiering",
        "one node: GetRecords of 10 GB with 1 GB local, against downloading the objects from SeaweedFS",
    ),
    (
        "streams-tail",
        "three nodes: from put to GetRecords with continuous polling, and to SubscribeToShard",
    ),
    (
        "delivery",
        "one node: PutRecordBatch delivery to an object store, against PutRecords; 1,000 idle delivery streams",
    ),
    (
        "delivery-outage",
        "one node: Firehose backlog during a one-hour object store outage, and recovery afterwards",
    ),
    (
        "functions",
        "one and three nodes: function invocation latency and throughput, and 1,000 idle event source mappings",
    ),
    (
        "metrics",
        "one node: storing an hour of metrics for 10,000 queues, and querying a day of one metric",
    ),
    (
        "video",
        "one node: 50 cameras, their readers, and seeking in 10 GB of video",
    ),
    (
        "peers",
        "three nodes: rate and latency from producer to consumer, against NATS and RabbitMQ, and then peers-bulk (scripts/bench --peers)",
    ),
    (
        "peers-queues",
        "three nodes: 1, 16 and 1,000 queues against NATS and RabbitMQ, and a quiet queue with busy neighbors (scripts/bench --peers)",
    ),
    (
        "peers-bulk",
        "three nodes: batches and streams, plain and with production security, against NATS and Kafka (scripts/bench --peers)",
    ),
    (
        "peers-sustained",
        "three nodes: a stream for five minutes, against synced Kafka (scripts/bench --peers)",
    ),
    (
        "events",
        "one node: PutEvents to a queue with 1 and 300 rules, against a raw Publish",
    ),
    (
        "topics",
        "one node: Publish at 64 connections, against SendMessage, and to ten queues",
    ),
    (
        "fan-out",
        "one node: Publish to ten queues with consumers: raw, unsigned and signed",
    ),
    (
        "topics-filtered",
        "one node: Publish to 10,000 subscriptions, ten of which have a matching filter policy",
    ),
];

/// The options of the suite.
pub(crate) struct Options {
    /// The path of the broker's binary.
    pub(crate) binary: PathBuf,
    /// Another build of the broker, to compare with.
    pub(crate) old_binary: Option<PathBuf>,
    /// The parent of the suite's temporary directory.
    pub(crate) directory: PathBuf,
    /// Use shorter runs and smaller backlogs. The results are only indicative.
    pub(crate) quick: bool,
    /// The scenarios to run. Empty means all.
    pub(crate) scenarios: Vec<String>,
}

/// The state that the scenarios share.
struct Bench {
    binary: PathBuf,
    old_binary: Option<PathBuf>,
    directory: PathBuf,
    quick: bool,
    table: Table,
}

impl Bench {
    /// A scenario's own directory.
    fn scenario_dir(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    async fn node(&self, name: &str) -> Result<Server, String> {
        self.node_with(name, &[]).await
    }

    /// Starts a node with these settings.
    async fn node_with(&self, name: &str, settings: &[(&str, &str)]) -> Result<Server, String> {
        let mut node = Server::node(&self.binary, &self.scenario_dir(name), settings)?;
        node.ready().await?;
        Ok(node)
    }

    async fn cluster(&self, name: &str) -> Result<Vec<Server>, String> {
        self.cluster_with(name, &[]).await
    }

    /// Starts a cluster with these settings.
    async fn cluster_with(
        &self,
        name: &str,
        settings: &[(&str, &str)],
    ) -> Result<Vec<Server>, String> {
        let mut nodes = Server::cluster(&self.binary, &self.scenario_dir(name), settings)?;
        self.settle(&mut nodes).await?;
        Ok(nodes)
    }

    /// Starts one node or three, with the given binary and directory.
    async fn nodes_at(
        &self,
        binary: &Path,
        base_dir: &Path,
        is_cluster: bool,
    ) -> Result<Vec<Server>, String> {
        let mut nodes = if is_cluster {
            Server::cluster(binary, base_dir, &[])?
        } else {
            vec![Server::node(binary, base_dir, &[])?]
        };
        self.settle(&mut nodes).await?;
        Ok(nodes)
    }

    async fn settle(&self, nodes: &mut [Server]) -> Result<(), String> {
        for node in nodes {
            node.ready().await?;
        }
        // Leaders are rebalanced after the first elections, and measurements need a settled cluster.
        tokio::time::sleep(Duration::from_secs(if self.quick { 1 } else { 3 })).await;
        Ok(())
    }

    async fn reference(&self) -> Result<Server, String> {
        Server::reference(&self.directory).await
    }

    fn seconds(&self, full: u64, quick: u64) -> Duration {
        Duration::from_secs(if self.quick { quick } else { full })
    }

    /// The number of rounds of which a scenario reports the median.
    fn rounds(&self) -> usize {
        if self.quick { 1 } else { 3 }
    }

    /// Reports a load's rate as a multiple of another rate.
    fn rate_ratio(&mut self, load: &Report, (base, base_per_s): (&str, f64), minimum: f64) {
        let per_s = load.messages_per_s;
        let times = per_s / base_per_s;
        self.table.measurement(Measurement {
            name: format!("{}, against {base}", load.name),
            measured: format!("{per_s:.0} and {base_per_s:.0} messages/s ({times:.2} times)"),
            target: format!("at least {minimum:.2} times"),
            met: Some(times >= minimum),
            ratio: None,
        });
    }

    /// Reports a latency that may be at most `limit` times a named baseline.
    fn slower(&mut self, name: String, us: u64, (what, before_us): (&str, u64), limit: f64) {
        let times = us as f64 / before_us.max(1) as f64;
        self.table.measurement(Measurement {
            name,
            measured: format!(
                "{} ms, {what} {} ms ({times:.2} times)",
                ms(us),
                ms(before_us)
            ),
            target: format!("at most {limit:.2} times"),
            met: Some(times <= limit),
            ratio: None,
        });
    }

    /// A plan with the defaults that all measurements share.
    fn plan(&self, name: &str, servers: &[Server], queue: &str) -> Plan {
        Plan {
            name: name.to_owned(),
            api: Api::Sqs,
            endpoints: servers.iter().map(|server| server.http.clone()).collect(),
            queue: queue.to_owned(),
            connections: CONNECTIONS,
            receivers: 0,
            batch: 1,
            message_bytes: MESSAGE_BYTES,
            groups: None,
            window: 0,
            warmup: Duration::from_secs(1),
            duration: self.seconds(6, 2),
            messages_max: None,
            pids: servers.iter().map(Server::pid).collect(),
            key: None,
            has_invocation_ids: false,
        }
    }
}

/// Runs the scenarios and prints the table. Fails if any scenario could not be run.
pub(crate) async fn run(options: Options) -> Result<(), String> {
    let names = chosen(&options.scenarios)?;
    let directory = tempfile::Builder::new()
        .prefix("bench-")
        .tempdir_in(&options.directory);
    let directory =
        directory.map_err(|error| format!("{}: {error}", options.directory.display()))?;
    let mut bench = Bench {
        binary: options.binary,
        old_binary: options.old_binary,
        directory: directory.path().to_path_buf(),
        quick: options.quick,
        table: Table::default(),
    };
    let (started, stolen_before) = (Instant::now(), usage::stolen_s());
    for name in names {
        eprintln!("== {name}");
        let base_dir = bench.scenario_dir(name);
        let result = tokio::select! {
            result = scenario(&mut bench, name) => result,
            _ = tokio::signal::ctrl_c() => return Err("interrupted".to_owned()),
        };
        if let Err(reason) = result {
            bench.table.failure(name, &reason);
        }
        // Frees the disk space for the next scenario.
        std::fs::remove_dir_all(base_dir).ok();
    }
    let quick = if bench.quick {
        " Quick: shorter loads, smaller backlogs."
    } else {
        ""
    };
    // A busy hypervisor slows a server that syncs more than it slows the reference, so steal time affects even the
    // ratios.
    let stolen = usage::stolen_s().zip(stolen_before);
    let stolen = stolen.map_or_else(String::new, |(after, before)| {
        let cores = (after - before) / started.elapsed().as_secs_f64();
        format!(" CPU steal time: {cores:.2} cores.")
    });
    println!("{}{stolen}{quick}\n\n{}", machine(), bench.table.markdown());
    if bench.table.complete() {
        Ok(())
    } else {
        Err("not every scenario could be run".to_owned())
    }
}

async fn scenario(bench: &mut Bench, name: &str) -> Result<(), String> {
    match name {
        "one" => throughput::one(bench).await,
        "latency" => throughput::latency(bench).await,
        "three" => throughput::three(bench).await,
        "builds" => builds::builds(bench).await,
        "slow-disk" => slow_disk::slow_disk(bench).await,
        "keys" => security::keys(bench).await,
        "quotas" => quotas::quotas(bench).await,
        "tracing" => tracing::tracing(bench).await,
        "encryption" => security::encryption(bench).await,
        "peer-secret" => security::peer_secret(bench).await,
        "steady" => throughput::steady(bench).await,
        "consume" => throughput::consume(bench).await,
        "backlog" => backlog::standard(bench).await,
        "fifo-backlog" => backlog::fifo(bench).await,
        "backup" => backup::backup(bench).await,
        "backup-latency" => backup_latency::backup_latency(bench).await,
        "idle" => idle::idle(bench).await,
        "start" => idle::start(bench).await,
        "repair" => repair::repair(bench).await,
        "failover" => failover::failover(bench).await,
        "streams" => streams::throughput::one(bench).await,
        "streams-three" => streams::throughput::three(bench).await,
        "streams-backlog" => streams::backlog::backlog(bench).await,
        "tiering" => streams::tiering::tiering(bench).await,
        "streams-tail" => streams::tail::tail(bench).await,
        "delivery" => delivery::delivery(bench).await,
        "delivery-outage" => outage::outage(bench).await,
        "functions" => functions::functions(bench).await,
        "metrics" => metrics::metrics(bench).await,
        "video" => video::video(bench).await,
        "peers" => peers::peers(bench).await,
        "peers-queues" => peers::queues::queues(bench).await,
        "peers-sustained" => peers::bulk::sustained(bench).await,
        "peers-bulk" => peers::bulk::bulk(bench).await,
        "receipt" => receipt::receipt(bench).await,
        "fifo" => fifo::fifo(bench).await,
        "fan-out" => topics::fan_out::fan_out(bench).await,
        "events" => events::events(bench).await,
        "topics" => topics::throughput::topics(bench).await,
        "topics-filtered" => topics::filtered::filtered(bench).await,
        other => Err(format!("unknown scenario {other}")),
    }
}

fn chosen(names: &[String]) -> Result<Vec<&'static str>, String> {
    let known = || SCENARIOS.iter().map(|(name, _)| *name);
    if let Some(unknown) = names
        .iter()
        .find(|name| !known().any(|known| known == *name))
    {
        let all: Vec<&str> = known().collect();
        return Err(format!(
            "unknown scenario {unknown}; available scenarios: {}",
            all.join(", ")
        ));
    }
    Ok(known()
        .filter(|known| match names {
            [] => !BY_NAME.contains(known),
            names => names.iter().any(|name| name == known),
        })
        .collect())
}

/// Creates a queue. A FIFO queue uses high-throughput mode, in which groups do not share a limit.
async fn create(server: &Server, queue: &str) -> Result<(), String> {
    let attributes = if queue.ends_with(".fifo") {
        json!({
            "FifoQueue": "true",
            "DeduplicationScope": "messageGroup",
            "FifoThroughputLimit": "perMessageGroupId",
        })
    } else {
        json!({})
    };
    let body = json!({"QueueName": queue, "Attributes": attributes});
    let created = http::once(&server.http, Api::Sqs, "CreateQueue", &body).await;
    created
        .map(|_| ())
        .map_err(|error| format!("CreateQueue {queue}: {error}"))
}

async fn delete(server: &Server, queue: &str) -> Result<(), String> {
    let body = json!({"QueueUrl": crate::template::queue_url(&server.http, queue)});
    let deleted = http::once(&server.http, Api::Sqs, "DeleteQueue", &body).await;
    deleted
        .map(|_| ())
        .map_err(|error| format!("DeleteQueue {queue}: {error}"))
}

/// Describes the processor, cores and kernel, to accompany the results.
fn machine() -> String {
    let read = |path: &str| std::fs::read_to_string(Path::new(path)).unwrap_or_default();
    let cpu = read("/proc/cpuinfo");
    let model = cpu
        .lines()
        .find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let model = model.map_or("unknown processor", |(_, model)| model);
    let cores = std::thread::available_parallelism().map_or(0, std::num::NonZero::get);
    let kernel = read("/proc/sys/kernel/osrelease");
    format!(
        "{cores} cores ({model}), Linux {}, load and servers on the same cores.",
        kernel.trim()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenarios_are_selected_by_name_and_run_in_suite_order() {
        let names = |names: &[&str]| {
            names
                .iter()
                .map(|name| (*name).to_owned())
                .collect::<Vec<_>>()
        };
        let all = chosen(&[]).unwrap();
        assert_eq!(all.len(), SCENARIOS.len() - BY_NAME.len());
        assert!(!all.contains(&"peers"));
        assert_eq!(chosen(&names(&["peers"])).unwrap(), ["peers"]);
        assert_eq!(chosen(&names(&["idle", "one"])).unwrap(), ["one", "idle"]);
        assert!(
            chosen(&names(&["two"]))
                .unwrap_err()
                .contains("available scenarios: one, latency")
        );
    }
}
