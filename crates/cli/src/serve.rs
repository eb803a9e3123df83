//! `levada serve`: its options, and the node's process.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use levada_server::doctor::is_this_machine;
use levada_server::{Config, Ending, Spoken};
use tokio::runtime::Builder;

use crate::master_keys::master_keys;
use crate::{failed, run_with};

pub(crate) const EXAMPLES: &str = "\
Examples:
  levada serve
  levada serve --port 4567 --data ./second
  levada serve --listen 0.0.0.0:4566 --data /data     for other machines; callers need a key
  levada serve --config cluster-configs/three-node/node-1.toml
  levada serve --tls-self-signed            also https://127.0.0.1:4443; clients trust ./levada-data/tls/certificate.pem

An option comes before its variable (LEVADA_HTTP_LISTEN, LEVADA_DATA_DIR), and that before the file.
docs/operations/configuration.md describes every setting.";

/// What a node is told on the command line.
#[derive(Args)]
pub(crate) struct Options {
    /// A TOML file; without it a single node with the defaults.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Where clients are served, such as 127.0.0.1:4566, localhost:4566, or :4566 for every address of this machine.
    #[arg(long, alias = "host", value_name = "ADDRESS")]
    listen: Option<String>,
    /// The port alone; the address stays.
    #[arg(long, short, value_name = "PORT")]
    port: Option<u16>,
    /// Where the node keeps its data; ./levada-data if nothing says otherwise.
    #[arg(long, alias = "data-dir", value_name = "DIR")]
    data: Option<String>,
    /// Also serve over TLS, here. Without it: the address of http.listen, port 4443.
    #[arg(long, value_name = "ADDRESS")]
    tls_listen: Option<String>,
    /// The certificate and its chain, in PEM form.
    #[arg(long, value_name = "FILE")]
    tls_certificate: Option<String>,
    /// The certificate's private key, in PEM form.
    #[arg(long, value_name = "FILE")]
    tls_key: Option<String>,
    /// Make certificate and key if they are not there: in the data directory, if their files are not named.
    #[arg(long)]
    tls_self_signed: bool,
    /// Serve requests, but run no deliveries, event source mappings, alarms or stream applications. Use it to delete a resource that crashes the node.
    #[arg(long)]
    pause_workers: bool,
}

impl Options {
    /// The settings that the options give, with the variables that they override.
    fn spoken(&self) -> Vec<Spoken> {
        let port = self.port.map(|port| port.to_string());
        let self_signed = self.tls_self_signed.then(|| "true".to_owned());
        let paused = self.pause_workers.then(|| "true".to_owned());
        let all = [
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
            value.clone().map(|value| Spoken {
                option,
                variable,
                value,
            })
        };
        all.into_iter().filter_map(spoken).collect()
    }
}

/// Runs a node until it is told to stop.
pub(crate) fn run(options: Options) -> ExitCode {
    let variable = |name: &str| std::env::var(name).ok();
    let config = Config::load_with(options.config.as_deref(), variable, &options.spoken());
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
