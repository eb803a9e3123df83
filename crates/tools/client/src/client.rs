//! The client: adds credentials and retries to the transport, and has one method for each protocol.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use levada_types::{Backoff, boxed};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::chain::{Proof, assume_role};
use crate::endpoint::Endpoint;
use crate::error::Error;
use crate::limits::{MISDIRECTED_RETRIES_MAX, RETRIES_MAX, RETRY_DELAY};
use crate::message::{ADMIN, JsonService, QueryService, Request, Response, header_value};
use crate::oidc;
use crate::profile::Section;
use crate::provider::Provider;
use crate::settings::Settings;
use crate::sign::Credentials;
use crate::transport::Transport;
use crate::xml::Element;

/// Identifies the node that sent an admin response, or that a request is for.
const NODE: HeaderName = HeaderName::from_static("x-levada-node");

/// A client of one endpoint. Clones share connections and credentials.
#[derive(Clone, Debug)]
pub struct Client {
    transport: Transport,
    provider: Arc<Provider>,
    access_key: Option<String>,
    admin_tokens: HeaderMap,
    retries: u32,
    /// With node affinity, the node that sent the first admin response.
    node: Option<Arc<OnceLock<HeaderValue>>>,
}

/// The member that distinguishes a node's status from other servers' JSON.
#[derive(Deserialize)]
struct NodeStatus {
    #[serde(rename = "ready")]
    _ready: bool,
}

impl Client {
    /// Checks the endpoint and the CA bundle. Does not connect.
    pub fn new(settings: &Settings) -> Result<Self, Error> {
        let transport = Transport::new(
            settings.endpoint()?,
            settings.region.clone(),
            settings.ca_bundle.clone(),
        );
        transport.ca_bundle()?;
        Ok(Self {
            transport,
            provider: Arc::clone(&settings.provider),
            access_key: None,
            admin_tokens: HeaderMap::new(),
            retries: 0,
            node: None,
        })
    }

    /// A client of another endpoint, without this one's admin tokens.
    pub fn at(&self, endpoint: Endpoint) -> Self {
        let mut client = self.clone();
        client.transport.endpoint = endpoint;
        client.admin_tokens.clear();
        client.node = None;
        client
    }

    /// Overrides the region.
    pub fn with_region(mut self, region: Option<String>) -> Self {
        self.transport.region = region.unwrap_or(self.transport.region);
        self
    }

    /// Overrides the access key ID in AWS requests, which selects the account on a node that does not authenticate callers.
    pub fn with_access_key(mut self, access_key: Option<String>) -> Self {
        self.access_key = access_key;
        self
    }

    /// Sets how long to wait for a response's headers, and for each part of its body.
    pub const fn with_read_timeout(mut self, timeout: Duration) -> Self {
        self.transport.read_timeout = timeout;
        self
    }

    /// Retries throttled requests with exponential backoff.
    pub const fn with_retries(mut self) -> Self {
        self.retries = RETRIES_MAX;
        self
    }

    /// Sends all admin requests to the same node, even through a load balancer.
    pub fn with_node_affinity(mut self) -> Self {
        self.node = Some(Arc::default());
        self
    }

    /// Ignores the proxy variables. Loopback endpoints always do.
    pub const fn without_proxy(mut self) -> Self {
        self.transport.allows_proxy = false;
        self
    }

    /// Sends a token with admin requests, and with no others.
    pub fn with_admin_token(mut self, header: HeaderName, token: &str) -> Result<Self, Error> {
        let value = header_value(header.as_str(), token)?;
        self.admin_tokens.insert(header, value);
        Ok(self)
    }

    /// The endpoint.
    pub const fn endpoint(&self) -> &Endpoint {
        &self.transport.endpoint
    }

    /// The region.
    pub fn region(&self) -> &str {
        &self.transport.region
    }

    /// The current credentials, if any are configured.
    #[boxed]
    pub async fn credentials(&self) -> Result<Option<Credentials>, Error> {
        Ok(self.provider.get(&self.transport, None).await?.credentials)
    }

    /// The DER certificates that a child process must trust; empty if the system's suffice.
    pub fn trust_store(&self) -> Result<Vec<Vec<u8>>, Error> {
        let mut certificates = self.transport.ca_bundle()?;
        if !certificates.is_empty() {
            certificates.extend(rustls_native_certs::load_native_certs().certs);
        }
        Ok(certificates.iter().map(|der| der.to_vec()).collect())
    }

    /// Calls an action of the JSON protocol.
    pub async fn json(
        &self,
        service: JsonService,
        action: &str,
        input: &Value,
    ) -> Result<Value, Error> {
        self.send(&Request::json(service, action, input.to_string())?)
            .await?
            .json()
    }

    /// Calls an action of the Query protocol.
    pub async fn query(
        &self,
        service: QueryService,
        action: &str,
        parameters: &[(String, String)],
    ) -> Result<Element, Error> {
        self.send(&Request::query(service, action, parameters))
            .await?
            .xml()
    }

    /// Calls an admin operation, such as `cluster/drain`.
    pub async fn admin<T: DeserializeOwned>(
        &self,
        name: &str,
        input: &impl Serialize,
    ) -> Result<T, Error> {
        self.admin_response(name, input).await?.json()
    }

