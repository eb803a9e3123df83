//! The `levada` binary: `serve`, `cluster`, `auth`, `iam`, `certs`, `queues`, `streams`, `topics`, `firehose`, `functions`, `video`, `outbox`,
//! `lease`, `sql`, `doctor`, `import`, `backup`, `restore`, `agent`, `kubernetes`, `bench`, `version`.

mod agent;
mod auth;
mod backup;
mod bench;
mod certs;
mod cluster;
mod connection;
mod doctor;
mod document;
mod error;
mod functions;
mod iam;
mod import;
mod kubernetes;
mod lease;
mod manual;
mod master_keys;
mod place;
mod s3;
mod serve;
mod sql;
mod video;
mod view;
mod words;

use std::io::Write as _;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Parser, Subcommand};
use tokio::runtime::Builder;

/// The buffers of log and blocks live for seconds and are allocated again and again: jemalloc keeps their pages. A Mac, where
/// people develop, has its own allocator.
#[cfg(not(target_os = "macos"))]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Time for the remaining tasks when a command has ended.
const RUNTIME_SHUTDOWN_MAX: Duration = Duration::from_millis(500);

/// A replicated message broker that speaks the APIs of Amazon SQS, SNS and Kinesis.
#[derive(Parser)]
#[command(name = "levada", version, propagate_version = true, after_help = EXAMPLES)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

const EXAMPLES: &str = "\
Examples:
  levada serve                                 one durable node on http://127.0.0.1:4566, data in ./levada-data
  levada serve --listen 0.0.0.0:4567 --data /data
  levada serve --config /etc/levada.toml       a node of a cluster
  levada cluster status                        nodes, partitions, leaders, lag
  levada queues list                           what waits in which queue, and for how long
  levada doctor                                what is wrong, and what to do
  aws --endpoint-url http://127.0.0.1:4566 sqs create-queue --queue-name orders";

#[derive(Subcommand)]
enum Command {
    /// Run a node until SIGTERM or SIGINT; a second signal ends it at once.
    #[command(after_help = serve::EXAMPLES)]
    Serve(serve::Options),
    /// Look at a cluster, and operate it.
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Whether callers must prove who they are, and root keys.
    #[command(subcommand)]
    Auth(auth::Command),
    /// Why a user or a role may do something, or may not.
    #[command(subcommand)]
    Iam(iam::Command),
    /// Certificates by which nodes know each other.
    #[command(subcommand)]
    Certs(certs::Command),
    /// What waits in queues, and which messages those are.
    #[command(subcommand)]
    Queues(view::queues::Command),
    /// Streams, their shards, and the records in them.
    #[command(subcommand)]
    Streams(view::streams::Command),
    /// Topics, who has subscribed to them, and what waits for whom.
    #[command(subcommand)]
    Topics(view::topics::Command),
    /// Delivery streams, what waits in them, and why.
    #[command(subcommand)]
    Firehose(view::firehose::Command),
    /// Functions written for AWS Lambda.
    #[command(subcommand)]
    Functions(functions::Command),
    /// Video streams: bring a camera or a file into one, and see what they have.
    #[command(subcommand)]
    Video(video::Command),
    /// Alarms: which are on, and why.
    #[command(subcommand)]
    Alarms(view::alarms::Command),
    /// Mails, text messages and pushes that nothing is configured to send.
    #[command(subcommand)]
    Outbox(view::outbox::Command),
    /// Who reads which shard of a stream, and how far behind.
    #[command(subcommand)]
    Lease(lease::Command),
    /// Run SQL over streams, by Apache Flink on this machine or on a cluster.
    #[command(after_help = sql::EXAMPLES)]
    Sql(sql::Options),
    /// Look at a configuration, a data directory and a running cluster, and say what is wrong.
    Doctor(doctor::Options),
    /// Make the queues, topics and streams that ElasticMQ, LocalStack or AWS have, or another server of that API.
    Import(import::Options),
    /// What a pod of a StatefulSet runs beside its node.
    #[command(subcommand)]
    Kubernetes(kubernetes::Command),
    /// Copy everything that a live cluster holds into a directory or a bucket.
    Backup(backup::BackupOptions),
    /// Make a fresh data directory from a backup.
    Restore(backup::RestoreOptions),
    /// Follow files and send what is written to them to a stream or a queue, until SIGTERM or SIGINT.
    #[command(after_help = "\
Examples:
  levada agent --config agent.toml
  levada agent check --config agent.toml
  levada agent --config /etc/aws-kinesis/agent.json     with kinesis.endpoint changed

SIGUSR1 logs how things stand. docs/guides/agent.md describes every setting.")]
    Agent(agent::Options),
    /// Send, receive and delete messages through a running node, and say how fast that went.
    Bench(bench::Options),
    /// Print what a shell completes commands by.
    #[command(after_help = "\
Examples:
  source <(levada completions bash)
  levada completions fish > ~/.config/fish/completions/levada.fish")]
    Completions(manual::CompletionOptions),
    /// Write man pages and completions into a directory.
    #[command(hide = true)]
    Manual(manual::ManualOptions),
    /// Print the version.
    Version,
}

