//! Posts a record to a user's HTTP endpoint.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use levada_types::boxed;

use crate::client::{Call, CallError, CallResponse, Client, Endpoint, Version};
use crate::guard::Origin;
use crate::http_auth;
use crate::report::Report;
use crate::sockets::EndpointHealth;

/// A POST request without its body.
#[derive(Clone, Debug)]
pub struct HttpPost {
    /// The URL, possibly with a user name and password.
    pub endpoint: Endpoint,
    /// The request headers.
    pub headers: HeaderMap,
    /// Whether the endpoint has been failing, which limits its share of the sockets.
    pub health: EndpointHealth,
}

impl HttpPost {
    /// Sends the request. Credentials are sent only in a second request, after a 401 response.
    #[boxed]
    pub async fn send(self, client: &Client, body: Bytes) -> Report {
        self.exchange(client, body)
            .await
            .map_or_else(Report::from, |response| response.report())
    }

    async fn exchange(self, client: &Client, body: Bytes) -> Result<CallResponse, CallError> {
        let Self {
            ref endpoint,
            headers,
            health,
        } = self;
        let mut call = Call {
            endpoint,
            origin: Origin::User,
            health,
            version: Version::Http1,
            identity_key: None,
            method: Method::POST,
            headers,
            body,
        };
        let response = client.call(call.clone()).await?;
        let (StatusCode::UNAUTHORIZED, Some(user)) = (response.status, endpoint.user()) else {
            return Ok(response);
        };
        let Some(credentials) =
            http_auth::authorization_header(&response.headers, user, endpoint.path_and_query())
        else {
            return Ok(response);
        };
        let mut credentials =
            HeaderValue::from_bytes(credentials.as_bytes()).map_err(http::Error::from)?;
        credentials.set_sensitive(true);
        call.headers.insert(header::AUTHORIZATION, credentials);
        client.call(call).await
    }
}
