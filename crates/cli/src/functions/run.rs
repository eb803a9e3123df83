//! `levada functions run`: the supervisor's options, and the launcher of its child processes.

use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::thread::available_parallelism;

use clap::Args;
use levada_runner::{CONCURRENCY_MAX, Config, Source};

use super::Error;
use super::processes::{launcher, parse_concurrency};
use crate::connection::ProfileArgs;

pub(super) const EXAMPLES: &str = "\
Examples:
  levada functions run resize -- python3 -m awslambdaric app.handler
  levada functions run resize:prod -- python3 -m awslambdaric app.handler
  levada functions run bill --on arn:aws:sqs:us-east-1:000000000000:orders -- ./bootstrap
  levada functions run count --concurrency 4 --memory 512 -- java -cp 'lib/*' \\
    com.amazonaws.services.lambda.runtime.api.client.AWSLambda example.Handler::handle

COMMAND must start your handler with the AWS Lambda runtime interface client for its language.";

/// Which function, and how.
#[derive(Args)]
pub(crate) struct Options {
    /// Function name; the function is created if it does not exist.
    ///
    /// Use NAME:VERSION or NAME:ALIAS to handle only that version or alias. A plain NAME also
    /// handles all versions and aliases that are not run separately.
    name: String,
    /// Command that starts the function, with its arguments.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
    /// URL of a node; repeat the option for failover [default: AWS_ENDPOINT_URL_LAMBDA, then
    /// LEVADA_ENDPOINT, AWS_ENDPOINT_URL, the profile's endpoint_url, http://127.0.0.1:4566]
    #[arg(long, visible_alias = "endpoint-url", value_name = "URL")]
    endpoint: Vec<String>,
    /// AWS region of the function [default: AWS_REGION, then AWS_DEFAULT_REGION, the profile's
    /// region, us-east-1]
    #[arg(long, value_name = "REGION")]
    region: Option<String>,
    #[command(flatten)]
    aws: ProfileArgs,
    /// Maximum number of concurrent invocations, each in its own process [default: the number of
    /// CPU cores]
    #[arg(long, value_name = "N", value_parser = parse_concurrency)]
    concurrency: Option<usize>,
    /// Invocation timeout in seconds, after which the process is killed [default: the function's
    /// current timeout, or 3 for a new function]
    #[arg(long, value_name = "SECS", value_parser = clap::value_parser!(u32).range(1..))]
    timeout: Option<u32>,
    /// Memory limit in MB for each process and its children; a process that exceeds it is killed
    /// [default: the function's current limit, or 128 for a new function]
    #[arg(long, value_name = "MB", value_parser = clap::value_parser!(u32).range(1..))]
    memory: Option<u32>,
    /// ARN of a queue, stream or topic to add as an event source of the function. Can be repeated.
    #[arg(long, value_name = "ARN")]
    on: Vec<String>,
    /// Do not store the function's output in CloudWatch Logs.
    #[arg(long)]
    no_cloudwatch_logs: bool,
}

/// Whose child it is, and what it becomes.
#[derive(Args)]
pub(crate) struct ChildOptions {
    /// Parent process ID; the command is killed when that process exits.
    #[arg(long)]
    of: u32,
    /// Command to run, with its arguments.
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

/// Runs a function.
pub(super) fn run(options: Options) -> Result<(), Error> {
    let sources = options.on.iter().map(|arn| Source::parse(arn));
    let cores = available_parallelism().map_or(1, NonZeroUsize::get);
    let config = Config {
        name: options.name,
        command: options.command,
        launcher: launcher(),
        clients: options
            .aws
            .clients("lambda", &options.endpoint, options.region)?,
        variables: options.aws.child_variables(),
        concurrency: options.concurrency.unwrap_or(cores.min(CONCURRENCY_MAX)),
        timeout_secs: options.timeout,
        memory_mb: options.memory,
        stores_logs: !options.no_cloudwatch_logs,
        sources: sources.collect::<Result<_, _>>()?,
    };
    // Use one thread: each event needs little work, and two threads would only wake each other. The children are killed
    // when this thread exits, so it must live until the end.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let ended = runtime.block_on(levada_runner::run(config));
    runtime.shutdown_timeout(crate::RUNTIME_SHUTDOWN_MAX);
    Ok(ended?)
}

/// Replaces this process with a function's command. Returns only on failure.
pub(super) fn become_child(options: &ChildOptions) -> Error {
    let command = options.command.first().cloned().unwrap_or_default();
    Error::Child {
        command: command.to_string_lossy().into_owned(),
        error: levada_runner::become_child(options.of, &options.command),
    }
}
