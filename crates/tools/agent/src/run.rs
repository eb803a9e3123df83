//! The agent as a process: its flows, its signals and its status lines.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use levada_client::Signals;
use rustix::process::{Resource, getrlimit, setrlimit};
use thiserror::Error;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{MissedTickBehavior, interval};
use tracing::{info, warn};

use crate::checkpoint::{CheckpointError, Store};
use crate::config::Config;
use crate::flow::{Flow, FlowError};
use crate::limits;
use crate::send::Sender;
use crate::status::Counters;
use crate::tailer::Tailer;

/// Why an agent failed to start, or stopped.
#[derive(Debug, Error)]
pub enum RunError {
    /// The state directory can't be used.
    #[error("cannot use state directory {path}: {error}")]
    State {
        /// The directory, or its lock.
        path: PathBuf,
        /// The underlying error.
        error: io::Error,
    },
    /// Another agent uses the state directory.
    #[error("another agent is using {0}; stop that agent, or set a different state_dir")]
    Locked(PathBuf),
    /// See [`CheckpointError`].
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    /// See [`FlowError`].
    #[error(transparent)]
    Flow(#[from] FlowError),
    /// A second signal forced an immediate exit.
    #[error(
        "the agent was stopped before it had sent all records; it will send the rest when \
         restarted"
    )]
    Forced,
    /// The signal handlers could not be installed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Runs until SIGTERM or SIGINT.
pub async fn run(config: Config) -> Result<(), RunError> {
    let mut signals = Signals::new()?;
    let mut status_requests = signal(SignalKind::user_defined1())?;
    let _lock = lock(&config)?;
    raise_open_files();
    for note in &config.notes {
        warn!("{note}");
    }
    let (stop, stopped) = watch::channel(None);
    let mut flows = JoinSet::new();
    let mut counters = Vec::new();
    for flow in config.flows {
        let (title, target, bounds) = (flow.title.clone(), flow.target.clone(), flow.buffer);
        let (poll, mine) = (config.poll, Arc::new(Counters::default()));
        let store = Store::new(&config.state_dir, &flow.name);
        let counted = mine.clone();
        let tailer =
            spawn_blocking(move || Tailer::open(flow, poll, store, counted, Instant::now()));
        let tailer = tailer.await.map_err(FlowError::from)??;
        let sender = Sender::new(
            title.clone(),
            config.client.clone(),
            target,
            mine.clone(),
            stopped.clone(),
        );
        counters.push((title, mine));
        let flow = Flow {
            tailer,
            sender,
            bounds,
            poll,
            stop: stopped.clone(),
        };
        flows.spawn(flow.run());
    }
    info!(
        "started {} flows to {}",
        counters.len(),
        config.client.endpoint()
    );
    let log_status = || {
        for (title, counters) in &counters {
            info!("{title}: {}", counters.line());
        }
    };
    let mut status = interval(limits::STATUS_INTERVAL);
    status.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // The first tick completes immediately.
    status.tick().await;
    loop {
        tokio::select! {
            ended = flows.join_next() => match ended {
                Some(outcome) => outcome.map_err(FlowError::from)??,
                None => break,
            },
            () = signals.end() => {
                if stop.borrow().is_some() {
                    return Err(RunError::Forced);
                }
                stop.send_replace(Some(tokio::time::Instant::now() + limits::STOP_TIMEOUT));
            }
            _ = status_requests.recv() => log_status(),
            _ = status.tick() => log_status(),
        }
    }
    log_status();
    Ok(())
}

/// Two agents with one state directory would overwrite each other's checkpoints. The lock ends with the process.
fn lock(config: &Config) -> Result<File, RunError> {
    let directory = &config.state_dir;
    let failed = |path: &PathBuf, error| RunError::State {
        path: path.clone(),
        error,
    };
    fs::create_dir_all(directory).map_err(|e| failed(directory, e))?;
    let path = directory.join("lock");
    let file = File::options()
        .create(true)
        .truncate(false)
        .write(true)
        .open(&path)
        .map_err(|e| failed(&path, e))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(RunError::Locked(directory.clone())),
        Err(TryLockError::Error(e)) => Err(failed(&path, e)),
    }
}

/// macOS rejects a higher open file limit (`OPEN_MAX`), whatever hard limit it reports.
const MACOS_OPEN_FILES_MAX: u64 = 10_240;

/// Raises the limit of open files to the maximum: each followed file stays open.
fn raise_open_files() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if cfg!(target_os = "macos") {
        let most = limit.maximum.unwrap_or(MACOS_OPEN_FILES_MAX);
        limit.current = Some(most.min(MACOS_OPEN_FILES_MAX));
    }
    if let Err(e) = setrlimit(Resource::Nofile, limit) {
        warn!("failed to raise the open file limit: {e}");
    }
}
