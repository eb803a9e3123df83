//! `levada functions host`: runs the uploaded code of one account's functions.
//!
//! This module follows the list of functions. For each, a `worker` polls for invocations, builds a `deployment` of the invoked
//! version, and takes a process from the `pool`. Unlike a supervisor, a host polls without having a process, and starts one on demand.

mod deployment;
mod error;
mod hot_reload;
mod interpreter;
mod machine;
pub(crate) mod paths;
mod placement;
mod pool;
mod runtime;
pub(crate) mod sandbox;
mod sdk;
mod shell;
mod unzip;
mod worker;
mod workspace;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use levada_client::{Error, Request, Signals};
use levada_types::Backoff;
use serde::Deserialize;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use self::machine::Machine;
use self::pool::Pool;
use self::worker::{Listed, Worker};
use crate::limits::{CONNECT_TIMEOUT, HOSTED_FUNCTIONS_MAX, RETRY_DELAY_MAX, RETRY_DELAY_MIN};
use crate::node::Nodes;
use crate::output::Output;
use crate::run::RunError;

pub use self::machine::HostConfig;
pub use self::sandbox::SandboxMode;

#[derive(Deserialize)]
struct Listing {
    account: String,
    digest: String,
    functions: BTreeSet<Listed>,
}

/// Runs a host until SIGTERM or SIGINT, and lets running invocations finish. Dropping the future kills all processes.
pub async fn host(config: HostConfig) -> Result<(), RunError> {
    harden_process();
    let mut signals = Signals::new()?;
    let output = Output::standard();
    let pool = Arc::new(Pool::new(config.processes_max, config.idle_timeout));
    let machine = Arc::new(Machine::open(config, output.clone())?);
    machine.sandboxes.system(None).await?;
    let mut host = Host {
        nodes: Nodes::new(&machine.config.clients, output.clone()),
        machine: Arc::clone(&machine),
        pool: Arc::clone(&pool),
        workers: BTreeMap::new(),
        tasks: JoinSet::new(),
    };
    let serving = async {
        tokio::select! {
            error = host.follow() => return Err(RunError::Call(error)),
            () = signals.end() => {}
        }
        output.print("shutting down after the running invocations finish; send a second signal to stop immediately");
        tokio::select! {
            () = host.drain() => Ok(()),
            () = signals.end() => Err(RunError::Forced),
        }
    };
    let result = tokio::select! {
        result = serving => result,
        (never, ()) = async { tokio::join!(pool.stop_idle(), Arc::clone(&machine.memory).run_sampler()) } => match never {},
    };
    output.end();
    result
}

/// Both changes are best effort.
fn harden_process() {
    use rustix::process::{Resource, getrlimit, setrlimit};

    // Prevents functions from reading the host's credentials from /proc, unless they run as root.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable);
    // Each function needs a connection.
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    let _ = setrlimit(Resource::Nofile, limit);
}

struct Host {
    nodes: Nodes,
    machine: Arc<Machine>,
    pool: Arc<Pool>,
    /// Removing an entry stops its worker.
    workers: BTreeMap<Listed, DropGuard>,
    tasks: JoinSet<()>,
}

impl Host {
    /// Starts and stops workers as functions are created and deleted. Returns only if a node rejects the host.
    async fn follow(&mut self) -> Error {
        let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
        let (mut digest, mut is_first) = (String::new(), true);
        loop {
            match self.list(&digest, false).await {
                Ok(listing) => {
                    if digest.is_empty() {
                        let (account, endpoint) = (&listing.account, self.machine.endpoint());
                        self.machine.output.print(&format!(
                            "hosting the functions of account {account} at {endpoint}"
                        ));
                    }
                    self.reconcile(listing.functions, !is_first);
                    (digest, is_first) = (listing.digest, false);
                    backoff.reset();
                }
                Err(error) if error.is_retryable() => {
                    self.machine.output.print_failure(&error.with_node_hint());
                    self.machine.fail_over();
                    digest.clear();
                    sleep(backoff.next_jittered(rand::random())).await;
                }
                Err(error) => return error,
            }
        }
    }

    /// Waits until the list differs from `digest`, or for about 20 s. The request also tells the nodes that the account has a host.
    async fn list(&self, digest: &str, is_leaving: bool) -> Result<Listing, Error> {
        let body = json!({"digest": digest, "is_leaving": is_leaving}).to_string();
        let request = Request::rest("lambda", "/_function-host/functions", body);
        self.nodes
            .client(self.machine.node_index())
            .send(&request)
            .await?
            .json()
    }

    /// With `preloads`, new functions are prepared before their first invocation.
    fn reconcile(&mut self, functions: BTreeSet<Listed>, preloads: bool) {
        while self.tasks.try_join_next().is_some() {}
        self.workers
            .retain(|function, _| functions.contains(function));
        for function in functions {
            if self.workers.contains_key(&function) {
                continue;
            }
            if self.workers.len() >= HOSTED_FUNCTIONS_MAX {
                let message = format!(
                    "not serving {}: a host serves at most {HOSTED_FUNCTIONS_MAX} functions",
                    function.name
                );
                self.machine.output.print_failure(&message);
                continue;
            }
            let stop = CancellationToken::new();
            let worker = Worker::new(&self.machine, &self.pool, &function, stop.clone());
            self.tasks.spawn(worker.run(preloads));
            self.workers.insert(function, stop.drop_guard());
        }
    }

    async fn drain(&mut self) {
        self.machine.is_stopping.store(true, Ordering::Relaxed);
        self.workers.clear();
        // If this fails, the host's lease expires instead.
        let _ = timeout(CONNECT_TIMEOUT, self.list("", true)).await;
        while self.tasks.join_next().await.is_some() {}
    }
}
