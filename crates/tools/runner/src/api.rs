//! The Lambda Runtime API. Each child has its own port, which identifies the caller.
//!
//! Requests are forwarded to the child's slot, which responds. AWS's runtime clients exit when their connection breaks,
//! so a child does not outlive its supervisor.

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use http::header::{CONTENT_TYPE, ORIGIN};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, Semaphore, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::limits::{
    CHILD_CONNECTIONS_MAX, DRAIN_TIMEOUT, HEAD_BYTES_MAX, REQUESTS_WAITING_MAX, RESPONSE_BYTES_MAX,
    RESPONSE_DISCARDED_BYTES_MAX,
};

/// All paths begin with the API's version.
const VERSION: &str = "/2018-06-01/runtime/";
const ERROR_TYPE: &str = "lambda-runtime-function-error-type";
const ERROR_BODY: &str = "lambda-runtime-function-error-body";

/// A Runtime API response.
pub(crate) type Reply = Response<Full<Bytes>>;

/// A request from a child.
#[derive(Debug)]
pub(crate) enum RuntimeRequest {
    /// The child is ready for an event.
    Next(oneshot::Sender<Reply>),
    /// The child has finished an event.
    Done {
        id: String,
        result: FunctionResult,
        reply: oneshot::Sender<Reply>,
    },
    /// The child failed to initialize.
    InitError(Bytes),
}

/// The result of an invocation.
#[derive(Debug)]
pub(crate) enum FunctionResult {
    Response(Bytes),
    /// In AWS's form, as the function's client wrote it.
    Error(Bytes),
    /// The result exceeds the size limit.
    TooLarge,
}

/// A child's Runtime API listener.
pub(crate) struct Api {
    address: SocketAddr,
    requests: mpsc::Receiver<RuntimeRequest>,
    close: Arc<Notify>,
    _accepting: AbortOnDropHandle<()>,
}

impl Api {
    /// Listens on a loopback port.
    pub(crate) async fn open() -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (sender, requests) = mpsc::channel(REQUESTS_WAITING_MAX);
        let close = Arc::new(Notify::new());
        let address = listener.local_addr()?;
        let accepting = tokio::spawn(accept(listener, sender, Arc::clone(&close)));
        Ok(Self {
            address,
            requests,
            close,
            _accepting: AbortOnDropHandle::new(accepting),
        })
    }

    pub(crate) const fn address(&self) -> SocketAddr {
        self.address
    }

    /// The next request of the child.
    pub(crate) async fn next_request(&mut self) -> RuntimeRequest {
        match self.requests.recv().await {
            Some(request) => request,
            // The listener lives as long as `self`.
            None => std::future::pending().await,
        }
    }

    /// Drains the requests of a child that has exited. Returns `None` when none are left.
    pub(crate) async fn rest(&mut self) -> Option<RuntimeRequest> {
        self.close.notify_one();
        let rest = timeout(DRAIN_TIMEOUT, self.requests.recv()).await;
        rest.ok().flatten()
    }
}

/// Accepts connections until closed. Each is served until it ends or this task is dropped.
async fn accept(listener: TcpListener, requests: mpsc::Sender<RuntimeRequest>, close: Arc<Notify>) {
    let permits = Arc::new(Semaphore::new(CHILD_CONNECTIONS_MAX));
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        // The semaphore is never closed.
        let permit = Arc::clone(&permits).acquire_owned().await;
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = close.notified() => break,
        };
        // Ignore a connection that closed before it was accepted.
        let Ok((stream, _)) = accepted else {
            continue;
        };
        let requests = requests.clone();
        connections.spawn(async move {
            serve(stream, requests).await;
            drop(permit);
        });
    }
    drop((listener, requests));
    while connections.join_next().await.is_some() {}
}

async fn serve(stream: TcpStream, requests: mpsc::Sender<RuntimeRequest>) {
    // A failure only delays responses.
    let _ = stream.set_nodelay(true);
    let service = service_fn(|request| {
        let requests = requests.clone();
        async move { Ok::<_, Infallible>(handle_request(request, &requests).await) }
    });
    let mut http = http1::Builder::new();
    http.max_buf_size(HEAD_BYTES_MAX)
        .header_read_timeout(None)
        .auto_date_header(false);
    // A broken connection means that the child exited, which its slot detects separately.
    let _ = http.serve_connection(TokioIo::new(stream), service).await;
}

