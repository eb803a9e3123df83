//! The supervisor process: its configuration, slots and signals.

use std::ffi::OsString;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use http::HeaderValue;
use levada_client::{Client, Signals};
use levada_types::hex;
use levada_wire::lambda::LATEST;
use thiserror::Error;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

use crate::child::Ending;
use crate::function::Function;
use crate::limits::NAME_CHARS_MAX;
use crate::log_shipper::LogShipper;
use crate::memory::Memory;
use crate::node::channel::NodeChannel;
use crate::node::exchange::Exchange;
use crate::node::requests::{self, ServedFunction, Source};
use crate::node::{NodeClient, Nodes};
use crate::output::Output;
use crate::process::{CommandError, find_program};
use crate::slot::{Failed, Slot};

/// The supervisor's configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// The function's name, optionally followed by a colon and a version or alias to run separately.
    pub name: String,
    /// A program and its arguments, started by its runtime client.
    pub command: Vec<OsString>,
    /// The arguments before each child's command, through which it calls [`crate::become_child`]. May be empty.
    pub launcher: Vec<OsString>,
    /// One client for each node; at least one. Their region is the function's.
    pub clients: Vec<Client>,
    /// Variables that each child gets as if it had inherited them.
    pub variables: Vec<(String, String)>,
    /// The number of concurrent invocations, each in its own process.
    pub concurrency: usize,
    /// The invocation timeout in seconds. `None` retains the current setting.
    pub timeout_secs: Option<u32>,
    /// The memory limit of each child. `None` retains the current setting.
    pub memory_mb: Option<u32>,
    /// Event sources to add to the function.
    pub sources: Vec<Source>,
    /// Whether the function's output is stored in CloudWatch Logs.
    pub stores_logs: bool,
}

