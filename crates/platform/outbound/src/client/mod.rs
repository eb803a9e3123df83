//! The HTTP client. It connects only to addresses that the guard allows, limits sockets, time and response size, and
//! does not follow redirects.
//!
//! Connections are pooled per origin. A request to a user's endpoint never reuses a connection that was opened for an
//! operator's address.
//!
//! It uses hyper's connections directly instead of hyper-util's client. That client's pool limits idle connections
//! only per host, so users' endpoints could exhaust the file descriptors. It also does not report whether a failed
//! request was written, which decides whether a delivery is in doubt.

mod connect;
mod endpoint;
mod pool;

use std::num::IntErrorKind;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::TrySendError;
use levada_types::clock::Clock;
use levada_types::{OpaqueArc, boxed};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use thiserror::Error;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;

use self::connect::Connector;
pub use self::connect::{ConnectError, Roots, TlsSettingsError};
pub use self::endpoint::{BadUrl, Endpoint};
use self::pool::{Key, Pool};
use crate::guard::{Guard, Origin};
use crate::in_doubt;
use crate::limits::{
    ATTEMPT_TIME_MAX, RESPONSE_BYTES_MAX, RETRY_AFTER_MAX, STALE_CONNECTION_WINDOW,
    UPLOAD_BYTES_PER_SEC_MIN,
};
use crate::report::Report;
use crate::sockets::{EndpointHealth, NoSocket, Sockets};

/// The version of HTTP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Version {
    /// HTTP/1.1, with a connection for each request in flight.
    Http1,
    /// HTTP/2, with one connection for all requests.
    Http2,
}

/// A request.
#[derive(Clone, Debug)]
pub struct Call<'a> {
    /// The URL.
    pub endpoint: &'a Endpoint,
    /// Whether the URL comes from a user or the operator.
    pub origin: Origin,
    /// Whether the endpoint has been failing recently.
    pub health: EndpointHealth,
    /// The version of HTTP.
    pub version: Version,
    /// The client identity, for servers that tie an HTTP/2 connection to one. Connections are not shared between
    /// identities.
    pub identity_key: Option<[u8; 32]>,
    /// The method, such as POST.
    pub method: Method,
    /// All headers but `Host` and `Content-Length`.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
}

/// The response to a [`Call`].
#[derive(Clone, Debug)]
pub struct CallResponse {
    /// The status.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// The body, truncated to the caller's limit, which defaults to [`RESPONSE_BYTES_MAX`].
    pub body: Bytes,
    /// When the response arrived.
    pub received_at: SystemTime,
}

impl CallResponse {
    /// The body as text, for display.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Classifies the status by AWS's rules: 2xx is delivered; 429, 5xx and 1xx are retried; redirects and other client
    /// errors are permanent failures.
    pub fn report(&self) -> Report {
        let status = Some(self.status.as_u16());
        if self.status.is_success() {
            return Report::delivered(status, self.text());
        }
        if self.status.is_redirection() {
            let to = self.headers.get(header::LOCATION);
            let to = to.map_or("nowhere".into(), |to| {
                String::from_utf8_lossy(to.as_bytes())
            });
            return Report::permanent_failure(
                status,
                format_args!("the endpoint redirected to {to}; redirects are not followed"),
            );
        }
        if self.status == StatusCode::TOO_MANY_REQUESTS
            || self.status.is_server_error()
            || self.status.is_informational()
        {
            return Report::retry(status, self.text()).with_wait(self.retry_after());
        }
        Report::permanent_failure(status, self.text())
    }

    /// Whether `Retry-After` is negative, which is how an API destination stops further attempts.
    pub fn has_negative_retry_after(&self) -> bool {
        let value = self.headers.get(header::RETRY_AFTER);
        value
            .and_then(|value| value.to_str().ok()?.trim().parse().ok())
            .is_some_and(|secs: f64| secs < 0.0)
    }

    /// The `Retry-After` delay (RFC 9110, section 10.2.3), capped at [`RETRY_AFTER_MAX`].
    pub fn retry_after(&self) -> Option<Duration> {
        let value = self.headers.get(header::RETRY_AFTER)?.to_str().ok()?.trim();
        let wait = match value.parse::<u64>() {
            Ok(secs) => Duration::from_secs(secs),
            Err(error) if *error.kind() == IntErrorKind::PosOverflow => RETRY_AFTER_MAX,
            Err(_) => {
                let until = httpdate::parse_http_date(value).ok()?;
                until.duration_since(self.received_at).unwrap_or_default()
            }
        };
        Some(wait.min(RETRY_AFTER_MAX))
    }
}