async fn handle_request(
    request: Request<Incoming>,
    requests: &mpsc::Sender<RuntimeRequest>,
) -> Reply {
    // A web page in a local browser could otherwise steal an event.
    if request.headers().contains_key(ORIGIN) || request.headers().contains_key("sec-fetch-site") {
        return error_reply(
            StatusCode::FORBIDDEN,
            "Forbidden",
            "Only the function's process may call the Runtime API",
        );
    }
    let (reply, receiver) = oneshot::channel();
    let (head, body) = request.into_parts();
    let path = head.uri.path().strip_prefix(VERSION).unwrap_or_default();
    let what = match (&head.method, path) {
        (&Method::GET, "invocation/next") => RuntimeRequest::Next(reply),
        (&Method::POST, "init/error") => match read(body).await {
            Some((body, _)) => {
                let said = RuntimeRequest::InitError(body.unwrap_or_default());
                // The child exits now and needs no reply from its slot.
                let _ = requests.send(said).await;
                return accepted();
            }
            None => return broken(),
        },
        (&Method::POST, path) => {
            let Some((id, kind)) = invocation(path) else {
                return unknown();
            };
            let Some((body, trailers)) = read(body).await else {
                return broken();
            };
            let result = match (body, kind) {
                (None, _) => FunctionResult::TooLarge,
                (Some(body), "error") => FunctionResult::Error(error_body(&head.headers, body)),
                (Some(_), _) if trailers.contains_key(ERROR_TYPE) => {
                    FunctionResult::Error(error_body(&trailers, Bytes::new()))
                }
                (Some(body), _) => FunctionResult::Response(body),
            };
            RuntimeRequest::Done {
                id: id.to_owned(),
                result,
                reply,
            }
        }
        _ => return unknown(),
    };
    // The slot ends when the child does, and with it this connection.
    if requests.send(what).await.is_err() {
        return broken();
    }
    receiver.await.unwrap_or_else(|_| broken())
}

/// Splits `invocation/ID/response` into the ID and the last segment.
fn invocation(path: &str) -> Option<(&str, &str)> {
    let (id, kind) = path.strip_prefix("invocation/")?.split_once('/')?;
    matches!(kind, "response" | "error").then_some((id, kind))
}

/// Reads a body and its trailers. The inner `None` means that it was too long and discarded; the outer, that it was
/// incomplete.
async fn read(mut body: Incoming) -> Option<(Option<Bytes>, HeaderMap)> {
    let (mut first, mut more) = (Bytes::new(), BytesMut::new());
    let (mut length, mut trailers) = (0, HeaderMap::new());
    while let Some(frame) = body.frame().await {
        let data = match frame.ok()?.into_data() {
            Ok(data) => data,
            Err(frame) => {
                trailers = frame.into_trailers().unwrap_or_default();
                continue;
            }
        };
        length += data.len();
        if length > RESPONSE_DISCARDED_BYTES_MAX {
            return None;
        }
        if length > RESPONSE_BYTES_MAX {
            (first, more) = (Bytes::new(), BytesMut::new());
        } else if first.is_empty() {
            // Most bodies arrive in one chunk, which is not copied.
            first = data;
        } else {
            if more.is_empty() {
                more.extend_from_slice(&first);
            }
            more.extend_from_slice(&data);
        }
    }
    let whole = if more.is_empty() {
        first
    } else {
        more.freeze()
    };
    Some(((length <= RESPONSE_BYTES_MAX).then_some(whole), trailers))
}

/// Builds an error in AWS's format. A client may report it only in headers, or in the trailers of a partial response.
fn error_body(headers: &HeaderMap, body: Bytes) -> Bytes {
    if !body.is_empty() {
        return body;
    }
    let said = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let encoded = said(ERROR_BODY).and_then(|body| STANDARD.decode(body).ok());
    encoded.map_or_else(
        || {
            let kind = said(ERROR_TYPE).unwrap_or("Runtime.Unknown");
            json!({"errorType": kind, "errorMessage": ""})
                .to_string()
                .into()
        },
        Bytes::from,
    )
}

