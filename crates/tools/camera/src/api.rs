//! The Kinesis Video Streams calls that precede `PutMedia`, and failover between nodes.

use std::sync::atomic::{AtomicUsize, Ordering};

use levada_client::{Client, Endpoint, Error, Request, Response};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::limits::{ACTIVE_POLL_INTERVAL, ACTIVE_TIMEOUT, REQUEST_TIMEOUT};

pub(crate) const SERVICE: &str = "kinesisvideo";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DescribeStreamOutput {
    stream_info: StreamInfo,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct StreamInfo {
    status: String,
    #[serde(default)]
    data_retention_in_hours: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct GetDataEndpointOutput {
    data_endpoint: String,
}

/// The clients of all endpoints, of which one is in use.
#[derive(Debug)]
pub struct Nodes {
    clients: Vec<Client>,
    index: AtomicUsize,
}

impl Nodes {
    /// `clients` must not be empty.
    pub const fn new(clients: Vec<Client>) -> Self {
        Self {
            clients,
            index: AtomicUsize::new(0),
        }
    }

    fn client(&self) -> &Client {
        &self.clients[self.index.load(Ordering::Relaxed) % self.clients.len()]
    }

    pub(crate) fn endpoint(&self) -> &Endpoint {
        self.client().endpoint()
    }

    pub(crate) fn fail_over(&self) {
        self.index.fetch_add(1, Ordering::Relaxed);
    }

    /// Finds or creates the video stream, and returns its retention in hours.
    pub(crate) async fn open(&self, stream: &str, retention_hours: u32) -> Result<u64, Error> {
        let deadline = Instant::now() + ACTIVE_TIMEOUT;
        loop {
            match self
                .call("/describeStream", json!({ "StreamName": stream }))
                .await
            {
                Ok(response) => {
                    let info = response.json::<DescribeStreamOutput>()?.stream_info;
                    if info.status == "ACTIVE" || Instant::now() > deadline {
                        return Ok(info.data_retention_in_hours);
                    }
                    sleep(ACTIVE_POLL_INTERVAL).await;
                }
                Err(error) if error.is_missing() => {
                    let input = json!({
                        "StreamName": stream,
                        "DataRetentionInHours": retention_hours,
                        "MediaType": "video/h264",
                    });
                    match self.call("/createStream", input).await {
                        // Another producer has just created it.
                        Err(error) if error.code() == "ResourceInUseException" => {}
                        created => drop(created?),
                    }
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns a client of the stream's data endpoint.
    pub(crate) async fn data_client(&self, stream: &str) -> Result<Client, Error> {
        let input = json!({ "StreamName": stream, "APIName": "PUT_MEDIA" });
        let output: GetDataEndpointOutput = self.call("/getDataEndpoint", input).await?.json()?;
        let endpoint = Endpoint::parse(&output.data_endpoint)?;
        // A node behind a TLS proxy may return a plain URL. Media and session tokens stay encrypted.
        if self.endpoint().is_tls() && !endpoint.is_tls() {
            return Ok(self.client().clone());
        }
        Ok(self.client().at(endpoint))
    }

    async fn call(&self, path: &str, input: Value) -> Result<Response, Error> {
        let client = self.client().clone().with_read_timeout(REQUEST_TIMEOUT);
        client
            .send(&Request::rest(SERVICE, path, input.to_string()))
            .await
    }
}
