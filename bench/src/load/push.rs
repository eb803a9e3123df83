//! Measures the latency from put to push, with writers at a fixed rate and one subscription per shard. Uses HTTP/2 with
//! prior knowledge and no TLS, as the SDKs do for an `http://` endpoint.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde::Deserialize;
use serde_json::json;
use tokio::net::TcpStream;

use super::frames::Frames;
use super::tail::{Received, Record, writers};
use super::{Plan, Recorder, Report};
use crate::http::{self, Api, CallError};

/// Runs the plan. Each connection puts one request per `interval`, and the consumer subscribes to all shards.
pub(crate) async fn run(
    plan: &Plan,
    consumer_arn: &str,
    shards: &[String],
    interval: Duration,
) -> Result<Report, CallError> {
    let mut subscriptions = Vec::new();
    for (index, shard) in shards.iter().enumerate() {
        subscriptions.push(Subscription::open(plan.endpoint(index), consumer_arn, shard).await?);
    }
    let recorder = Arc::new(Recorder::start(plan));
    let mut tasks = writers(plan, &recorder, interval);
    for mut subscription in subscriptions {
        let recorder = Arc::clone(&recorder);
        tasks.spawn(async move {
            while recorder.running() {
                if let Err(error) = subscription.next(&recorder).await {
                    // A subscription outlasts any load, so its end is also an error.
                    recorder.error(&error);
                    return;
                }
            }
        });
    }
    Ok(recorder.finish(plan, tasks).await)
}

/// An enhanced fan-out subscription to one shard.
struct Subscription {
    /// The connection closes when its last sender is dropped.
    _sender: http2::SendRequest<Full<Bytes>>,
    body: Incoming,
    frames: Frames,
}

impl Subscription {
    /// Subscribes after the last record. Every record that is put after this returns is pushed.
    async fn open(endpoint: &str, consumer_arn: &str, shard: &str) -> Result<Self, CallError> {
        let stream = TcpStream::connect(endpoint).await?;
        stream.set_nodelay(true)?;
        let handshake = http2::handshake(TokioExecutor::new(), TokioIo::new(stream));
        let (mut sender, connection) = handshake.await.map_err(broken)?;
        // Connection errors are also reported through the body.
        tokio::spawn(async move { connection.await.ok() });
        let body = json!({
            "ConsumerARN": consumer_arn,
            "ShardId": shard,
            "StartingPosition": {"Type": "LATEST"},
        });
        let mut request = Request::post(format!("http://{endpoint}/"));
        for (name, value) in http::headers(
            Api::Kinesis,
            "SubscribeToShard",
            Api::Kinesis.content_type(),
        ) {
            request = request.header(name, value);
        }
        let request = request
            .body(Full::from(body.to_string()))
            .map_err(|_| CallError::Malformed("the request"))?;
        let response = sender.send_request(request).await.map_err(broken)?;
        let status = response.status().as_u16();
        let body = response.into_body();
        if status != 200 {
            let body = body.collect().await.map_err(broken)?.to_bytes();
            let body = String::from_utf8_lossy(&body).into_owned();
            return Err(CallError::ErrorStatus { status, body });
        }
        Ok(Self {
            _sender: sender,
            body,
            frames: Frames::default(),
        })
    }

    /// Waits for more data, and records the latencies of all complete events.
    async fn next(&mut self, recorder: &Recorder) -> Result<(), CallError> {
        let frame = self.body.frame().await;
        let frame = frame.ok_or(CallError::Malformed("the subscription ended"))?;
        let received = Received::now();
        if let Ok(bytes) = frame.map_err(broken)?.into_data() {
            self.frames.push(&bytes);
        }
        while let Some(payload) = self.frames.next()? {
            let event: Event<'_> =
                serde_json::from_slice(payload).map_err(|_| CallError::Malformed("an event"))?;
            received.record(&event.records, recorder);
        }
        Ok(())
    }
}

/// A `SubscribeToShard` event. The initial response is an empty one.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Event<'a> {
    #[serde(borrow, default)]
    records: Vec<Record<'a>>,
}

fn broken(error: hyper::Error) -> CallError {
    CallError::Io(std::io::Error::other(error))
}