    /// Calls an admin operation without decoding its response.
    pub async fn admin_response(
        &self,
        name: &str,
        input: &impl Serialize,
    ) -> Result<Response, Error> {
        let body = serde_json::to_vec(input).map_err(|error| Error::Invalid(error.to_string()))?;
        let mut request = Request::rest(ADMIN, &format!("/_levada/{name}"), body);
        request.headers.extend(self.admin_tokens.clone());
        let Some(node) = &self.node else {
            return self.send(&request).await;
        };
        request
            .headers
            .extend(node.get().map(|id| (NODE, id.clone())));
        let mut retries = 0;
        let response = loop {
            match self.send(&request).await {
                Err(Error::Admin { status: 421, .. }) if retries < MISDIRECTED_RETRIES_MAX => {
                    retries += 1
                }
                result => break result?,
            }
        };
        if let Some(id) = response.headers.get(NODE) {
            node.get_or_init(|| id.clone());
        }
        Ok(response)
    }

    /// The cluster's status, as this node sees it.
    pub async fn status<T: DeserializeOwned>(&self) -> Result<T, Error> {
        let mut request = status_request();
        request.headers.extend(self.admin_tokens.clone());
        let response = self.send(&request).await?;
        response.json::<NodeStatus>()?;
        response.json()
    }

    /// Checks that the server is a node, without sending it credentials or tokens.
    #[boxed]
    pub async fn probe(&self) -> Result<(), Error> {
        match self.transport.send(&status_request(), None).await {
            Err(Error::Admin { status: 403, .. }) => Ok(()),
            response => response?.json::<NodeStatus>().map(drop),
        }
    }

    /// Calls an operation that needs no credentials, and so never runs a `credential_process`.
    pub async fn admin_unsigned<T: DeserializeOwned>(
        &self,
        name: &str,
        input: &impl Serialize,
    ) -> Result<T, Error> {
        let body = serde_json::to_vec(input).map_err(|error| Error::Invalid(error.to_string()))?;
        let request = Request::rest(ADMIN, &format!("/_levada/{name}"), body);
        self.transport.send(&request, None).await?.json()
    }

    /// Calls `AssumeRoleWithWebIdentity`. Returns the credentials, and when they expire.
    #[boxed]
    pub async fn assume_role_with_web_identity(
        &self,
        token: &str,
        role_arn: &str,
        session_name: &str,
        secs: u32,
    ) -> Result<(Credentials, Option<SystemTime>), Error> {
        let role = Section::from([
            ("role_arn".to_owned(), role_arn.to_owned()),
            ("role_session_name".to_owned(), session_name.to_owned()),
            ("duration_seconds".to_owned(), secs.to_string()),
        ]);
        assume_role(&self.transport, Proof::Token(token), &role).await
    }

    /// Sends a request. Any status but 2xx is an error.
    #[boxed]
    pub async fn send(&self, request: &Request) -> Result<Response, Error> {
        let mut backoff = Backoff::new(RETRY_DELAY, Duration::MAX);
        for _ in 0..self.retries {
            match self.attempt(request).await {
                Err(error) if error.is_throttled() => {
                    tokio::time::sleep(backoff.next_delay()).await
                }
                result => return result,
            }
        }
        self.attempt(request).await
    }

    /// Starts a request that streams `body`, which is not signed, while the response arrives. It is not retried.
    #[boxed]
    pub async fn stream(
        &self,
        request: &Request,
        body: reqwest::Body,
    ) -> Result<reqwest::Response, Error> {
        let signer = self.signer(request, self.credentials().await?);
        self.transport.open(request, body, signer.as_ref()).await
    }

    /// Sends a request, and once more if it was rejected and the credentials have been rotated.
    async fn attempt(&self, request: &Request) -> Result<Response, Error> {
        let signer = self.signer(request, self.credentials().await?);
        let mut error = match self.transport.send(request, signer.as_ref()).await {
            Err(error) if matches!(error.status(), Some(400..500)) => error,
            result => return result,
        };
        let reloaded = self.provider.get(&self.transport, Some(&error)).await?;
        let rotated = self.signer(request, reloaded.credentials);
        if rotated != signer {
            return self.transport.send(request, rotated.as_ref()).await;
        }
        if let Some(cause) = reloaded.skipped.filter(|_| error.is_unauthorized())
            && let Error::Service { message, .. } | Error::Admin { message, .. } = &mut error
        {
            *message += &format!(" (the default profile was not used: {cause})");
        }
        Err(error)
    }

    /// The credentials that sign a request. AWS requests are always signed, since the signature carries the region.
    fn signer(&self, request: &Request, credentials: Option<Credentials>) -> Option<Credentials> {
        if request.service == ADMIN {
            return credentials;
        }
        let mut credentials = credentials.unwrap_or_default();
        credentials.access_key = self.access_key.clone().unwrap_or(credentials.access_key);
        Some(credentials)
    }
}

impl oidc::Http for Client {
    fn exchange(&self, request: oidc::HttpRequest) -> oidc::Pending<'_> {
        Box::pin(self.transport.exchange(request))
    }
}

fn status_request() -> Request {
    Request::new(ADMIN, Method::GET, "/_levada/status", Bytes::new())
}
