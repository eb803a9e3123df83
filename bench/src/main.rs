//! `levada-bench`: the reference server, the load generator and the suite behind `scripts/bench`.
//!
//! It uses Levada only as a separate process over HTTP, and does not link with the broker.
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a command-line tool prints its output"
)]

mod function;
mod http;
mod load;
mod reference;
mod suite;
mod template;
mod usage;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};
use http::Api;
use load::Plan;
use load::drain::Encoding;

/// Measures Levada against a bare HTTP server on the same machine.
#[derive(Parser)]
#[command(name = "levada-bench")]
struct Arguments {
    #[command(subcommand)]
    role: Role,
}

#[derive(Subcommand)]
enum Role {
    /// Run the reference server, which only parses requests, computes digests and responds
    Reference {
        /// Address to listen on
        #[arg(long, default_value = "127.0.0.1:4600")]
        listen: String,
    },
    /// Act as a no-op function under `levada functions run`, and report each event to the benchmark
    Function {
        /// UDP address to report events to
        #[arg(long = "tell", value_name = "TELL")]
        report_address: String,
    },
    /// Run one workload and print the results as a line of JSON
    Load(LoadArguments),
    /// Run benchmark scenarios and print the results (used by scripts/bench)
    Suite(SuiteArguments),
}

#[derive(Args)]
struct SuiteArguments {
    /// Path of the levada binary
    #[arg(long, default_value = "target/release/levada")]
    binary: PathBuf,
    /// Path of the levada binary to compare with in the `builds` scenario
    #[arg(long, env = "LEVADA_BIN_OLD")]
    old_binary: Option<PathBuf>,
    /// Parent directory for the servers' temporary data directories
    #[arg(long, default_value = "target")]
    directory: PathBuf,
    /// Use shorter runs and smaller backlogs
    #[arg(long)]
    quick: bool,
    /// List the available scenarios
    #[arg(long)]
    list: bool,
    /// Scenarios to run. Default: all
    scenarios: Vec<String>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Mode {
    /// SendMessage, or SendMessageBatch if --batch is above 1
    Send,
    /// Publish to the topic specified by --queue
    Publish,
    /// PutRecord, or PutRecords if --batch is above 1, to the stream specified by --queue
    Put,
    /// Send, receive and delete at once; the latency is from send to receipt
    Steady,
    /// Receive and delete the queue's backlog, using --receivers connections
    Consume,
    /// One client that sends, receives and deletes in turn
    Cycle,
    /// Read all shards of the stream concurrently with GetRecords, from start to end
    Drain,
    /// Hold idle long polls open and report the servers' CPU usage
    Parked,
}

#[derive(Args)]
struct LoadArguments {
    #[arg(value_enum)]
    mode: Mode,
    /// Server address as HOST:PORT. Can be repeated
    #[arg(long = "endpoint", default_value = "127.0.0.1:4566")]
    endpoints: Vec<String>,
    /// Name of the queue, topic or stream. It must exist unless you specify --create
    #[arg(long, default_value = "bench")]
    queue: String,
    /// Create the queue, topic or stream first
    #[arg(long)]
    create: bool,
    /// Number of sending connections, or of idle long polls
    #[arg(long, default_value_t = 64)]
    connections: usize,
    /// Number of receiving connections (steady and consume workloads)
    #[arg(long, default_value_t = 12)]
    receivers: usize,
    /// Messages (1 to 10) or records (1 to 500) per request
    #[arg(long, default_value_t = 1)]
    batch: usize,
    /// Use CBOR instead of JSON (drain workload)
    #[arg(long)]
    cbor: bool,
    /// Message body size in bytes
    #[arg(long, default_value_t = 1024)]
    bytes: usize,
    /// Number of FIFO message groups, used round-robin
    #[arg(long)]
    groups: Option<u64>,
    /// Maximum number of messages sent but not yet received (steady workload)
    #[arg(long, default_value_t = 128)]
    window: usize,
    /// Warm-up time in seconds, excluded from the results
    #[arg(long, default_value_t = 1.0)]
    warmup_s: f64,
    /// Measurement time in seconds
    #[arg(long, default_value_t = 10.0)]
    seconds: f64,
    /// Stop after this many messages
    #[arg(long)]
    messages: Option<u64>,
    /// Process ID of a server whose CPU time to measure. Can be repeated
    #[arg(long = "pid")]
    pids: Vec<u32>,
    /// Threads of the load generator
    #[arg(long, default_value_t = 1)]
    threads: usize,
}

fn main() -> ExitCode {
    let result = match Arguments::parse().role {
        Role::Reference { listen } => reference(&listen),
        Role::Function { report_address } => function::run(&report_address),
        Role::Load(arguments) => load(&arguments),
        Role::Suite(arguments) => suite(arguments),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => {
            eprintln!("levada-bench: {reason}");
            ExitCode::FAILURE
        }
    }
}

fn reference(listen: &str) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build();
    runtime.map_err(|error| error.to_string())?.block_on(async {
        let listener = tokio::net::TcpListener::bind(listen).await;
        let listener = listener.map_err(|error| format!("cannot listen on {listen}: {error}"))?;
        reference::serve(listener, reference::Bare)
            .await
            .map_err(|error| error.to_string())
    })
}

fn suite(arguments: SuiteArguments) -> Result<(), String> {
    if arguments.list {
        suite::SCENARIOS
            .iter()
            .for_each(|(name, what)| println!("{name:<15} {what}"));
        return Ok(());
    }
    let options = suite::Options {
        binary: arguments.binary,
        old_binary: arguments.old_binary,
        directory: arguments.directory,
        quick: arguments.quick,
        scenarios: arguments.scenarios,
    };
    runtime(1)?.block_on(suite::run(options))
}