/// A request that failed without a response.
#[derive(Debug, Error)]
pub enum CallError {
    /// Too many requests are in flight.
    #[error(transparent)]
    NoSocket(#[from] NoSocket),
    /// The connection could not be opened.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The response timed out.
    #[error("{host} did not respond within {limit_secs} s")]
    TimedOut {
        /// The host.
        host: String,
        /// The limit, in seconds.
        limit_secs: f32,
    },
    /// The connection closed, or the response is not valid HTTP.
    #[error("{host}: {error}")]
    Broken {
        /// The host.
        host: String,
        /// The cause.
        error: hyper::Error,
    },
    /// The request has an invalid header or path.
    #[error("failed to build the HTTP request: {0}")]
    InvalidRequest(#[from] http::Error),
}

impl From<CallError> for Report {
    fn from(error: CallError) -> Self {
        match &error {
            CallError::NoSocket(_) => Report::not_tried(error),
            CallError::Connect(e) if e.is_final() => Report::permanent_failure(None, error),
            CallError::InvalidRequest(_) => Report::permanent_failure(None, error),
            _ => Report::retry(None, error),
        }
    }
}

/// The settings of a [`Client`].
#[derive(Clone, Debug, Default)]
pub struct ClientSettings {
    /// The root certificates for verifying servers.
    pub roots: Roots,
    /// The request timeout; at most [`ATTEMPT_TIME_MAX`], which is also the default.
    pub attempt_time: Option<Duration>,
}

/// Replaces the network for a [`Client`]'s HTTP requests, as the simulator does.
pub trait Transport: std::fmt::Debug + Send + Sync {
    /// Sends a request. The client applies its timeout and its concurrency limits.
    fn send<'a>(&'a self, call: &'a Call<'a>) -> BoxFuture<'a, Result<CallResponse, CallError>>;
}

/// An HTTP client. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Client(OpaqueArc<Inner>, Option<Arc<dyn Transport>>);

#[derive(Debug)]
struct Inner {
    connector: Connector,
    pool: Pool,
    clock: OnceLock<Clock>,
    guard: Arc<Guard>,
    sockets: Sockets,
    attempt_time: Duration,
}

impl Client {
    /// Creates a client. This blocks while it reads the system's root certificates, so do not call it on a runtime
    /// thread.
    pub fn new(
        settings: &ClientSettings,
        guard: Arc<Guard>,
        sockets: Sockets,
    ) -> Result<Self, TlsSettingsError> {
        Ok(Self(
            OpaqueArc::new(Inner {
                connector: Connector::new(&settings.roots)?,
                clock: OnceLock::new(),
                pool: Pool::default(),
                guard,
                sockets,
                attempt_time: settings
                    .attempt_time
                    .unwrap_or(ATTEMPT_TIME_MAX)
                    .min(ATTEMPT_TIME_MAX),
            }),
            None,
        ))
    }

    /// Sends HTTP requests through `transport` instead of opening connections.
    #[must_use]
    pub fn with_transport(self, transport: Arc<dyn Transport>) -> Self {
        Self(self.0, Some(transport))
    }

    /// Returns a client that authenticates with a certificate. It shares this client's limits, but not its connections.
    pub fn with_identity(
        &self,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<Self, TlsSettingsError> {
        Ok(self.with_connector(self.0.connector.with_identity(chain, key)?))
    }

    /// Returns a client that trusts only the certificates in `pem`. It shares this client's limits, but not its connections.
    pub fn with_authorities(&self, pem: &[u8]) -> Result<Self, TlsSettingsError> {
        let roots = Roots::Only(CertificateDer::pem_slice_iter(pem).flatten().collect());
        Ok(self.with_connector(Connector::new(&roots)?))
    }

    fn with_connector(&self, connector: Connector) -> Self {
        let inner = Inner {
            connector,
            clock: self.0.clock.clone(),
            pool: Pool::default(),
            guard: Arc::clone(&self.0.guard),
            sockets: self.0.sockets.clone(),
            attempt_time: self.0.attempt_time,
        };
        Self(OpaqueArc::new(inner), self.1.clone())
    }

    /// Switches this client and its clones from the wall clock to cluster time, which exists only once the node runs.
    pub fn set_clock(&self, clock: Clock) {
        self.0.clock.get_or_init(|| clock);
    }

    /// Cluster time.
    pub fn now(&self) -> SystemTime {
        self.0
            .clock
            .get()
            .cloned()
            .unwrap_or_else(Clock::system)
            .now()
    }

    /// The client's socket limits.
    pub fn sockets(&self) -> &Sockets {
        &self.0.sockets
    }

    /// The request timeout.
    pub fn attempt_time(&self) -> Duration {
        self.0.attempt_time
    }

    /// Opens a TCP connection to the host and port of a URL, for protocols other than HTTP.
    #[boxed]
    pub async fn dial(
        &self,
        endpoint: &Endpoint,
        origin: Origin,
    ) -> Result<TcpStream, ConnectError> {
        let connecting = connect::connect(endpoint, origin, &self.0.guard);
        let connected = tokio::time::timeout(self.0.attempt_time, connecting).await;
        connected.unwrap_or_else(|_| Err(ConnectError::TimedOut(endpoint.host().to_owned())))
    }

    /// Returns a TLS connector for connections from [`Self::dial`], with the same root certificates.
    pub fn tls(&self) -> TlsConnector {
        self.0.connector.plain_tls()
    }

    /// Sends a request and reads its response. Dropping the future closes the connection.
    #[boxed]
    pub async fn call<'a>(&'a self, call: Call<'a>) -> Result<CallResponse, CallError> {
        let time = self.0.attempt_time;
        self.call_within(call, time, RESPONSE_BYTES_MAX).await
    }

