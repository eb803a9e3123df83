//! A fake node, which serves a test's events and collects the results.

use std::collections::HashMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinSet;

/// How long a poll waits for an event.
const WAIT: Duration = Duration::from_secs(20);

/// The result of an event.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) id: String,
    pub(super) is_error: bool,
    pub(super) is_last: bool,
    pub(super) body: Vec<u8>,
    pub(super) log: String,
}

impl Outcome {
    pub(super) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap()
    }
}

/// The node.
pub(super) struct Node {
    pub(super) address: SocketAddr,
    shared: Arc<Shared>,
    outcomes: mpsc::UnboundedReceiver<Outcome>,
    served: JoinSet<()>,
    sent: u32,
}

struct Shared {
    act: &'static str,
    timeout_ms: u64,
    memory_mb: u64,
    /// Pending events with their IDs.
    events: Mutex<Vec<(String, Value)>>,
    more: Notify,
    /// The event that each worker is running.
    held: Mutex<HashMap<String, (String, Value)>>,
    outcomes: mpsc::UnboundedSender<Outcome>,
    requests: Mutex<Vec<String>>,
}

impl Node {
    /// Starts a node whose function has this behavior, timeout and memory limit.
    pub(super) async fn start(act: &'static str, timeout_ms: u64, memory_mb: u64) -> Self {
        let (sender, outcomes) = mpsc::unbounded_channel();
        let shared = Arc::new(Shared {
            act,
            timeout_ms,
            memory_mb,
            events: Mutex::default(),
            more: Notify::new(),
            held: Mutex::default(),
            outcomes: sender,
            requests: Mutex::default(),
        });
        let mut node = Self {
            address: ([127, 0, 0, 1], 0).into(),
            shared,
            outcomes,
            served: JoinSet::new(),
            sent: 0,
        };
        node.open().await;
        node
    }

    /// Starts listening, at the previous address if there was one.
    pub(super) async fn open(&mut self) {
        let listener = TcpListener::bind(self.address).await.unwrap();
        self.address = listener.local_addr().unwrap();
        self.served.spawn(serve(listener, Arc::clone(&self.shared)));
    }

    /// Breaks all connections, and takes no more.
    pub(super) async fn close(&mut self) {
        self.served.shutdown().await;
    }

    /// Queues an event and returns its ID.
    pub(super) fn send(&mut self, event: Value) -> String {
        self.sent += 1;
        let id = format!("event-{}", self.sent);
        self.shared.events.lock().unwrap().push((id.clone(), event));
        self.shared.more.notify_one();
        id
    }

    /// The next result.
    pub(super) async fn outcome(&mut self) -> Outcome {
        let outcome = tokio::time::timeout(Duration::from_secs(60), self.outcomes.recv());
        outcome.await.unwrap().unwrap()
    }

    /// Sends an event and waits for its result.
    pub(super) async fn invoke(&mut self, event: Value) -> Outcome {
        let id = self.send(event);
        let outcome = self.outcome().await;
        assert_eq!(outcome.id, id);
        outcome
    }

    /// Whether an event is still undelivered.
    pub(super) fn has_events(&self) -> bool {
        !self.shared.events.lock().unwrap().is_empty()
    }

    /// The method, path and body of each request other than polls.
    pub(super) fn requests(&self) -> Vec<String> {
        self.shared.requests.lock().unwrap().clone()
    }
}

async fn serve(listener: TcpListener, shared: Arc<Shared>) {
    let mut connections = JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        let shared = Arc::clone(&shared);
        connections.spawn(async move {
            let service = service_fn(|request| {
                let shared = Arc::clone(&shared);
                async move { Ok::<_, Infallible>(handle_request(request, &shared).await) }
            });
            let http = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
            let _ = http.await;
        });
    }
}

async fn handle_request(request: Request<Incoming>, shared: &Shared) -> Response<Full<Bytes>> {
    let (head, body) = request.into_parts();
    let path = head.uri.path();
    // Like a proxy that cannot stream, so that workers poll.
    if path.ends_with("/exchange") {
        let mut response = Response::new(Full::default());
        *response.status_mut() = http::StatusCode::BAD_GATEWAY;
        return response;
    }
    let body = body.collect().await.unwrap().to_bytes();
    if path.ends_with("/next") {
        return next(&head.headers, &body, shared).await;
    }
    let said = String::from_utf8_lossy(&body);
    let request_line = format!("{} {path} {said}", head.method);
    shared.requests.lock().unwrap().push(request_line);
    let response = json!({
        "arn": "arn:aws:lambda:us-east-1:000000000000:function:f",
        "timeout_secs": 3, "memory_mb": shared.memory_mb,
        "version": "$LATEST", "log_group": "/aws/lambda/f", "digest": "d",
        "environment": {super::function::ACT: shared.act},
    });
    let is_there = said.contains("orders");
    let mut response = Response::new(Full::new(Bytes::from(response.to_string())));
    if is_there {
        *response.status_mut() = http::StatusCode::CONFLICT;
        let kind = "ResourceConflictException".parse().unwrap();
        response.headers_mut().insert("x-amzn-errortype", kind);
    }
    response
}

async fn next(headers: &HeaderMap, body: &Bytes, shared: &Shared) -> Response<Full<Bytes>> {
    let said = |name: &str| {
        headers
            .get(name)
            .map(|value| value.to_str().unwrap().to_owned())
    };
    let worker = said("levada-worker").unwrap();
    let is_last = said("levada-last").is_some();
    if let Some(id) = said("levada-invocation") {
        let mut held = shared.held.lock().unwrap();
        // An unexpected result is ignored.
        if held.get(&worker).is_some_and(|(held, _)| *held == id) {
            held.remove(&worker);
            let log = STANDARD.decode(said("levada-log").unwrap()).unwrap();
            let _ = shared.outcomes.send(Outcome {
                id,
                is_error: said("levada-outcome").unwrap() == "error",
                is_last,
                body: body.to_vec(),
                log: String::from_utf8(log).unwrap(),
            });
        }
    }
    let nothing = || {
        let mut nothing = Response::new(Full::default());
        *nothing.status_mut() = http::StatusCode::NO_CONTENT;
        nothing
    };
    if is_last {
        let left = shared.held.lock().unwrap().remove(&worker);
        if let Some(left) = left {
            shared.events.lock().unwrap().push(left);
            shared.more.notify_one();
        }
        return nothing();
    }
    let taken = || {
        let mut held = shared.held.lock().unwrap();
        if !held.contains_key(&worker) {
            let event = shared.events.lock().unwrap().pop()?;
            held.insert(worker.clone(), event);
        }
        held.get(&worker).cloned()
    };
    let taken = async {
        loop {
            if let Some(event) = taken() {
                return event;
            }
            shared.more.notified().await;
        }
    };
    let Ok((id, event)) = tokio::time::timeout(WAIT, taken).await else {
        return nothing();
    };
    let mut response = Response::new(Full::new(Bytes::from(event.to_string())));
    for (name, value) in [
        ("levada-invocation", id.as_str()),
        ("levada-timeout-ms", &shared.timeout_ms.to_string()),
        (
            "levada-function-arn",
            "arn:aws:lambda:us-east-1:000000000000:function:f",
        ),
        ("levada-client-context", "eyJjdXN0b20iOnt9fQ=="),
        ("levada-trace", "Root=1"),
    ] {
        let name = http::HeaderName::from_bytes(name.as_bytes()).unwrap();
        response.headers_mut().insert(name, value.parse().unwrap());
    }
    response
}
