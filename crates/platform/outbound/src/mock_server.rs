//! Mock servers for tests, which record requests and return scripted responses.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::{Body, Frame, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_util::task::AbortOnDropHandle;

use levada_outbound::Sockets;
use levada_outbound::{Client, ClientSettings, Roots};
use levada_outbound::{Guard, GuardSettings};

/// A recorded request.
#[derive(Clone, Debug)]
pub(crate) struct RecordedRequest {
    /// The 1-based number of the request's connection.
    pub(crate) connection: usize,
    pub(crate) method: String,
    pub(crate) uri: String,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl RecordedRequest {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap()
    }
}

/// A scripted response.
#[derive(Clone, Debug)]
pub(crate) enum Reply {
    /// A status, headers and a body.
    Whole(u16, Vec<(&'static str, String)>, String),
    /// Never responds.
    Hang,
    /// A 200 with an infinite body.
    Endless,
    /// A 200 whose body stalls after the first byte.
    Stalled,
}

impl Reply {
    pub(crate) fn status(status: u16) -> Self {
        Self::Whole(status, Vec::new(), String::new())
    }

    pub(crate) fn text(status: u16, text: impl Into<String>) -> Self {
        Self::Whole(status, Vec::new(), text.into())
    }
}

pub(crate) struct MockServer {
    pub(crate) address: SocketAddr,
    seen: Arc<Mutex<Vec<RecordedRequest>>>,
    connections: Arc<AtomicUsize>,
    _task: AbortOnDropHandle<()>,
}

type Handler = Arc<dyn Fn(&RecordedRequest) -> Reply + Send + Sync>;

/// The server's HTTP version.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum HttpVersion {
    Http1,
    Http2,
}

impl MockServer {
    pub(crate) async fn plain(
        handler: impl Fn(&RecordedRequest) -> Reply + Send + Sync + 'static,
    ) -> Self {
        Self::start(HttpVersion::Http1, None, Arc::new(handler)).await
    }

    /// HTTP/2 without TLS, and without negotiation.
    pub(crate) async fn plain_http2(
        handler: impl Fn(&RecordedRequest) -> Reply + Send + Sync + 'static,
    ) -> Self {
        Self::start(HttpVersion::Http2, None, Arc::new(handler)).await
    }

    pub(crate) async fn tls(
        version: HttpVersion,
        identity: &Identity,
        client_root: Option<&CertificateDer<'static>>,
        handler: impl Fn(&RecordedRequest) -> Reply + Send + Sync + 'static,
    ) -> Self {
        let acceptor = identity.acceptor(version, client_root);
        Self::start(version, Some(acceptor), Arc::new(handler)).await
    }

    async fn start(version: HttpVersion, tls: Option<TlsAcceptor>, handler: Handler) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let seen = Arc::new(Mutex::new(Vec::new()));
        let connections = Arc::new(AtomicUsize::new(0));
        let (seen_too, count) = (Arc::clone(&seen), Arc::clone(&connections));
        let task = tokio::spawn(async move {
            let mut serving = tokio::task::JoinSet::new();
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let connection = 1 + count.fetch_add(1, Ordering::SeqCst);
                let (handler, seen, tls) =
                    (Arc::clone(&handler), Arc::clone(&seen_too), tls.clone());
                serving.spawn(async move {
                    match tls {
                        None => serve(version, connection, stream, seen, handler).await,
                        Some(tls) => {
                            // A client that does not trust the certificate disconnects here.
                            if let Ok(stream) = tls.accept(stream).await {
                                serve(version, connection, stream, seen, handler).await;
                            }
                        }
                    }
                });
            }
        });
        Self {
            address,
            seen,
            connections,
            _task: AbortOnDropHandle::new(task),
        }
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Returns a URL with the host name that the certificates are issued for.
    pub(crate) fn tls_url(&self, path: &str) -> String {
        format!("https://localhost:{}{path}", self.address.port())
    }

    pub(crate) fn requests(&self) -> Vec<RecordedRequest> {
        self.seen.lock().unwrap().clone()
    }

    pub(crate) fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }
}

async fn serve(
    version: HttpVersion,
    connection: usize,
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    seen: Arc<Mutex<Vec<RecordedRequest>>>,
    handler: Handler,
) {
    let service = service_fn(move |request| {
        let (seen, handler) = (Arc::clone(&seen), Arc::clone(&handler));
        async move { Ok::<_, Infallible>(respond(connection, request, &seen, &handler).await) }
    });
    let io = TokioIo::new(stream);
    // The result does not matter: clients may disconnect in any way.
    match version {
        HttpVersion::Http1 => {
            let builder = hyper::server::conn::http1::Builder::new();
            let _ = builder.serve_connection(io, service).await;
        }
        HttpVersion::Http2 => {
            let builder = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
            let _ = builder.serve_connection(io, service).await;
        }
    }
}