    /// Like [`Self::call`], with a custom timeout and response size limit, for endpoints that process the request
    /// synchronously.
    #[boxed]
    pub async fn call_within<'a>(
        &'a self,
        call: Call<'a>,
        limit: Duration,
        response_bytes_max: usize,
    ) -> Result<CallResponse, CallError> {
        let _permit = self
            .0
            .sockets
            .acquire(call.endpoint.host(), call.health)
            .await?;
        let download = Download::new(response_bytes_max);
        let response = tokio::time::timeout(limit, self.exchange(&call, &download)).await;
        response.map_err(|_| timed_out(&call, limit))?
    }

    /// Sends a request over a link that may be slow. The timeout grows with the request's size, and restarts while the
    /// response arrives, so the endpoint must be the operator's. The caller limits the number of sockets.
    #[boxed]
    pub async fn transfer<'a>(
        &'a self,
        call: Call<'a>,
        response_bytes_max: usize,
    ) -> Result<CallResponse, CallError> {
        let upload = Duration::from_secs((call.body.len() / UPLOAD_BYTES_PER_SEC_MIN) as u64);
        let (limit, download) = (
            self.0.attempt_time + upload,
            Download::new(response_bytes_max),
        );
        let mut exchange = std::pin::pin!(self.exchange(&call, &download));
        loop {
            match tokio::time::timeout(limit, &mut exchange).await {
                Ok(response) => return response,
                Err(_) if download.has_progressed.swap(false, Relaxed) => {}
                Err(_) => return Err(timed_out(&call, limit)),
            }
        }
    }

    async fn exchange(
        &self,
        call: &Call<'_>,
        download: &Download,
    ) -> Result<CallResponse, CallError> {
        if let Some(transport) = &self.1 {
            return transport.send(call).await;
        }
        match call.version {
            Version::Http1 => self.exchange_http1(call, download).await,
            Version::Http2 => self.exchange_http2(call, download).await,
        }
    }

    async fn exchange_http1(
        &self,
        call: &Call<'_>,
        download: &Download,
    ) -> Result<CallResponse, CallError> {
        let key = Key::from_call(call);
        if let Some(mut pooled) = self.0.pool.take(&key)
            && pooled.sender.ready().await.is_ok()
        {
            let started = Instant::now();
            match send_tracked(pooled.sender.try_send_request(request(call)?)).await {
                Ok(response) => {
                    return self
                        .read_http1(call, key, pooled, (response, download))
                        .await;
                }
                Err(error) if !was_connection_stale(&error, started) => {
                    return Err(broken(call, error.into_error()));
                }
                Err(_) => {}
            }
        }
        let mut open = self.0.connector.http1(call, &self.0.guard).await?;
        let response = send_tracked(open.sender.try_send_request(request(call)?)).await;
        let response = response.map_err(|error| broken(call, error.into_error()))?;
        self.read_http1(call, key, open, (response, download)).await
    }

    async fn read_http1(
        &self,
        call: &Call<'_>,
        key: Key,
        open: pool::Http1Connection,
        (response, download): (Response<Incoming>, &Download),
    ) -> Result<CallResponse, CallError> {
        let (response, is_complete) = read(call, response, download, self.now()).await?;
        // A connection cannot be reused unless its response was read completely.
        if is_complete {
            self.0.pool.put(key, open);
        }
        Ok(response)
    }

    async fn exchange_http2(
        &self,
        call: &Call<'_>,
        download: &Download,
    ) -> Result<CallResponse, CallError> {
        let key = Key::from_call(call);
        if let Some(shared) = self.0.pool.shared(&key) {
            // If no response arrives, for any reason, the next request uses another connection.
            let guard = self.0.pool.eviction_guard(&key, &shared);
            let mut sender = shared.sender.clone();
            if sender.ready().await.is_ok() {
                let started = Instant::now();
                match send_tracked(sender.try_send_request(request(call)?)).await {
                    Ok(response) => {
                        let (response, _) = read(call, response, download, self.now()).await?;
                        guard.confirm();
                        return Ok(response);
                    }
                    Err(error) if !was_connection_stale(&error, started) => {
                        return Err(broken(call, error.into_error()));
                    }
                    Err(_) => {}
                }
            }
        }
        let opened = Arc::new(self.0.connector.http2(call, &self.0.guard).await?);
        self.0.pool.share(key.clone(), Arc::clone(&opened));
        let guard = self.0.pool.eviction_guard(&key, &opened);
        let mut sender = opened.sender.clone();
        let response = send_tracked(sender.try_send_request(request(call)?)).await;
        let response = response.map_err(|error| broken(call, error.into_error()))?;
        let (response, _) = read(call, response, download, self.now()).await?;
        guard.confirm();
        Ok(response)
    }
}

