//! SeaweedFS as a real S3 server on the loopback, with one bucket. `weed` must be on `PATH`.

use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::json;

use super::server::{Server, free_address};
use crate::http::{self, CallError, Connection};

pub(super) const BUCKET: &str = "bench";
/// The access key and the secret key of the nodes. The benchmark's own requests are anonymous.
pub(super) const KEY: &str = "bench";
const READY_TIMEOUT: Duration = Duration::from_secs(120);
const READY_POLL: Duration = Duration::from_millis(200);

/// A running server. Dropping it kills the process.
pub(super) struct SeaweedFs {
    server: Server,
    /// SeaweedFS has no option for the location of these sockets.
    sockets: Vec<String>,
}

impl SeaweedFs {
    /// Starts the server in `directory` and creates the bucket.
    pub(super) async fn start(directory: &Path) -> Result<Self, String> {
        let identities = json!({"identities": [
            {"name": KEY, "credentials": [{"accessKey": KEY, "secretKey": KEY}], "actions": ["Admin"]},
            {"name": "anonymous", "actions": ["Admin"]},
        ]});
        let base_dir = directory.display().to_string();
        std::fs::create_dir_all(directory)
            .and_then(|()| std::fs::write(directory.join("s3.json"), identities.to_string()))
            .map_err(|error| format!("failed to write to {base_dir}: {error}"))?;
        let fixed = "-logtostderr server -ip=127.0.0.1 -master.peers=none -master.telemetry=false \
                     -volume.max=64 -s3 -s3.ip.bind=127.0.0.1 -s3.port.iceberg=0";
        let mut arguments: Vec<String> = fixed.split(' ').map(str::to_owned).collect();
        arguments.push(format!("-dir={base_dir}"));
        arguments.push(format!("-s3.config={base_dir}/s3.json"));
        arguments.push(format!("-s3.localSocket={base_dir}/s3.sock"));
        arguments.push(format!("-filer.localSocket={base_dir}/filer.sock"));
        let (mut address, mut sockets) = (String::new(), Vec::new());
        for component in ["master", "volume", "filer", "s3"] {
            address = free_address()?;
            let grpc = free_address()?;
            arguments.push(format!("-{component}.port={}", port(&address)));
            arguments.push(format!("-{component}.port.grpc={}", port(&grpc)));
            sockets.push(format!(
                "/tmp/seaweedfs-{component}-grpc-{}.sock",
                port(&grpc)
            ));
        }
        let environment = [("HOME", base_dir.as_str()), ("TMPDIR", base_dir.as_str())];
        let server = Server::foreign(
            &address,
            Path::new("weed"),
            arguments,
            &environment,
            directory,
        )
        .map_err(|error| format!("{error}; install SeaweedFS and add `weed` to PATH"))?;
        let (store, started) = (Self { server, sockets }, Instant::now());
        while let Err(error) = fetch(&address, "PUT", &format!("/{BUCKET}")).await {
            if started.elapsed() > READY_TIMEOUT {
                return Err(format!("SeaweedFS failed to start: {error}"));
            }
            tokio::time::sleep(READY_POLL).await;
        }
        Ok(store)
    }

    /// `host:port` of the S3 API.
    pub(super) fn address(&self) -> &str {
        &self.server.http
    }

    /// The keys of all objects.
    pub(super) async fn keys(&self) -> Result<Vec<String>, String> {
        let mut keys: Vec<String> = Vec::new();
        loop {
            let marker = http::encoded(keys.last().map_or("", String::as_str));
            let page = fetch(self.address(), "GET", &format!("/{BUCKET}?marker={marker}")).await?;
            let entries = page.split("<Key>").skip(1);
            keys.extend(entries.filter_map(|entry| Some(entry.split_once('<')?.0.to_owned())));
            if !page.contains("<IsTruncated>true") {
                return Ok(keys);
            }
        }
    }
}

impl Drop for SeaweedFs {
    fn drop(&mut self) {
        for socket in &self.sockets {
            std::fs::remove_file(socket).ok();
        }
    }
}

fn port(address: &str) -> &str {
    address.rsplit(':').next().unwrap_or_default()
}

/// Encodes an unsigned request without a body.
pub(super) fn request(address: &str, method: &str, path: &str) -> Vec<u8> {
    format!("{method} {path} HTTP/1.1\r\nHost: {address}\r\nContent-Length: 0\r\n\r\n").into_bytes()
}

/// Sends such a request on a new connection, and returns the response's body.
pub(super) async fn fetch(address: &str, method: &str, path: &str) -> Result<String, String> {
    let failed = |error: CallError| format!("{method} {path}: {error}");
    let mut connection = Connection::open(address).await.map_err(failed)?;
    let body = connection.call(&request(address, method, path)).await;
    Ok(String::from_utf8_lossy(body.map_err(failed)?).into_owned())
}
