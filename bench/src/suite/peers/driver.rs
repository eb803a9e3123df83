//! Runs the load driver in `bench/peers` against a cluster.

use std::process::Command;

use serde::{Deserialize, Serialize};

use super::clusters::{Cluster, program};
use crate::load::{Latency, Report};
use crate::suite::Bench;
use crate::suite::server::{Server, stdout_of};
use crate::usage;

/// The environment variable with the driver's path.
pub(super) const VARIABLE: &str = "PEERS_DRIVER_BIN";

#[derive(Clone, Copy, Serialize)]
pub(super) struct Load {
    /// The maximum number of unconfirmed sends.
    pub(super) in_flight: usize,
    /// `None` selects a closed loop, which measures the maximum rate.
    pub(super) offered_per_s: Option<u64>,
}

/// The result of one run.
#[derive(Clone, Copy, Deserialize, Serialize)]
pub(super) struct Round {
    /// Includes the warm-up.
    messages: u64,
    duplicates: u64,
    pub(super) messages_per_s: f64,
    pub(super) latency: Latency,
    pub(super) overloaded: bool,
    #[serde(default)]
    server_cpu_s: f64,
}

impl Round {
    pub(super) fn report(self, name: String) -> Report {
        Report {
            name,
            messages: self.messages,
            messages_per_s: self.messages_per_s,
            latency: self.latency,
            errors: 0,
            first_error: None,
            cpu_s_per_100k: Some(self.server_cpu_s * 1e5 / self.messages.max(1) as f64),
        }
    }
}

pub(super) async fn run(bench: &Bench, cluster: &Cluster, load: Load) -> Result<Round, String> {
    let endpoints: Vec<&str> = cluster.nodes.iter().map(|node| &*node.http).collect();
    let pids: Vec<u32> = cluster.nodes.iter().map(Server::pid).collect();
    let mut command = Command::new(program(VARIABLE)?);
    command.args([
        format!("-protocol={}", cluster.protocol),
        format!("-endpoints={}", endpoints.join(",")),
        format!("-in-flight={}", load.in_flight),
        format!("-rate={}", load.offered_per_s.unwrap_or(0)),
        format!("-duration={}s", bench.seconds(3, 1).as_secs()),
        "-warmup=700ms".to_owned(),
    ]);
    // Otherwise, the kernel would write the previous broker's unsynced data during this run.
    rustix::fs::sync();
    let cpu_before_s = usage::cpu_s(&pids);
    let output = tokio::task::spawn_blocking(move || stdout_of(&mut command)).await;
    let output = output.map_err(|error| error.to_string())??;
    let round: Round = serde_json::from_str(&output)
        .map_err(|error| format!("invalid output from the driver: {error}"))?;
    Ok(Round {
        server_cpu_s: usage::cpu_s(&pids) - cpu_before_s,
        ..round
    })
}
