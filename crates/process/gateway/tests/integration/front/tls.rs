//! The TLS port: protocol negotiation, and silent clients.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper_util::rt::{TokioExecutor, TokioIo};
use levada_gateway::Tls;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::front::support::Front;

/// A gateway that also listens for TLS, and the certificate to trust.
struct Secured {
    front: Front,
    address: SocketAddr,
    certificate: CertificateDer<'static>,
    _dir: tempfile::TempDir,
}

impl Secured {
    async fn open() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let (certificate, key) = (dir.path().join("c"), dir.path().join("k"));
        std::fs::write(&certificate, made.cert.pem()).unwrap();
        std::fs::write(&key, made.signing_key.serialize_pem()).unwrap();
        let tls = Arc::new(Tls::load(&certificate, &key).unwrap());
        let mut front = Front::without_node().await;
        let address = "127.0.0.1:0".parse().unwrap();
        let address = front.listening.listen_tls(address, tls).unwrap();
        Self {
            front,
            address,
            certificate: made.cert.der().clone(),
            _dir: dir,
        }
    }

    async fn connect(&self, alpn: &[&[u8]]) -> std::io::Result<TlsStream<TcpStream>> {
        let mut roots = RootCertStore::empty();
        roots.add(self.certificate.clone()).unwrap();
        #[expect(deprecated, reason = "see ADR 1 for why TLS uses ring")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.alpn_protocols = alpn.iter().map(|name| name.to_vec()).collect();
        let stream = TcpStream::connect(self.address).await.unwrap();
        TlsConnector::from(Arc::new(config))
            .connect(ServerName::try_from("localhost").unwrap(), stream)
            .await
    }
}

/// Sends an invalid request by HTTP/2 over an open stream, and returns the body of the error response.
async fn request_over_http2(stream: TlsStream<TcpStream>) -> String {
    let (mut sender, connection) = hyper::client::conn::http2::handshake::<_, _, Full<Bytes>>(
        TokioExecutor::new(),
        TokioIo::new(stream),
    )
    .await
    .unwrap();
    let connection = tokio::spawn(connection);
    let request = http::Request::post("https://localhost/")
        .header("x-amz-target", "AmazonSQS.Nothing")
        .body(Full::new(Bytes::from_static(b"{}")))
        .unwrap();
    let response = sender.send_request(request).await.unwrap();
    assert_eq!(response.version(), http::Version::HTTP_2);
    let body = response.into_body().collect().await.unwrap().to_bytes();
    connection.abort();
    String::from_utf8_lossy(&body).into_owned()
}

#[tokio::test]
async fn http_version_is_negotiated_by_alpn_or_detected() {
    let secured = Secured::open().await;
    for (offered, agreed) in [
        (&[b"h2".as_slice(), b"http/1.1"][..], Some(b"h2".as_slice())),
        (&[b"http/1.1".as_slice()], Some(b"http/1.1")),
        (&[], None),
    ] {
        let stream = secured.connect(offered).await.unwrap();
        assert_eq!(stream.get_ref().1.alpn_protocol(), agreed);
        // Older clients use HTTP/2 over TLS without ALPN.
        if agreed != Some(b"http/1.1") {
            let message = request_over_http2(stream).await;
            assert!(message.contains("UnknownOperationException"), "{message}");
        }
    }
    assert!(secured.connect(&[b"spdy/1"]).await.is_err());
}

#[tokio::test]
async fn plaintext_on_the_tls_port_counts_as_a_failed_handshake() {
    let secured = Secured::open().await;
    let mut stream = TcpStream::connect(secured.address).await.unwrap();
    tokio::io::AsyncWriteExt::write_all(
        &mut stream,
        b"GET /health/live HTTP/1.1\r\nhost: x\r\n\r\n",
    )
    .await
    .unwrap();
    let mut rest = Vec::new();
    let _ = stream.read_to_end(&mut rest).await;
    assert!(!rest.starts_with(b"HTTP"), "{rest:?}");
    assert_eq!(secured.front.metrics.handshakes_failed(), 1);
}

#[tokio::test]
async fn silent_clients_time_out_without_blocking_others() {
    let secured = Secured::open().await;
    let mut silent = Vec::new();
    for _ in 0..200 {
        silent.push(TcpStream::connect(secured.address).await.unwrap());
    }
    let pending = async { request_over_http2(secured.connect(&[b"h2"]).await.unwrap()).await };
    let message = tokio::time::timeout(Duration::from_secs(5), pending).await;
    assert!(message.unwrap().contains("UnknownOperationException"));
    // They are closed within the handshake timeout.
    for mut stream in silent {
        assert_eq!(stream.read(&mut [0]).await.unwrap_or(0), 0);
    }
    assert_eq!(secured.front.metrics.handshakes_failed(), 200);
}

#[tokio::test]
async fn shutdown_does_not_wait_for_a_silent_client() {
    let secured = Secured::open().await;
    let mut silent = TcpStream::connect(secured.address).await.unwrap();
    // Connections are accepted in order, so the silent one is accepted before this one.
    secured.connect(&[b"h2"]).await.unwrap();
    let started = std::time::Instant::now();
    secured.front.listening.stop(Duration::from_secs(60)).await;
    assert!(started.elapsed() < Duration::from_secs(5));
    assert_eq!(silent.read(&mut [0]).await.unwrap_or(0), 0);
}