/// Why a supervisor failed to start, or stopped.
#[derive(Debug, Error)]
pub enum RunError {
    /// The function name is invalid.
    #[error(
        "invalid function name {0:?}: use up to 64 letters, digits, - and _, optionally followed \
         by :VERSION or :ALIAS"
    )]
    Name(String),
    /// See [`CommandError`].
    #[error(transparent)]
    Command(#[from] CommandError),
    /// No child has started.
    #[error(transparent)]
    Start(Ending),
    /// The nodes rejected a request.
    #[error("{}", .0.with_node_hint())]
    Call(#[from] levada_client::Error),
    /// An event source does not exist or cannot be connected.
    #[error("failed to add {arn} as an event source: {error}")]
    Source {
        /// The source.
        arn: String,
        /// The nodes' error.
        error: Box<levada_client::Error>,
    },
    /// A second signal forced an immediate exit.
    #[error("stopped before all invocations had finished; the interrupted events will be retried")]
    Forced,
    /// The signal handlers could not be installed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Runs a function until SIGTERM or SIGINT, and lets running invocations finish. A second signal aborts them.
pub async fn run(config: Config) -> Result<(), RunError> {
    check(&config)?;
    let output = Output::standard();
    let mut signals = Signals::new()?;
    let (sender, stops) = mpsc::channel(1);
    let listening = tokio::spawn(async move {
        loop {
            signals.end().await;
            // An error means that the supervisor has already stopped.
            let _ = sender.send(()).await;
        }
    });
    let ended = supervise(config, &output, stops).await;
    listening.abort();
    output.end();
    ended
}

fn check(config: &Config) -> Result<(), RunError> {
    served(&config.name)?;
    let program = config.command.first().map(OsString::as_os_str);
    find_program(program.unwrap_or_default(), std::env::var_os("PATH"))?;
    Ok(())
}

/// Parses a function name with an optional version or alias.
fn served(text: &str) -> Result<ServedFunction, RunError> {
    let is_of_name = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    let is_name = |name: &str| {
        !name.is_empty() && name.len() <= NAME_CHARS_MAX && name.chars().all(is_of_name)
    };
    let (name, version) = match text.split_once(':') {
        Some((name, version)) => (name, Some(version).filter(|version| *version != LATEST)),
        None => (text, None),
    };
    if !is_name(name) || !version.is_none_or(|version| version.chars().all(is_of_name)) {
        return Err(RunError::Name(text.to_owned()));
    }
    let version = version
        .map(str::as_bytes)
        .map(HeaderValue::from_bytes)
        .transpose();
    Ok(ServedFunction {
        name: name.to_owned(),
        is_hosted: false,
        version: version.map_err(|_| RunError::Name(text.to_owned()))?,
    })
}

/// Runs a function until the first stop signal. A second one aborts it immediately.
pub(crate) async fn supervise(
    config: Config,
    output: &Output,
    mut stops: mpsc::Receiver<()>,
) -> Result<(), RunError> {
    let nodes = Arc::new(Nodes::new(&config.clients, output.clone()));
    let memory = Arc::new(Memory::default());
    let served = Arc::new(served(&config.name)?);
    let function = tokio::select! {
        known = register(&config, &served, &nodes, &memory, output) => known?,
        _ = stops.recv() => return Ok(()),
    };
    let function = Arc::new(function);
    let line = NodeClient::new(Arc::clone(&nodes), 0);
    let shipper = LogShipper::start(
        function.logs.clone().unwrap_or_default(),
        line,
        Arc::clone(&served),
        output.clone(),
    );
    let supervisor = hex(&rand::random::<[u8; 16]>());
    // Digits are always a valid header value.
    let header = |text: String| {
        HeaderValue::try_from(text.into_bytes()).unwrap_or(HeaderValue::from_static("-"))
    };
    let exchange = Exchange::new();
    let call = requests::exchange(&served, &header(supervisor.clone()));
    let running = Arc::clone(&exchange).run(Arc::clone(&nodes), call);
    let _exchanging = AbortOnDropHandle::new(tokio::spawn(running));
    let _looking = AbortOnDropHandle::new(tokio::spawn(memory.run_sampler()));
    let (stop, stopped) = watch::channel(false);
    let has_started = Arc::new(AtomicBool::new(false));
    // Dropping the set aborts all slots and kills their children.
    let mut slots = JoinSet::new();
    for (number, slot) in (1..=config.concurrency).zip(1..) {
        let channel = NodeChannel {
            slot,
            exchange: Arc::clone(&exchange),
            line: NodeClient::new(Arc::clone(&nodes), number),
            served: Arc::clone(&served),
            worker: header(format!("{supervisor}-{slot}")),
        };
        let slot = Slot {
            number,
            function: Arc::clone(&function),
            channel,
            stop: stopped.clone(),
            has_started: Arc::clone(&has_started),
        };
        slots.spawn(slot.run());
    }
    loop {
        tokio::select! {
            ended = slots.join_next() => match ended {
                None => {
                    shipper.finish(crate::limits::LOG_FLUSH_MAX).await;
                    return Ok(());
                }
                Some(Ok(Ok(()))) => {}
                Some(Ok(Err(Failed::Start(ending)))) => return Err(RunError::Start(ending)),
                Some(Ok(Err(Failed::Call(error)))) => return Err(error.into()),
                Some(Err(error)) => return Err(io::Error::from(error).into()),
            },
            _ = stops.recv() => {
                if stop.send_replace(true) {
                    return Err(RunError::Forced);
                }
                output.print("shutting down after the running invocations finish; send a second signal to \
                     stop immediately");
            }
        }
    }
}

/// Registers the function and connects its event sources. Also returns whether the node supports a shared connection.
async fn register(
    config: &Config,
    served: &ServedFunction,
    nodes: &Arc<Nodes>,
    memory: &Arc<Memory>,
    output: &Output,
) -> Result<Function, RunError> {
    let mut line = NodeClient::new(Arc::clone(nodes), 0);
    let known = line
        .register(served, config.timeout_secs, config.memory_mb)
        .await?;
    for source in &config.sources {
        let connected = line.connect_source(&known.arn, source).await;
        connected.map_err(|error| RunError::Source {
            arn: source.arn().to_owned(),
            error: Box::new(error),
        })?;
    }
    output.print(&format!(
        "{}: {} invocations at a time, timeout {} s, memory {} MB",
        known.arn, config.concurrency, known.timeout_secs, known.memory_mb
    ));
    let has_handler_argument = match (config.command.as_slice(), &known.handler) {
        ([_, .., last], Some(handler)) => last == handler.as_str(),
        _ => false,
    };
    let mut inherited = config.variables.clone();
    inherited.push((
        "AWS_EXECUTION_ENV".to_owned(),
        "AWS_Lambda_levada".to_owned(),
    ));
    let function = Function {
        name: served.name.clone(),
        version: LATEST.to_owned(),
        command: [config.launcher.as_slice(), &config.command].concat(),
        region: nodes.client(0).region().to_owned(),
        inherited,
        memory_mb: known.memory_mb,
        environment: Vec::new(),
        handler: known.handler.clone(),
        has_handler_argument,
        digest: String::new(),
        task_root: None,
        home: None,
        sandbox: None,
        log_group: String::new(),
        logs: config.stores_logs.then(Arc::default),
        output: output.clone(),
        memory: Arc::clone(memory),
    };
    Ok(function.configured(known))
}
