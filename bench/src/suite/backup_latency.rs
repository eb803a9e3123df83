//! Send latency with a continuous backup at its default interval, compared with none.
//!
//! Each period has a new cluster, so that all start without a backlog. The backup is written to the nodes' disk.

use std::process::{Command, Stdio};

use super::repair::p99_during;
use super::server::Server;
use super::{Bench, create};

/// The number of queues, each with one sender. Together they cover all 24 partitions.
const QUEUES: usize = 8;
const SLOWER_MAX: f64 = 1.5;

pub(super) async fn backup_latency(bench: &mut Bench) -> Result<(), String> {
    let (baseline_us, _) = measure(bench, false).await?;
    let (p99_us, backups) = measure(bench, true).await?;
    if backups == 0 {
        return Err("the continuous backup completed no backup".to_owned());
    }
    let name = format!("three nodes during {backups} continuous backups: SendMessage p99");
    bench.slower(name, p99_us, ("without", baseline_us), SLOWER_MAX);
    Ok(())
}

/// Returns the p99 in microseconds, and the number of complete backups.
async fn measure(bench: &mut Bench, has_backup: bool) -> Result<(u64, usize), String> {
    let base_dir = bench.scenario_dir(if has_backup {
        "with-backup"
    } else {
        "without-backup"
    });
    let mut nodes = Server::cluster_of(3, &bench.binary, &base_dir, &[])?;
    bench.settle(&mut nodes).await?;
    let mut plans = Vec::new();
    for number in 0..QUEUES {
        let queue = format!("queue-{number}");
        create(&nodes[0], &queue).await?;
        plans.push(bench.plan(&queue, &nodes[number % 3..][..1], &queue));
    }
    let failed = |error| format!("failed to run levada backup: {error}");
    let mut command = Command::new(&bench.binary);
    command
        .args([
            "backup",
            "--continuous",
            "--endpoint",
            &format!("http://{}", nodes[0].http),
        ])
        .arg(base_dir.join("set"))
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let backup = has_backup
        .then(|| command.spawn())
        .transpose()
        .map_err(failed)?;
    let period = async {
        tokio::time::sleep(bench.seconds(65, 35)).await;
        Ok(())
    };
    let p99_us = p99_during(&plans, period).await;
    let Some(mut backup) = backup else {
        return Ok((p99_us?, 0));
    };
    let output = backup
        .kill()
        .and_then(|()| backup.wait_with_output())
        .map_err(failed)?;
    Ok((
        p99_us?,
        String::from_utf8_lossy(&output.stdout)
            .matches("is complete")
            .count(),
    ))
}
