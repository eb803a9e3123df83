//! Send throughput when the disk is the bottleneck rather than the CPU. The chaos tests' preload library delays each
//! sync.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use super::throughput::median;
use super::{Bench, CONNECTIONS, create};
use crate::load::{Plan, send};

const SHIM: &str = include_str!("../../../tests/chaos/shim.c");

/// The extra milliseconds per sync, and whether all nodes share a disk that runs one sync at a time.
const DISKS: [(u64, bool); 3] = [(4, false), (10, false), (2, true)];

/// Few enough connections to leave the CPU idle, as it would be with one machine per node.
const FEW_CONNECTIONS: usize = 16;

pub(super) async fn slow_disk(bench: &mut Bench) -> Result<(), String> {
    let base_dir = bench.scenario_dir("slow-disk");
    let library = compile(&base_dir)
        .map_err(|error| format!("failed to build the fsync delay library: {error}"))?;
    for (delay_ms, is_shared) in DISKS {
        let control = base_dir.join("control");
        let delay_ns = Duration::from_millis(delay_ms).as_nanos() as i64;
        // The clock's offset, and the delay.
        let numbers = [0, delay_ns].map(i64::to_ne_bytes).concat();
        std::fs::write(&control, numbers).map_err(|error| error.to_string())?;
        let control = control.display().to_string();
        let mut settings = vec![("LD_PRELOAD", &*library), ("CHAOS_CONTROL", &*control)];
        settings.extend(is_shared.then_some(("CHAOS_DISK", &*control)));
        let nodes = bench
            .cluster_with(&format!("slow-disk/{delay_ms}"), &settings)
            .await?;
        create(&nodes[0], "bench").await?;
        let disks = if is_shared { "one disk" } else { "three disks" };
        for connections in [FEW_CONNECTIONS, CONNECTIONS] {
            let name = format!("{disks}, syncs {delay_ms} ms longer, {connections} connections");
            let plan = Plan {
                connections,
                duration: bench.seconds(3, 1),
                ..bench.plan(&name, &nodes, "bench")
            };
            let mut rounds = Vec::new();
            for _ in 0..(if bench.quick { 1 } else { 3 }) {
                rounds.push(send::run(&plan).await);
            }
            bench.table.load(median(rounds));
        }
    }
    Ok(())
}

/// Returns the library's path.
fn compile(directory: &Path) -> std::io::Result<String> {
    std::fs::create_dir_all(directory)?;
    let (source, library) = (directory.join("shim.c"), directory.join("shim.so"));
    std::fs::write(&source, SHIM)?;
    let mut cc = Command::new("cc");
    cc.args(["-O2", "-shared", "-fPIC", "-o"])
        .args([&library, &source])
        .arg("-ldl");
    match cc.status()? {
        status if status.success() => Ok(std::path::absolute(library)?.display().to_string()),
        status => Err(std::io::Error::other(format!("cc exited with {status}"))),
    }
}
