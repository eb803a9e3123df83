//! One PutMedia request, which streams fragments out and acknowledgements back concurrently.

use bytes::{Bytes, BytesMut};
use futures::stream;
use http::Method;
use levada_client::{Body, Error, Request, StreamingResponse, root_cause};
use serde_json::Value;
use tokio::sync::mpsc;

use crate::api::{Nodes, SERVICE};
use crate::limits::RESPONSE_BYTES_MAX;
use crate::source::Fragment;

/// A node's acknowledgement of a fragment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Ack {
    /// The node has the whole fragment in memory.
    Received(u64),
    /// A majority has the fragment on disk.
    Persisted(u64),
    /// The fragment was rejected, or its received data was lost.
    Rejected {
        timecode_ms: Option<u64>,
        why: String,
    },
    /// Any other event, which is ignored.
    Other,
}

/// A request in flight. Fragments are sent to `body`, and `acks` yields their acknowledgements.
pub(crate) struct Connection {
    pub(crate) body: mpsc::Sender<Bytes>,
    pub(crate) acks: AckStream,
}

/// The response body, with one acknowledgement per line.
pub(crate) struct AckStream {
    response: StreamingResponse,
    line: BytesMut,
}

impl Connection {
    /// Starts a request with the stream's header and first fragment. The start time is in milliseconds since 1970.
    pub(crate) async fn open(
        nodes: &Nodes,
        stream: &str,
        started_at_ms: u64,
        first: &Fragment,
    ) -> Result<Self, Error> {
        let client = nodes.data_client(stream).await?;
        let started_at = format!("{}.{:03}", started_at_ms / 1000, started_at_ms % 1000);
        let request = Request::new(SERVICE, Method::POST, "/putMedia", Bytes::new())
            .header("x-amz-content-sha256", "UNSIGNED-PAYLOAD")?
            .header("x-amzn-stream-name", stream)?
            .header("x-amzn-fragment-timecode-type", "RELATIVE")?
            .header("x-amzn-producer-start-timestamp", &started_at)?;
        let (body, parts) = mpsc::channel(2);
        // The channel has capacity for both. A node may not respond until it has received data.
        let _ = (
            body.try_send(first.header.clone()),
            body.try_send(first.data.clone()),
        );
        let parts = stream::unfold(parts, async |mut parts: mpsc::Receiver<Bytes>| {
            let part = parts.recv().await?;
            Some((Ok::<_, std::io::Error>(part), parts))
        });
        let response = client.stream(&request, Body::wrap_stream(parts)).await?;
        let line = BytesMut::new();
        Ok(Self {
            body,
            acks: AckStream { response, line },
        })
    }
}

impl AckStream {
    /// Waits for the next acknowledgement. Cancel safe.
    pub(crate) async fn next_ack(&mut self) -> Result<Ack, String> {
        loop {
            if let Some(end) = self.line.iter().position(|byte| *byte == b'\n') {
                let line = self.line.split_to(end + 1);
                return Ok(parse_ack(&line));
            }
            if self.line.len() > RESPONSE_BYTES_MAX {
                return Err("the node's acknowledgement exceeds the size limit".to_owned());
            }
            match self.response.chunk().await {
                Ok(Some(part)) => self.line.extend_from_slice(&part),
                Ok(None) if self.line.is_empty() => {
                    return Err("the node closed the connection".to_owned());
                }
                Ok(None) => self.line.extend_from_slice(b"\n"),
                Err(error) => return Err(root_cause(&error)),
            }
        }
    }
}

fn parse_ack(line: &[u8]) -> Ack {
    let Ok(said) = serde_json::from_slice::<Value>(line) else {
        return Ack::Other;
    };
    let timecode_ms = said["FragmentTimecode"].as_u64();
    match (said["EventType"].as_str(), timecode_ms) {
        (Some("RECEIVED"), Some(timecode_ms)) => Ack::Received(timecode_ms),
        (Some("PERSISTED"), Some(timecode_ms)) => Ack::Persisted(timecode_ms),
        (Some("ERROR"), _) => Ack::Rejected {
            timecode_ms,
            why: format!(
                "{} {}",
                said["ErrorId"],
                said["ErrorCode"].as_str().unwrap_or_default()
            ),
        },
        _ => Ack::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acknowledgements_are_parsed() {
        for (line, expected) in [
            (
                r#"{"EventType":"BUFFERING","FragmentTimecode":0,"FragmentNumber":"1"}"#,
                Ack::Other,
            ),
            (
                r#"{"EventType":"RECEIVED","FragmentTimecode":7,"FragmentNumber":"1"}"#,
                Ack::Received(7),
            ),
            (
                r#"{"EventType":"PERSISTED","FragmentTimecode":7,"FragmentNumber":"1"}"#,
                Ack::Persisted(7),
            ),
            (
                r#"{"EventType":"ERROR","FragmentTimecode":7,"FragmentNumber":"1","ErrorId":4002,"ErrorCode":"MAX_FRAGMENT_DURATION_REACHED"}"#,
                Ack::Rejected {
                    timecode_ms: Some(7),
                    why: "4002 MAX_FRAGMENT_DURATION_REACHED".to_owned(),
                },
            ),
            (r#"{"EventType":"IDLE"}"#, Ack::Other),
            ("", Ack::Other),
        ] {
            assert_eq!(parse_ack(line.as_bytes()), expected, "{line}");
        }
    }
}
