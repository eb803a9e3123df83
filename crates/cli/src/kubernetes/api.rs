//! A pod's requests to its API server, which read and change a StatefulSet's replica count and its deferred scale-down.
//!
//! They use the certificate authority and the token that Kubernetes gives every pod, and HTTP/1.0, so that the response
//! ends with the connection.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::plan::{Deferral, Names};
use crate::error::Error;

/// Where Kubernetes mounts a pod's service account.
const ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// Request timeout.
const REQUEST_MAX: Duration = Duration::from_secs(5);
/// Maximum size of a response. A Scale object has a few hundred bytes.
const RESPONSE_BYTES_MAX: u64 = 1024 * 1024;
const HEADERS_MAX: usize = 64;

/// A StatefulSet's `scale` subresource.
#[derive(Debug)]
pub(super) struct Scale {
    pub(super) replicas: u64,
    /// The `resourceVersion`, which makes a change conditional.
    version: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Object {
    kind: String,
    metadata: Metadata,
    spec: ScaleSpec,
    data: DeferralData,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    resource_version: String,
}

/// A missing count means zero.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ScaleSpec {
    replicas: u64,
}

/// The values of a ConfigMap are strings.
#[derive(Default, Deserialize)]
#[serde(default)]
struct DeferralData {
    target: String,
    replicas: String,
}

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
            levada_types::read_text(dir.join(file)).map_err(|e| {
                Error::Message(format!(
                    "{}: {e}; give the pod a service account, and mount its token",
                    dir.join(file).display()
                ))
            })
        };
        Ok(Self {
            tls: connector(read("ca.crt")?.as_bytes())?,
            host: variable("KUBERNETES_SERVICE_HOST")?,
            port: port.parse().map_err(|_| {
                Error::Message(format!(
                    "KUBERNETES_SERVICE_PORT is not a valid port number: {port:?}"
                ))
            })?,
            token: read("token")?.trim().to_owned(),
        })
    }

    pub(super) async fn scale(&self, names: &Names) -> Result<Scale, Error> {
        match self.send("GET", &scale_path(names), "").await? {
            (200, body) => parse_scale(&body),
            (401 | 403, _) => Err(Error::Message(format!(
                "the Kubernetes API server denied access to StatefulSet {}; grant the pod's \
                 service account `get` on statefulsets/scale",
                names.set
            ))),
            (status, _) => Err(unexpected_status(status, &scale_path(names))),
        }
    }

    /// Changes the replica count, unless the StatefulSet has changed since `scale` was read.
    pub(super) async fn set_replicas(
        &self,
        names: &Names,
        scale: &Scale,
        replicas: u64,
    ) -> Result<(), Error> {
        let change = json!({
            "metadata": { "resourceVersion": scale.version },
            "spec": { "replicas": replicas },
        });
        self.patch(&scale_path(names), &change).await
    }

    /// The deferred scale-down. An uninstall can remove its ConfigMap, or access to it, before the pods stop.
    pub(super) async fn deferral(&self, names: &Names) -> Result<Option<Deferral>, Error> {
        let data = match self.send("GET", &deferral_path(names), "").await? {
            (200, body) => parse_object(&body)?.data,
            (403 | 404, _) => return Ok(None),
            (status, _) => return Err(unexpected_status(status, &deferral_path(names))),
        };
        let counts = data.target.parse().ok().zip(data.replicas.parse().ok());
        Ok(counts.map(|(target, replicas)| Deferral { target, replicas }))
    }

    pub(super) async fn set_deferral(
        &self,
        names: &Names,
        deferral: Option<Deferral>,
    ) -> Result<(), Error> {
        let change = json!({ "data": {
            "target": deferral.map(|deferral| deferral.target.to_string()),
            "replicas": deferral.map(|deferral| deferral.replicas.to_string()),
        }});
        self.patch(&deferral_path(names), &change).await
    }

    async fn patch(&self, path: &str, change: &Value) -> Result<(), Error> {
        match self.send("PATCH", path, &change.to_string()).await? {
            (200, _) => Ok(()),
            (status @ (401 | 403 | 404), _) => Err(Error::Message(format!(
                "{}; apply the Role and the ConfigMap of the current chart or manifests",
                unexpected_status(status, path)
            ))),
            (status, _) => Err(unexpected_status(status, path)),
        }
    }

    /// Returns the response's status and body.
    async fn send(&self, method: &str, path: &str, body: &str) -> Result<(u16, Vec<u8>), Error> {
        let reply = tokio::time::timeout(REQUEST_MAX, self.exchange(method, path, body))
            .await
            .map_err(|_| {
                Error::Message(format!(
                    "the Kubernetes API server at {} did not respond within {} s",
                    self.host,
                    REQUEST_MAX.as_secs()
                ))
            })??;
        split(&reply).map(|(status, body)| (status, body.to_vec()))
    }

    /// Returns the raw response, including its head.
    async fn exchange(&self, method: &str, path: &str, body: &str) -> Result<Vec<u8>, Error> {
        let server = ServerName::try_from(self.host.clone()).map_err(|e| {
            Error::Message(format!(
                "invalid KUBERNETES_SERVICE_HOST {:?}: {e}",
                self.host
            ))
        })?;
        let stream = TcpStream::connect((self.host.as_str(), self.port)).await?;
        let mut stream = self.tls.connect(server, stream).await?;
        let request = format!(
            "{method} {path} HTTP/1.0\r\nhost: {}\r\nuser-agent: levada\r\naccept: application/json\r\nauthorization: Bearer {}\r\n\
             content-type: application/merge-patch+json\r\ncontent-length: {}\r\n\r\n{body}",
            self.host,
            self.token,
            body.len()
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
    #[expect(deprecated, reason = "see ADR 1 for why TLS uses ring")]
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

fn scale_path(names: &Names) -> String {
    let (namespace, set) = (&names.namespace, &names.set);
    format!("/apis/apps/v1/namespaces/{namespace}/statefulsets/{set}/scale")
}

fn deferral_path(names: &Names) -> String {
    let (namespace, set) = (&names.namespace, &names.set);
    format!("/api/v1/namespaces/{namespace}/configmaps/{set}-scale-down")
}

fn unexpected_status(status: u16, path: &str) -> Error {
    Error::Message(format!(
        "the Kubernetes API server returned HTTP {status} for {path}"
    ))
}

fn parse_object(body: &[u8]) -> Result<Object, Error> {
    serde_json::from_slice(body).map_err(|e| {
        Error::Message(format!(
            "the Kubernetes API server's response is not valid: {e}"
        ))
    })
}

fn parse_scale(body: &[u8]) -> Result<Scale, Error> {
    let object = parse_object(body)?;
    if object.kind != "Scale" {
        return Err(Error::Message(
            "the Kubernetes API server's response is not a Scale object".to_owned(),
        ));
    }
    Ok(Scale {
        replicas: object.spec.replicas,
        version: object.metadata.resource_version,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_scale_objects_are_parsed() {
        let whole = b"HTTP/1.0 200 OK\r\ncontent-type: application/json\r\n\r\n{\"kind\":\"Scale\",\"spec\":{\"replicas\":5}}";
        let (status, body) = split(whole).unwrap();
        assert_eq!((status, parse_scale(body).unwrap().replicas), (200, 5));
        assert_eq!(
            parse_scale(b"{\"kind\":\"Scale\",\"spec\":{}}")
                .unwrap()
                .replicas,
            0
        );
        for other in [
            &b"{\"kind\":\"Status\"}"[..],
            b"{\"kind\":\"Scale\",\"spec\":{\"replicas\":\"5\"}}",
            b"",
        ] {
            assert!(parse_scale(other).is_err());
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
