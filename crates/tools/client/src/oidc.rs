//! OpenID Connect as a client: discovery, and the authorization code, device, refresh and revocation flows of the `oauth2` crate.
//!
//! The caller supplies the HTTP transport, which must not follow redirects. The ID tokens that the flows return are not
//! verified here; a node does that.

use std::pin::Pin;

use levada_types::boxed;
use oauth2::basic::{
    BasicErrorResponse, BasicRevocationErrorResponse, BasicTokenIntrospectionResponse,
    BasicTokenType,
};
use oauth2::url::Url;
use oauth2::{
    AuthType, AuthUrl, AuthorizationCode, ClientId, ClientSecret, CsrfToken,
    DeviceAuthorizationUrl, EndpointNotSet, EndpointSet, ErrorResponse, ExtraTokenFields,
    PkceCodeChallenge, PkceCodeVerifier, RedirectUrl, RefreshToken, RequestTokenError,
    RevocationUrl, Scope, StandardDeviceAuthorizationResponse, StandardRevocableToken,
    StandardTokenResponse, TokenResponse as _, TokenUrl,
};
pub use oauth2::{HttpRequest, HttpResponse};
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::limits::MESSAGE_CHARS_MAX;

/// The scope that requests a refresh token.
const OFFLINE_ACCESS: &str = "offline_access";

/// A response in flight.
pub type Pending<'a> = Pin<Box<dyn Future<Output = Result<HttpResponse, Error>> + Send + 'a>>;

/// Sends requests to a provider.
pub trait Http: Sync {
    /// Returns the response, whatever its status.
    fn exchange(&self, request: HttpRequest) -> Pending<'_>;
}

/// A provider's discovery document.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Metadata {
    issuer: String,
    /// The URL of its signing keys.
    pub jwks_uri: String,
    authorization_endpoint: String,
    token_endpoint: String,
    device_authorization_endpoint: String,
    revocation_endpoint: Option<String>,
    scopes_supported: Option<Vec<String>>,
    token_endpoint_auth_methods_supported: Vec<String>,
}

impl Metadata {
    /// Parses the discovery document of `issuer`.
    pub fn parse(issuer: &str, document: &[u8]) -> Result<Self, Error> {
        let invalid =
            |cause: &str| Error::Invalid(format!("the discovery document of {issuer} {cause}"));
        let metadata: Self =
            serde_json::from_slice(document).map_err(|_| invalid("is not valid"))?;
        if metadata.issuer.trim_end_matches('/') != issuer.trim_end_matches('/') {
            return Err(invalid(&format!(
                "names another issuer: {:?}",
                shorten(&metadata.issuer)
            )));
        }
        Ok(metadata)
    }

    /// Downloads the discovery document of `issuer`.
    #[boxed]
    pub async fn discover(http: &dyn Http, issuer: &str) -> Result<Self, Error> {
        let url = format!(
            "{}/.well-known/openid-configuration",
            issuer.trim_end_matches('/')
        );
        Self::parse(issuer, &get(http, &url).await?)
    }
}

/// Downloads a document.
#[boxed]
pub async fn get(http: &dyn Http, url: &str) -> Result<Vec<u8>, Error> {
    let url = https(url, "URL for its keys or its discovery document")?;
    let request = http::Request::get(url.as_str())
        .header("accept", "application/json, application/jwk-set+json");
    let request = request.body(Vec::new());
    let response = http.exchange(request.map_err(|error| Error::Invalid(error.to_string()))?);
    let response = response.await?;
    match response.status().as_u16() {
        200 => Ok(response.into_body()),
        300..400 => Err(Error::Invalid(format!(
            "{url} redirects, and redirects are not followed"
        ))),
        status => Err(Error::Invalid(format!(
            "{url} returned HTTP status {status}"
        ))),
    }
}

fn https(url: &str, what: &str) -> Result<Url, Error> {
    let url = Url::parse(url).ok().filter(|url| url.scheme() == "https");
    url.ok_or_else(|| Error::Invalid(format!("the identity provider has no https:// {what}")))
}

fn shorten(text: &str) -> String {
    let printable = text.chars().filter(|c| !c.is_control());
    printable.take(MESSAGE_CHARS_MAX).collect()
}

