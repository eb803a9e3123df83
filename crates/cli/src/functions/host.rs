//! `levada functions host`: the options of a function host.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, value_parser};
use levada_runner::{HostConfig, RunError, SESSION_USE_SECS_MAX, SandboxMode};
use tokio::sync::oneshot;

use super::processes::{launcher, parse_concurrency};
use crate::connection::{ProfileArgs, variable};

pub(super) const EXAMPLES: &str = "\
Examples:
  levada functions host
  levada functions host --profile team-a --endpoint http://node1:4566 --endpoint http://node2:4566

The host serves all regions of the account that its credentials belong to.
Functions can access the same networks as this command. Without a sandbox, they can also access its files.";

#[derive(Args)]
pub(crate) struct Options {
    /// URL of a node; repeat the option for failover [default: AWS_ENDPOINT_URL_LAMBDA, then
    /// LEVADA_ENDPOINT, AWS_ENDPOINT_URL, the profile's endpoint_url, http://127.0.0.1:4566]
    #[arg(long, visible_alias = "endpoint-url", value_name = "URL")]
    endpoint: Vec<String>,
    /// AWS region for signing the host's own requests; functions of all regions are served [default: AWS_REGION, then
    /// AWS_DEFAULT_REGION, the profile's region, us-east-1]
    #[arg(long, value_name = "REGION")]
    region: Option<String>,
    #[command(flatten)]
    aws: ProfileArgs,
    /// Maximum number of concurrent invocations of each function.
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = parse_concurrency)]
    concurrency: usize,
    /// Maximum number of processes of all functions.
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = parse_concurrency)]
    max_processes: usize,
    /// Seconds after which an unused process is stopped.
    #[arg(long, value_name = "SECS", default_value_t = 300)]
    idle_timeout: u64,
    /// Seconds after which a function gets new processes with new credentials.
    #[arg(long, value_name = "SECS", default_value_t = SESSION_USE_SECS_MAX, value_parser = value_parser!(u32).range(1..=i64::from(SESSION_USE_SECS_MAX)))]
    recycle_after: u32,
    /// Directory for unpacked code and downloaded SDKs [default: levada/functions in XDG_CACHE_HOME or ~/.cache]
    #[arg(long, value_name = "DIR")]
    cache: Option<PathBuf>,
    /// Do not download an AWS SDK that a function imports and this machine lacks.
    #[arg(long)]
    no_download: bool,
    /// Run functions under bubblewrap: auto (if it works on this machine), required or off.
    #[arg(long, value_name = "MODE", default_value = "auto")]
    sandbox: SandboxMode,
    /// A path that sandboxes must not expose, for `levada serve --run-functions`.
    #[arg(long, hide = true)]
    hide: Vec<PathBuf>,
    /// Run code from local directories, for `levada serve --dev`.
    #[arg(long, hide = true)]
    hot_reload: bool,
    /// Exit immediately when standard input closes, for `levada serve --run-functions`.
    #[arg(long, hide = true)]
    exit_with_stdin: bool,
}

pub(super) fn run(options: Options, shutdown_max: Duration) -> Result<(), RunError> {
    let config = HostConfig {
        clients: options
            .aws
            .clients("lambda", &options.endpoint, options.region)?,
        launcher: launcher(),
        cache: options.cache.unwrap_or_else(default_cache),
        downloads_sdks: !options.no_download,
        sandbox: options.sandbox,
        hidden: options.hide,
        hot_reloads: options.hot_reload,
        concurrency: options.concurrency,
        processes_max: options.max_processes,
        idle_timeout: Duration::from_secs(options.idle_timeout),
        recycle_after: Duration::from_secs(options.recycle_after.into()),
    };
    // A process is killed when the thread that started it exits, so all are started from this thread.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let result = runtime.block_on(async {
        tokio::select! {
            result = levada_runner::host(config) => result,
            () = stdin_closed(), if options.exit_with_stdin => Ok(()),
        }
    });
    runtime.shutdown_timeout(shutdown_max);
    result
}

fn default_cache() -> PathBuf {
    let default_cache_dir = || PathBuf::from(variable("HOME").unwrap_or_default()).join(".cache");
    variable("XDG_CACHE_HOME")
        .map_or_else(default_cache_dir, PathBuf::from)
        .join("levada/functions")
}

async fn stdin_closed() {
    let (sender, closed) = oneshot::channel();
    std::thread::spawn(move || sender.send(io::copy(&mut io::stdin(), &mut io::sink())));
    // A read error also means that the node has exited.
    let _ = closed.await;
}
