//! `levada kubernetes`: the sidecar and hook of a StatefulSet's pods, which automate `levada cluster`.
//!
//! The StatefulSet's `replicas` is the desired member count, but Kubernetes does not notify pods of it, so each pod has
//! a sidecar that polls it (`members`). The sidecar of the lowest live member adds running pods that are not members,
//! and removes members whose pods were scaled away. It uses the same operations and checks as an operator. `pre-stop`
//! is the node's `preStop` hook.

mod api;
mod plan;

use std::io::Write as _;
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use levada_admin_model::cluster::StepDown;
use levada_admin_model::status::Status;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::signal::unix::{SignalKind, signal};

use crate::connection::NodeArgs;
use crate::document::parse;
use crate::error::Error;
use api::Api;
use plan::{Names, Step};

/// How often the StatefulSet and the members are compared.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How often a stopping pod checks whether its node has been removed.
const LEAVE_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a pod may take to accept a connection before it counts as not running yet.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Attempts of a starting or stopping pod to reach the API server.
const REQUESTS_MAX: u32 = 3;
/// How often an unchanged error or wait is logged again.
const REPEAT_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// After a cancelled scale-down, the terminating pods restart this far apart.
const RESTART_SPACING: Duration = Duration::from_secs(60);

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
    /// On a scale-down, it waits until the node has been removed from the cluster. Otherwise it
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
        #[arg(long, value_name = "SECONDS", default_value_t = 2_592_000)]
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
        } => pre_stop(&pod, linger_secs, Duration::from_secs(leave_secs)).await,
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

    /// The desired number of pods.
    async fn replicas(&self, names: &Names) -> Result<u64, Error> {
        Api::in_cluster()?
            .replicas(&self.namespace, &names.set)
            .await
            .map_err(|error| {
                Error::Message(format!(
                    "failed to read the replica count from the Kubernetes API server, so pods cannot join or leave: {error}"
                ))
            })
    }

    async fn replicas_with_retries(&self, names: &Names) -> Result<u64, Error> {
        for _ in 1..REQUESTS_MAX {
            if let Ok(replicas) = self.replicas(names).await {
                return Ok(replicas);
            }
            tokio::time::sleep(LEAVE_POLL_INTERVAL).await;
        }
        self.replicas(names).await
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
    let desired = pod.replicas(names).await?;
    let operate = async |name: &str, body: Value| {
        pod.node
            .admin::<Value>(&format!("cluster/{name}"), &body)
            .await
    };
    match plan::step(&status, desired, names) {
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

async fn pre_stop(pod: &Pod, linger_secs: u64, leave_max: Duration) -> Result<(), Error> {
    let names = pod.names()?;
    let Some(target) = scale_down_target(pod, &names).await else {
        tokio::time::sleep(Duration::from_secs(linger_secs)).await;
        let client = pod.node.client().await?;
        let done = client
            .admin::<Value>("cluster/step-down", &json!({}))
            .await?;
        return print_progress(&format!(
            "transferred leadership of {} partitions",
            parse::<StepDown>(&done)?.handed_over
        ));
    };
    print_progress(&format!(
        "the StatefulSet was scaled down; waiting for {} to be removed from the cluster",
        pod.pod
    ))?;
    let started = Instant::now();
    // A removed node closes its ports. The status of a node that never was a member names no node.
    while started.elapsed() < leave_max {
        match pod.node.status::<Value>().await {
            Ok(document) if parse::<Status>(&document)?.node.is_some() => {
                let status = parse::<Status>(&document)?;
                match pod.replicas(&names).await {
                    Ok(desired) if names.own < desired && status.change.is_none() => {
                        tokio::time::sleep(RESTART_SPACING.mul_f64((names.own - target) as f64))
                            .await;
                        return print_progress("the scale-down was cancelled");
                    }
                    Ok(0) | Err(_) if !plan::has_live_member_below(&status, target, &names) => {
                        return print_progress("the cluster was stopped or deleted");
                    }
                    _ => {}
                }
            }
            Err(_) if is_listening(&format!("127.0.0.1:{}", pod.peers_port)).await => {}
            _ => return print_progress("the node was removed from the cluster"),
        }
        tokio::time::sleep(LEAVE_POLL_INTERVAL).await;
    }
    print_progress(
        "timed out waiting for the node's removal; the cluster will finish it in the background",
    )
}

/// The number of pods that remain, if this pod is not among them. If that can't be found out, the pod is assumed to stay.
async fn scale_down_target(pod: &Pod, names: &Names) -> Option<u64> {
    match pod.replicas_with_retries(names).await {
        // With 0 replicas the whole cluster is stopped, and later starts again with its volumes.
        Ok(desired) => (1..=names.own).contains(&desired).then_some(desired),
        Err(error) => {
            // If the standard error is closed, the message is lost.
            let _ = print_progress(&error.to_string());
            None
        }
    }
}

fn print_progress(line: &str) -> Result<(), Error> {
    writeln!(std::io::stderr(), "levada: {line}")?;
    Ok(())
}
