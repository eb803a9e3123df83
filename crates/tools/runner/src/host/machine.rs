//! A host's settings, and the resources that all of its functions share.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use levada_client::Client;
use tokio::sync::Semaphore;

use super::interpreter::Interpreters;
use super::sandbox::{SandboxMode, Sandboxes};
use super::sdk::Sdks;
use super::workspace::Workspace;
use crate::limits::DOWNLOADS_MAX;
use crate::memory::Memory;
use crate::output::Output;

/// The settings of a function host.
#[derive(Clone, Debug)]
pub struct HostConfig {
    /// One client for each node; at least one. Their credentials select the account.
    pub clients: Vec<Client>,
    /// The arguments before each command, through which it calls [`crate::become_child`].
    pub launcher: Vec<OsString>,
    /// The directory for unpacked code and downloaded SDKs. Hosts of one account can share it.
    pub cache: PathBuf,
    /// Whether to download an AWS SDK that a function imports and the machine lacks.
    pub downloads_sdks: bool,
    /// Whether functions run in a sandbox.
    pub sandbox: SandboxMode,
    /// Paths that a sandbox hides even if they are inside a mounted directory.
    pub hidden: Vec<PathBuf>,
    /// Whether a package can refer to a local directory.
    pub hot_reloads: bool,
    /// Concurrent invocations of one function.
    pub concurrency: usize,
    /// Processes of all functions.
    pub processes_max: usize,
    /// How long an unused process is retained.
    pub idle_timeout: Duration,
    /// How long credentials, and the processes that have them, are used for new invocations.
    pub recycle_after: Duration,
}

pub(super) struct Machine {
    pub(super) config: HostConfig,
    pub(super) output: Output,
    pub(super) memory: Arc<Memory>,
    pub(super) workspace: Workspace,
    pub(super) interpreters: Interpreters,
    pub(super) sdks: Sdks,
    pub(super) sandboxes: Sandboxes,
    /// Limits the packages in memory.
    pub(super) downloads: Semaphore,
    /// The certificates that functions need to trust the nodes, if the system's do not suffice.
    pub(super) ca_bundle: Option<PathBuf>,
    pub(super) is_stopping: AtomicBool,
    failovers: AtomicUsize,
}

impl Machine {
    pub(super) fn open(config: HostConfig, output: Output) -> io::Result<Self> {
        let workspace = Workspace::open(&config.cache).map_err(|error| {
            io::Error::other(format!(
                "failed to use {}: {error}; choose another directory with --cache",
                config.cache.display()
            ))
        })?;
        let certificates = config.clients[0].trust_store().map_err(io::Error::other)?;
        Ok(Self {
            ca_bundle: workspace.write_ca_bundle(&certificates)?,
            sdks: Sdks::new(config.downloads_sdks, output.clone()),
            sandboxes: Sandboxes::new(
                config.sandbox,
                config.hidden.iter().chain([&config.cache]).cloned(),
                output.clone(),
            ),
            interpreters: Interpreters::default(),
            downloads: Semaphore::new(DOWNLOADS_MAX),
            memory: Arc::default(),
            is_stopping: AtomicBool::new(false),
            failovers: AtomicUsize::new(0),
            workspace,
            config,
            output,
        })
    }

    /// The index of the node that the host and its functions currently use.
    pub(super) fn node_index(&self) -> usize {
        self.failovers.load(Ordering::Relaxed) % self.config.clients.len()
    }

    pub(super) fn endpoint(&self) -> &str {
        self.config.clients[self.node_index()].endpoint().url()
    }

    pub(super) fn fail_over(&self) {
        self.failovers.fetch_add(1, Ordering::Relaxed);
    }
}
