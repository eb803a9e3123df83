//! `levada serve`: its options, and the node's process.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use levada_server::doctor::is_this_machine;
use levada_server::{Config, Ending, OptionOverride};
use tokio::runtime::Builder;

use crate::master_keys::master_keys;
use crate::{failed, run_with};

pub(crate) const EXAMPLES: &str = "Examples:
  levada serve
  levada serve --dev
  levada serve --run-functions
  levada serve --port 4567 --data ./second
  levada serve --config /etc/levada.toml

  # Accept connections from other machines; clients need an access key
  levada serve --listen 0.0.0.0:4566 --data /data

  # Also serve https://127.0.0.1:4443; clients must trust ./levada-data/tls/certificate.pem
  levada serve --tls-self-signed

Command-line options override environment variables (such as LEVADA_HTTP_LISTEN and LEVADA_DATA_DIR),
which override the configuration file.";

/// What a node is told on the command line.
#[derive(Args)]
pub(crate) struct Options {
    /// TOML configuration file. If omitted, a single node runs with default settings.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Address to listen on for client requests, such as 127.0.0.1:4566, localhost:4566, or :4566
    /// for all interfaces.
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<String>,
    /// Port to listen on; overrides only the port of the listen address.
    #[arg(long, short, value_name = "PORT")]
    port: Option<u16>,
    /// Data directory [default: ./levada-data, or a temporary directory with --dev]
    #[arg(long, value_name = "DIR")]
    data: Option<String>,
    /// Address to listen on for HTTPS requests when TLS is configured [default: the host of
    /// http.listen, port 4443]
    #[arg(long, value_name = "ADDRESS")]
    tls_listen: Option<String>,
    /// PEM file with the TLS certificate and its chain.
    #[arg(long, value_name = "FILE")]
    tls_certificate: Option<String>,
    /// PEM file with the TLS private key.
    #[arg(long, value_name = "FILE")]
    tls_key: Option<String>,
    /// Generate a self-signed TLS certificate and key if they do not exist. They are stored in the
    /// data directory unless you specify their paths.
    #[arg(long)]
    tls_self_signed: bool,
    /// Allow changes from the web console, such as creating queues and publishing messages.
    #[arg(long)]
    console_changes: bool,
    /// The memory that the node may use, such as 2GiB. The default is the limit of its cgroup, or the machine's memory.
    #[arg(long, value_name = "SIZE")]
    memory_limit: Option<String>,
    /// Serve requests, but run no deliveries, event source mappings, alarms or stream applications. Use it to delete a resource that crashes the node.
    #[arg(long)]
    pause_workers: bool,
    /// Deploy this CloudFormation or SAM template before reporting ready. The stack is named after the file.
    #[arg(long, value_name = "FILE")]
    template: Option<String>,
    /// Run uploaded Lambda functions on this machine, by starting `levada functions host` for the default account. Functions are sandboxed only where bubblewrap works.
    #[arg(long)]
    run_functions: bool,
    /// Run a disposable single node for development and tests. Every start and `levada reset` deletes its data. It runs functions
    /// unless other machines can reach it.
    #[arg(long)]
    dev: bool,
}

impl Options {
    /// The settings that the options give, with the variables that they override.
    fn overrides(&self) -> Vec<OptionOverride> {
        let port = self.port.map(|port| port.to_string());
        let self_signed = self.tls_self_signed.then(|| "true".to_owned());
        let paused = self.pause_workers.then(|| "true".to_owned());
        let run_functions = self.run_functions.then(|| "true".to_owned());
        let console_changes = self.console_changes.then(|| "true".to_owned());
        let all = [
            (
                "--console-changes",
                "LEVADA_CONSOLE_CHANGES",
                &console_changes,
            ),
            ("--memory-limit", "LEVADA_MEMORY_LIMIT", &self.memory_limit),
            ("--template", "LEVADA_TEMPLATE", &self.template),
            ("--run-functions", "LEVADA_RUN_FUNCTIONS", &run_functions),
            ("--pause-workers", "LEVADA_PAUSE_WORKERS", &paused),
            ("--listen", "LEVADA_HTTP_LISTEN", &self.listen),
            ("--port", "LEVADA_HTTP_LISTEN", &port),
            ("--data", "LEVADA_DATA_DIR", &self.data),
            ("--tls-listen", "LEVADA_HTTP_TLS_LISTEN", &self.tls_listen),
            (
                "--tls-certificate",
                "LEVADA_HTTP_TLS_CERTIFICATE",
                &self.tls_certificate,
            ),
            ("--tls-key", "LEVADA_HTTP_TLS_KEY", &self.tls_key),
            (
                "--tls-self-signed",
                "LEVADA_HTTP_TLS_SELF_SIGNED",
                &self_signed,
            ),
        ];
        let spoken = |(option, variable, value): (&'static str, &'static str, &Option<String>)| {
            value.clone().map(|value| OptionOverride {
                option,
                variable,
                value,
            })
        };
        all.into_iter().filter_map(spoken).collect()
    }
}

/// Runs a node until it receives a stop signal.
pub(crate) fn run(options: Options) -> ExitCode {
    let variable = |name: &str| std::env::var(name).ok();
    let load = if options.dev {
        Config::load_dev
    } else {
        Config::load_with
    };
    let config = load(options.config.as_deref(), variable, &options.overrides());
    let started = config.and_then(|config| {
        levada_server::start_logs(&config.log)?;
        levada_server::warn_of_unknown_variables();
        Ok(config)
    });
    let config = match started {
        Ok(config) => config,
        Err(e) => return failed(e),
    };
    let keys = match master_keys(config.encryption.as_ref()) {
        Ok(keys) => keys,
        Err(e) => return failed(e),
    };
    match run_with(runtime(&config), levada_server::serve(config, keys)) {
        Ok(Ending::Graceful) => ExitCode::SUCCESS,
        // Ends without waiting for tasks: everything acknowledged is on disk.
        Ok(Ending::Forced) => std::process::exit(1),
        Err(e) => failed(e),
    }
}

/// Divides the cores among the members on this machine: more threads than cores only displace each other.
///
/// Threads are not pinned to cores. That gains less than 10 % on a dedicated machine, and loses about as much on a
/// shared one. Operators can use `taskset`.
fn runtime(config: &Config) -> Builder {
    let mut builder = Builder::new_multi_thread();
    // Tokio reads this variable itself.
    if std::env::var_os("TOKIO_WORKER_THREADS").is_none()
        && let Ok(cores) = std::thread::available_parallelism()
    {
        let members = config.peers.iter().flat_map(|peers| &peers.members);
        let local = members.filter(|member| is_this_machine(member)).count();
        builder.worker_threads(cores.get().div_ceil(local.max(1)));
    }
    builder
}
