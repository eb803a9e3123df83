//! A gateway on a free port, with or without a node behind it, and a raw HTTP client.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use levada_gateway::{
    Admin, AdminResponse, Gateway, GatewayOptions, Listening, Operation, RequestMetrics, listen,
};
use levada_host::{Host, Options};
use levada_identity::Identity;
use levada_node::{Node, NodeOptions};
use levada_outbound::{Guard, Transports};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// The size of the fake status page.
pub(crate) const STATUS_BYTES: usize = 300_000;

/// A fake of the server's admin interface.
struct Pages;

impl Admin for Pages {
    fn ready(&self) -> Result<(), String> {
        Err("not yet".into())
    }
    fn metrics(&self) -> String {
        "levada_ready 0\n".into()
    }
    /// Returns a page that exceeds the flow-control window of an HTTP/2 stream.
    fn status(&self) -> String {
        format!("{{}}{}", " ".repeat(STATUS_BYTES - 2))
    }
    fn operate(&self, name: &str, body: Bytes) -> Operation {
        let body = format!("{name} {}", String::from_utf8_lossy(&body)).into();
        Box::pin(std::future::ready(AdminResponse {
            status: 409,
            content_type: "text/plain",
            body,
        }))
    }
}

/// A listening gateway.
pub(crate) struct Front {
    pub(crate) listening: Listening,
    pub(crate) metrics: Arc<RequestMetrics>,
    node: Option<(Node, TempDir)>,
}

impl Front {
    /// Starts a gateway without a node. Calls that need one return 503.
    pub(crate) async fn without_node() -> Self {
        let (listening, metrics, _) = open();
        Self {
            listening,
            metrics,
            node: None,
        }
    }

    /// Starts a gateway with a single node on an empty directory.
    pub(crate) async fn with_node() -> Self {
        let (listening, metrics, gateway) = open();
        let dir = tempfile::tempdir().unwrap();
        let options = NodeOptions {
            http_address: listening.local_address().to_string(),
            ..NodeOptions::single_node(dir.path(), 2)
        };
        let node = Node::start(options).await.unwrap();
        node.wait_ready().await;
        let (options, broker) = (Options::default(), node.broker());
        let identity = Identity::new(
            broker.clone(),
            Default::default(),
            None,
            options.default_account,
        );
        let sqs = Arc::new(levada_sqs::Sqs);
        let host = Host::new(
            options,
            gateway.process.clone(),
            broker,
            identity,
            outbound(),
            vec![sqs],
        );
        gateway.open(Arc::clone(&host));
        assert!(host.identity().settle(1).await.unwrap());
        Self {
            listening,
            metrics,
            node: Some((node, dir)),
        }
    }

    pub(crate) async fn connect(&self) -> Client {
        Client::connect(self.listening.local_address()).await
    }

    /// Shuts the node down cleanly, so that its directory can be removed.
    pub(crate) async fn end(self) {
        if let Some((node, _dir)) = self.node {
            node.shutdown().await;
        }
    }
}

fn outbound() -> Transports {
    let guard = Arc::new(Guard::new(Default::default()));
    let client =
        levada_outbound::Client::new(&Default::default(), guard, Default::default()).unwrap();
    Transports {
        client,
        function_endpoint: None,
    }
}

fn open() -> (Listening, Arc<RequestMetrics>, Arc<Gateway>) {
    let apis = vec![&levada_sqs::API];
    let metrics = Arc::new(RequestMetrics::new(&apis));
    let options = GatewayOptions {
        cors_origins: vec!["https://app.example".parse().unwrap()],
        ..GatewayOptions::default()
    };
    let gateway = Arc::new(
        Gateway::new(
            options,
            apis,
            Arc::new(Pages),
            Arc::clone(&metrics),
            Default::default(),
        )
        .0,
    );
    let listening = listen("127.0.0.1:0".parse().unwrap(), Arc::clone(&gateway)).unwrap();
    (listening, metrics, gateway)
}

/// A raw HTTP/1.1 connection.
pub(crate) struct Client {
    pub(crate) stream: TcpStream,
    buffer: Vec<u8>,
}

/// A parsed HTTP response.
#[derive(Debug)]
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: String,
}

impl Response {
    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.body).unwrap_or_else(|e| panic!("{e}: {self:?}"))
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let line = self
            .head
            .lines()
            .find(|line| line.to_ascii_lowercase().starts_with(&format!("{name}:")))?;
        line.split_once(':').map(|(_, value)| value.trim())
    }
}

impl Client {
    pub(crate) async fn connect(address: SocketAddr) -> Self {
        Self {
            stream: TcpStream::connect(address).await.unwrap(),
            buffer: Vec::new(),
        }
    }

    pub(crate) async fn send(&mut self, bytes: impl AsRef<[u8]>) {
        self.stream.write_all(bytes.as_ref()).await.unwrap();
    }

    /// Reads the next response. Returns `None` if the connection closes first.
    pub(crate) async fn read_response(&mut self) -> Option<Response> {
        loop {
            if let Some(response) = self.parse() {
                return Some(response);
            }
            // A reset counts as a close: the server causes one by closing with unread data.
            match self.stream.read_buf(&mut self.buffer).await {
                Ok(0) | Err(_) => return None,
                Ok(_) => {}
            }
        }
    }

    /// Reads the next response without a body, whatever its `Content-Length`.
    pub(crate) async fn head(&mut self) -> Response {
        let end = loop {
            if let Some(end) = self.buffer.windows(4).position(|w| w == b"\r\n\r\n") {
                break end + 4;
            }
            self.stream.read_buf(&mut self.buffer).await.unwrap();
        };
        let head: Vec<u8> = self.buffer.drain(..end).collect();
        assert!(self.buffer.is_empty(), "a body follows");
        let head = String::from_utf8(head).unwrap();
        Response {
            status: head[9..12].parse().unwrap(),
            head,
            body: String::new(),
        }
    }

    fn parse(&mut self) -> Option<Response> {
        let end = self.buffer.windows(4).position(|w| w == b"\r\n\r\n")? + 4;
        let head = String::from_utf8(self.buffer[..end].to_vec()).unwrap();
        let mut response = Response {
            status: head[9..12].parse().unwrap(),
            head,
            body: String::new(),
        };
        let length: usize = response
            .header("content-length")
            .map_or(0, |n| n.parse().unwrap());
        if self.buffer.len() < end + length {
            return None;
        }
        response.body = String::from_utf8(self.buffer[end..end + length].to_vec()).unwrap();
        self.buffer.drain(..end + length);
        Some(response)
    }

    /// Sends a request and reads its response.
    pub(crate) async fn exchange(&mut self, bytes: impl AsRef<[u8]>) -> Response {
        self.send(bytes).await;
        self.read_response().await.expect("the connection ended")
    }

    /// Calls an action in JSON.
    pub(crate) async fn call(&mut self, action: &str, body: &str) -> Response {
        self.exchange(json_call(action, body)).await
    }
}

/// Encodes a request in the JSON protocol.
pub(crate) fn json_call(action: &str, body: &str) -> String {
    let length = body.len();
    format!(
        "POST / HTTP/1.1\r\nHost: here:1\r\nX-Amz-Target: AmazonSQS.{action}\r\nContent-Type: application/x-amz-json-1.0\r\nContent-Length: {length}\r\n\r\n{body}"
    )
}

/// Encodes a request in the Query protocol.
pub(crate) fn query_call(body: &str) -> String {
    let length = body.len();
    format!(
        "POST / HTTP/1.1\r\nHost: here:1\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: {length}\r\n\r\n{body}"
    )
}