/// The response to an accepted result.
pub(crate) fn accepted() -> Reply {
    reply(StatusCode::ACCEPTED, r#"{"status":"OK"}"#.into())
}

/// The response to a result for an invocation that is not in flight.
pub(crate) fn invalid_id() -> Reply {
    error_reply(
        StatusCode::BAD_REQUEST,
        "InvalidRequestID",
        "Invalid request ID",
    )
}

/// The response to an oversized result.
pub(crate) fn too_large() -> Reply {
    error_reply(
        StatusCode::PAYLOAD_TOO_LARGE,
        "RequestEntityTooLarge",
        &format!("Exceeded maximum allowed payload size ({RESPONSE_BYTES_MAX} bytes)."),
    )
}

fn unknown() -> Reply {
    error_reply(
        StatusCode::NOT_FOUND,
        "NotFound",
        "No such path in the Runtime API",
    )
}

fn broken() -> Reply {
    error_reply(
        StatusCode::INTERNAL_SERVER_ERROR,
        "InternalServerError",
        "The request was incomplete, or the function is shutting down",
    )
}

fn error_reply(status: StatusCode, kind: &str, message: &str) -> Reply {
    let body = json!({"errorType": kind, "errorMessage": message});
    reply(status, body.to_string().into())
}

/// A JSON response.
pub(crate) fn reply(status: StatusCode, body: Bytes) -> Reply {
    let mut reply = Response::new(Full::new(body));
    *reply.status_mut() = status;
    let json = HeaderValue::from_static("application/json");
    reply.headers_mut().insert(CONTENT_TYPE, json);
    reply
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    async fn connect(api: &Api) -> TcpStream {
        TcpStream::connect(api.address()).await.unwrap()
    }

    async fn read_response(stream: &mut TcpStream) -> String {
        let mut response = Vec::new();
        while !response.ends_with(b"}") {
            assert!(stream.read_buf(&mut response).await.unwrap() > 0);
        }
        String::from_utf8(response).unwrap()
    }

    /// Accepts one result and returns it with its ID.
    async fn result(api: &mut Api) -> (String, FunctionResult) {
        let RuntimeRequest::Done { id, result, reply } = api.next_request().await else {
            panic!("no result");
        };
        reply.send(accepted()).unwrap();
        (id, result)
    }

    #[tokio::test]
    async fn chunked_result_succeeds_unless_trailers_report_error() {
        let mut api = Api::open().await.unwrap();
        let mut stream = connect(&api).await;
        let head = "POST /2018-06-01/runtime/invocation/7/response HTTP/1.1\r\nhost: x\r\n\
            transfer-encoding: chunked\r\ntrailer: Lambda-Runtime-Function-Error-Type, Lambda-Runtime-Function-Error-Body\r\n\r\n";
        let good = format!("{head}3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n");
        stream.write_all(good.as_bytes()).await.unwrap();
        let (id, found) = result(&mut api).await;
        assert!(matches!(found, FunctionResult::Response(body) if body == "abcde"));
        assert_eq!(id, "7");
        assert!(
            read_response(&mut stream)
                .await
                .starts_with("HTTP/1.1 202 ")
        );
        let error = STANDARD.encode(r#"{"errorType":"E"}"#);
        let bad = format!(
            "{head}3\r\nabc\r\n0\r\nLambda-Runtime-Function-Error-Type: E\r\nLambda-Runtime-Function-Error-Body: {error}\r\n\r\n"
        );
        stream.write_all(bad.as_bytes()).await.unwrap();
        let (_, found) = result(&mut api).await;
        assert!(matches!(found, FunctionResult::Error(body) if body == r#"{"errorType":"E"}"#));
    }

    #[tokio::test]
    async fn one_megabyte_header_is_accepted() {
        let mut api = Api::open().await.unwrap();
        let mut stream = connect(&api).await;
        let cause = "x".repeat(1024 * 1024);
        let request = format!(
            "POST /2018-06-01/runtime/invocation/1/error HTTP/1.1\r\nhost: x\r\n\
            Lambda-Runtime-Function-XRay-Error-Cause: {cause}\r\ncontent-length: 2\r\n\r\n{{}}"
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        let (_, found) = result(&mut api).await;
        assert!(matches!(found, FunctionResult::Error(body) if body == "{}"));
    }

    #[tokio::test]
    async fn oversized_result_is_drained() {
        let mut api = Api::open().await.unwrap();
        let mut stream = connect(&api).await;
        for (surplus, is_large) in [(0, false), (1, true)] {
            let body = vec![b'x'; RESPONSE_BYTES_MAX + surplus];
            let head = format!(
                "POST /2018-06-01/runtime/invocation/1/response HTTP/1.1\r\nhost: x\r\ncontent-length: {}\r\n\r\n",
                body.len()
            );
            let send = async {
                stream.write_all(head.as_bytes()).await.unwrap();
                stream.write_all(&body).await.unwrap();
                read_response(&mut stream).await
            };
            let ((_, found), _) = tokio::join!(result(&mut api), send);
            assert_eq!(matches!(found, FunctionResult::TooLarge), is_large);
        }
    }

    #[tokio::test]
    async fn browser_requests_and_unknown_paths_are_rejected() {
        let api = Api::open().await.unwrap();
        for (request, status) in [
            (
                "GET /2018-06-01/runtime/invocation/next HTTP/1.1\r\nhost: x\r\norigin: http://a",
                403,
            ),
            (
                "GET /2018-06-01/runtime/invocation/next HTTP/1.1\r\nhost: x\r\nsec-fetch-site: none",
                403,
            ),
            ("GET / HTTP/1.1\r\nhost: x", 404),
            (
                "POST /2018-06-01/runtime/invocation/1/other HTTP/1.1\r\nhost: x",
                404,
            ),
            (
                "POST /2018-06-01/runtime/restore/error HTTP/1.1\r\nhost: x",
                404,
            ),
        ] {
            let mut stream = connect(&api).await;
            stream
                .write_all(format!("{request}\r\n\r\n").as_bytes())
                .await
                .unwrap();
            let response = read_response(&mut stream).await;
            assert!(
                response.starts_with(&format!("HTTP/1.1 {status} ")),
                "{request}: {response}"
            );
        }
    }
}
