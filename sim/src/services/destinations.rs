//! The object store, HTTP endpoints and function host outside the cluster. They delay, fail and lose responses.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, UNIX_EPOCH};

use futures::future::BoxFuture;
use http::{HeaderMap, Method, StatusCode};
use http_body_util::BodyExt as _;
use levada_outbound::{Call, CallError, CallResponse, ConnectError, Transport};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use serde_json::{Value, json};

use super::ledger::{Flow, Ledger, is_poison, records_in};
use crate::random::Random;
use crate::trace::{Trace, event};

/// The URL of all destinations. It is never resolved.
pub(super) const URL: &str = "https://destinations.invalid";
const LATENCY_MS: RangeInclusive<u64> = 1..=300;

/// A handle to the destinations. They outlive every node.
#[derive(Clone)]
pub(crate) struct Destinations(Arc<Mutex<State>>);

pub(super) struct State {
    random: Random,
    trace: Arc<Trace>,
    /// How many of a thousand requests fail, and how many responses are lost.
    pub(super) failure_rate: u64,
    /// Targets that were removed. Only an update unblocks their flow.
    pub(super) removed: BTreeSet<String>,
    /// The token from the subscription's confirmation request.
    pub(super) token: Option<String>,
    ledgers: BTreeMap<Flow, Ledger>,
}

/// The ledgers of all flows at one time.
pub(crate) struct Ledgers(BTreeMap<Flow, Ledger>);

impl Ledgers {
    /// Discards the acknowledgements that came after `earlier`.
    pub(crate) fn with_acknowledgements_of(mut self, mut earlier: Self) -> Self {
        for (flow, ledger) in &mut self.0 {
            ledger.acknowledged = earlier.0.remove(flow).unwrap_or_default().acknowledged;
        }
        self
    }
}

type Response = (StatusCode, String);

impl Destinations {
    pub(crate) fn new(seed: u64, trace: Arc<Trace>) -> Self {
        let random = Random::new(seed, "destinations");
        Self(Arc::new(Mutex::new(State {
            random,
            trace,
            failure_rate: 0,
            removed: BTreeSet::new(),
            token: None,
            ledgers: BTreeMap::new(),
        })))
    }

    pub(crate) fn ledgers(&self) -> Ledgers {
        Ledgers(self.lock().ledgers.clone())
    }

    /// Undoes later deliveries, so that a restored cluster must repeat them.
    pub(super) fn roll_back(&self, ledgers: Ledgers) {
        let mut state = self.lock();
        state.ledgers = ledgers.0;
        for flow in Flow::ALL {
            state.ledger(flow).is_restored = true;
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("a panic ends the simulation")
    }

    /// Handles a request. `None` if the response is lost.
    async fn exchange(&self, method: &Method, path: &str, body: &[u8]) -> Option<Response> {
        let latency = Duration::from_millis(self.lock().random.within(LATENCY_MS));
        tokio::time::sleep(latency).await;
        let body = String::from_utf8_lossy(body);
        let response = self.lock().handle(method, path, &body);
        event!(
            self.lock().trace,
            "{method} {path} {:?}: {}",
            records_in(&body),
            response.0
        );
        tokio::time::sleep(latency).await;
        (!self.lock().fails()).then_some(response)
    }
}

impl State {
    pub(super) fn ledger(&mut self, flow: Flow) -> &mut Ledger {
        self.ledgers.entry(flow).or_default()
    }

    fn fails(&mut self) -> bool {
        self.random.per_mille(self.failure_rate)
    }

    fn handle(&mut self, method: &Method, path: &str, body: &str) -> Response {
        let flow = Flow::from_resource(path).expect("every destination is named after its flow");
        let status = if self.fails() {
            StatusCode::SERVICE_UNAVAILABLE
        } else if method == Method::HEAD {
            match self.ledger(flow).objects.get(path) {
                Some((size, _)) => return (StatusCode::OK, " ".repeat(*size)),
                None => StatusCode::NOT_FOUND,
            }
        } else if self.removed.iter().any(|target| path.contains(target)) {
            StatusCode::FORBIDDEN
        } else if method == Method::PUT {
            self.ledger(flow)
                .objects
                .insert(path.to_owned(), (body.len(), records_in(body)));
            StatusCode::OK
        } else {
            return self.post(flow, path, body);
        };
        (status, String::new())
    }

    /// Acts as a function, an endpoint or a remote queue.
    fn post(&mut self, flow: Flow, path: &str, body: &str) -> Response {
        let request: Value = serde_json::from_str(body).expect("workers post JSON");
        if let Some(token) = request["Token"].as_str() {
            self.token = Some(token.to_owned());
        }
        let mut records = records_in(body);
        if flow.has_poison() && records.iter().copied().any(is_poison) {
            return (StatusCode::PAYLOAD_TOO_LARGE, String::new());
        }
        let mut failures = Vec::new();
        for item in request["Records"].as_array().into_iter().flatten() {
            // A handler of a FIFO queue stops at its first failure.
            if self.fails() || (flow.is_ordered() && !failures.is_empty()) {
                let id = item
                    .get("messageId")
                    .or(item["dynamodb"].get("SequenceNumber"))
                    .unwrap_or(&item["kinesis"]["sequenceNumber"]);
                failures.push(json!({ "itemIdentifier": id }));
                let failed = records_in(&item.to_string());
                records.retain(|record| !failed.contains(record));
            }
        }
        self.ledger(flow).sequence.extend(&records);
        let accepted = records.into_iter().map(|record| (path.to_owned(), record));
        self.ledger(flow).accepted.extend(accepted);
        let response = match request.get("Entries") {
            Some(entries) => json!({ "Successful": entries }),
            None => {
                json!({ "requestId": request["requestId"], "batchItemFailures": failures, "state": {} })
            }
        };
        (StatusCode::OK, response.to_string())
    }
}

impl fmt::Debug for Destinations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Destinations")
    }
}

impl Transport for Destinations {
    fn send<'a>(&'a self, call: &'a Call<'a>) -> BoxFuture<'a, Result<CallResponse, CallError>> {
        Box::pin(async move {
            let response = self
                .exchange(&call.method, &call.endpoint.without_user(), &call.body)
                .await;
            let (status, body) = response.ok_or_else(|| ConnectError::TimedOut(URL.to_owned()))?;
            Ok(CallResponse {
                status,
                headers: HeaderMap::new(),
                body: body.into(),
                received_at: UNIX_EPOCH,
            })
        })
    }
}

impl HttpConnector for Destinations {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Destinations {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let response = self.exchange(&head.method, head.uri.path(), &body).await;
        let lost = || HttpError::new(HttpErrorKind::Timeout, std::io::Error::other("timed out"));
        let (status, body) = response.ok_or_else(lost)?;
        let response = http::Response::builder()
            .status(status)
            .header("etag", "0")
            .header("content-length", body.len());
        Ok(response.body(body.into()).expect("the headers are valid"))
    }
}
