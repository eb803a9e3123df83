//! OpenID Connect identity providers. Their tokens let a workload without an access key, such as a Kubernetes pod or a
//! CI job, assume a role.

use std::collections::BTreeMap;

use levada_policy::iam::{self, Context, Outcome};
use levada_types::AccountId;

use crate::error::{IdentityError, Kind};
use crate::rows::{Provider, Role};
use crate::sessions::{Session, SessionRequest, add_role_keys, parse_role_arn};
use crate::tags;
use crate::transaction::Transaction;
use crate::web_tokens::{self, TokenError};

const TAGS: &str = "TagsPerOpenIDConnectProvider";
/// The maximum number of a provider's client IDs, which its tokens carry in `aud`.
const AUDIENCES_MAX: usize = 100;
/// The maximum length of a provider's key set (JWKS).
const KEYS_CHARS_MAX: usize = 65_536;

/// The result of assuming a role with a web identity token.
pub struct WebSession {
    /// The role.
    pub role: Role,
    /// The role's account.
    pub account: AccountId,
    /// The temporary key.
    pub session: Session,
    /// The token's `sub` claim.
    pub subject: String,
    /// The matching value of the token's `aud` claim.
    pub audience: String,
    /// The ARN of the provider that signed the token.
    pub provider: String,
}

/// The name that a provider is stored under: its URL without the scheme and trailing slashes.
fn name_of(url: &str) -> &str {
    let name = url.split_once("://").map_or(url, |(_, name)| name);
    name.trim_end_matches('/')
}

/// The ARN of a provider.
pub fn provider_arn(partition: &str, account: AccountId, name: &str) -> String {
    format!("arn:{partition}:iam::{account}:oidc-provider/{name}")
}

impl Provider {
    /// The URL as it was registered, without `https://`.
    pub fn url(&self) -> String {
        let slash = if self.has_trailing_slash { "/" } else { "" };
        format!("{}{slash}", self.name)
    }
}

