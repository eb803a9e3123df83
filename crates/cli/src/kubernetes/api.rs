//! The one request that a pod sends to its API server: how many replicas a StatefulSet should have.
//!
//! It goes over TLS by rustls with ring, with the certificate authority and the token that Kubernetes gives every pod,
//! and by HTTP/1.0, so that the response ends with the connection.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::error::Error;

/// Where Kubernetes mounts a pod's service account.
const ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// Request timeout.
const REQUEST_MAX: Duration = Duration::from_secs(5);
/// Maximum size of a response. A Scale object has a few hundred bytes.
const RESPONSE_BYTES_MAX: u64 = 1024 * 1024;
const HEADERS_MAX: usize = 64;

/// A client of the API server, with this pod's service account.
pub(super) struct Api {
    tls: TlsConnector,
    host: String,
    port: u16,
    token: String,
}

impl Api {
    /// Whether this process runs in a Kubernetes pod.
    pub(super) fn is_in_pod() -> bool {
        std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
    }

    /// Creates a client from the variables and files that Kubernetes gives every pod. Called for each request, because
    /// the token rotates hourly.
    pub(super) fn in_cluster() -> Result<Self, Error> {
        let variable = |name: &str| {
            std::env::var(name).map_err(|_| {
                Error::Message(format!(
                    "{name} is not set; run this command inside a pod of a Kubernetes StatefulSet"
                ))
            })
        };
        let port = variable("KUBERNETES_SERVICE_PORT")?;
        let dir = Path::new(ACCOUNT_DIR);
        let read = |file: &str| {
            std::fs::read(dir.join(file)).map_err(|e| {
                Error::Message(format!(
                    "{}: {e}; give the pod a service account, and mount its token",
                    dir.join(file).display()
                ))
            })
        };
        Ok(Self {
            tls: connector(&read("ca.crt")?)?,
            host: variable("KUBERNETES_SERVICE_HOST")?,
            port: port.parse().map_err(|_| {
                Error::Message(format!(
                    "KUBERNETES_SERVICE_PORT is not a valid port number: {port:?}"
                ))
            })?,
            token: String::from_utf8_lossy(&read("token")?).trim().to_owned(),
        })
    }

    /// `spec.replicas` of a StatefulSet.
    pub(super) async fn replicas(&self, namespace: &str, name: &str) -> Result<u64, Error> {
        let path = format!("/apis/apps/v1/namespaces/{namespace}/statefulsets/{name}/scale");
        let reply = tokio::time::timeout(REQUEST_MAX, self.get(&path))
            .await
            .map_err(|_| {
                Error::Message(format!(
                    "the Kubernetes API server at {} did not respond within {} s",
                    self.host,
                    REQUEST_MAX.as_secs()
                ))
            })??;
        let (status, body) = split(&reply)?;
        match status {
            200 => parse_replicas(body),
            401 | 403 => Err(Error::Message(format!(
                "the Kubernetes API server denied access to StatefulSet {name}; grant the pod's \
                 service account `get` on statefulsets/scale"
            ))),
            other => Err(Error::Message(format!(
                "the Kubernetes API server returned HTTP {other} for {path}"
            ))),
        }
    }

    /// Returns the raw response, including its head.
    async fn get(&self, path: &str) -> Result<Vec<u8>, Error> {
        let server = ServerName::try_from(self.host.clone()).map_err(|e| {
            Error::Message(format!(
                "invalid KUBERNETES_SERVICE_HOST {:?}: {e}",
                self.host
            ))
        })?;
        let stream = TcpStream::connect((self.host.as_str(), self.port)).await?;
        let mut stream = self.tls.connect(server, stream).await?;
        let request = format!(
            "GET {path} HTTP/1.0\r\nhost: {}\r\naccept: application/json\r\nauthorization: Bearer {}\r\n\r\n",
            self.host, self.token
        );
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        let mut reply = Vec::new();
        let read = (&mut stream)
            .take(RESPONSE_BYTES_MAX)
            .read_to_end(&mut reply)
            .await;
        match read {
            Ok(_) => Ok(reply),
            // The server closed the connection without TLS's `close_notify`. An incomplete response fails to parse.
            Err(e) if e.kind() == std::io::ErrorKind::UnexpectedEof => Ok(reply),
            Err(e) => Err(e.into()),
        }
    }
}

/// TLS that trusts certificates of this authority only.
fn connector(authority: &[u8]) -> Result<TlsConnector, Error> {
    let unusable = |e: &dyn std::fmt::Display| {
        Error::Message(format!(
            "failed to load the CA certificate {ACCOUNT_DIR}/ca.crt: {e}"
        ))
    };
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(authority) {
        let certificate = certificate.map_err(|e| unusable(&e))?;
        roots.add(certificate).map_err(|e| unusable(&e))?;
    }
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|e| unusable(&e))?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(TlsConnector::from(Arc::new(config)))
}

/// Splits a response into status and body.
fn split(reply: &[u8]) -> Result<(u16, &[u8]), Error> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut response = httparse::Response::new(&mut headers);
    match response.parse(reply) {
        Ok(httparse::Status::Complete(head)) => {
            Ok((response.code.unwrap_or(0), reply.get(head..).unwrap_or(&[])))
        }
        Ok(httparse::Status::Partial) => Err(Error::Message(
            "the Kubernetes API server's response is truncated".to_owned(),
        )),
        Err(e) => Err(Error::Message(format!(
            "the Kubernetes API server's response is not valid HTTP: {e}"
        ))),
    }
}

/// Parses the replica count of a Scale object. A missing count means zero.
fn parse_replicas(body: &[u8]) -> Result<u64, Error> {
    let document: Value = serde_json::from_slice(body).map_err(|e| {
        Error::Message(format!(
            "the Kubernetes API server's response is not valid JSON: {e}"
        ))
    })?;
    let is_scale = document["kind"] == "Scale";
    let replicas = &document["spec"]["replicas"];
    match replicas.as_u64() {
        Some(count) if is_scale => Ok(count),
        None if is_scale && replicas.is_null() => Ok(0),
        _ => Err(Error::Message(
            "the Kubernetes API server's response is not a valid Scale object".to_owned(),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_scale_objects_are_parsed() {
        let whole = b"HTTP/1.0 200 OK\r\ncontent-type: application/json\r\n\r\n{\"kind\":\"Scale\",\"spec\":{\"replicas\":5}}";
        let (status, body) = split(whole).unwrap();
        assert_eq!((status, parse_replicas(body).unwrap()), (200, 5));
        assert_eq!(
            parse_replicas(b"{\"kind\":\"Scale\",\"spec\":{}}").unwrap(),
            0
        );
        for other in [
            &b"{\"kind\":\"Status\"}"[..],
            b"{\"kind\":\"Scale\",\"spec\":{\"replicas\":\"5\"}}",
            b"",
        ] {
            assert!(parse_replicas(other).is_err());
        }
        assert!(split(b"HTTP/1.0 200 OK\r\ncontent-").is_err());
        assert!(split(b"SSH-2.0\r\n").is_err());
    }

    #[test]
    fn invalid_certificate_authority_is_rejected() {
        assert!(
            connector(b"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n").is_err()
        );
    }
}
