//! The `levada` binary: parses the command line, and runs one command.

mod agent;
mod auth;
mod backup;
mod backup_location;
mod bench;
mod certs;
mod cluster;
mod connection;
mod display;
mod doctor;
mod document;
mod error;
mod functions;
mod iam;
mod import;
mod kubernetes;
mod lease;
mod login;
mod manual;
mod master_keys;
mod quotas;
mod recover;
mod reset;
mod s3;
mod scrub;
mod serve;
mod sql;
mod stacks;
mod tiering;
mod tilde_expansion;
mod trace;
mod upgrade;
mod video;
mod view;

use std::io::Write as _;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Parser, Subcommand};
use tokio::runtime::Builder;

/// Log and block buffers are short-lived and constantly reallocated, and jemalloc retains their pages. macOS, which is
/// used for development, uses the system allocator.
#[cfg(all(feature = "jemalloc", not(target_os = "macos")))]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Time for the remaining tasks when a command has ended.
const RUNTIME_SHUTDOWN_MAX: Duration = Duration::from_millis(500);

/// A replicated message broker compatible with the Amazon SQS, SNS and Kinesis APIs.
#[derive(Parser)]
#[command(name = "levada", version, propagate_version = true, after_help = EXAMPLES)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

const EXAMPLES: &str = "Examples:
  levada serve                             # run one node on http://127.0.0.1:4566, with data in ./levada-data
  levada serve --listen 0.0.0.0:4567 --data /data
  levada serve --config /etc/levada.toml   # run a node with a configuration file
  levada cluster status                    # show nodes, partitions, leaders and replication lag
  levada queues list                       # show each queue's message counts
  levada doctor                            # diagnose problems
  aws --endpoint-url http://127.0.0.1:4566 sqs create-queue --queue-name orders";

#[derive(Subcommand)]
enum Command {
    /// Run a broker node.
    ///
    /// SIGTERM or SIGINT starts a graceful shutdown; a second signal stops the node immediately.
    #[command(after_help = serve::EXAMPLES)]
    Serve(serve::Options),
    /// Delete all data of a node that runs with --dev, and wait until it is ready again.
    #[command(
        after_help = "Examples:\n  levada reset\n  levada reset --endpoint http://127.0.0.1:4567"
    )]
    Reset(connection::NodeArgs),
    /// Inspect and manage a cluster.
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Show, hold or finalize an upgrade.
    #[command(subcommand)]
    Upgrade(upgrade::Command),
    /// Manage the authentication mode and root access keys.
    #[command(subcommand)]
    Auth(auth::Command),
    /// Sign in with your organization's identity provider, and print the AWS profiles that use the
    /// sign-in.
    #[command(after_help = "Example:\n  levada login --endpoint https://levada.example.com:4443")]
    Login(login::RoleArgs),
    /// Print temporary credentials after `levada login`, for a profile's credential_process.
    Credentials(login::RoleArgs),
    /// Revoke and delete the tokens that `levada login` has stored.
    Logout(login::ClusterArgs),
    /// Troubleshoot the permissions of IAM users and roles.
    #[command(subcommand)]
    Iam(iam::Command),
    /// Limit the storage, request rate, bandwidth and connections of accounts.
    #[command(subcommand)]
    Quotas(quotas::Command),
    /// Create a shared secret or certificates for mutual TLS between nodes.
    #[command(subcommand)]
    Certs(certs::Command),
    /// List recent traces, or show what happened to a message across services and nodes.
    Trace(trace::Options),
    /// Inspect SQS queues and their messages.
    #[command(subcommand)]
    Queues(view::queues::Command),
    /// Inspect Kinesis data streams, shards and records.
    #[command(subcommand)]
    Streams(view::streams::Command),
    /// Inspect the tiered storage of streams and video.
    #[command(subcommand)]
    Tiering(tiering::Command),
    /// Inspect SNS topics, subscriptions and pending deliveries.
    #[command(subcommand)]
    Topics(view::topics::Command),
    /// Test events against EventBridge rules.
    #[command(subcommand)]
    Rules(view::patterns::RulesCommand),
    /// Find, inspect, create, pause and delete EventBridge Scheduler schedules.
    #[command(subcommand)]
    Schedules(view::schedules::Command),
    /// Find, inspect, create, pause and delete EventBridge pipes.
    #[command(subcommand)]
    Pipes(view::pipes::Command),
    /// Inspect, pause and delete EventBridge API destinations.
    #[command(subcommand)]
    ApiDestinations(view::endpoints::DestinationCommand),
    /// Inspect and pause forwarding to other clusters or to AWS.
    #[command(subcommand)]
    Remotes(view::endpoints::RemoteCommand),
    /// Inspect and delete DynamoDB tables, and pause the consumers of their streams.
    #[command(subcommand)]
    Tables(view::tables::Command),
    /// Inspect Firehose delivery streams, their backlogs and delivery errors.
    #[command(subcommand)]
    Firehose(view::firehose::Command),
    /// Run and inspect Lambda functions.
    #[command(subcommand)]
    Functions(functions::Command),
    /// List video streams, or send video to one from a camera or a file.
    #[command(subcommand)]
    Video(video::Command),
    /// Inspect CloudWatch alarms and their states.
    #[command(subcommand)]
    Alarms(view::alarms::Command),
    /// Inspect email, SMS and push messages that were stored because no transport is configured.
    #[command(subcommand)]
    Outbox(view::outbox::Command),
    /// Inspect the shard leases and lag of Kinesis Client Library (KCL) applications.
    #[command(subcommand)]
    Lease(lease::Command),
    /// Check CloudFormation and SAM templates.
    #[command(subcommand)]
    Stacks(stacks::Command),
    /// Run SQL queries over streams with Apache Flink, locally or on a Flink cluster.
    #[command(after_help = sql::EXAMPLES)]
    Sql(sql::Options),
    /// Diagnose problems in a configuration file, a data directory or a running cluster.
    Doctor(doctor::Options),
    /// Verify all stored data, repair damage from good copies, and show the progress.
    ///
    /// Starts a pass on every node that is not running one, and waits until all have ended. The passes continue if the
    /// command is interrupted. The exit status is 1 if any data remains damaged or unverified.
    #[command(after_help = scrub::EXAMPLES)]
    Scrub(scrub::Options),
    /// Import queue, topic and stream definitions from ElasticMQ, LocalStack, AWS or a compatible
    /// server.
    Import(import::Options),
    /// Run helper commands for a Kubernetes StatefulSet.
    #[command(subcommand)]
    Kubernetes(kubernetes::Command),
    /// Back up a running cluster to a directory or an S3 bucket.
    Backup(backup::BackupOptions),
    /// Restore a backup into a new data directory.
    Restore(backup::RestoreOptions),
    /// Create a new cluster from a surviving node's data directory, after most nodes were permanently lost.
    Recover(recover::Options),
    /// Tail log files and send their records to a stream or a queue.
    #[command(after_help = "Examples:
  levada agent --config agent.toml
  levada agent check --config agent.toml
  levada agent --config /etc/aws-kinesis/agent.json   # after setting kinesis.endpoint to a Levada node

