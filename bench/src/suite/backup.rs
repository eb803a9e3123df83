//! The size of an incremental backup after 1 % new data, compared with a full backup.

use std::path::Path;
use std::process::Command;

use serde::Deserialize;

use super::backlog::fill;
use super::server::Server;
use super::table::Measurement;
use super::{Bench, create};

/// Messages in each queue.
const MESSAGES: u64 = 500_000;
const MESSAGES_QUICK: u64 = 50_000;
/// The queues, with their number of message groups.
const QUEUES: [(&str, Option<u64>); 2] = [("standard", None), ("ordered.fifo", Some(1_000))];
const PERCENT_MAX: f64 = 5.0;

/// The output of `levada backup --json`. A full backup has only `bytes`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Summary {
    bytes: u64,
    uploaded_bytes: u64,
    duration_ms: u64,
}

pub(super) async fn backup(bench: &mut Bench) -> Result<(), String> {
    let messages = if bench.quick {
        MESSAGES_QUICK
    } else {
        MESSAGES
    };
    let key = "5a".repeat(32);
    let node = [bench
        .node_with("backup", &[("LEVADA_ENCRYPTION_KEY", &key)])
        .await?];
    let base_dir = bench.scenario_dir("backup");
    for (queue, groups) in QUEUES {
        create(&node[0], queue).await?;
        fill(bench, &node, queue, messages, groups).await?;
    }
    let full = run(bench, &node[0], &base_dir.join("full"), &[])?;
    let first = run(bench, &node[0], &base_dir.join("set"), &["--incremental"])?;
    for (queue, groups) in QUEUES {
        fill(bench, &node, queue, messages / 100, groups).await?;
    }
    let second = run(bench, &node[0], &base_dir.join("set"), &["--incremental"])?;
    let percent = 100.0 * second.uploaded_bytes as f64 / full.bytes as f64;
    bench.table.measurement(Measurement {
        name: "encrypted incremental backup after 1 % new messages".to_owned(),
        measured: format!(
            "{percent:.2} % of a full backup of {} MiB, in {} ms (first backup: {} ms)",
            full.bytes >> 20,
            second.duration_ms,
            first.duration_ms
        ),
        target: format!("< {PERCENT_MAX} %"),
        met: Some(second.uploaded_bytes > 0 && percent < PERCENT_MAX),
        ratio: None,
    });
    Ok(())
}

fn run(
    bench: &Bench,
    node: &Server,
    destination: &Path,
    flags: &[&str],
) -> Result<Summary, String> {
    let output = Command::new(&bench.binary)
        .args([
            "backup",
            "--json",
            "--endpoint",
            &format!("http://{}", node.http),
        ])
        .arg(destination)
        .args(flags)
        .output()
        .map_err(|error| format!("failed to run levada backup: {error}"))?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }
    serde_json::from_slice(&output.stdout)
        .map_err(|error| format!("invalid output of levada backup: {error}"))
}