impl Transaction<'_> {
    /// Looks up a provider by its ARN or name.
    ///
    /// # Errors
    /// The provider does not exist.
    pub fn provider(&self, arn: &str) -> Result<Provider, IdentityError> {
        let name = arn
            .split_once(":oidc-provider/")
            .map_or(arn, |(_, name)| name);
        self.find(name.trim_end_matches('/')).ok_or_else(|| {
            let message = format!("OpenIDConnect Provider not found for arn {arn}");
            IdentityError::new(Kind::NoSuchEntity, message)
        })
    }

    /// Creates a provider. Its tokens are rejected until its signing keys are set.
    ///
    /// # Errors
    /// The URL is invalid or already registered.
    pub fn create_provider(
        &mut self,
        url: &str,
        audiences: Vec<String>,
        thumbprints: Vec<String>,
        added: &[(String, String)],
    ) -> Result<Provider, IdentityError> {
        if !url.starts_with("https://") || name_of(url).is_empty() {
            return Err(IdentityError::new(
                Kind::Validation,
                "Invalid Open ID Connect Provider URL",
            ));
        }
        let name = name_of(url);
        if self.find::<Provider>(name).is_some() {
            let message = format!("Provider with url {url} already exists.");
            return Err(IdentityError::new(Kind::EntityAlreadyExists, message));
        }
        let mut provider = Provider {
            name: name.to_owned(),
            has_trailing_slash: url.ends_with('/'),
            audiences: audiences.into_iter().collect(),
            thumbprints,
            created_ms: self.now_ms,
            ..Provider::default()
        };
        tags::add(&mut provider.tags, added, TAGS)?;
        self.put_provider(&provider)?;
        Ok(provider)
    }

    /// Sets a provider's signing keys (JWKS), and creates the provider if it does not exist.
    ///
    /// # Errors
    /// The key set is invalid.
    pub fn trust_provider(
        &mut self,
        url: &str,
        keys: &str,
        audiences: Vec<String>,
    ) -> Result<Provider, IdentityError> {
        if keys.len() > KEYS_CHARS_MAX || !web_tokens::has_keys(keys) {
            let message = "invalid identity provider key set (JWKS): expected a JSON document with `keys`, such as the output of `kubectl get --raw /openid/v1/jwks`";
            return Err(IdentityError::new(Kind::Validation, message));
        }
        let mut provider = match self.find::<Provider>(name_of(url)) {
            Some(provider) => provider,
            None => self.create_provider(url, Vec::new(), Vec::new(), &[])?,
        };
        provider.audiences.extend(audiences);
        keys.clone_into(&mut provider.keys);
        self.put_provider(&provider)?;
        Ok(provider)
    }

    /// Changes a provider.
    ///
    /// # Errors
    /// The provider does not exist, or would have too many client IDs.
    pub fn update_provider(
        &mut self,
        arn: &str,
        change: impl FnOnce(&mut Provider),
    ) -> Result<(), IdentityError> {
        let mut provider = self.provider(arn)?;
        change(&mut provider);
        self.put_provider(&provider)
    }

    /// Adds and removes tags of a provider.
    ///
    /// # Errors
    /// It does not exist, or would have too many tags.
    pub fn tag_provider(
        &mut self,
        arn: &str,
        added: &[(String, String)],
        removed: &[String],
    ) -> Result<(), IdentityError> {
        let mut provider = self.provider(arn)?;
        tags::remove(&mut provider.tags, removed);
        // A stored provider may exceed the quota, and must be able to shrink.
        if !added.is_empty() {
            tags::add(&mut provider.tags, added, TAGS)?;
        }
        self.put_provider(&provider)
    }

    fn put_provider(&mut self, provider: &Provider) -> Result<(), IdentityError> {
        if provider.audiences.len() > AUDIENCES_MAX {
            return Err(IdentityError::quota(
                "ClientIdsPerOpenIdConnectProvider",
                AUDIENCES_MAX,
            ));
        }
        self.put(&provider.name, provider);
        Ok(())
    }

    /// Deletes a provider. Sessions that were issued for its tokens stay valid until they expire.
    ///
    /// # Errors
    /// The provider does not exist.
    pub fn delete_provider(&mut self, arn: &str) -> Result<(), IdentityError> {
        let provider = self.provider(arn)?;
        self.remove::<Provider>(&provider.name);
        Ok(())
    }

    /// Lists the account's providers.
    pub fn providers(&self) -> Vec<Provider> {
        self.all(
            |provider: &Provider| &provider.name,
            |_| true,
            |provider| provider,
        )
    }

    /// Assumes a role with a provider's token, if the role's trust policy allows it.
    ///
    /// # Errors
    /// The token is invalid, or the role does not trust it.
    pub fn assume_role_by_token(
        &mut self,
        partition: &str,
        mut context: Context,
        token: &str,
        request: SessionRequest<'_>,
    ) -> Result<WebSession, IdentityError> {
        let denied = || {
            let message = "Not authorized to perform sts:AssumeRoleWithWebIdentity";
            IdentityError::new(Kind::AccessDenied, message)
        };
        let invalid = |message: String| IdentityError::new(Kind::InvalidToken, message);
        let to_error = |error| {
            match error {
            TokenError::Invalid => invalid("The ID Token provided is not a valid JWT. (You may see this error if you sent an Access Token)".to_owned()),
            TokenError::NoKey => invalid("Couldn't retrieve verification key from your identity provider,  please reference AssumeRoleWithWebIdentity documentation for requirements".to_owned()),
            TokenError::UnsupportedAlgorithm => invalid("The token's signing algorithm is not supported. Use RS256, RS384, RS512, ES256, ES384 or ES512.".to_owned()),
            TokenError::Expired => IdentityError::new(Kind::ExpiredToken, "Token expired"),
        }
        };
        let claims = web_tokens::read(token).map_err(to_error)?;
        let (account, name) = parse_role_arn(request.role_arn).ok_or_else(denied)?;
        let of_account = self.for_account(account);
        let issuer = name_of(&claims.iss);
        let provider = of_account.find::<Provider>(issuer).ok_or_else(|| {
            invalid(format!(
                "No OpenIDConnect provider found in your account for {}",
                claims.iss
            ))
        })?;
        web_tokens::verify(token, &provider.keys, self.now_ms).map_err(to_error)?;
        let mut names = claims.aud.names().iter();
        let audience = names.find(|name| provider.audiences.contains(*name));
        let audience = audience.ok_or_else(|| invalid("Incorrect token audience".to_owned()))?;
        let role = of_account.role(&name).map_err(|_| denied())?;
        // A trust policy may name an issuer with or without its trailing slash.
        let mut spellings = vec![issuer.to_owned()];
        if provider.has_trailing_slash || claims.iss.ends_with('/') {
            spellings.push(format!("{issuer}/"));
        }
        let arn = provider_arn(partition, account, &provider.url());
        let mut keys = BTreeMap::from([("aws:FederatedProvider".to_owned(), arn.clone())]);
        for issuer in &spellings {
            keys.insert(format!("{issuer}:sub"), claims.sub.clone());
            keys.insert(format!("{issuer}:aud"), audience.clone());
        }
        for (key, value) in &keys {
            context.insert(key, value.as_str());
        }
        add_role_keys(&mut context, account, &role);
        let trust = iam::Policy::parse(&role.trust).map_err(|_| denied())?;
        let evaluate = |issuer: &String| {
            let request = iam::Request {
                caller: iam::Caller::Federated(&provider_arn(partition, account, issuer)),
                action: "sts:AssumeRoleWithWebIdentity",
                resource: request.role_arn,
                context: &context,
            };
            trust.evaluate(&request).outcome
        };
        let outcomes: Vec<_> = spellings.iter().map(evaluate).collect();
        if outcomes.contains(&Outcome::Deny) || !outcomes.contains(&Outcome::Allow) {
            return Err(denied());
        }
        let session =
            self.create_role_session(&role, account, role.session_secs_max, request, keys)?;
        Ok(WebSession {
            role,
            account,
            session,
            subject: claims.sub.clone(),
            audience: audience.clone(),
            provider: arn,
        })
    }
}