async fn respond(
    connection: usize,
    request: Request<Incoming>,
    seen: &Mutex<Vec<RecordedRequest>>,
    handler: &Handler,
) -> Response<MockBody> {
    let (parts, body) = request.into_parts();
    let Ok(body) = body.collect().await else {
        return Response::new(MockBody::Whole(None));
    };
    let request = RecordedRequest {
        connection,
        method: parts.method.to_string(),
        uri: parts.uri.to_string(),
        headers: parts.headers,
        body: body.to_bytes(),
    };
    seen.lock().unwrap().push(request.clone());
    match handler(&request) {
        Reply::Hang => std::future::pending().await,
        Reply::Endless => Response::new(MockBody::Endless),
        Reply::Stalled => Response::new(MockBody::Stalled(Some(Bytes::from_static(b"x")))),
        Reply::Whole(status, headers, body) => {
            let mut response = Response::new(MockBody::Whole(Some(Bytes::from(body))));
            *response.status_mut() = StatusCode::from_u16(status).unwrap();
            for (name, value) in headers {
                response.headers_mut().append(name, value.parse().unwrap());
            }
            response
        }
    }
}

enum MockBody {
    Whole(Option<Bytes>),
    Stalled(Option<Bytes>),
    Endless,
}

impl Body for MockBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let data = match &mut *self {
            Self::Whole(data) => return Poll::Ready(data.take().map(|d| Ok(Frame::data(d)))),
            Self::Stalled(data) => match data.take() {
                Some(data) => data,
                None => return Poll::Pending,
            },
            Self::Endless => Bytes::from_static(&[b'x'; 4096]),
        };
        Poll::Ready(Some(Ok(Frame::data(data))))
    }
}

/// A self-signed certificate for `localhost`, and its key.
pub(crate) struct Identity {
    pub(crate) certificate: CertificateDer<'static>,
    pub(crate) certificate_pem: String,
    pub(crate) key_pem: String,
    key: Vec<u8>,
}

impl Identity {
    pub(crate) fn new() -> Self {
        // The key also serves as an Apple signing key, which must use P-256.
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let params = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap();
        let certificate = params.self_signed(&key).unwrap();
        Self {
            certificate: certificate.der().clone(),
            certificate_pem: certificate.pem(),
            key_pem: key.serialize_pem(),
            key: key.serialize_der(),
        }
    }

    pub(crate) fn acceptor(
        &self,
        version: HttpVersion,
        client_root: Option<&CertificateDer<'static>>,
    ) -> TlsAcceptor {
        #[expect(deprecated, reason = "see ADR 1 for why TLS uses ring")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = rustls::ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .unwrap();
        let builder = match client_root {
            None => builder.with_no_client_auth(),
            Some(root) => {
                let mut roots = rustls::RootCertStore::empty();
                roots.add(root.clone()).unwrap();
                let verifier = rustls::server::WebPkiClientVerifier::builder_with_provider(
                    Arc::new(roots),
                    provider,
                );
                builder.with_client_cert_verifier(verifier.build().unwrap())
            }
        };
        let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(self.key.clone()));
        let mut config = builder
            .with_single_cert(vec![self.certificate.clone()], key)
            .unwrap();
        config.alpn_protocols = match version {
            HttpVersion::Http1 => vec![b"http/1.1".to_vec()],
            HttpVersion::Http2 => vec![b"h2".to_vec()],
        };
        TlsAcceptor::from(Arc::new(config))
    }
}

/// A client that may connect to loopback addresses and trusts only these certificates.
pub(crate) fn client(trusted: &[&Identity]) -> Client {
    let settings = GuardSettings {
        allow_loopback: true,
        ..GuardSettings::default()
    };
    guarded(trusted, settings, Duration::from_secs(10))
}

/// A client that may connect to loopback addresses and has a short timeout.
pub(crate) fn short_timeout_client() -> Client {
    let settings = GuardSettings {
        allow_loopback: true,
        ..GuardSettings::default()
    };
    guarded(&[], settings, Duration::from_millis(300))
}

pub(crate) fn guarded(
    trusted: &[&Identity],
    guard: GuardSettings,
    attempt_time: Duration,
) -> Client {
    let roots = trusted.iter().map(|identity| identity.certificate.clone());
    let settings = ClientSettings {
        roots: Roots::Only(roots.collect()),
        attempt_time: Some(attempt_time),
    };
    Client::new(&settings, Arc::new(Guard::new(guard)), Sockets::default()).unwrap()
}