fn main() -> ExitCode {
    let outcome = match Cli::parse().command {
        Command::Serve(options) => return serve::run(options),
        Command::Cluster(command) => run(cluster::run(command)),
        Command::Auth(command) => run(auth::run(command)),
        Command::Iam(command) => run(iam::run(command)),
        Command::Certs(command) => run(certs::run(command)),
        Command::Queues(command) => run(view::queues::run(command)),
        Command::Streams(command) => run(view::streams::run(command)),
        Command::Topics(command) => run(view::topics::run(command)),
        Command::Firehose(command) => run(view::firehose::run(command)),
        Command::Functions(command) => return functions::run(command).map_or_else(failed, done),
        Command::Video(command) => return run(video::run(command)).map_or_else(failed, done),
        Command::Alarms(command) => run(view::alarms::run(command)),
        Command::Outbox(command) => run(view::outbox::run(command)),
        Command::Lease(command) => run(lease::run(command)),
        Command::Sql(options) => return sql::run(options).map_or_else(failed, done),
        Command::Doctor(options) => return run(doctor::run(options)).unwrap_or_else(failed),
        Command::Import(options) => return run(import::run(options)).unwrap_or_else(failed),
        Command::Kubernetes(command) => run(kubernetes::run(command)),
        Command::Backup(options) => run(backup::back_up(options)),
        Command::Restore(options) => run(backup::restore_backup(options)),
        Command::Agent(options) => return run(agent::run(options)).map_or_else(failed, done),
        Command::Bench(options) => run(bench::run(options)),
        Command::Completions(options) => manual::complete(&options),
        Command::Manual(options) => manual::write(&options),
        Command::Version => writeln!(std::io::stdout(), "levada {}", env!("CARGO_PKG_VERSION"))
            .map_err(error::Error::from),
    };
    outcome.map_or_else(failed, |()| ExitCode::SUCCESS)
}

/// Runs a command on a runtime of its own.
fn run<T, E: From<std::io::Error>>(command: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    run_with(Builder::new_multi_thread(), command)
}

/// The same on a runtime that the caller has set up.
fn run_with<T, E: From<std::io::Error>>(
    mut builder: Builder,
    command: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let runtime = builder.enable_all().build()?;
    let outcome = runtime.block_on(command);
    runtime.shutdown_timeout(RUNTIME_SHUTDOWN_MAX);
    outcome
}

fn done((): ()) -> ExitCode {
    ExitCode::SUCCESS
}

fn failed(error: impl std::fmt::Display) -> ExitCode {
    // If the standard error is closed, the message is lost.
    let _ = writeln!(std::io::stderr(), "levada: {error}");
    ExitCode::FAILURE
}
