//! Single sign-on: the authorization code flow, and the roles that a person's ID token may assume.

use std::sync::Arc;

use levada_admin_model::auth::{SsoRole, SsoRoles};
use levada_client::oidc::Application;
pub use levada_client::oidc::Challenge;
use levada_identity::{
    IdentityError, IdentityErrorKind, Session, SessionRequest, WebIdentity, WebToken,
};
use levada_types::boxed;

use super::{trust_context, verify};
use crate::discovery::{ProviderClient, Published};
use crate::{Caller, Host, Sso};

impl Sso {
    fn application<'a>(
        &'a self,
        http: &'a ProviderClient,
        published: &'a Published,
    ) -> Application<'a> {
        Application {
            http,
            metadata: &published.metadata,
            client_id: &self.client_id,
            client_secret: self.client_secret.as_ref().map(|secret| secret.0.as_str()),
            scopes: &self.scopes,
        }
    }
}

/// Why a sign-in failed. The person may see the message.
#[derive(Debug, thiserror::Error)]
pub enum SignInError {
    /// The provider's discovery document is unavailable.
    #[error(
        "The identity provider is unavailable. An operator can see the cause with `levada doctor`."
    )]
    ProviderUnavailable,
    /// A request to the provider failed.
    #[error("Sign-in failed: {0}")]
    Provider(#[from] levada_client::Error),
    /// The token is invalid, or the catalog is unavailable.
    #[error("Sign-in failed: {0}")]
    Identity(#[from] IdentityError),
    /// No account accepts the token.
    #[error(
        "Sign-in failed: {0}. An administrator must register the provider and its client IDs with `levada iam issuer`."
    )]
    Untrusted(IdentityError),
    /// No trust policy allows the person.
    #[error(
        "{0} is not allowed to assume any role. An administrator must allow this user in a role's trust policy."
    )]
    NoRole(String),
}

/// Single sign-on for one request.
#[derive(Clone, Copy)]
pub struct SingleSignOn<'a> {
    /// The node.
    pub host: &'a Host,
    /// The settings.
    pub sso: &'a Sso,
    /// The unauthenticated caller.
    pub caller: &'a Caller,
}

/// A person whose token has been verified.
pub struct SignIn {
    /// The roles that the person may assume; at least one.
    pub offered: SsoRoles,
    /// For each of those roles, the token as the role's account has verified it.
    identities: Vec<Arc<WebIdentity>>,
}

impl SingleSignOn<'_> {
    async fn provider(&self) -> Result<(ProviderClient, Arc<Published>), SignInError> {
        let published = self.host.discovery.get(&self.sso.issuer, &|_| true).await;
        let published = published.map_err(|_| SignInError::ProviderUnavailable)?;
        Ok((self.host.discovery.client(&self.sso.issuer), published))
    }

    /// Starts the console's flow. Returns the provider's URL, and the values that the browser must bring back.
    #[boxed]
    pub async fn start(&self, redirect_url: &str) -> Result<(String, Challenge), SignInError> {
        let (http, published) = self.provider().await?;
        let application = self.sso.application(&http, &published);
        Ok(application.authorization_url(redirect_url)?)
    }

    /// Finishes the console's flow. The caller has checked its `state`.
    #[boxed]
    pub async fn finish(
        &self,
        code: &str,
        challenge: &Challenge,
        redirect_url: &str,
    ) -> Result<SignIn, SignInError> {
        let (http, published) = self.provider().await?;
        let application = self.sso.application(&http, &published);
        let tokens = application
            .exchange_code(code, &challenge.verifier, redirect_url)
            .await?;
        let token = WebToken::parse(&tokens.id_token)?;
        token.expect(
            &self.sso.issuer,
            &[&self.sso.client_id],
            Some(&challenge.nonce),
        )?;
        self.find_roles(&token).await
    }

    /// Verifies the ID token that `levada login` has obtained.
    #[boxed]
    pub async fn with_token(&self, id_token: &str) -> Result<SignIn, SignInError> {
        let token = WebToken::parse(id_token)?;
        token.expect(&self.sso.issuer, &[&self.sso.cli_client_id], None)?;
        self.find_roles(&token).await
    }

    async fn find_roles(&self, token: &WebToken<'_>) -> Result<SignIn, SignInError> {
        let Self { host, caller, .. } = *self;
        let (mut offered, mut identities, mut error) = (SsoRoles::default(), Vec::new(), None);
        for account in &self.sso.accounts {
            let identity = match verify(host, caller, *account, token).await {
                Ok(identity) => Arc::new(identity),
                // A partial list could make the sign-in select another role than usual.
                Err(unavailable @ IdentityError::Route(_)) => return Err(unavailable.into()),
                Err(
                    rejected @ IdentityError::Rejected {
                        kind: IdentityErrorKind::InvalidToken,
                        ..
                    },
                ) => {
                    error.get_or_insert(SignInError::Untrusted(rejected));
                    continue;
                }
                Err(rejected) => {
                    error.get_or_insert(rejected.into());
                    continue;
                }
            };
            error = Some(SignInError::NoRole(identity.user.name.clone()));
            offered.session_name = identity.user.session_name();
            let context = trust_context(host, caller, &offered.session_name);
            let roles = host
                .identity()
                .read_local(*account, 0, |tx| tx.roles_for(&identity, &context));
            for (arn, role) in roles {
                let session_secs = role.session_secs_max;
                offered.roles.push(SsoRole { arn, session_secs });
                identities.push(identity.clone());
            }
        }
        match error.filter(|_| identities.is_empty()) {
            Some(error) => Err(error),
            None => Ok(SignIn {
                offered,
                identities,
            }),
        }
    }

    /// Starts a session of the role that [`SsoRoles::select`] selects; `None` if the person has to choose.
    #[boxed]
    pub async fn assume_role(
        &self,
        sign_in: &SignIn,
        role: Option<&str>,
    ) -> Result<Option<Session>, SignInError> {
        let (host, offered) = (self.host, &sign_in.offered);
        let selected = offered.select(role);
        let mut roles = offered.roles.iter().zip(&sign_in.identities);
        let Some((role, identity)) = roles.find(|(role, _)| Some(*role) == selected) else {
            return Ok(None);
        };
        let request = SessionRequest {
            role_arn: &role.arn,
            session: &offered.session_name,
            secs: Some(role.session_secs),
            ..SessionRequest::default()
        };
        let context = trust_context(host, self.caller, request.session);
        let assumed = host
            .identity()
            .change(identity.account, host.now_ms(), |tx| {
                tx.assume_role_as(identity, &context, request)
            });
        Ok(Some(assumed.await?.1))
    }
}
