//! Uploaded Python functions: cold starts, and warm invocations compared with `levada functions run`.
//!
//! Both commands use the same runtime client and store their logs, so the comparison measures only the host.

use std::io::{self, Cursor, Write as _};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use futures::future::try_join_all;
use serde_json::json;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::Bench;
use super::functions::call;
use super::server::Server;
use super::table::Figure;
use crate::http::Connection;

const RUNTIME_CLIENT: &str =
    include_str!("../../../crates/clients/runner/runtimes/python_runtime.py");
const SOURCE: &str = "def handler(event, context):\n    return 1\n";
const COLD_START_MAX: Duration = Duration::from_millis(500);
const WARM_RATIO_MIN: f64 = 0.9;
const CONCURRENCY: usize = 4;
const ROUNDS: u32 = 4;
/// Time for a host or supervisor to connect.
const STARTUP: Duration = Duration::from_secs(2);

pub(super) async fn function_host(bench: &mut Bench) -> Result<(), String> {
    let node = bench.node("function-host").await?;
    // Created before the host starts, so that it does not preload them.
    let cold: Vec<_> = (0..15).map(|number| format!("cold-{number}")).collect();
    for name in cold
        .iter()
        .map(String::as_str)
        .chain(["hosted", "supervised"])
    {
        create(&node, name).await?;
    }
    let _programs = start_programs(bench, &node).map_err(|error| error.to_string())?;
    tokio::time::sleep(STARTUP).await;

    let mut durations = Vec::new();
    for name in &cold {
        let start = Instant::now();
        invoke(&node, name, 1).await?;
        durations.push(start.elapsed());
    }
    durations.sort();
    let (median, slowest) = (durations[cold.len() / 2], durations[cold.len() - 1]);
    bench.table.figure(Figure {
        name: "one node: cold start of an uploaded Python function, including its download, p50"
            .to_owned(),
        measured: format!(
            "{} ms (maximum {} ms)",
            median.as_millis(),
            slowest.as_millis()
        ),
        target: format!("< {} ms", COLD_START_MAX.as_millis()),
        met: Some(median < COLD_START_MAX),
        ratio: None,
    });

    let count = if bench.quick { 1_500 } else { 10_000 };
    let mut rates = [0.0; 2];
    // The rounds alternate between the two functions. The first round starts the processes.
    for round in 0..=ROUNDS {
        for (name, rate) in ["hosted", "supervised"].into_iter().zip(&mut rates) {
            let start = Instant::now();
            try_join_all((0..CONCURRENCY).map(|_| invoke(&node, name, count))).await?;
            if round > 0 {
                *rate += (CONCURRENCY * count) as f64
                    / start.elapsed().as_secs_f64()
                    / f64::from(ROUNDS);
            }
        }
    }
    let [hosted, supervised]: [f64; 2] = rates;
    bench.table.figure(Figure {
        name: "one node: warm invocations of an uploaded Python function".to_owned(),
        measured: format!(
            "{hosted:.0}/s, {:.0} % of `functions run` ({supervised:.0}/s)",
            100.0 * hosted / supervised
        ),
        target: format!("{:.0} %", 100.0 * WARM_RATIO_MIN),
        met: Some(hosted >= WARM_RATIO_MIN * supervised),
        ratio: None,
    });
    Ok(())
}

fn start_programs(bench: &Bench, node: &Server) -> io::Result<[Server; 2]> {
    let home = bench.home("function-host").join("programs");
    std::fs::create_dir_all(&home)?;
    std::fs::write(home.join("app.py"), SOURCE)?;
    std::fs::write(home.join("runtime.py"), RUNTIME_CLIENT)?;
    let (endpoint, concurrency) = (
        format!("--endpoint=http://{}", node.http),
        format!("--concurrency={CONCURRENCY}"),
    );
    let start = |command: &str, rest: &[&str]| {
        let common = [
            "functions",
            command,
            endpoint.as_str(),
            concurrency.as_str(),
        ];
        let arguments = common
            .iter()
            .chain(rest)
            .map(|word| (*word).to_owned())
            .collect();
        Server::foreign("", &bench.binary, arguments, &[], &home).map_err(io::Error::other)
    };
    let (cache, runtime) = (
        home.display().to_string(),
        home.join("runtime.py").display().to_string(),
    );
    Ok([
        start("host", &["--cache", cache.as_str()])?,
        start("run", &["supervised", "--", "python3", runtime.as_str()])?,
    ])
}

fn package() -> io::Result<Vec<u8>> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    zip.start_file("app.py", SimpleFileOptions::default())?;
    zip.write_all(SOURCE.as_bytes())?;
    Ok(zip.finish()?.into_inner())
}

async fn create(node: &Server, name: &str) -> Result<(), String> {
    let zip = package().map_err(|error| error.to_string())?;
    let function = json!({
        "FunctionName": name,
        "Runtime": "python3",
        "Handler": "app.handler",
        "Role": "arn:aws:iam::000000000000:role/bench",
        "Code": {"ZipFile": BASE64_STANDARD.encode(zip)},
    });
    call(node, "/2015-03-31/functions", &function)
        .await
        .map(drop)
}

async fn invoke(node: &Server, name: &str, count: usize) -> Result<(), String> {
    let request = format!(
        "POST /2015-03-31/functions/{name}/invocations HTTP/1.1\r\nHost: {}\r\nContent-Length: 2\r\n\r\n{{}}",
        node.http
    );
    let mut connection = Connection::open(&node.http)
        .await
        .map_err(|error| error.to_string())?;
    for _ in 0..count {
        let response = connection
            .call(request.as_bytes())
            .await
            .map_err(|error| error.to_string())?;
        if response != b"1" {
            return Err(format!(
                "{name} failed: {}",
                String::from_utf8_lossy(response)
            ));
        }
    }
    Ok(())
}
