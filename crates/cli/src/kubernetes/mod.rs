//! `levada kubernetes`: the sidecar and hook of a StatefulSet's pods, which automate `levada cluster`.
//!
//! The StatefulSet's `replicas` is the desired member count, but Kubernetes does not notify pods of it, so each pod has
//! a sidecar that polls it (`members`). The sidecar of the lowest live member adds running pods that are not members,
//! and removes members whose pods were scaled away. It uses the same operations and checks as an operator. `pre-stop`
//! is the node's `preStop` hook. If a member would lose its pod before it has left, either of them defers the scale-down
//! (ADR 20).

mod api;
mod plan;
mod pre_stop;

use std::io::Write as _;
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::signal::unix::{SignalKind, signal};

use crate::connection::NodeArgs;
use crate::document::parse;
use crate::error::Error;
use api::{Api, Scale};
use plan::{Deferral, Names, Resize, Step};

/// How often the StatefulSet and the members are compared.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The delay between two attempts to reach the API server.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// How long a pod may take to accept a connection before it counts as not running yet.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Attempts of a starting or stopping pod to reach the API server.
const REQUESTS_MAX: u32 = 3;
/// How often an unchanged error or wait is logged again.
const REPEAT_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Where the pod is.
#[derive(Args)]
pub(crate) struct Pod {
    /// Name of this pod, including its StatefulSet ordinal, such as levada-0.
    #[arg(long, value_name = "NAME", env = "POD_NAME")]
    pod: String,
    /// Kubernetes namespace of this pod.
    #[arg(long, value_name = "NAME", env = "POD_NAMESPACE")]
    namespace: String,
    /// Name of the headless Service that provides the pods' DNS names.
    #[arg(long, value_name = "NAME", env = "LEVADA_KUBERNETES_SERVICE")]
    service: String,
    /// DNS domain of the Kubernetes cluster.
    #[arg(
        long,
        value_name = "DOMAIN",
        env = "LEVADA_KUBERNETES_DOMAIN",
        default_value = "cluster.local"
    )]
    domain: String,
    /// Port for traffic between nodes.
    #[arg(
        long,
        value_name = "PORT",
        env = "LEVADA_KUBERNETES_PEERS_PORT",
        default_value_t = 7100
    )]
    peers_port: u16,
    #[command(flatten)]
    node: NodeArgs,
}

/// What a pod runs.
#[derive(Subcommand)]
pub(crate) enum Command {
    /// Run as a sidecar that adds and removes cluster nodes to match the StatefulSet's replica
    /// count.
    Members {
        #[command(flatten)]
        pod: Pod,
    },
    /// Prepare a node for shutdown; use this command as the pod's preStop hook.
    ///
    /// On a scale-down, it waits until the node has been removed from the cluster. If that takes too
    /// long, it restores the StatefulSet's replica count until the removal has finished. Otherwise it
    /// transfers the node's partition leadership to other nodes.
    PreStop {
        #[command(flatten)]
        pod: Pod,
        /// Seconds to keep serving before transferring leadership, so that Kubernetes Services can
        /// stop routing to the pod.
        #[arg(long, value_name = "SECONDS", default_value_t = 5)]
        linger_secs: u64,
        /// Maximum number of seconds to wait for the node's removal from the cluster on a
        /// scale-down.
        #[arg(long, value_name = "SECONDS", default_value_t = 540)]
        leave_secs: u64,
    },
}

/// Runs the command.
pub(crate) async fn run(mut command: Command) -> Result<(), Error> {
    // The hook runs in the node's container, where the variable names the node's object store.
    let (Command::Members { pod } | Command::PreStop { pod, .. }) = &mut command;
    pod.node.ignores_aws_endpoint = true;
    match command {
        Command::Members { pod } => {
            let mut terminate = signal(SignalKind::terminate())?;
            let mut interrupt = signal(SignalKind::interrupt())?;
            tokio::select! {
                never = reconcile_members(&pod) => never,
                _ = terminate.recv() => Ok(()),
                _ = interrupt.recv() => Ok(()),
            }
        }
        Command::PreStop {
            pod,
            linger_secs,
            leave_secs,
        } => pre_stop::run(&pod, linger_secs, Duration::from_secs(leave_secs)).await,
    }
}

impl Pod {
    fn names(&self) -> Result<Names, Error> {
        Names::new(
            &self.pod,
            &self.service,
            &self.namespace,
            &self.domain,
            self.peers_port,
        )
        .ok_or_else(|| {
            Error::Message(format!(
                "invalid StatefulSet pod name {:?}: expected a name that ends in a hyphen and a \
                 number, such as levada-0",
                self.pod
            ))
        })
    }