/// What a flow returns. It does not implement `Debug`, because the tokens are secret.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Tokens {
    /// Identifies the user.
    pub id_token: String,
    /// Obtains new tokens, if the provider allows that.
    pub refresh_token: Option<String>,
}

/// The random values of one authorization code flow, which the browser stores until it returns.
pub struct Challenge {
    /// Ties the provider's response to the browser.
    pub state: String,
    /// Ties the ID token to the browser.
    pub nonce: String,
    /// Ties the code to the browser (PKCE).
    pub verifier: String,
}

#[derive(Debug, Serialize, Deserialize)]
struct IdTokenField {
    id_token: Option<String>,
}

impl ExtraTokenFields for IdTokenField {}

type TokenResponse = StandardTokenResponse<IdTokenField, BasicTokenType>;
type OAuthClient<HasTokenUrl> = oauth2::Client<
    BasicErrorResponse,
    TokenResponse,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    HasTokenUrl,
>;

/// An application that is registered with a provider.
pub struct Application<'a> {
    /// The transport.
    pub http: &'a dyn Http,
    /// The provider.
    pub metadata: &'a Metadata,
    /// The client ID.
    pub client_id: &'a str,
    /// The secret of a confidential client.
    pub client_secret: Option<&'a str>,
    /// The scopes to request.
    pub scopes: &'a [String],
}

impl Application<'_> {
    fn client(&self) -> Result<OAuthClient<EndpointSet>, Error> {
        let url = https(&self.metadata.token_endpoint, "token endpoint")?;
        let mut client =
            OAuthClient::<EndpointNotSet>::new(ClientId::new(self.client_id.to_owned()));
        if let Some(secret) = self.client_secret {
            client = client.set_client_secret(ClientSecret::new(secret.to_owned()));
        }
        let methods = &self.metadata.token_endpoint_auth_methods_supported;
        let supports = |name: &str| methods.iter().any(|method| method == name);
        if supports("client_secret_post") && !supports("client_secret_basic") {
            client = client.set_auth_type(AuthType::RequestBody);
        }
        Ok(client.set_token_uri(TokenUrl::from_url(url)))
    }

    fn scopes(&self) -> Vec<Scope> {
        self.scopes.iter().cloned().map(Scope::new).collect()
    }

    /// Starts an authorization code flow. Returns the URL to send the browser to.
    pub fn authorization_url(&self, redirect_url: &str) -> Result<(String, Challenge), Error> {
        let url = https(
            &self.metadata.authorization_endpoint,
            "authorization endpoint",
        )?;
        let (pkce, verifier) = PkceCodeChallenge::new_random_sha256();
        let nonce = CsrfToken::new_random().into_secret();
        let (url, state) = self
            .client()?
            .set_auth_uri(AuthUrl::from_url(url))
            .set_redirect_uri(redirect(redirect_url)?)
            .authorize_url(CsrfToken::new_random)
            .add_scopes(self.scopes())
            .add_extra_param("nonce", &nonce)
            .set_pkce_challenge(pkce)
            .url();
        let challenge = Challenge {
            state: state.into_secret(),
            nonce,
            verifier: verifier.into_secret(),
        };
        Ok((url.into(), challenge))
    }

    /// Finishes an authorization code flow.
    #[boxed]
    pub async fn exchange_code(
        &self,
        code: &str,
        verifier: &str,
        redirect_url: &str,
    ) -> Result<Tokens, Error> {
        let client = self.client()?.set_redirect_uri(redirect(redirect_url)?);
        let request = client
            .exchange_code(AuthorizationCode::new(code.to_owned()))
            .set_pkce_verifier(PkceCodeVerifier::new(verifier.to_owned()));
        tokens(request.request_async(&Adapter(self.http)).await)
    }

    /// Runs the device flow. `prompt` receives the URL that the user must open, and the code to confirm there.
    #[boxed]
    pub async fn authorize_device(
        &self,
        prompt: &(dyn Fn(&str, &str) + Sync),
    ) -> Result<Tokens, Error> {
        let url = https(
            &self.metadata.device_authorization_endpoint,
            "endpoint for the device flow",
        )?;
        let client = self.client()?;
        let client = client.set_device_authorization_url(DeviceAuthorizationUrl::from_url(url));
        let mut request = client.exchange_device_code().add_scopes(self.scopes());
        let supported = self.metadata.scopes_supported.as_ref();
        if supported.is_none_or(|scopes| scopes.iter().any(|scope| scope == OFFLINE_ACCESS)) {
            // OpenID Connect Core, section 11, requires the prompt.
            request = request.add_scope(Scope::new(OFFLINE_ACCESS.to_owned()));
            request = request.add_extra_param("prompt", "consent");
        }
        let http = Adapter(self.http);
        let started: StandardDeviceAuthorizationResponse =
            request.request_async(&http).await.map_err(flow_error)?;
        let complete = started.verification_uri_complete();
        let url = complete.map_or(started.verification_uri().as_str(), |url| url.secret());
        prompt(&shorten(url), &shorten(started.user_code().secret()));
        let request = client.exchange_device_access_token(&started);
        tokens(request.request_async(&http, tokio::time::sleep, None).await)
    }

    /// Obtains new tokens. A provider that does not rotate the refresh token returns none.
    #[boxed]
    pub async fn refresh(&self, refresh_token: &str) -> Result<Tokens, Error> {
        let (client, token) = (self.client()?, RefreshToken::new(refresh_token.to_owned()));
        let request = client.exchange_refresh_token(&token);
        tokens(request.request_async(&Adapter(self.http)).await)
    }

    /// Revokes a refresh token (RFC 7009). Returns false if the provider has no endpoint for that.
    #[boxed]
    pub async fn revoke(&self, refresh_token: &str) -> Result<bool, Error> {
        let Some(url) = &self.metadata.revocation_endpoint else {
            return Ok(false);
        };
        let url = RevocationUrl::from_url(https(url, "revocation endpoint")?);
        let client = self.client()?.set_revocation_url(url);
        let request = client.revoke_token(RefreshToken::new(refresh_token.to_owned()).into());
        let request = request.map_err(|error| Error::Invalid(error.to_string()))?;
        let response = request.request_async(&Adapter(self.http)).await;
        response.map(|()| true).map_err(flow_error)
    }
}