The agent runs until it receives SIGTERM or SIGINT. Send SIGUSR1 to log its status.")]
    Agent(agent::Options),
    /// Benchmark a running node by sending, receiving and deleting messages.
    Bench(bench::Options),
    /// Print a shell completion script.
    #[command(after_help = "\
Examples:
  source <(levada completions bash)
  levada completions fish > ~/.config/fish/completions/levada.fish")]
    Completions(manual::CompletionOptions),
    /// Write man pages and shell completion scripts to a directory.
    #[command(hide = true)]
    Manual(manual::ManualOptions),
    /// Print the version.
    Version,
}

fn main() -> ExitCode {
    let outcome = match tilde_expansion::parse::<Cli>().command {
        Command::Serve(options) => return serve::run(options),
        Command::Reset(node) => run(reset::run(node)),
        Command::Cluster(command) => run(cluster::run(command)),
        Command::Upgrade(command) => run(upgrade::run(command)),
        Command::Auth(command) => run(auth::run(command)),
        Command::Login(args) => run(login::login(args)),
        Command::Credentials(args) => run(login::credentials(args)),
        Command::Logout(args) => run(login::logout(args)),
        Command::Iam(command) => run(iam::run(command)),
        Command::Quotas(command) => run(quotas::run(command)),
        Command::Certs(command) => run(certs::run(command)),
        Command::Trace(options) => return run(trace::run(options)).unwrap_or_else(failed),
        Command::Rules(command) => run(view::patterns::run(command)),
        Command::Schedules(command) => run(view::schedules::run(command)),
        Command::Pipes(command) => run(view::pipes::run(command)),
        Command::Queues(command) => run(view::queues::run(command)),
        Command::Streams(command) => run(view::streams::run(command)),
        Command::Tiering(command) => run(tiering::run(command)),
        Command::Topics(command) => run(view::topics::run(command)),
        Command::ApiDestinations(command) => run(view::endpoints::run_destinations(command)),
        Command::Remotes(command) => run(view::endpoints::run_remotes(command)),
        Command::Tables(command) => run(view::tables::run(command)),
        Command::Firehose(command) => run(view::firehose::run(command)),
        Command::Functions(command) => return functions::run(command).map_or_else(failed, done),
        Command::Video(command) => return run(video::run(command)).map_or_else(failed, done),
        Command::Alarms(command) => run(view::alarms::run(command)),
        Command::Outbox(command) => run(view::outbox::run(command)),
        Command::Lease(command) => run(lease::run(command)),
        Command::Stacks(command) => return stacks::run(command).unwrap_or_else(failed),
        Command::Sql(options) => return sql::run(options).map_or_else(failed, done),
        Command::Doctor(options) => return run(doctor::run(options)).unwrap_or_else(failed),
        Command::Scrub(options) => run(scrub::run(options)),
        Command::Import(options) => return run(import::run(options)).unwrap_or_else(failed),
        Command::Kubernetes(command) => run(kubernetes::run(command)),
        Command::Backup(options) => run(backup::back_up(options)),
        Command::Restore(options) => run(backup::restore_backup(options)),
        Command::Recover(options) => run(recover::run(options)),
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

/// Like [`run`], on a runtime that the caller has configured.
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