/// The size limit and progress of a response body.
struct Download {
    bytes_max: usize,
    /// Set whenever bytes arrive.
    has_progressed: AtomicBool,
}

impl Download {
    const fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            has_progressed: AtomicBool::new(false),
        }
    }
}

fn timed_out(call: &Call<'_>, limit: Duration) -> CallError {
    CallError::TimedOut {
        host: call.endpoint.host().to_owned(),
        limit_secs: limit.as_secs_f32(),
    }
}

type Unsent = TrySendError<Request<Full<Bytes>>>;

/// Sends a request, and marks the delivery as in doubt unless the request was never written.
#[expect(
    clippy::result_large_err,
    reason = "hyper's error returns the unsent request"
)]
async fn send_tracked(
    sending: impl Future<Output = Result<Response<Incoming>, Unsent>>,
) -> Result<Response<Incoming>, Unsent> {
    in_doubt::mark_sending();
    let response = sending.await;
    if response
        .as_ref()
        .is_err_and(|error| error.message().is_some())
    {
        in_doubt::mark_resolved();
    }
    response
}

/// Whether the server had closed a pooled connection before the request arrived: the request was never written, or the
/// connection closed right after it. This is not an endpoint failure, and the request is resent on a new connection.
fn was_connection_stale(error: &Unsent, started: Instant) -> bool {
    error.message().is_some() || started.elapsed() < STALE_CONNECTION_WINDOW
}

fn broken(call: &Call<'_>, error: hyper::Error) -> CallError {
    CallError::Broken {
        host: call.endpoint.host().to_owned(),
        error,
    }
}

fn request(call: &Call<'_>) -> Result<Request<Full<Bytes>>, http::Error> {
    let builder = Request::builder().method(call.method.clone());
    let mut request = match call.version {
        Version::Http1 => builder
            .uri(call.endpoint.path_and_query())
            .header(header::HOST, call.endpoint.authority()),
        Version::Http2 => builder.uri(call.endpoint.without_user()),
    }
    .body(Full::new(call.body.clone()))?;
    for (name, value) in &call.headers {
        request.headers_mut().append(name, value.clone());
    }
    if call.version == Version::Http1 {
        let keep_alive = HeaderValue::from_static("Keep-Alive");
        request.headers_mut().insert(header::CONNECTION, keep_alive);
    }
    Ok(request)
}

/// Reads the response, and returns whether its body was read completely.
async fn read(
    call: &Call<'_>,
    response: Response<Incoming>,
    download: &Download,
    received_at: SystemTime,
) -> Result<(CallResponse, bool), CallError> {
    let (parts, mut body) = response.into_parts();
    let mut read = BytesMut::new();
    let mut is_complete = true;
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| broken(call, error))?;
        let Some(data) = frame.data_ref() else {
            continue;
        };
        download.has_progressed.store(true, Relaxed);
        let remaining = download.bytes_max - read.len();
        read.extend_from_slice(&data[..data.len().min(remaining)]);
        if data.len() > remaining {
            is_complete = false;
            break;
        }
    }
    in_doubt::mark_resolved();
    let response = CallResponse {
        status: parts.status,
        headers: parts.headers,
        body: read.freeze(),
        received_at,
    };
    Ok((response, is_complete))
}

#[cfg(test)]
mod tests;