/// A single thread is cheapest when the generator shares a machine with the servers. More threads help on a separate
/// machine.
fn runtime(threads: usize) -> Result<tokio::runtime::Runtime, String> {
    let mut builder = if threads > 1 {
        tokio::runtime::Builder::new_multi_thread()
    } else {
        tokio::runtime::Builder::new_current_thread()
    };
    builder
        .worker_threads(threads.max(1))
        .enable_all()
        .build()
        .map_err(|error| error.to_string())
}

fn load(arguments: &LoadArguments) -> Result<(), String> {
    let plan = plan(arguments)?;
    runtime(arguments.threads)?.block_on(async {
        if arguments.create {
            create(&plan).await?;
        }
        let line = match arguments.mode {
            Mode::Send | Mode::Publish | Mode::Put => json(&load::send::run(&plan).await),
            Mode::Steady => json(&load::steady::run(&plan).await),
            Mode::Consume => {
                let messages = plan.messages_max.unwrap_or(u64::MAX);
                json(&load::steady::consume(&plan, messages).await)
            }
            Mode::Cycle => json(
                &load::cycle::run(&plan)
                    .await
                    .map_err(|error| error.to_string())?,
            ),
            Mode::Drain => drained(&plan, arguments.cbor).await?,
            Mode::Parked => parked(&plan).await.map_err(|error| error.to_string())?,
        };
        println!("{line}");
        Ok(())
    })
}

async fn create(plan: &Plan) -> Result<(), String> {
    let endpoint = &plan.endpoints[0];
    match plan.api {
        Api::Sqs => {}
        Api::Events => suite::events::create(endpoint, &plan.queue, 1).await?,
        Api::Sns => return suite::topics::create(endpoint, &plan.queue).await,
        Api::Kinesis => {
            return suite::streams::create(endpoint, &plan.queue, reference::STREAM_SHARDS)
                .await
                .map(|_| ());
        }
    }
    let attributes = match plan.groups {
        Some(_) => serde_json::json!({"FifoQueue": "true"}),
        None => serde_json::json!({}),
    };
    let body = serde_json::json!({"QueueName": plan.queue, "Attributes": attributes});
    let created = http::once(endpoint, Api::Sqs, "CreateQueue", &body).await;
    created.map(|_| ()).map_err(|error| error.to_string())
}

async fn drained(plan: &Plan, cbor: bool) -> Result<String, String> {
    let shards = suite::streams::shards(&plan.endpoints[0], &plan.queue).await?;
    let encoding = if cbor { Encoding::Cbor } else { Encoding::Json };
    let before_s = usage::cpu_s(&plan.pids);
    let drained = load::drain::run(plan, &shards, encoding).await;
    let drained = drained.map_err(|error| error.to_string())?;
    let used_s = usage::cpu_s(&plan.pids) - before_s;
    let report = serde_json::json!({
        "name": plan.name,
        "records": drained.records,
        "seconds": drained.time.as_secs_f64(),
        "records_per_s": drained.records as f64 / drained.time.as_secs_f64(),
        "cpu_s_per_100k": used_s * 1e5 / drained.records.max(1) as f64,
    });
    Ok(report.to_string())
}

async fn parked(plan: &Plan) -> Result<String, http::CallError> {
    let polls = load::parked::park(plan).await?;
    tokio::time::sleep(plan.warmup).await;
    let before_s = usage::cpu_s(&plan.pids);
    tokio::time::sleep(plan.duration).await;
    let used_s = usage::cpu_s(&plan.pids) - before_s;
    let core_percent = 100.0 * used_s / plan.duration.as_secs_f64();
    let report = serde_json::json!({
        "name": "parked",
        "parked": polls.len(),
        "servers_core_percent": core_percent,
    });
    Ok(report.to_string())
}

fn plan(arguments: &LoadArguments) -> Result<Plan, String> {
    let seconds = |value: f64, name: &str| {
        Duration::try_from_secs_f64(value).map_err(|error| format!("{name}: {error}"))
    };
    let (api, batch_max) = match arguments.mode {
        Mode::Put | Mode::Drain => (Api::Kinesis, 500),
        Mode::Publish => (Api::Sns, 1),
        Mode::Send | Mode::Steady | Mode::Consume | Mode::Cycle | Mode::Parked => (Api::Sqs, 10),
    };
    if !(1..=batch_max).contains(&arguments.batch) {
        return Err(format!("--batch must be from 1 to {batch_max}"));
    }
    if arguments.connections == 0 || arguments.groups == Some(0) {
        return Err("--connections and --groups must be at least 1".to_owned());
    }
    Ok(Plan {
        name: arguments.queue.clone(),
        api,
        endpoints: arguments.endpoints.clone(),
        queue: arguments.queue.clone(),
        connections: arguments.connections,
        receivers: arguments.receivers,
        batch: arguments.batch,
        message_bytes: arguments.bytes,
        groups: arguments.groups,
        window: arguments.window,
        warmup: seconds(arguments.warmup_s, "--warmup-s")?,
        duration: seconds(arguments.seconds, "--seconds")?,
        messages_max: arguments.messages,
        pids: arguments.pids.clone(),
        key: None,
        has_invocation_ids: false,
    })
}

fn json(report: &impl serde::Serialize) -> String {
    // Numbers and strings always serialize.
    serde_json::to_string(report).unwrap_or_default()
}
