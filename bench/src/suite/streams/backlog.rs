//! Measures how fast an uncached backlog is read from disk, compared with a cold sequential read of its files.
//!
//! The files' pages are evicted with `fadvise`, which needs no privileges and does not affect other programs. The
//! report includes the bytes that the node then read from disk, as counted by the kernel.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::fs::Advice;

use super::super::Bench;
use super::super::server::Server;
use super::super::table::Measurement;
use super::create;
use crate::http::Api;
use crate::load::drain::{self, Drained, Encoding};
use crate::load::{Plan, send};
use crate::usage;

const BYTES: u64 = 10_000_000_000;
const BYTES_QUICK: u64 = 200_000_000;

/// The number of shards. They are read concurrently, each on its own connection.
const SHARDS: u32 = 6;

/// The target, as a fraction of the sequential read rate.
const TARGET: f64 = 0.60;

/// The number of connections that fill the stream, with batches of the maximum size.
const FILL_CONNECTIONS: usize = 8;

/// A fill that takes longer than this has failed.
const FILL_TIMEOUT: Duration = Duration::from_secs(1800);

/// The files are read in pieces of this size.
const READ_BYTES: usize = 1 << 20;

pub(in super::super) async fn backlog(bench: &mut Bench) -> Result<(), String> {
    let bytes = if bench.quick { BYTES_QUICK } else { BYTES };
    let mut node = [bench.node("streams-backlog").await?];
    let blocks = bench.scenario_dir("streams-backlog").join("data/blocks");
    let shards = create(&node[0].http, "backlog", SHARDS).await?;
    let records = fill(bench, &node, bytes / super::super::MESSAGE_BYTES as u64).await?;
    for (encoding, name) in [(Encoding::Json, "JSON"), (Encoding::Cbor, "CBOR")] {
        node[0].stop()?;
        let files = evict_from_page_cache(&blocks)?;
        let plain = run_blocking(move || read(&files)).await?;
        node[0].restart()?;
        node[0].ready().await?;
        // Evict only now, because startup reads the files too.
        evict_from_page_cache(&blocks)?;
        let before = usage::disk_read_bytes(node[0].pid());
        let plan = bench.plan("", &node, "backlog");
        let drained = drain::run(&plan, &shards, encoding).await;
        let drained = drained.map_err(|error| format!("GetRecords in {name}: {error}"))?;
        let from_disk = usage::disk_read_bytes(node[0].pid()).saturating_sub(before);
        if drained.records != records {
            let found = drained.records;
            return Err(format!("{found} of {records} records were read in {name}"));
        }
        bench
            .table
            .measurement(measurement(name, &drained, &plain, from_disk));
    }
    Ok(())
}

/// Fills the stream, and returns its number of records.
pub(super) async fn fill(bench: &mut Bench, node: &[Server], records: u64) -> Result<u64, String> {
    let plan = Plan {
        api: Api::Kinesis,
        batch: 500,
        connections: FILL_CONNECTIONS,
        warmup: Duration::ZERO,
        duration: FILL_TIMEOUT,
        messages_max: Some(records),
        ..bench.plan("one node, filling backlog", node, "backlog")
    };
    let report = send::run(&plan).await;
    let (filled, errors) = (report.messages, report.errors);
    let reason = report.first_error.clone().unwrap_or_default();
    bench.table.load(report);
    // After an error, the number of stored records is unknown.
    if errors == 0 && filled >= records {
        Ok(filled)
    } else {
        Err(format!(
            "{filled} of {records} records were accepted, {errors} errors: {reason}"
        ))
    }
}

/// Evicts a directory's files from the page cache, and returns their sorted paths.
fn evict_from_page_cache(directory: &Path) -> Result<Vec<PathBuf>, String> {
    let failed = |error: std::io::Error| format!("{}: {error}", directory.display());
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        let file = File::open(&path).map_err(failed)?;
        // Only clean pages can be evicted.
        file.sync_all().map_err(failed)?;
        rustix::fs::fadvise(&file, 0, None, Advice::DontNeed)
            .map_err(|error| failed(error.into()))?;
        files.push(path);
    }
    files.sort();
    Ok(files)
}

/// The size and duration of a sequential read of the files.
#[derive(Clone, Copy, Debug)]
struct FileRead {
    bytes: u64,
    time: Duration,
}

fn read(files: &[PathBuf]) -> Result<FileRead, String> {
    let mut buffer = vec![0; READ_BYTES];
    let (mut bytes, started) = (0, Instant::now());
    for path in files {
        let failed = |error: std::io::Error| format!("{}: {error}", path.display());
        let mut file = File::open(path).map_err(failed)?;
        loop {
            match file.read(&mut buffer).map_err(failed)? {
                0 => break,
                read => bytes += read as u64,
            }
        }
    }
    Ok(FileRead {
        bytes,
        time: started.elapsed(),
    })
}

async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| error.to_string())?
}

fn measurement(encoding: &str, drained: &Drained, plain: &FileRead, from_disk: u64) -> Measurement {
    let mb = |bytes: u64| bytes as f64 / 1e6;
    let data = drained.records * super::super::MESSAGE_BYTES as u64;
    let ours = mb(data) / drained.time.as_secs_f64();
    let theirs = mb(plain.bytes) / plain.time.as_secs_f64();
    Measurement {
        name: format!(
            "one node, GetRecords of {:.0} MB of uncached data, {SHARDS} shards at once, {encoding}",
            mb(data)
        ),
        measured: format!(
            "{ours:.0} MB/s in responses of {:.0} MB, direct file read {theirs:.0} MB/s ({:.1} %); {:.0} MB came from the disk",
            mb(drained.response_bytes),
            100.0 * ours / theirs,
            mb(from_disk)
        ),
        target: format!("{:.0} % of reading the files", 100.0 * TARGET),
        met: Some(ours >= TARGET * theirs),
        ratio: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_read_completely_in_order() {
        let directory = tempfile::tempdir().unwrap();
        for (name, length) in [("b", 5), ("a", READ_BYTES + 1), ("c", 0)] {
            std::fs::write(directory.path().join(name), vec![7; length]).unwrap();
        }
        let files = evict_from_page_cache(directory.path()).unwrap();
        let names: Vec<_> = files.iter().filter_map(|file| file.file_name()).collect();
        assert_eq!(names, ["a", "b", "c"]);
        assert_eq!(read(&files).unwrap().bytes, READ_BYTES as u64 + 6);
    }

    #[test]
    fn drain_rate_is_compared_with_the_file_read_rate() {
        let drained = Drained {
            records: 1_000_000,
            response_bytes: 1_600_000_000,
            time: Duration::from_secs(2),
        };
        let plain = FileRead {
            bytes: 1_100_000_000,
            time: Duration::from_secs(1),
        };
        let result = measurement("JSON", &drained, &plain, 1_090_000_000);
        assert_eq!(result.met, Some(false));
        assert_eq!(
            result.measured,
            "512 MB/s in responses of 1600 MB, direct file read 1100 MB/s (46.5 %); 1090 MB came from the disk"
        );
    }
}
