//! Signs and sends one request: connection pools, TLS, proxies, timeouts and the limit on a response's size.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use reqwest::{Body, Certificate};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::endpoint::Endpoint;
use crate::error::{Error, root_cause};
use crate::limits::{CONNECT_TIMEOUT, READ_TIMEOUT, RESPONSE_BYTES_MAX};
use crate::message::{Request, Response, header_value};
use crate::oidc::{HttpRequest, HttpResponse};
use crate::profile::read_text;
use crate::sign::{self, Credentials, Signable};

type Pool = OnceLock<Result<reqwest::Client, Error>>;

/// Clones share their connections.
#[derive(Clone, Debug)]
pub(crate) struct Transport {
    pub(crate) endpoint: Endpoint,
    pub(crate) region: String,
    pub(crate) read_timeout: Duration,
    pub(crate) allows_proxy: bool,
    ca_bundle: Option<PathBuf>,
    /// Indexed by whether TLS, then a proxy, is used. Built on first use, so that plain HTTP works without root certificates.
    pools: Arc<[[Pool; 2]; 2]>,
}

impl Transport {
    pub(crate) fn new(endpoint: Endpoint, region: String, ca_bundle: Option<PathBuf>) -> Self {
        Self {
            endpoint,
            region,
            read_timeout: READ_TIMEOUT,
            allows_proxy: true,
            ca_bundle,
            pools: Arc::default(),
        }
    }

    /// Sends a request, and reads its whole response.
    pub(crate) async fn send(
        &self,
        request: &Request,
        credentials: Option<&Credentials>,
    ) -> Result<Response, Error> {
        let response = self
            .open(request, request.body.clone().into(), credentials)
            .await?;
        self.read(response).await
    }

    /// Returns once the headers of a successful response have arrived.
    pub(crate) async fn open(
        &self,
        request: &Request,
        body: Body,
        credentials: Option<&Credentials>,
    ) -> Result<reqwest::Response, Error> {
        let url = self.endpoint.join(&request.path);
        let mut headers = request.headers.clone();
        if let Some(credentials) = credentials {
            let signed: Vec<_> = request
                .headers
                .iter()
                .filter_map(|(name, value)| Some((name.as_str(), value.to_str().ok()?)))
                .filter(|(name, _)| *name == "content-type" || name.starts_with("x-amz"))
                .collect();
            let signable = Signable {
                method: request.method.as_str(),
                url: url.as_str(),
                headers: &signed,
                body: &request.body,
            };
            for (name, value) in
                sign::headers(&signable, &self.region, request.service, credentials)?
            {
                headers.insert(name, header_value(name, &value)?);
            }
        }
        let builder = self.pool()?.request(request.method.clone(), url);
        let response = self
            .timed(builder.headers(headers).body(body).send())
            .await?;
        if response.status().is_success() {
            return Ok(response);
        }
        Err(self.read(response).await?.error(request))
    }

    /// Sends a request to any URL, with this transport's certificates and timeouts. Every status is returned.
    pub(crate) async fn exchange(&self, request: HttpRequest) -> Result<HttpResponse, Error> {
        let (head, body) = request.into_parts();
        let (scheme, authority) = (head.uri.scheme_str(), head.uri.authority());
        let authority = authority.map_or("", |authority| authority.as_str());
        let transport = Self {
            endpoint: Endpoint::parse(&format!("{}://{authority}", scheme.unwrap_or_default()))?,
            ..self.clone()
        };
        let builder = transport.pool()?.request(head.method, head.uri.to_string());
        let response = transport.timed(builder.headers(head.headers).body(body).send());
        let received = transport.read(response.await?).await?;
        let mut response = HttpResponse::new(received.body.into());
        (*response.status_mut(), *response.headers_mut()) = (received.status, received.headers);
        Ok(response)
    }

    async fn read(&self, mut response: reqwest::Response) -> Result<Response, Error> {
        let mut body = Vec::new();
        while let Some(chunk) = self.timed(response.chunk()).await? {
            if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
                return Err(self.failed(format!("the response exceeds {RESPONSE_BYTES_MAX} bytes")));
            }
            body.extend_from_slice(&chunk);
        }
        Ok(Response {
            status: response.status(),
            headers: std::mem::take(response.headers_mut()),
            body: body.into(),
            endpoint: self.endpoint.to_string(),
        })
    }

    async fn timed<T>(&self, io: impl Future<Output = reqwest::Result<T>>) -> Result<T, Error> {
        match tokio::time::timeout(self.read_timeout, io).await {
            Ok(result) => result.map_err(|error| self.failed(root_cause(&error))),
            Err(_) => Err(self.failed("timed out".to_owned())),
        }
    }

    fn failed(&self, cause: String) -> Error {
        Error::Transport {
            endpoint: self.endpoint.to_string(),
            cause,
        }
    }

    fn pool(&self) -> Result<&reqwest::Client, Error> {
        let is_tls = self.endpoint.is_tls();
        let is_proxied = self.allows_proxy && !self.endpoint.is_loopback();
        let pool = self.pools[usize::from(is_tls)][usize::from(is_proxied)].get_or_init(|| {
            // An error means that a provider is installed already.
            #[expect(deprecated, reason = "see ADR 1 for why TLS uses ring")]
            let _ = rustls::crypto::ring::default_provider().install_default();
            let failed =
                |error| Error::Invalid(format!("failed to set up TLS: {}", root_cause(&error)));
            let mut builder = reqwest::Client::builder()
                .http1_only()
                .user_agent(concat!("levada/", env!("CARGO_PKG_VERSION")))
                .connect_timeout(CONNECT_TIMEOUT)
                .redirect(reqwest::redirect::Policy::none());
            if !is_proxied {
                builder = builder.no_proxy();
            }
            if !is_tls {
                builder = builder.tls_certs_only([]);
            }
            for certificate in self.ca_bundle()? {
                builder =
                    builder.tls_certs_merge([Certificate::from_der(&certificate).map_err(failed)?]);
            }
            builder.build().map_err(failed)
        });
        pool.as_ref().map_err(Error::clone)
    }

    /// The certificates of the CA bundle; empty if there is none, or the endpoint does not use TLS.
    pub(crate) fn ca_bundle(&self) -> Result<Vec<CertificateDer<'static>>, Error> {
        let Some(path) = self.ca_bundle.as_ref().filter(|_| self.endpoint.is_tls()) else {
            return Ok(Vec::new());
        };
        let failed = |cause: &str| {
            Error::Invalid(format!(
                "failed to read the CA bundle {}: {cause}",
                path.display()
            ))
        };
        let pem = read_text(path).map_err(|error| failed(&error.to_string()))?;
        let certificates: Result<Vec<_>, _> =
            CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
        certificates
            .ok()
            .filter(|all| !all.is_empty())
            .ok_or_else(|| failed("expected certificates in PEM format"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ca_bundle_may_have_a_byte_order_mark_and_an_undecodable_one_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("ca.pem");
        let endpoint = Endpoint::parse("https://localhost").unwrap();
        let transport = Transport::new(endpoint, String::new(), Some(path.clone()));
        let pem = "\u{feff}-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        std::fs::write(&path, pem).unwrap();
        assert_eq!(transport.ca_bundle().unwrap().len(), 1);
        std::fs::write(&path, b"\xfc").unwrap();
        let error = transport.ca_bundle().unwrap_err().to_string();
        assert!(error.contains("ca.pem: line 1 is not UTF-8"), "{error}");
    }
}
