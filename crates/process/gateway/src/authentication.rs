//! Authenticates callers by their SigV4 signatures.
//!
//! [`Gateway::claim`] checks the request head, and rejects an unknown access key before the body is read.
//! [`Claim::prove`] verifies the signature once the body has arrived.

use std::sync::Arc;

use http::request::Parts;
use http::{HeaderValue, header};
use levada_identity::{AuthMode, Identity, Principal};
use levada_types::Timestamp;
use levada_types::calendar::BasicTime;
use levada_wire::AwsError;
use levada_wire::sigv4::{self, Signature, Signed, SigningParams};

use crate::front::Gateway;

/// What is known of a caller before its body is read.
#[derive(Debug)]
pub(crate) enum Claim {
    /// Authentication is off.
    Unchecked,
    /// The request arrived before the cluster's auth mode was known. It gets a 503, unless its action is unknown.
    BeforeStartup,
    /// It names a key of this cluster.
    Named(Box<Named>),
    /// The request would be rejected if authentication were enforced.
    Reported(AwsError),
}

/// The principal of a request's access key, and the signature to verify with that key.
#[derive(Debug)]
pub(crate) struct Named {
    signature: Signature,
    terms: SigningParams,
    principal: Arc<Principal>,
    /// A wrong signature is only reported.
    is_reported: bool,
}

impl Gateway {
    /// Identifies the caller from the request head.
    ///
    /// # Errors
    /// Returns AWS's authentication error, if authentication is enforced.
    pub(crate) async fn claim(&self, head: &Parts) -> Result<Claim, AwsError> {
        let settled = self
            .identity()
            .ok()
            .filter(|identity| identity.is_settled());
        let Some(identity) = settled else {
            return match self.options.auth.assumed() {
                AuthMode::Open => Ok(Claim::BeforeStartup),
                _ => Err(AwsError::service_unavailable()),
            };
        };
        let mode = identity.mode();
        if mode == AuthMode::Open {
            return Ok(Claim::Unchecked);
        }
        if mode == AuthMode::Enforce && !identity.confirm_current().await {
            return Err(AwsError::service_unavailable());
        }
        let is_reported = mode == AuthMode::Report;
        let now_ms = self.now_ms();
        match Self::named(identity, head, is_reported, now_ms).await {
            Err(error) if is_reported => Ok(Claim::Reported(error)),
            claim => claim,
        }
    }

    async fn named(
        identity: &Identity,
        head: &Parts,
        is_reported: bool,
        now_ms: u64,
    ) -> Result<Claim, AwsError> {
        let Some(signature) = sigv4::parse(&head.uri, &head.headers)? else {
            return Err(AwsError::missing_authentication_token());
        };
        let now = BasicTime::from_timestamp(Timestamp::from_millis(now_ms));
        let terms = signature.check_params(&head.uri, &head.headers, now)?;
        let (key, token) = (&signature.access_key, terms.token.as_deref());
        let principal = find_principal(identity, key, token, now_ms).await?;
        Ok(Claim::Named(Box::new(Named {
            signature,
            terms,
            principal,
            is_reported,
        })))
    }

    /// The host names that a client may have signed: the one in the request, and the public one, which a proxy may have
    /// replaced. The signature covers the text as it was written, which `url` would normalize.
    pub(crate) fn names<'h>(&'h self, head: &'h Parts) -> impl Iterator<Item = &'h [u8]> {
        let host = head.headers.get(header::HOST).map(HeaderValue::as_bytes);
        let authority = || head.uri.authority().map(|name| name.as_str().as_bytes());
        let public = self.public_url().into_iter().flat_map(|url| {
            let public = url.split_once("://").map(|(_, public)| public);
            let without_port = public.and_then(|public| Some(public.rsplit_once(':')?.0));
            public.into_iter().chain(without_port).map(str::as_bytes)
        });
        host.or_else(authority).into_iter().chain(public)
    }

    fn public_url(&self) -> Option<&str> {
        self.options.shared.public_url.as_deref()
    }
}

/// The owner of an access key that has not expired.
pub(crate) async fn find_principal(
    identity: &Identity,
    key: &str,
    token: Option<&str>,
    now_ms: u64,
) -> Result<Arc<Principal>, AwsError> {
    let found = match identity.lookup_local(key, token, now_ms) {
        Some(known) => Some(known),
        None => {
            let found = identity.lookup(key, token, now_ms).await;
            found.map_err(|_| AwsError::service_unavailable())?
        }
    };
    let principal = found.ok_or_else(AwsError::invalid_client_token_id)?;
    if principal.is_expired(now_ms) {
        return Err(AwsError::expired_token());
    }
    Ok(principal)
}

impl Claim {
    /// The parsed signature.
    pub(crate) fn signature(&self) -> Option<&Signature> {
        match self {
            Self::Named(named) => Some(&named.signature),
            Self::Unchecked | Self::BeforeStartup | Self::Reported(_) => None,
        }
    }

    /// The account whose share of the node the request uses until it is authenticated.
    pub(crate) fn account(
        &self,
        caller: Option<&levada_host::Caller>,
    ) -> Option<levada_types::AccountId> {
        match self {
            Self::Named(named) => Some(named.principal.account),
            Self::Unchecked | Self::BeforeStartup | Self::Reported(_) => Some(caller?.account),
        }
    }

    /// Whether an authentication failure is only reported instead of rejected.
    pub(crate) fn is_reported(&self) -> bool {
        match self {
            Self::Named(named) => named.is_reported,
            Self::Reported(_) => true,
            Self::Unchecked | Self::BeforeStartup => false,
        }
    }

    /// Verifies the signature and returns the principal, if the request names an access key. `body` is `None` for a
    /// stream whose hash need not be signed.
    ///
    /// # Errors
    /// The signature is invalid, or is for another service.
    pub(crate) fn prove(
        self,
        gateway: &Gateway,
        head: &Parts,
        body: Option<&[u8]>,
        service: &str,
    ) -> Result<Option<Arc<Principal>>, AwsError> {
        match self {
            Self::Unchecked => Ok(None),
            Self::BeforeStartup => Err(AwsError::service_unavailable()),
            Self::Reported(error) => Err(error),
            Self::Named(named) => named.prove(gateway, head, body, service).map(Some),
        }
    }
}

impl Named {
    fn prove(
        self,
        gateway: &Gateway,
        head: &Parts,
        body: Option<&[u8]>,
        service: &str,
    ) -> Result<Arc<Principal>, AwsError> {
        let Self {
            signature,
            terms,
            principal,
            ..
        } = self;
        signature.check_service(service)?;
        let request = Signed {
            method: &head.method,
            uri: &head.uri,
            headers: &head.headers,
            body: body.unwrap_or_default(),
            is_streamed: body.is_none(),
        };
        let key = principal.signing_key(&signature);
        signature.verify(&request, &terms, &key, gateway.names(head))?;
        Ok(principal)
    }
}
