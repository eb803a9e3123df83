//! Runs the load driver in `bench/peers` against a cluster.

use std::process::Command;

use serde::{Deserialize, Serialize};

use super::clusters::{Cluster, program};
use crate::load::{Latency, Report};
use crate::suite::server::{Server, stdout_of};
use crate::suite::{Bench, MESSAGE_BYTES, security};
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

impl Load {
    /// Sorts the rounds, and returns the median: by rate in a closed loop, and by p99 in an open loop.
    pub(super) fn median(self, rounds: &mut [Round]) -> Option<Round> {
        match self.offered_per_s {
            Some(_) => rounds.sort_by_key(|round| (round.overloaded, round.latency.p99_us)),
            None => rounds.sort_by(|a, b| a.messages_per_s.total_cmp(&b.messages_per_s)),
        }
        rounds.get(rounds.len() / 2).copied()
    }
}

/// The result of one run.
#[derive(Clone, Copy, Deserialize, Serialize)]
pub(super) struct Round {
    /// Includes the warm-up.
    pub(super) messages: u64,
    duplicates: u64,
    pub(super) messages_per_s: f64,
    pub(super) latency: Latency,
    pub(super) overloaded: bool,
    server_cpu_s: f64,
    /// Bytes that each node wrote per byte of payload.
    #[serde(default)]
    pub(super) write_amplification: f64,
}

impl Round {
    pub(super) fn report(self, name: String) -> Report {
        let note = if self.overloaded { " (overloaded)" } else { "" };
        Report {
            name: name + note,
            messages: self.messages,
            messages_per_s: self.messages_per_s,
            latency: self.latency,
            errors: 0,
            first_error: None,
            cpu_s_per_100k: Some(self.server_cpu_s_per_message() * 1e5),
        }
    }

    pub(super) fn server_cpu_s_per_message(self) -> f64 {
        self.server_cpu_s / self.messages.max(1) as f64
    }
}

pub(super) async fn run(bench: &Bench, cluster: &Cluster, load: Load) -> Result<Round, String> {
    run_with(bench, cluster, load, &[]).await
}

/// `options` override the driver's other arguments.
pub(super) async fn run_with(
    bench: &Bench,
    cluster: &Cluster,
    load: Load,
    options: &[String],
) -> Result<Round, String> {
    let endpoints: Vec<&str> = cluster
        .nodes
        .iter()
        .map(|node| node.setting("LEVADA_HTTP_TLS_LISTEN").unwrap_or(&node.http))
        .collect();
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
    command.args(pids.iter().map(|pid| format!("-server-pid={pid}")));
    command.args(options);
    if let Some(certificate) = cluster.nodes[0].setting("LEVADA_HTTP_TLS_CERTIFICATE") {
        let key = security::root();
        command
            .args(["-ca-file", certificate])
            .env("AWS_ACCESS_KEY_ID", key.access_key)
            .env("AWS_SECRET_ACCESS_KEY", key.secret_key);
    }
    // Otherwise, the kernel would write the previous broker's unsynced data during this run.
    rustix::fs::sync();
    let written_before = usage::disk_written_bytes(&pids);
    let output = tokio::task::spawn_blocking(move || stdout_of(&mut command)).await;
    let output = output.map_err(|error| error.to_string())??;
    let round: Round = serde_json::from_str(&output)
        .map_err(|error| format!("invalid output from the driver: {error}"))?;
    let payload_bytes = round.messages.max(1) * (MESSAGE_BYTES * pids.len()) as u64;
    Ok(Round {
        write_amplification: usage::disk_written_bytes(&pids).saturating_sub(written_before) as f64
            / payload_bytes as f64,
        ..round
    })
}
