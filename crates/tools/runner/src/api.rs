//! The Lambda Runtime API, for one child on a port of its own: by the port it is known who asks.
//!
//! It reads requests and hands them to the child's slot, which answers. The clients of AWS end when their connection breaks,
//! so a child holds on to no supervisor that is gone.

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
    ANSWER_BYTES_MAX, ANSWER_DISCARDED_BYTES_MAX, CHILD_CONNECTIONS_MAX, HEAD_BYTES_MAX,
    LAST_WORDS_MAX, REQUESTS_WAITING_MAX,
};

/// All paths begin with the API's version.
const VERSION: &str = "/2018-06-01/runtime/";
const ERROR_TYPE: &str = "lambda-runtime-function-error-type";
const ERROR_BODY: &str = "lambda-runtime-function-error-body";

/// An answer of the API.
pub(crate) type Reply = Response<Full<Bytes>>;

/// What a child asks for or says.
#[derive(Debug)]
pub(crate) enum Asked {
    /// It is ready for an event.
    Next(oneshot::Sender<Reply>),
    /// It is done with one.
    Done {
        id: String,
        result: FunctionResult,
        reply: oneshot::Sender<Reply>,
    },
    /// It cannot start.
    InitError(Bytes),
}

/// What a function made of an event.
#[derive(Debug)]
pub(crate) enum FunctionResult {
    Response(Bytes),
    /// In AWS's form, as the function's client wrote it.
    Error(Bytes),
    /// More than a function may answer.
    TooLarge,
}

/// The open port of a child.
pub(crate) struct Api {
    address: SocketAddr,
    asked: mpsc::Receiver<Asked>,
    close: Arc<Notify>,
    _accepting: AbortOnDropHandle<()>,
}

impl Api {
    /// Opens a port for this machine alone.
    pub(crate) async fn open() -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let (sender, asked) = mpsc::channel(REQUESTS_WAITING_MAX);
        let close = Arc::new(Notify::new());
        let address = listener.local_addr()?;
        let accepting = tokio::spawn(accept(listener, sender, Arc::clone(&close)));
        Ok(Self {
            address,
            asked,
            close,
            _accepting: AbortOnDropHandle::new(accepting),
        })
    }

    pub(crate) const fn address(&self) -> SocketAddr {
        self.address
    }

    /// The next request of the child.
    pub(crate) async fn asked(&mut self) -> Asked {
        match self.asked.recv().await {
            Some(asked) => asked,
            // The port is open as long as this is.
            None => std::future::pending().await,
        }
    }

    /// What a child that has ended sent before; None once that was all.
    pub(crate) async fn rest(&mut self) -> Option<Asked> {
        self.close.notify_one();
        let rest = timeout(LAST_WORDS_MAX, self.asked.recv()).await;
        rest.ok().flatten()
    }
}

/// Takes connections until it is closed. They are served until they end, and end with this.
async fn accept(listener: TcpListener, asked: mpsc::Sender<Asked>, close: Arc<Notify>) {
    let places = Arc::new(Semaphore::new(CHILD_CONNECTIONS_MAX));
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        // The semaphore is never closed.
        let place = Arc::clone(&places).acquire_owned().await;
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = close.notified() => break,
        };
        // A connection that ended before it was taken is its client's affair.
        let Ok((stream, _)) = accepted else {
            continue;
        };
        let asked = asked.clone();
        connections.spawn(async move {
            serve(stream, asked).await;
            drop(place);
        });
    }
    drop((listener, asked));
    while connections.join_next().await.is_some() {}
}

async fn serve(stream: TcpStream, asked: mpsc::Sender<Asked>) {
    // Without it answers are only later.
    let _ = stream.set_nodelay(true);
    let service = service_fn(|request| {
        let asked = asked.clone();
        async move { Ok::<_, Infallible>(answer(request, &asked).await) }
    });
    let mut http = http1::Builder::new();
    http.max_buf_size(HEAD_BYTES_MAX)
        .header_read_timeout(None)
        .auto_date_header(false);
    // A connection that breaks is a child that ended, which its slot hears by itself.
    let _ = http.serve_connection(TokioIo::new(stream), service).await;
}