struct Adapter<'a>(&'a dyn Http);

impl<'c> oauth2::AsyncHttpClient<'c> for Adapter<'_> {
    type Error = Error;
    type Future = Pending<'c>;

    fn call(&'c self, request: HttpRequest) -> Pending<'c> {
        self.0.exchange(request)
    }
}

fn redirect(url: &str) -> Result<RedirectUrl, Error> {
    RedirectUrl::new(url.to_owned())
        .map_err(|error| Error::Invalid(format!("invalid redirect URL: {error}")))
}

fn tokens<T: ErrorResponse>(
    response: Result<TokenResponse, RequestTokenError<Error, T>>,
) -> Result<Tokens, Error> {
    let response = response.map_err(flow_error)?;
    let id_token = response.extra_fields().id_token.clone();
    Ok(Tokens {
        id_token: id_token.ok_or_else(|| {
            Error::Invalid("the identity provider returned no ID token".to_owned())
        })?,
        refresh_token: response.refresh_token().map(|token| token.secret().clone()),
    })
}

/// Only an OAuth error response is final. The other errors do not quote the response, which may contain tokens.
fn flow_error<T: ErrorResponse>(error: RequestTokenError<Error, T>) -> Error {
    match error {
        RequestTokenError::Request(error) => error,
        RequestTokenError::ServerResponse(response) => Error::Invalid(format!(
            "the identity provider rejected the request: {}",
            shorten(&response.to_string())
        )),
        RequestTokenError::Parse(..) | RequestTokenError::Other(_) => Error::Transport {
            endpoint: "the identity provider".to_owned(),
            cause: "unexpected response".to_owned(),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn discovery_document_must_name_its_issuer() {
        let parse = |document: &str| Metadata::parse("https://a/b", document.as_bytes());
        assert!(parse(r#"{"issuer": "https://a/b/"}"#).is_ok());
        for document in [
            r#"{"issuer": "https://a/c"}"#,
            r#"{"issuer": "http://a/b"}"#,
            "{}",
            "<html>",
        ] {
            assert!(parse(document).is_err(), "{document}");
        }
        for url in ["http://a", "javascript:alert(1)", ""] {
            assert!(https(url, "").is_err(), "{url}");
        }
    }
}
