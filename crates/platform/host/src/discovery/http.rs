//! Requests to identity providers, through the outbound guard.

use std::path::Path;
use std::time::Duration;

use http::{HeaderValue, header};
use levada_client::Error;
use levada_client::oidc::{Http, HttpRequest, HttpResponse, Pending};
use levada_outbound::{Call, Client, Endpoint, EndpointHealth, Origin, Version};

/// Requests for credentials wait for these requests.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Key sets with certificate chains have some tens of kilobytes.
const RESPONSE_BYTES_MAX: usize = 128 * 1_024;
/// Where Kubernetes mounts a pod's service account.
const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

pub(crate) struct ProviderClient {
    client: Client,
    /// The server that the operator has configured, which may have a private address. The guard checks all others.
    operators_server: Option<String>,
    authorization: Option<HeaderValue>,
}

impl ProviderClient {
    pub(super) fn new(client: &Client, operators_url: Option<&str>) -> Self {
        Self {
            client: client.clone(),
            operators_server: operators_url.and_then(authority_of),
            authorization: None,
        }
    }

    /// A client with the pod's CA and token. It must be used only with the API server at `url`.
    pub(super) async fn kubernetes(client: &Client, url: &str) -> Result<Self, Error> {
        let failed = |error: &dyn std::fmt::Display| {
            Error::Invalid(format!(
                "failed to load the service account in {SERVICE_ACCOUNT_DIR}: {error}"
            ))
        };
        let read = async |name: &str| {
            let bytes = tokio::fs::read(Path::new(SERVICE_ACCOUNT_DIR).join(name)).await;
            levada_types::text_of(bytes.map_err(|error| failed(&error))?)
                .map_err(|error| failed(&format_args!("{name}: {error}")))
        };
        let client = client.with_authorities(read("ca.crt").await?.as_bytes());
        let token = HeaderValue::try_from(format!("Bearer {}", read("token").await?.trim()));
        Ok(Self {
            client: client.map_err(|error| failed(&error))?,
            operators_server: authority_of(url),
            authorization: Some(token.map_err(|error| failed(&error))?),
        })
    }

    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, Error> {
        let (mut head, body) = request.into_parts();
        let url = head.uri.to_string();
        let failed = |cause: &dyn std::fmt::Display| Error::Transport {
            endpoint: url.clone(),
            cause: cause.to_string(),
        };
        let endpoint = Endpoint::parse(&url).map_err(|error| failed(&error))?;
        let is_operators = self.operators_server == Some(endpoint.authority());
        if let Some(value) = self.authorization.clone() {
            head.headers.insert(header::AUTHORIZATION, value);
        }
        let call = Call {
            endpoint: &endpoint,
            origin: if is_operators {
                Origin::Operator
            } else {
                Origin::User
            },
            health: EndpointHealth::Healthy,
            version: Version::Http1,
            identity_key: None,
            method: head.method,
            headers: head.headers,
            body: body.into(),
        };
        let received = self
            .client
            .call_within(call, REQUEST_TIMEOUT, RESPONSE_BYTES_MAX)
            .await;
        let received = received.map_err(|error| failed(&error))?;
        let mut response = HttpResponse::new(received.body.into());
        (*response.status_mut(), *response.headers_mut()) = (received.status, received.headers);
        Ok(response)
    }
}

impl Http for ProviderClient {
    fn exchange(&self, request: HttpRequest) -> Pending<'_> {
        Box::pin(self.send(request))
    }
}

fn authority_of(url: &str) -> Option<String> {
    Some(Endpoint::parse(url).ok()?.authority())
}