async fn answer(request: Request<Incoming>, asked: &mpsc::Sender<Asked>) -> Reply {
    // A page in a browser could ask here, too, and take an event away.
    if request.headers().contains_key(ORIGIN) || request.headers().contains_key("sec-fetch-site") {
        return refusal(
            StatusCode::FORBIDDEN,
            "Forbidden",
            "Only the function's process may call the Runtime API",
        );
    }
    let (reply, answered) = oneshot::channel();
    let (head, body) = request.into_parts();
    let path = head.uri.path().strip_prefix(VERSION).unwrap_or_default();
    let what = match (&head.method, path) {
        (&Method::GET, "invocation/next") => Asked::Next(reply),
        (&Method::POST, "init/error") => match read(body).await {
            Some((body, _)) => {
                let said = Asked::InitError(body.unwrap_or_default());
                // Nobody waits for an answer: the child ends now.
                let _ = asked.send(said).await;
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
            Asked::Done {
                id: id.to_owned(),
                result,
                reply,
            }
        }
        _ => return unknown(),
    };
    // The slot ends when the child does, and with it this connection.
    if asked.send(what).await.is_err() {
        return broken();
    }
    answered.await.unwrap_or_else(|_| broken())
}

/// The id, and what is said of it, in `invocation/ID/response`.
fn invocation(path: &str) -> Option<(&str, &str)> {
    let (id, kind) = path.strip_prefix("invocation/")?.split_once('/')?;
    matches!(kind, "response" | "error").then_some((id, kind))
}

/// Reads a body with what comes behind it. No body: it is too long, and was thrown away. None: it did not end.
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
        if length > ANSWER_DISCARDED_BYTES_MAX {
            return None;
        }
        if length > ANSWER_BYTES_MAX {
            (first, more) = (Bytes::new(), BytesMut::new());
        } else if first.is_empty() {
            // Most bodies are of one piece, which is not copied.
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
    Some(((length <= ANSWER_BYTES_MAX).then_some(whole), trailers))
}

/// What is wrong, in AWS's form. A client may say it in headers only, or behind an answer that it had begun.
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

/// A result was taken.
pub(crate) fn accepted() -> Reply {
    reply(StatusCode::ACCEPTED, r#"{"status":"OK"}"#.into())
}

/// A result of an invocation that is not under way, or no longer.
pub(crate) fn invalid_id() -> Reply {
    refusal(
        StatusCode::BAD_REQUEST,
        "InvalidRequestID",
        "Invalid request ID",
    )
}

/// A result that is too long.
pub(crate) fn too_large() -> Reply {
    refusal(
        StatusCode::PAYLOAD_TOO_LARGE,
        "RequestEntityTooLarge",
        &format!("Exceeded maximum allowed payload size ({ANSWER_BYTES_MAX} bytes)."),
    )
}

fn unknown() -> Reply {
    refusal(
        StatusCode::NOT_FOUND,
        "NotFound",
        "No such path in the Runtime API",
    )
}

fn broken() -> Reply {
    refusal(
        StatusCode::INTERNAL_SERVER_ERROR,
        "InternalServerError",
        "The request was incomplete, or the function is shutting down",
    )
}

fn refusal(status: StatusCode, kind: &str, message: &str) -> Reply {
    let body = json!({"errorType": kind, "errorMessage": message});
    reply(status, body.to_string().into())
}

/// An answer in JSON.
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

    async fn answer_to(stream: &mut TcpStream) -> String {
        let mut answer = Vec::new();
        while !answer.ends_with(b"}") {
            assert!(stream.read_buf(&mut answer).await.unwrap() > 0);
        }
        String::from_utf8(answer).unwrap()
    }

    /// Takes one result, and says what it was.
    async fn result(api: &mut Api) -> (String, FunctionResult) {
        let Asked::Done { id, result, reply } = api.asked().await else {
            panic!("no result");
        };
        reply.send(accepted()).unwrap();
        (id, result)
    }

    #[tokio::test]
    async fn a_chunked_answer_with_trailers_is_whole_or_an_error() {
        let mut api = Api::open().await.unwrap();
        let mut stream = connect(&api).await;
        let head = "POST /2018-06-01/runtime/invocation/7/response HTTP/1.1\r\nhost: x\r\n\
            transfer-encoding: chunked\r\ntrailer: Lambda-Runtime-Function-Error-Type, Lambda-Runtime-Function-Error-Body\r\n\r\n";
        let good = format!("{head}3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n");
        stream.write_all(good.as_bytes()).await.unwrap();
        let (id, found) = result(&mut api).await;
        assert!(matches!(found, FunctionResult::Response(body) if body == "abcde"));
        assert_eq!(id, "7");
        assert!(answer_to(&mut stream).await.starts_with("HTTP/1.1 202 "));
        let error = STANDARD.encode(r#"{"errorType":"E"}"#);
        let bad = format!(
            "{head}3\r\nabc\r\n0\r\nLambda-Runtime-Function-Error-Type: E\r\nLambda-Runtime-Function-Error-Body: {error}\r\n\r\n"
        );
        stream.write_all(bad.as_bytes()).await.unwrap();
        let (_, found) = result(&mut api).await;
        assert!(matches!(found, FunctionResult::Error(body) if body == r#"{"errorType":"E"}"#));
    }

    #[tokio::test]
    async fn a_header_may_have_a_megabyte() {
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
    async fn what_is_too_large_is_read_to_its_end() {
        let mut api = Api::open().await.unwrap();
        let mut stream = connect(&api).await;
        for (surplus, is_large) in [(0, false), (1, true)] {
            let body = vec![b'x'; ANSWER_BYTES_MAX + surplus];
            let head = format!(
                "POST /2018-06-01/runtime/invocation/1/response HTTP/1.1\r\nhost: x\r\ncontent-length: {}\r\n\r\n",
                body.len()
            );
            let send = async {
                stream.write_all(head.as_bytes()).await.unwrap();
                stream.write_all(&body).await.unwrap();
                answer_to(&mut stream).await
            };
            let ((_, found), _) = tokio::join!(result(&mut api), send);
            assert_eq!(matches!(found, FunctionResult::TooLarge), is_large);
        }
    }

    #[tokio::test]
    async fn pages_in_browsers_and_other_paths_are_refused() {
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
            let answer = answer_to(&mut stream).await;
            assert!(
                answer.starts_with(&format!("HTTP/1.1 {status} ")),
                "{request}: {answer}"
            );
        }
    }
}
