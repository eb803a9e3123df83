//! Stands in for every HTTP server that the node calls: subscribers, API destinations and function endpoints.

use std::sync::{Arc, Mutex, MutexGuard};
use std::{fmt, mem};

use futures::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use levada_outbound::{Call, CallError, CallResponse, Transport};
use serde_json::Value;

use super::Clock;

/// A base URL for destinations. It is never resolved.
pub(crate) const URL: &str = "https://destination.invalid";

/// A request that the node sent.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) url: String,
    pub(crate) method: Method,
    pub(crate) headers: HeaderMap,
    pub(crate) body: String,
    pub(crate) response_status: u16,
}

impl Request {
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).expect("the request body is not JSON")
    }
}

/// Returns the status and the body of the response.
type Handler = Arc<dyn Fn(&Request) -> (u16, String) + Send + Sync>;

struct State {
    handler: Handler,
    fails_next_invocation: bool,
    requests: Vec<Request>,
}

/// Records all requests. By default, it responds with status 200 and an empty body.
#[derive(Clone)]
pub(crate) struct Destinations {
    clock: Clock,
    state: Arc<Mutex<State>>,
}

impl Destinations {
    pub(super) fn new(clock: Clock) -> Self {
        let state = State {
            handler: Arc::new(|_| (200, String::new())),
            fails_next_invocation: false,
            requests: Vec::new(),
        };
        Self {
            clock,
            state: Arc::new(Mutex::new(state)),
        }
    }

    /// Sets the status and the body of the responses to all later requests.
    pub(crate) fn respond(
        &self,
        handler: impl Fn(&Request) -> (u16, String) + Send + Sync + 'static,
    ) {
        self.lock().handler = Arc::new(handler);
    }

    /// Marks the next response as the error of a Lambda function.
    pub(crate) fn fail_next_invocation(&self) {
        self.lock().fails_next_invocation = true;
    }

    /// Returns the requests whose URL contains `text`, in order of arrival.
    pub(crate) fn requests(&self, text: &str) -> Vec<Request> {
        let requests = &self.lock().requests;
        let matching = requests.iter().filter(|request| request.url.contains(text));
        matching.cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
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
            let mut request = Request {
                url: call.endpoint.without_user(),
                method: call.method.clone(),
                headers: call.headers.clone(),
                body: String::from_utf8_lossy(&call.body).into_owned(),
                response_status: 0,
            };
            let handler = self.lock().handler.clone();
            let (status, body) = handler(&request);
            request.response_status = status;
            let mut state = self.lock();
            state.requests.push(request);
            let mut headers = HeaderMap::new();
            if mem::take(&mut state.fails_next_invocation) {
                headers.insert(
                    "x-amz-function-error",
                    HeaderValue::from_static("Unhandled"),
                );
            }
            Ok(CallResponse {
                status: StatusCode::from_u16(status).unwrap(),
                headers,
                body: body.into(),
                received_at: self.clock.now(),
            })
        })
    }
}