    async fn scale(&self, names: &Names) -> Result<Scale, Error> {
        Api::in_cluster()?
            .scale(names)
            .await
            .map_err(|error| {
                Error::Message(format!(
                    "failed to read the replica count from the Kubernetes API server, so pods cannot join or leave: {error}"
                ))
            })
    }

    async fn replicas_with_retries(&self, names: &Names) -> Result<u64, Error> {
        for _ in 1..REQUESTS_MAX {
            if let Ok(scale) = self.scale(names).await {
                return Ok(scale.replicas);
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
        Ok(self.scale(names).await?.replicas)
    }
}

/// Reconciles periodically. Fails if the API server is unusable at startup, which makes the pod unready and stops a rollout.
/// Later errors are only logged: an API server outage must not remove every pod from the Service.
async fn reconcile_members(pod: &Pod) -> Result<(), Error> {
    let names = pod.names()?;
    if Api::is_in_pod() {
        pod.replicas_with_retries(&names).await?;
    }
    print_progress(&format!(
        "keeping the cluster membership in sync with StatefulSet {}",
        names.set
    ))?;
    let mut said = String::new();
    let mut logged_at = Instant::now();
    loop {
        let line = match reconcile(pod, &names).await {
            Ok(line) => line,
            Err(error) => error.to_string(),
        };
        if !line.is_empty() && (line != said || logged_at.elapsed() >= REPEAT_LOG_INTERVAL) {
            logged_at = Instant::now();
            print_progress(&line)?;
        }
        said = line;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Compares the members with the StatefulSet, and takes the next step. Returns what was done; empty if nothing.
async fn reconcile(pod: &Pod, names: &Names) -> Result<String, Error> {
    let status = parse(&pod.node.status().await?)?;
    if !plan::is_coordinator(&status, names) {
        return Ok(String::new());
    }
    // A deferral is stored before the replica count is restored, so it must be read after that count.
    let (scale, api) = (pod.scale(names).await?, Api::in_cluster()?);
    let deferral = api.deferral(names).await?;
    let desired = plan::desired_members(scale.replicas, deferral);
    match plan::resize(&status, scale.replicas, deferral, names) {
        None => {}
        // The removal must continue even if the deferral fails.
        Some(Resize::Defer(deferral)) => print_progress(
            &defer(names, &scale, deferral)
                .await
                .unwrap_or_else(|error| error.to_string()),
        )?,
        Some(Resize::Finish(target)) => {
            api.set_replicas(names, &scale, target).await?;
            api.set_deferral(names, None).await?;
            return Ok(format!(
                "finished the deferred scale-down to {target} replicas"
            ));
        }
        Some(Resize::ClearDeferral) => api.set_deferral(names, None).await?,
    }
    let operate = async |name: &str, body: Value| {
        pod.node
            .admin::<Value>(&format!("cluster/{name}"), &body)
            .await
    };
    match plan::step(&status, desired, names) {
        None if desired != scale.replicas => Ok(format!(
            "the scale-down to {desired} replicas is deferred until the data of the other pods has moved"
        )),
        None => Ok(String::new()),
        Some(Step::Remove(address)) => {
            operate("remove", json!({ "node": address })).await?;
            Ok(format!("scaling to {desired} replicas: removing {address}"))
        }
        Some(Step::Cancel(address)) => {
            operate("cancel", json!({})).await?;
            Ok(format!(
                "scaling to {desired} replicas: cancelled adding {address}"
            ))
        }
        Some(Step::Add(address)) if is_listening(&address).await => {
            operate("add", json!({ "address": address })).await?;
            Ok(format!("scaling to {desired} replicas: adding {address}"))
        }
        Some(Step::Add(address)) => Ok(format!(
            "scaling to {desired} replicas: waiting for the pod at {address}"
        )),
    }
}

/// Whether a process listens at an address. A member is added only then: other changes have to wait until it has
/// joined.
async fn is_listening(address: &str) -> bool {
    tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address))
        .await
        .is_ok_and(|connected| connected.is_ok())
}

/// Restores the replica count, so that Kubernetes recreates the departing pods with their volumes.
async fn defer(names: &Names, scale: &Scale, deferral: Deferral) -> Result<String, Error> {
    let (api, Deferral { target, replicas }) = (Api::in_cluster()?, deferral);
    let deferred = async {
        api.set_deferral(names, Some(deferral)).await?;
        api.set_replicas(names, scale, replicas).await
    };
    deferred.await.map_err(|error| {
        Error::Message(format!(
            "failed to defer the scale-down, so partitions may become unavailable; if they do, scale to {replicas} replicas again: {error}"
        ))
    })?;
    Ok(format!(
        "deferred the scale-down to {target} replicas: {replicas} pods run until their data has moved"
    ))
}

fn print_progress(line: &str) -> Result<(), Error> {
    writeln!(std::io::stderr(), "levada: {line}")?;
    Ok(())
}
