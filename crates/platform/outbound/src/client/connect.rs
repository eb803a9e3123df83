//! Opens connections to addresses that the guard allows, including the TLS and HTTP handshakes.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustls::pki_types::{CertificateDer, InvalidDnsNameError, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::task::AbortOnDropHandle;

use super::pool::{Http1Connection, Http2Connection};
use super::{Call, Endpoint};
use crate::guard::{Guard, NoAddress, Origin};
use crate::limits::{ADDRESS_HEAD_START, PING_INTERVAL, PING_TIMEOUT, RESPONSE_HEADERS_MAX};

/// The root certificates for verifying servers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Roots {
    /// The system's root certificates.
    #[default]
    Platform,
    /// Only these certificates.
    Only(Vec<CertificateDer<'static>>),
    /// The system's root certificates and these.
    PlatformAnd(Vec<CertificateDer<'static>>),
}

/// Why TLS could not be set up.
#[derive(Debug, Error)]
pub enum TlsSettingsError {
    /// A root certificate is invalid.
    #[error("invalid CA certificate: {0}")]
    InvalidRoot(rustls::Error),
    /// The certificate and the key do not match, or have an unsupported type.
    #[error("invalid client certificate or private key: {0}")]
    InvalidIdentity(rustls::Error),
    /// No TLS version is available. This cannot happen with the versions that are compiled in.
    #[error("failed to configure TLS: {0}")]
    Unusable(rustls::Error),
}

/// A failure to connect.
#[derive(Debug, Error)]
pub enum ConnectError {
    /// The host has no allowed address.
    #[error(transparent)]
    NoAddress(#[from] NoAddress),
    /// The host is not a valid TLS server name.
    #[error("{host} is not a valid TLS server name: {error}")]
    BadName {
        /// The name.
        host: String,
        /// The cause.
        error: InvalidDnsNameError,
    },
    /// The TCP connection failed.
    #[error("cannot connect to {host} at {address}: {error}")]
    Unreachable {
        /// The host.
        host: String,
        /// The last address that was tried.
        address: SocketAddr,
        /// The I/O error.
        error: io::Error,
    },
    /// The TLS handshake failed, for example because the certificate is not trusted.
    #[error("TLS handshake with {host} failed: {error}")]
    Tls {
        /// The host.
        host: String,
        /// The cause.
        error: io::Error,
    },
    /// No address accepted a connection in time.
    #[error("timed out connecting to {0}")]
    TimedOut(String),
    /// The server does not support HTTP/2, which the request requires.
    #[error("{0} does not support HTTP/2")]
    NoHttp2(String),
    /// The HTTP handshake failed.
    #[error("{host}: {error}")]
    Http {
        /// The host.
        host: String,
        /// The cause.
        error: hyper::Error,
    },
}

impl ConnectError {
    /// Whether the error is permanent. Certificate and DNS errors are not, because they can be fixed.
    pub fn is_final(&self) -> bool {
        matches!(
            self,
            Self::NoAddress(NoAddress::Blocked { .. }) | Self::BadName { .. }
        )
    }
}

/// Opens connections.
#[derive(Clone, Debug)]
pub(super) struct Connector {
    roots: Arc<RootCertStore>,
    http1: Arc<ClientConfig>,
    http2: Arc<ClientConfig>,
}

const ALPN_HTTP1: &[u8] = b"http/1.1";
const ALPN_HTTP2: &[u8] = b"h2";

impl Connector {
    pub(super) fn new(roots: &Roots) -> Result<Self, TlsSettingsError> {
        let roots = Arc::new(store(roots)?);
        Self::with(roots, None)
    }

    pub(super) fn with_identity(
        &self,
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
    ) -> Result<Self, TlsSettingsError> {
        Self::with(Arc::clone(&self.roots), Some((chain, key)))
    }

    fn with(
        roots: Arc<RootCertStore>,
        identity: Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>,
    ) -> Result<Self, TlsSettingsError> {
        #[expect(deprecated, reason = "see ADR 1 for why TLS uses ring")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(TlsSettingsError::Unusable)?
            .with_root_certificates(Arc::clone(&roots));
        let mut http1 = match identity {
            None => builder.with_no_client_auth(),
            Some((chain, key)) => builder
                .with_client_auth_cert(chain, key)
                .map_err(TlsSettingsError::InvalidIdentity)?,
        };
        let mut http2 = http1.clone();
        http1.alpn_protocols = vec![ALPN_HTTP1.to_vec()];
        http2.alpn_protocols = vec![ALPN_HTTP2.to_vec()];
        Ok(Self {
            roots,
            http1: Arc::new(http1),
            http2: Arc::new(http2),
        })
    }

    /// Returns a TLS connector without ALPN.
    pub(super) fn plain_tls(&self) -> TlsConnector {
        let mut config = (*self.http1).clone();
        config.alpn_protocols.clear();
        Arc::new(config).into()
    }

    /// Opens an HTTP/1.1 connection.
    pub(super) async fn http1(
        &self,
        call: &Call<'_>,
        guard: &Guard,
    ) -> Result<Http1Connection, ConnectError> {
        let stream = connect(call.endpoint, call.origin, guard).await?;
        if call.endpoint.is_tls() {
            return handshake_http1(call, self.tls(call, &self.http1, stream).await?).await;
        }
        handshake_http1(call, stream).await
    }

    /// Opens an HTTP/2 connection. Without TLS, it assumes prior knowledge of HTTP/2 support.
    pub(super) async fn http2(
        &self,
        call: &Call<'_>,
        guard: &Guard,
    ) -> Result<Http2Connection, ConnectError> {
        let stream = connect(call.endpoint, call.origin, guard).await?;
        if !call.endpoint.is_tls() {
            return handshake_http2(call, stream).await;
        }
        let stream = self.tls(call, &self.http2, stream).await?;
        if stream.get_ref().1.alpn_protocol() != Some(ALPN_HTTP2) {
            return Err(ConnectError::NoHttp2(call.endpoint.host().to_owned()));
        }
        handshake_http2(call, stream).await
    }

    async fn tls(
        &self,
        call: &Call<'_>,
        config: &Arc<ClientConfig>,
        stream: TcpStream,
    ) -> Result<TlsStream<TcpStream>, ConnectError> {
        let host = call.endpoint.host();
        let bare = host.trim_start_matches('[').trim_end_matches(']');
        let name =
            ServerName::try_from(bare.to_owned()).map_err(|error| ConnectError::BadName {
                host: host.to_owned(),
                error,
            })?;
        let connecting = TlsConnector::from(Arc::clone(config)).connect(name, stream);
        connecting.await.map_err(|error| ConnectError::Tls {
            host: host.to_owned(),
            error,
        })
    }
}

fn store(roots: &Roots) -> Result<RootCertStore, TlsSettingsError> {
    let (platform, given) = match roots {
        Roots::Platform => (true, &[][..]),
        Roots::Only(given) => (false, &given[..]),
        Roots::PlatformAnd(given) => (true, &given[..]),
    };
    let mut store = RootCertStore::empty();
    if platform {
        let found = rustls_native_certs::load_native_certs();
        for error in &found.errors {
            tracing::warn!(%error, "failed to load some of the system's CA certificates");
        }
        // Skips system certificates that rustls cannot parse.
        let (taken, _) = store.add_parsable_certificates(found.certs);
        if taken == 0 && given.is_empty() {
            tracing::warn!(
                "no system CA certificates were found; deliveries to HTTPS endpoints will fail"
            );
        }
    }
    for root in given {
        store
            .add(root.clone())
            .map_err(TlsSettingsError::InvalidRoot)?;
    }
    Ok(store)
}

/// Connects to one of the host's addresses. Only addresses that the guard allows are tried.
pub(super) async fn connect(
    endpoint: &Endpoint,
    origin: Origin,
    guard: &Guard,
) -> Result<TcpStream, ConnectError> {
    let (host, port) = (endpoint.host(), endpoint.port());
    let addresses = guard.resolve(host, port, origin).await?;
    let stream = race(alternating(addresses)).await.map_err(|failed| {
        let host = host.to_owned();
        match failed {
            Some((address, error)) => ConnectError::Unreachable {
                host,
                address,
                error,
            },
            None => NoAddress::Empty(host).into(),
        }
    })?;
    // Each request is written in full, so Nagle's algorithm only adds latency. A failure to disable it is harmless.
    let _ = stream.set_nodelay(true);
    Ok(stream)
}

/// Interleaves IPv4 and IPv6 addresses, starting with the family of the first, so that a broken family does not delay
/// the other.
fn alternating(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let is_v6_first = addresses.first().is_some_and(SocketAddr::is_ipv6);
    let (first, second): (Vec<_>, Vec<_>) = addresses
        .into_iter()
        .partition(|address| address.is_ipv6() == is_v6_first);
    let (mut first, mut second) = (first.into_iter(), second.into_iter());
    let mut all = Vec::new();
    loop {
        let pair = [first.next(), second.next()];
        if pair == [None, None] {
            return all;
        }
        all.extend(pair.into_iter().flatten());
    }
}

/// Connects to several addresses in parallel and returns the first connection (RFC 8305). Each attempt starts shortly
/// after the previous one, or when that one fails, so an unresponsive address cannot use up the whole timeout. Returns
/// the last error if all fail.
async fn race(addresses: Vec<SocketAddr>) -> Result<TcpStream, Option<(SocketAddr, io::Error)>> {
    let mut waiting = addresses.into_iter();
    let mut tries = JoinSet::new();
    let mut failed = None;
    loop {
        if let Some(address) = waiting.next() {
            tries.spawn(async move { (address, open_socket(address).await) });
        }
        let has_more = waiting.len() > 0;
        tokio::select! {
            ended = tries.join_next() => match ended {
                Some(Ok((_, Ok(stream)))) => return Ok(stream),
                Some(Ok((address, Err(error)))) => failed = Some((address, error)),
                Some(Err(_)) => {}
                None => return Err(failed),
            },
            () = tokio::time::sleep(ADDRESS_HEAD_START), if has_more => {}
        }
    }
}

async fn open_socket(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    levada_descriptors::check_socket(&socket)?;
    socket.connect(address).await
}

async fn handshake_http1(
    call: &Call<'_>,
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
) -> Result<Http1Connection, ConnectError> {
    let (sender, connection) = http1::Builder::new()
        .max_headers(RESPONSE_HEADERS_MAX)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(|error| handshake_failed(call, error))?;
    // Errors of the connection are reported through the sender.
    let task = tokio::spawn(async move { drop(connection.await) });
    Ok(Http1Connection {
        sender,
        _task: AbortOnDropHandle::new(task),
    })
}

async fn handshake_http2(
    call: &Call<'_>,
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
) -> Result<Http2Connection, ConnectError> {
    let (sender, connection) = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .keep_alive_interval(PING_INTERVAL)
        .keep_alive_timeout(PING_TIMEOUT)
        .keep_alive_while_idle(true)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(|error| handshake_failed(call, error))?;
    let task = tokio::spawn(async move { drop(connection.await) });
    Ok(Http2Connection {
        sender,
        _task: AbortOnDropHandle::new(task),
    })
}

fn handshake_failed(call: &Call<'_>, error: hyper::Error) -> ConnectError {
    ConnectError::Http {
        host: call.endpoint.host().to_owned(),
        error,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::client::{Endpoint, Version};
    use crate::guard::Origin;
    use crate::sockets::EndpointHealth;
    use bytes::Bytes;
    use http::{HeaderMap, Method};

    /// Returns an address with a full listen backlog, so that new connections hang.
    async fn full() -> (SocketAddr, Vec<TcpStream>, tokio::net::TcpListener) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let listener = socket.listen(1).unwrap();
        let address = listener.local_addr().unwrap();
        let mut held = Vec::new();
        let moment = Duration::from_millis(200);
        while let Ok(stream) = tokio::time::timeout(moment, TcpStream::connect(address)).await {
            held.push(stream.unwrap());
        }
        (address, held, listener)
    }

    #[tokio::test]
    async fn unresponsive_address_does_not_block_the_next() {
        let (silent, _held, _full) = full().await;
        let alive = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let alive_at = alive.local_addr().unwrap();
        let closed = {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await;
            listener.unwrap().local_addr().unwrap()
        };

        let addresses = vec![silent, closed, silent, alive_at];
        let racing = tokio::time::timeout(Duration::from_secs(10), race(addresses));
        let stream = racing.await.unwrap().unwrap();
        assert_eq!(stream.peer_addr().unwrap(), alive_at);
        let (address, _) = race(vec![closed]).await.unwrap_err().unwrap();
        assert_eq!(address, closed);
        assert!(race(Vec::new()).await.unwrap_err().is_none());
    }

    #[test]
    fn address_families_alternate() {
        let parse = |texts: &[&str]| -> Vec<SocketAddr> {
            texts.iter().map(|text| text.parse().unwrap()).collect()
        };
        let mixed = parse(&["[::1]:1", "[::2]:1", "[::3]:1", "1.1.1.1:1", "1.1.1.2:1"]);
        let interleaved = parse(&["[::1]:1", "1.1.1.1:1", "[::2]:1", "1.1.1.2:1", "[::3]:1"]);
        assert_eq!(alternating(mixed), interleaved);
        let one_family = parse(&["1.1.1.1:1", "1.1.1.2:1"]);
        assert_eq!(alternating(one_family.clone()), one_family);
    }

    #[tokio::test(start_paused = true)]
    async fn connection_closes_when_ping_times_out() {
        let endpoint = Endpoint::parse("http://example.com/").unwrap();
        let call = Call {
            endpoint: &endpoint,
            origin: Origin::Operator,
            health: EndpointHealth::Healthy,
            version: Version::Http2,
            identity_key: None,
            method: Method::POST,
            headers: HeaderMap::new(),
            body: Bytes::new(),
        };
        let (ours, _theirs) = tokio::io::duplex(64 * 1024);
        let shared = handshake_http2(&call, ours).await.unwrap();
        let limit = PING_INTERVAL + 2 * PING_TIMEOUT;
        tokio::time::timeout(limit, shared._task)
            .await
            .unwrap()
            .unwrap();
        assert!(shared.sender.is_closed());
    }
}
